//! A node's connections to its peers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use uuid::Uuid;

use super::canvass::Canvass;
use super::client::{Channel, Target};
use super::commit_notices::AwaitedCommit;
use super::health::Health;
use super::moves::Moves;
use super::names::Names;
use crate::env::Env;
use crate::raft::counter::Counter;
use crate::raft::observe::Observer;
use crate::raft::storage::LogStore;
use crate::raft::types::{Ballot, EntryId, NodeId, Peer};

/// Creates a [`PeerClient`](super::PeerClient) for each peer and purpose. All clients of a peer,
/// and the node itself, share one control channel to that peer.
///
/// openraft keeps the client of a moved peer until the log has the new address. Each client therefore
/// checks the peer's current address before it sends.
#[derive(Clone)]
pub struct Network<E: Env> {
    names: Names<E>,
    pub(super) log: LogStore<E>,
    health: Health<E>,
    pub(super) id: NodeId,
    cluster: Uuid,
    pub(super) snapshot_chunk_bytes: usize,
    observer: Option<Observer>,
    sent: Counter,
    pub(super) awaited: AwaitedCommit,
    control: Arc<Mutex<BTreeMap<NodeId, Control<E>>>>,
    /// The last entry that each peer has acknowledged, with the ballot of the leader that received
    /// the acknowledgement. The key is the peer's data directory.
    acknowledged: Arc<Mutex<BTreeMap<Uuid, (Ballot, EntryId)>>>,
    /// Whether this node withholds its appends, so that its followers elect another leader.
    silent: Arc<AtomicBool>,
    moves: Moves,
    pub(super) canvass: Arc<Mutex<Canvass<E>>>,
}

/// The control channel to one peer.
struct Control<E: Env> {
    /// The peer's addresses in the membership.
    recorded: Peer,
    /// The addresses that the channel connects to.
    peer: Peer,
    channel: Channel<E>,
}

impl<E: Env> Network<E> {
    pub fn new(
        names: Names<E>,
        log: LogStore<E>,
        id: NodeId,
        cluster: Uuid,
        snapshot_chunk_bytes: usize,
        observer: Option<Observer>,
    ) -> Self {
        let moves = Moves::default();
        let health = Health::new(names.env().clone(), moves.clone());
        Self {
            names,
            log,
            health,
            id,
            cluster,
            snapshot_chunk_bytes,
            observer,
            sent: Counter::default(),
            awaited: AwaitedCommit::default(),
            control: Arc::default(),
            acknowledged: Arc::default(),
            silent: Arc::default(),
            moves,
            canvass: Arc::new(Mutex::new(Canvass::None)),
        }
    }

    /// Stops the appends of this node if `silent`, and resumes them otherwise. If a leader is
    /// silent for longer than an election timeout, its followers elect another leader.
    pub fn be_silent(&self, silent: bool) {
        self.silent.store(silent, Ordering::Relaxed);
    }

    pub(super) fn is_silent(&self) -> bool {
        self.silent.load(Ordering::Relaxed)
    }

    /// The last entry that the node with this `directory` has acknowledged to the leader of `vote`.
    pub(super) fn acknowledged(&self, directory: Uuid, vote: &Ballot) -> Option<EntryId> {
        let acknowledged = self.acknowledged.lock();
        acknowledged.get(&directory).filter(|(to, _)| to == vote).map(|(_, id)| *id)
    }

    pub(super) fn note_acknowledged(&self, directory: Uuid, vote: Ballot, id: EntryId) {
        let mut acknowledged = self.acknowledged.lock();
        let known = acknowledged.entry(directory).or_insert((vote, id));
        *known = (vote, if known.0 == vote { known.1.max(id) } else { id });
    }

    /// Records that member `node` answered at `actual`. `recorded` are its addresses in the
    /// membership. From now on, this node calls the member at `actual`, until its addresses in the
    /// membership change or a call to `actual` fails: see `moves`.
    pub fn note_move(&self, node: NodeId, recorded: &Peer, actual: &Peer) {
        self.moves.note(node, recorded, actual);
        drop(self.control(node, recorded));
    }

    /// The addresses at which this node calls `node`. `peer` has the addresses in the membership.
    pub fn actual(&self, node: NodeId, peer: &Peer) -> Peer {
        self.moves.actual(node, peer)
    }

    pub fn health(&self) -> &Health<E> {
        &self.health
    }

    /// Counts the frames to peers: requests and answers.
    pub fn sent(&self) -> &Counter {
        &self.sent
    }

    /// Records that a reader at a follower waits until the log is committed up to `index`. If this
    /// node leads, it announces this commit to its followers without delay.
    pub fn announce_commit(&self, index: u64) {
        self.awaited.raise(index);
    }

    /// The channel for small requests: votes, forwarded requests and read indices.
    ///
    /// `peer` has the node's addresses in the membership. From now on, existing clients also use
    /// these addresses.
    pub fn control(&self, node: NodeId, peer: &Peer) -> Channel<E> {
        let mut controls = self.control.lock();
        let control = controls.entry(node).or_insert_with(|| Control {
            recorded: peer.clone(),
            peer: peer.clone(),
            channel: self.channel(node, peer),
        });
        if control.recorded != *peer {
            control.recorded = peer.clone();
        }
        self.redirect(control, node, self.actual(node, peer));
        control.channel.clone()
    }

    /// A new channel to `node` for a request whose answer may take up to `limit`. The control
    /// channel is unsuitable, because another caller's shorter timeout could close its connection.
    pub fn patient(&self, node: NodeId, peer: &Peer, limit: Duration) -> Channel<E> {
        self.channel(node, &self.actual(node, peer)).with_connect_deadline(limit)
    }

    /// The addresses at which this node calls `node`, and the control channel to it.
    pub(super) fn known(&self, node: NodeId) -> Option<(Peer, Channel<E>)> {
        let mut controls = self.control.lock();
        let control = controls.get_mut(&node)?;
        if control.peer != control.recorded {
            let actual = self.actual(node, &control.recorded);
            self.redirect(control, node, actual);
        }
        Some((control.peer.clone(), control.channel.clone()))
    }

    /// Gives `control` a new channel to `peer`, unless it already uses these addresses.
    fn redirect(&self, control: &mut Control<E>, node: NodeId, peer: Peer) {
        if control.peer != peer {
            control.channel = self.channel(node, &peer);
            control.peer = peer;
        }
    }

    pub(super) fn channel(&self, node: NodeId, peer: &Peer) -> Channel<E> {
        let target = Target {
            addr: peer.raft.clone(),
            member: Some((node, peer.directory)),
            cluster: Some(self.cluster),
        };
        Channel::new(self.names.clone(), target)
            .observed(self.observer.clone(), self.sent.clone())
            .reporting(self.health.peer(node))
    }
}
