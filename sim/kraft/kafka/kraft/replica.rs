//! The roles of a replica, and its votes. Times are Kafka's defaults, in milliseconds.

use std::collections::BTreeMap;
use std::sync::Arc;

use yakt_cluster::env::rt;
use yakt_controller::kafka::protocol::code;
use yakt_controller::kafka::protocol::election::{Begin, Candidacy};
use yakt_controller::kafka::protocol::quorum::{Endpoint, Leader, QuorumReplica};
use yakt_controller::kafka::protocol::records::Voter;
use yakt_metadata::Uuid;
use yakt_sim_engine::world::env::SimEnv;

use super::log::{Log, Position};
use super::setup::{Setup, address, directory, endpoint, is_node};

pub(super) const FETCH_TIMEOUT: i64 = 2_000;

/// An election takes one to two times this long.
const ELECTION_TIMEOUT: u32 = 1_000;

const INVALID_VOTER_KEY: i16 = 125;

/// The virtual time, in milliseconds.
pub(crate) fn now() -> i64 {
    (yakt_sim_engine::check::nanos() / 1_000_000).cast_signed()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Unattached,
    Follower,
    /// It asks for pre-votes.
    Prospective,
    Candidate,
    Leader,
    Resigned,
}

/// The knowledge that ends with a role.
#[derive(Debug, Default)]
pub(super) struct Tenure {
    pub(super) since: i64,
    /// The end of the log at that time.
    pub(super) start: i64,
    votes: BTreeMap<i32, bool>,
    pub(super) has_fetched: bool,
    pub(super) download: Option<(Position, Vec<u8>)>,
    pub(super) readers: BTreeMap<i32, QuorumReplica>,
    /// The time of each broker's last heartbeat.
    pub(super) heartbeats: BTreeMap<i32, i64>,
}

/// A controller or a broker. `log`, `epoch`, `leader` and `voted` survive its process.
#[derive(Debug)]
pub(crate) struct Replica {
    pub(crate) id: i32,
    pub(crate) setup: Setup,
    pub(super) directory: Uuid,
    /// Whether its log begins with the records of another quorum. It holds a copy of the true ones in
    /// their place, because no message shows the difference.
    pub(crate) is_foreign: bool,
    first_voters: Arc<[Voter]>,
    pub(crate) log: Log,
    pub(crate) epoch: i32,
    pub(crate) leader: Option<i32>,
    pub(crate) voted: Option<i32>,
    pub(crate) leader_endpoint: Option<Endpoint>,
    /// The length of the list from which it has that endpoint.
    leader_listeners: usize,
    pub(crate) role: Role,
    /// The number of roles so far. An answer counts only in the role that has asked.
    pub(crate) turn: u64,
    pub(super) tenure: Tenure,
    /// The time at which [`tick`](Self::tick) is due.
    pub(crate) deadline: i64,
    pub(crate) high_watermark: Option<i64>,
}

impl Replica {
    pub(crate) fn new(id: i32, setup: Setup) -> Self {
        Self {
            id,
            directory: directory(id),
            is_foreign: false,
            first_voters: setup.voters().into(),
            setup,
            log: Log::default(),
            epoch: 0,
            leader: None,
            voted: None,
            leader_endpoint: None,
            leader_listeners: 0,
            role: Role::Unattached,
            turn: 0,
            tenure: Tenure::default(),
            deadline: 0,
            high_watermark: None,
        }
    }

    /// Begins a process. It knows a leader's address only from the voters in its log.
    pub(crate) fn start(&mut self) {
        self.log.reopen();
        self.high_watermark = None;
        if self.is_standalone() {
            (self.leader, self.leader_endpoint) = (Some(self.id), Some(endpoint(self.id)));
            return self.enter(Role::Leader);
        }
        self.leader_endpoint = self.leader.and_then(|id| self.endpoint_of(id));
        self.leader_listeners = self.leader.map_or(0, |id| self.listeners_of(id).len());
        self.enter(match () {
            () if self.leader == Some(self.id) => Role::Resigned,
            () if self.leader_endpoint.is_some() => Role::Follower,
            () if self.leader.is_none() && self.voted == Some(self.id) => Role::Candidate,
            () => Role::Unattached,
        });
        if self.is_voter() && self.voters().len() == 1 {
            self.stand();
        }
    }

    /// The voters of the latest record that it has noticed, committed or not.
    pub(crate) fn voters(&self) -> &Arc<[Voter]> {
        let noticed = self.log.last().noticed.as_ref().filter(|_| !self.is_standalone());
        noticed.unwrap_or(&self.first_voters)
    }

    pub(super) fn has_voter(&self, id: i32, directory: Uuid) -> bool {
        self.voters()
            .iter()
            .any(|it| it.id == id && (it.directory.is_nil() || it.directory == directory))
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.has_voter(self.id, self.directory)
    }

    pub(crate) fn endpoint_of(&self, voter: i32) -> Option<Endpoint> {
        self.usable(&self.listeners_of(voter))
    }

    fn listeners_of(&self, voter: i32) -> Vec<Endpoint> {
        self.voters()
            .iter()
            .find(|it| it.id == voter)
            .map(|it| it.endpoints.clone())
            .unwrap_or_default()
    }

    /// The one with the name of this replica's own listener.
    fn usable(&self, listeners: &[Endpoint]) -> Option<Endpoint> {
        listeners.iter().find(|it| it.name == endpoint(self.id).name).cloned()
    }

    /// Whether it has stored a seal without reading it, and could still stand.
    pub(crate) fn has_missed_seal(&self) -> bool {
        self.is_voter()
            && self.log.last().voters.iter().flat_map(|it| &**it).any(|it| is_node(it.id))
    }

    /// The address for other requests than fetches. Kafka takes it from the voters in its log.
    pub(crate) fn controller(&self) -> Option<String> {
        self.endpoint_of(self.leader?).as_ref().map(address)
    }

    pub(crate) fn current(&self) -> Leader {
        Leader { id: self.leader.unwrap_or(-1), epoch: self.epoch }
    }

    /// Replaces its folder by that of an export.
    pub(crate) fn replace_folder(
        &mut self,
        end: Position,
        snapshot: bytes::Bytes,
        epoch: i32,
    ) -> Result<(), String> {
        *self = Self { epoch, ..Self::new(self.id, self.setup.clone()) };
        self.log.install(end, snapshot)
    }

    /// `kafka-storage.sh format --standalone`. It then leads epoch 0, which no other leader uses.
    pub(crate) fn format_standalone(&mut self, directory: Uuid) {
        let mut log = std::mem::take(&mut self.log);
        let first = log.batches_from(0).first().filter(|_| log.snapshot.position.end == 0);
        log.truncate(first.unwrap_or(&log.snapshot).position.end);
        let own = self.setup.voters().into_iter().filter(|it| it.id == self.id);
        let first_voters = own.map(|it| Voter { directory, ..it }).collect();
        let empty = Self::new(self.id, self.setup.clone());
        *self = Self { directory, is_foreign: true, first_voters, log, ..empty };
    }

    const fn is_standalone(&self) -> bool {
        self.is_foreign && self.epoch == 0
    }

    /// Moves its folder `__cluster_metadata-0` aside.
    pub(crate) fn empty_folder(&mut self) {
        *self = Self { directory: self.directory, ..Self::new(self.id, self.setup.clone()) };
    }

    /// Without the file `quorum-state`, the next process begins in the last epoch of its log.
    pub(crate) fn delete_quorum_state(&mut self) {
        self.enter_epoch(self.log.position().epoch);
    }

    fn enter_epoch(&mut self, epoch: i32) {
        (self.epoch, self.leader, self.voted, self.leader_endpoint) = (epoch, None, None, None);
    }

    pub(super) fn enter(&mut self, role: Role) {
        (self.role, self.turn) = (role, self.turn + 1);
        self.tenure = Tenure { since: now(), start: self.log.position().end, ..Tenure::default() };
        self.deadline = now()
            + match role {
                Role::Follower => FETCH_TIMEOUT,
                Role::Leader => 0,
                _ => {
                    i64::from(ELECTION_TIMEOUT)
                        + (rt::random::<SimEnv>() % u64::from(ELECTION_TIMEOUT)).cast_signed()
                }
            };
        if matches!(role, Role::Prospective | Role::Candidate) {
            self.count_vote(self.id, true);
        }
    }

    /// Enters a later epoch without a leader. A running election timer goes on.
    fn detach(&mut self, epoch: i32) {
        let running =
            (!matches!(self.role, Role::Follower | Role::Leader)).then_some(self.deadline);
        self.enter_epoch(epoch);
        self.enter(Role::Unattached);
        self.deadline = running.unwrap_or(self.deadline);
    }

    fn stand(&mut self) {
        if self.setup.has_pre_vote() && self.role != Role::Prospective {
            return self.enter(Role::Prospective);
        }
        self.enter_epoch(self.epoch + 1);
        self.voted = Some(self.id);
        self.enter(Role::Candidate);
    }

    fn lose_pre_vote(&mut self) {
        self.enter(if self.leader_endpoint.is_some() { Role::Follower } else { Role::Unattached });
    }

    /// Acts on an expired timer.
    pub(crate) fn tick(&mut self) {
        match self.role {
            _ if now() < self.deadline || !self.is_voter() => {}
            Role::Leader => self.lead(),
            Role::Prospective => self.lose_pre_vote(),
            Role::Resigned if self.setup.has_pre_vote() => self.detach(self.epoch + 1),
            _ => self.stand(),
        }
    }

    pub(crate) fn count_vote(&mut self, voter: i32, is_granted: bool) {
        self.tenure.votes.insert(voter, is_granted);
        let (alike, all) = (
            self.tenure.votes.values().filter(|it| **it == is_granted).count(),
            self.voters().len(),
        );
        match (self.role, is_granted) {
            (Role::Prospective, true) if 2 * alike > all => self.stand(),
            (Role::Prospective, false) if 2 * alike >= all => self.lose_pre_vote(),
            (Role::Candidate, true) if 2 * alike > all => {
                (self.leader, self.leader_endpoint, self.high_watermark) =
                    (Some(self.id), Some(endpoint(self.id)), None);
                self.enter(Role::Leader);
                self.open_epoch();
            }
            _ => {}
        }
    }

    pub(crate) fn candidacy(&self, voter: &Voter) -> Candidacy {
        let Position { epoch: last_epoch, end: end_offset } = self.log.position();
        Candidacy {
            index: 0,
            epoch: self.epoch,
            id: self.id,
            directory: self.directory,
            voter_directory: voter.directory,
            last_epoch,
            end_offset,
            is_pre_vote: self.role == Role::Prospective,
        }
    }

    fn is_addressed(&self, id: i32, named: Uuid) -> bool {
        id < 0 || (id == self.id && (named.is_nil() || named == self.directory))
    }

    /// Answers `Vote` with an error code and the vote. Neither side has to be a voter.
    pub(crate) fn vote(&mut self, voter: i32, asked: &Candidacy) -> (i16, bool) {
        if !(0..asked.epoch + i32::from(asked.is_pre_vote)).contains(&asked.last_epoch) {
            return (code::INVALID_REQUEST, false);
        }
        if asked.epoch < self.epoch {
            return (code::FENCED_LEADER_EPOCH, false);
        }
        if asked.epoch > self.epoch {
            self.detach(asked.epoch);
        }
        if !self.is_addressed(voter, asked.voter_directory) {
            return (INVALID_VOTER_KEY, false);
        }
        let is_current =
            Position { epoch: asked.last_epoch, end: asked.end_offset } >= self.log.position();
        if asked.is_pre_vote {
            return (
                code::NONE,
                is_current && self.role != Role::Leader && !self.tenure.has_fetched,
            );
        }
        let may_vote = matches!(self.role, Role::Unattached | Role::Prospective);
        if may_vote && is_current && self.voted.or(self.leader).is_none() {
            self.voted = Some(asked.id);
            self.enter(self.role);
        }
        (code::NONE, may_vote && self.voted == Some(asked.id))
    }

    /// Answers `BeginQuorumEpoch` with an error code. It obeys without proof of an election.
    pub(crate) fn begin_epoch(
        &mut self,
        voter: i32,
        asked: &Begin,
        listeners: Vec<Endpoint>,
    ) -> Result<i16, String> {
        if asked.leader_epoch < self.epoch {
            return Ok(code::FENCED_LEADER_EPOCH);
        }
        self.learn(&Leader { id: asked.leader_id, epoch: asked.leader_epoch }, listeners)?;
        Ok(if self.is_addressed(voter, asked.voter_directory) {
            code::NONE
        } else {
            INVALID_VOTER_KEY
        })
    }

    /// Takes the leader from any answer. Returns whether the rest of the answer counts.
    pub(crate) fn hear(
        &mut self,
        error: i16,
        named: &Leader,
        endpoint: Option<Endpoint>,
    ) -> Result<bool, String> {
        if named.epoch < self.epoch || error == code::UNKNOWN_LEADER_EPOCH {
            return Ok(false);
        }
        if named.epoch > self.epoch
            || [code::FENCED_LEADER_EPOCH, code::NOT_LEADER_OR_FOLLOWER].contains(&error)
        {
            return self.learn(named, Vec::from_iter(endpoint)).map(|()| false);
        }
        if self.leader.is_none() {
            self.learn(named, Vec::from_iter(endpoint))?;
        }
        if error == code::INVALID_REQUEST {
            Err("its request is called invalid".to_owned())
        } else {
            Ok(true)
        }
    }

    /// Whether `named` is a new leader whose address the log lacks.
    pub(crate) fn needs_endpoint(&self, named: &Leader) -> bool {
        let is_new =
            named.epoch > self.epoch || (named.epoch == self.epoch && self.leader.is_none());
        is_new && named.id >= 0 && self.endpoint_of(named.id).is_none()
    }

    /// Within an epoch, it adopts only a longer list of `listeners` (`maybeTransition`).
    fn learn(&mut self, named: &Leader, listeners: Vec<Endpoint>) -> Result<(), String> {
        if named.id < 0 {
            if named.epoch > self.epoch {
                self.detach(named.epoch);
            }
            return Ok(());
        }
        if named.id == self.id && (self.role != Role::Leader || named.epoch > self.epoch) {
            return Err(format!("it is wrongly named the leader of epoch {}", named.epoch));
        }
        if listeners.is_empty() && self.needs_endpoint(named) {
            return Err(format!("{named:?} has no endpoint"));
        }
        if named.epoch > self.epoch {
            self.enter_epoch(named.epoch);
        }
        let listeners = if listeners.is_empty() { self.listeners_of(named.id) } else { listeners };
        match self.leader {
            Some(id) if id != named.id => {
                return Err(format!("both {id} and {} lead epoch {}", named.id, named.epoch));
            }
            Some(id) if id == self.id || listeners.len() <= self.leader_listeners => {}
            _ => {
                self.leader_endpoint =
                    Some(self.usable(&listeners).ok_or("its leader lacks its listener")?);
                self.leader_listeners = listeners.len();
                self.leader = Some(named.id);
                self.enter(Role::Follower);
            }
        }
        Ok(())
    }
}
