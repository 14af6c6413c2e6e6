//! Runs the [machine](TakeoverMachine): gives it the time and the facts, and does its I/O.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use parking_lot::Mutex;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{BrokerId, Claim, KafkaVoter, Phase, Position, Switch};

use super::calls::{ANONYMOUS, CALL_LIMIT, KafkaQuorum, Peer};
use super::checks::MigrationChecks;
use super::gate::ReaderGate;
use super::machine::{
    Action, Answer, CaughtUp, Drained, Event, Facts, Failure, Halt, RETRY_PAUSE, Request,
    Surroundings, TICK, TakeoverMachine,
};
use super::parse::Parser;
use super::pending::Pending;
use super::probe::probe;
use super::seal_records;
use super::shadow::Follower;
use super::steps::{Packer, StepWriter};
use crate::kafka::archive::Archive;
use crate::kafka::local::{LocalController, Trouble};
use crate::kafka::number::int;
use crate::kafka::reach::Reachability;
use crate::kafka::readers::Readers;
use crate::kafka::render;
use crate::leader::{self, CHANGE_LIMIT};

/// This node's part in a migration.
pub(in crate::kafka) struct Migration<E: Env> {
    local: Arc<LocalController<E>>,
    quorum: KafkaQuorum<E>,
    gate: ReaderGate<E>,
    checks: Arc<MigrationChecks<E>>,
    readers: Arc<Readers<E>>,
    reach: Arc<Reachability<E>>,
}

impl<E: Env> Migration<E> {
    pub(in crate::kafka) fn new(
        local: &Arc<LocalController<E>>,
        readers: Arc<Readers<E>>,
        reach: Arc<Reachability<E>>,
    ) -> Self {
        let gate = ReaderGate::new(local);
        let checks =
            MigrationChecks::new(local, Arc::clone(&readers), Arc::clone(&reach), gate.clone());
        Self {
            local: Arc::clone(local),
            quorum: KafkaQuorum::new(local),
            checks: Arc::new(checks),
            gate,
            readers,
            reach,
        }
    }

    /// The gate through which the requests of readers must pass.
    pub(in crate::kafka) fn gate(&self) -> ReaderGate<E> {
        self.gate.clone()
    }

    /// Answers the service's questions about the migration from now on.
    pub(in crate::kafka) async fn serve_checks(&self, archive: &Archive<E>) -> Infallible {
        self.checks.serve(archive).await
    }

    pub(in crate::kafka) async fn migrate(&self) -> Infallible {
        loop {
            let Some(duty) = self.consult(TakeoverMachine::begin_turn) else {
                rt::sleep::<E>(RETRY_PAUSE).await;
                continue;
            };
            tracing::info!(phase = ?duty.phase, "working with Kafka's controllers");
            if duty.phase == Phase::Standing {
                self.reach.forget_contacts();
            }
            let steps = &StepWriter::new(self.local.node(), duty);
            let driver = TurnDriver { migration: self, steps, links: Mutex::default() };
            // Without its state, the work would show Kafka's voters an empty log.
            rt::race::<E, _, _>(self.local.node().until_withheld(), driver.run()).await;
        }
    }

    /// Shows the machine the present facts, unless the node has no state.
    fn consult<T>(&self, work: impl FnOnce(&mut TakeoverMachine, Option<&Facts<'_>>) -> T) -> T {
        // The term is read first, so that the state is from that term or later.
        let term = self.local.node().leading_term();
        let (served_epoch, view) = match self.local.leadership() {
            Some(lead) => (lead.serves.then_some(lead.epoch), Some(lead.view)),
            None => (None, self.local.node().image()),
        };
        self.gate.consult(|machine, now| {
            let state = view.as_ref().map(|view| &view.state);
            let facts =
                state.map(|state| Facts { now, state, term, served_epoch, surroundings: self });
            work(machine, facts.as_ref())
        })
    }
}

impl<E: Env> Surroundings for Migration<E> {
    fn log_end(&self, reader: BrokerId, span: Duration) -> Option<u64> {
        self.readers.observers.end_of(int(reader), span)
    }

    fn has_heard(&self, broker: BrokerId) -> bool {
        self.reach.has_heard(broker)
    }

    fn heard_brokers(&self) -> Vec<BrokerId> {
        self.reach.heard_brokers()
    }

    fn has_settled(&self) -> bool {
        self.checks.inquiry().has_settled()
    }

    fn random(&self) -> u8 {
        rt::random::<E>().to_le_bytes()[0]
    }
}

/// Performs the machine's actions in one turn.
struct TurnDriver<'a, E: Env> {
    migration: &'a Migration<E>,
    steps: &'a StepWriter<'a, E>,
    links: Mutex<Links<'a, E>>,
}

/// The idle connections. A request takes its own out, so an abandoned request closes it.
struct Links<'a, E: Env> {
    peers: BTreeMap<i32, Peer<'a, E>>,
    follower: Option<Box<Follower<'a, E>>>,
}

impl<E: Env> Default for Links<'_, E> {
    fn default() -> Self {
        Self { peers: BTreeMap::new(), follower: None }
    }
}

impl<'a, E: Env> TurnDriver<'a, E> {
    async fn run(&self) {
        let Migration { local, gate, .. } = self.migration;
        let mut requests = FuturesUnordered::new();
        let mut event = Event::Tick;
        let mut next_tick = gate.now() + TICK;
        loop {
            let actions =
                self.migration.consult(|machine, facts| Some(machine.handle(event, facts?)));
            for action in actions.unwrap_or_else(|| vec![Action::EndTurn]) {
                match action {
                    Action::Ask(part, request) => {
                        let answer = self.perform(request);
                        requests.push(answer.map(move |answer| Event::Answer(part, answer)));
                    }
                    Action::Abandon => requests.clear(),
                    Action::Disconnect => {
                        requests.clear();
                        *self.links.lock() = Links::default();
                    }
                    Action::Warn(text) => local.warn(Trouble::Migration, format_args!("{text}")),
                    Action::EndTurn => return,
                }
            }
            let answer = async {
                match requests.next().await {
                    Some(answer) => answer,
                    None => pending().await,
                }
            };
            let wait = next_tick.saturating_sub(gate.now());
            event = rt::timeout::<E, _>(wait, answer).await.unwrap_or_else(|| {
                next_tick = gate.now() + TICK;
                Event::Tick
            });
        }
    }

    async fn perform(&self, request: Request) -> Answer {
        let Migration { local, quorum, checks, readers, .. } = self.migration;
        match request {
            Request::Store(step) => Answer::Done(self.steps.take(step).await),
            Request::Seal { claim, granting, end, fillers } => {
                Answer::Done(self.seal(claim, &granting, end, fillers).await)
            }
            Request::Follow => {
                let following = async { match self.meet().await?.follow().await? {} };
                Answer::Done(Box::pin(following).await)
            }
            Request::CatchUp => Answer::CaughtUp(Box::pin(self.catch_up()).await),
            Request::Drain => Answer::Drained(self.drain().await),
            Request::Vote { voter, epoch, end } => {
                let mut peer = self.peer(int(voter.id), voter.addr());
                let vote = peer.vote(&voter, epoch, end).await;
                Answer::Voted(voter.id, self.keep(int(voter.id), peer, vote))
            }
            Request::AskLeader(voter) => {
                let mut peer = self.peer(int(voter.id), voter.addr());
                let fetched = peer.fetch(ANONYMOUS, 0, Position::default(), 0).await;
                Answer::Named(
                    self.keep(int(voter.id), peer, fetched).map(|(answer, _)| answer.leader),
                )
            }
            Request::Announce { voter, epoch } => {
                let mut peer = self.peer(int(voter.id), voter.addr());
                let begun =
                    peer.begin_epoch(&voter, epoch, vec![render::endpoint(local.own())]).await;
                Answer::Named(self.keep(int(voter.id), peer, begun).map(|(leader, _)| leader))
            }
            Request::Probe { voter, epoch } => {
                let peer = Peer::new(quorum, voter.addr());
                Answer::Probed(voter.id, probe(peer, local.own(), voter, epoch).await)
            }
            Request::Survey => {
                let addrs = quorum.old_voters().iter().map(KafkaVoter::addr).collect();
                Answer::Surveyed(quorum.survey(addrs).await)
            }
            Request::Describe { id, addr } => {
                let mut peer = self.peer(id, addr);
                let described = peer.describe().await;
                Answer::Described(self.keep(id, peer, described))
            }
            Request::Compare { id, addr, epoch, seal } => {
                let mut peer = self.peer(id, addr);
                let fetched = peer.fetch(ANONYMOUS, epoch, seal, 0).await;
                let checked =
                    fetched.and_then(|(answer, _)| peer.check(answer.error).map(|()| answer));
                Answer::Compared(self.keep(id, peer, checked))
            }
            Request::FindStray { epoch, replicas, urgent } => {
                for id in urgent {
                    readers.strays.hurry(int(id));
                }
                let is_stray = |id: &BrokerId| readers.strays.beat(int(*id), epoch, rt::now::<E>());
                Answer::Stray(replicas.into_iter().find(is_stray))
            }
            Request::MeasureSilences => {
                Answer::Silences(leader::silences(local.node(), CHANGE_LIMIT).await.ok())
            }
            Request::CheckRetreat => Answer::RetreatChecked(Box::pin(checks.check_retreat()).await),
        }
    }

    /// The idle connection to the controller `id`, or a new one.
    fn peer(&self, id: i32, addr: String) -> Peer<'a, E> {
        let idle = self.links.lock().peers.remove(&id).filter(|peer| peer.addr == addr);
        idle.unwrap_or_else(|| Peer::new(&self.migration.quorum, addr))
    }

    /// Keeps the connection of a call that has ended with `result`.
    fn keep<T>(&self, id: i32, peer: Peer<'a, E>, result: Result<T, String>) -> Result<T, Failure> {
        let failure = if peer.is_connected() { Failure::Refused } else { Failure::Silent };
        self.links.lock().peers.insert(id, peer);
        result.map_err(failure)
    }

    async fn meet(&self) -> Result<Follower<'a, E>, Halt> {
        let Migration { local, quorum, gate, .. } = self.migration;
        Follower::meet(local, quorum, self.steps, gate).await
    }

    async fn catch_up(&self) -> Result<CaughtUp, Halt> {
        let quorum = &self.migration.quorum;
        let mut follower = Box::new(self.meet().await?);
        // The logs move on during a handshake, so all connections are opened first.
        let voters = quorum.old_voters();
        let mut peers: BTreeMap<_, _> =
            voters.iter().map(|voter| (int(voter.id), Peer::new(quorum, voter.addr()))).collect();
        rt::timeout::<E, _>(CALL_LIMIT, join_all(peers.values_mut().map(Peer::prepare))).await;
        while !follower.advance(1).await? {}
        peers.retain(|_, peer| peer.is_connected());
        let ids = voters.iter().map(|voter| voter.id);
        let connected = ids.filter(|id| peers.contains_key(&int(*id))).collect();
        let leader = follower.leader;
        *self.links.lock() = Links { peers, follower: Some(follower) };
        Ok(CaughtUp { leader, voters, connected })
    }

    async fn drain(&self) -> Drained {
        let follower = self.links.lock().follower.take();
        let mut follower = follower.expect("the machine catches up before it drains");
        let drained = follower.drain().await;
        self.links.lock().follower = Some(follower);
        drained
    }

    /// Only the first seal of a takeover has fetched records before it.
    async fn seal(
        &self,
        claim: Claim,
        granting: &[BrokerId],
        end: Position,
        fillers: u64,
    ) -> Result<(), Halt> {
        let local = &self.migration.local;
        let follower = std::mem::take(&mut *self.links.lock()).follower;
        let nothing = || Pending::new(Parser::new(local.options()), end);
        let pending = follower.map_or_else(nothing, |follower| follower.pending);
        let batches =
            seal_records::seal(&local.own_view()?.state, local.own().id, granting, fillers);
        let from = pending.start();
        let packer = Packer::new::<E>().with(pending.sealed(claim.epoch, batches))?;
        self.steps.deliver(packer, |transfer| Switch::Seal { from, claim, transfer }).await
    }
}
