//! The applied state of the leading node, and small models of Kafka's servers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use yakt_base::ids::Term;
use yakt_base::machine::{Machine, Timestamp};
use yakt_metadata::{
    BrokerId, Command, Fact, Inherited, KafkaController, KafkaVoter, Phase, Piece, Position, State,
    Switch, TransferPiece, Uuid,
};

use crate::kafka::migration::machine::{Facts, Surroundings, Time};
use crate::kafka::migration::parse::Parser;
use crate::kafka::migration::pending::inherited;
use crate::kafka::migration::seal_records::filler;
use crate::kafka::number::{checked, int};
use crate::kafka::options::KafkaOptions;
use crate::kafka::protocol::batch::EncodedRecord;
use crate::kafka::protocol::brokers::BrokerListener;
use crate::kafka::protocol::quorum::Leader;
use crate::kafka::protocol::records::{FeatureLevelRecord, LogRecord, RegisterBrokerRecord};
use crate::service::preflight::SETTLING;

/// The names of the servers. A has the id 1.
const NAMES: [&str; 7] = ["A", "B", "C", "D", "E", "X", "Y"];

/// The servers from this id on are brokers.
pub(super) const FIRST_BROKER: i32 = 6;

/// The node that has the Kafka id of A.
pub(super) const HEIR: u64 = 3;

pub(super) fn id(name: &str) -> BrokerId {
    let (id, _) = (1..).zip(NAMES).find(|(_, known)| *known == name).expect("a server's name");
    checked(id).unwrap()
}

pub(super) fn name(id: i32) -> &'static str {
    let other = if id < 0 { "no leader" } else { "YAKt" };
    (1..).zip(NAMES).find(|(known, _)| *known == id).map_or(other, |(_, name)| name)
}

pub(super) fn names(ids: impl IntoIterator<Item = BrokerId>) -> String {
    let names: BTreeSet<_> = ids.into_iter().map(|id| name(int(id))).collect();
    format!("[{}]", Vec::from_iter(names).join(" "))
}

pub(super) fn log(position: Position) -> String {
    format!("({}, {})", position.epoch, position.end)
}

/// One of Kafka's controllers or brokers.
#[derive(Default)]
pub(super) struct Server {
    pub(super) is_stopped: bool,
    /// Its epoch, and the leader that it follows.
    pub(super) leader: Leader,
    /// The epoch of its last vote, and the candidate.
    pub(super) vote: (i32, i32),
    pub(super) log: Position,
    /// Its log at the time of its election.
    pub(super) elected_with: Position,
    pub(super) has_committed: bool,
    /// The end of the snapshot that has replaced its log.
    pub(super) snapshot_end: Option<u64>,
    pub(super) deaf_until: u64,
    /// The number of its earlier disks.
    pub(super) disk: u64,
    /// Whether it is the only voter of a quorum of its own.
    pub(super) is_alone: bool,
    /// The time and the offset of its last fetch from this process.
    pub(super) fetched: Option<(Time, u64)>,
}

#[derive(Default)]
pub(super) struct World {
    pub(super) now: Time,
    pub(super) state: State,
    /// The node that leads: 1, 2 or [`HEIR`].
    pub(super) node: u64,
    pub(super) term: Term,
    pub(super) term_start: Time,
    pub(super) lacks_majority: bool,
    /// The time of the last step `Lead`.
    pub(super) taken_at: Time,
    pub(super) servers: BTreeMap<BrokerId, Server>,
    pub(super) heard: BTreeSet<BrokerId>,
    pub(super) stray: Option<BrokerId>,
    /// The leader with which the shadow has last caught up.
    pub(super) source: Option<BrokerId>,
    pub(super) is_busy: bool,
    /// The voters in a record of Kafka's leader that the shadow has not stored.
    pub(super) next_voters: Option<Vec<KafkaVoter>>,
}

impl World {
    pub(super) fn new(members: &[&str]) -> Self {
        let end = Position { epoch: 7, end: 500 };
        let mut world = Self { node: 1, term: 1, ..Self::default() };
        for name in NAMES {
            let leader = Leader { id: 1, epoch: 7 };
            let server = Server { leader, log: end, has_committed: true, ..Server::default() };
            world.servers.insert(id(name), server);
        }
        world.state.upgrade_to(Timestamp::from_micros(1), State::VERSION);
        world.step(Switch::Shadow).unwrap();
        for node in [1, 2] {
            world.apply(Command::Announce(controller(node))).unwrap();
        }
        let level = FeatureLevelRecord { name: "metadata.version".into(), level: 25 };
        let mut records = vec![LogRecord::FeatureLevel(level)];
        let mut voters = Vec::new();
        for member in members.iter().copied().map(id) {
            if int(member) < FIRST_BROKER {
                voters.push(world.voter(member));
            } else {
                records.push(registration(member));
            }
        }
        world.step(Switch::Meet { cluster_id: "c".into(), voters, leader: (id("A"), 7) }).unwrap();
        let parser = Parser::new(&KafkaOptions::new(""));
        let facts = records.into_iter().map(|record| parser.fact(record).unwrap());
        world.inherit(facts.collect(), end).unwrap();
        world
    }

    pub(super) fn facts(&self) -> Facts<'_> {
        let term = (!self.lacks_majority).then_some(self.term);
        let served_epoch = term.and_then(|term| match self.state.phase() {
            Phase::Leading | Phase::Frozen(_) => self.state.kafka()?.epochs.of_term(term),
            Phase::Sealing(claim) | Phase::Returning(claim) => {
                (claim.node == self.node).then_some(claim.epoch)
            }
            Phase::Shadow | Phase::Standing | Phase::Rescuing(_) => None,
        });
        Facts { now: self.now, state: &self.state, term, served_epoch, surroundings: self }
    }

    pub(super) fn apply(&mut self, command: Command) -> Result<(), String> {
        let now = Timestamp::from_micros(self.state.last_change().micros() + 1);
        self.state.note_command_term(self.term);
        self.state.apply(now, &command.into()).map(drop).map_err(|rejection| rejection.message)
    }

    /// Continues in a new term, as if this state came from a backup.
    pub(super) fn restore(&mut self) {
        self.term += 1;
        self.state.resume_after_loss(self.state.last_change());
    }

    /// Applies a step of the present turn.
    pub(super) fn step(&mut self, step: Switch) -> Result<(), String> {
        let turn = self.state.kafka().map_or(0, |kafka| kafka.succession.turn);
        self.apply(Command::Switch { turn, step })
    }

    /// Copies Kafka's log up to `end`. The new records begin with `facts`.
    pub(super) fn inherit(&mut self, facts: Vec<Fact>, end: Position) -> Result<(), String> {
        let from = self.state.kafka_position();
        let transfer = transfer(&records(facts, from.end, end));
        self.step(Switch::Inherit { from, snapshot: None, transfer })
    }

    /// The stored voters.
    pub(super) fn voters(&self) -> Vec<KafkaVoter> {
        self.state.kafka().unwrap().succession.voters.clone()
    }

    /// The server `id` as a voter, with its present disk.
    pub(super) fn voter(&self, id: BrokerId) -> KafkaVoter {
        KafkaVoter {
            id,
            directory: Uuid::from_u64_pair(1 + self.servers[&id].disk, id.get().into()),
            host: name(int(id)).to_lowercase().parse().unwrap(),
            port: controller(1).port,
            listener_name: controller(1).listener_name,
        }
    }

    pub(super) fn server(&mut self, id: BrokerId) -> &mut Server {
        self.servers.get_mut(&id).unwrap()
    }

    /// Whether `id` runs, and names itself as the leader.
    pub(super) fn leads(&self, id: BrokerId) -> bool {
        !self.servers[&id].is_stopped && self.servers[&id].leader.id == int(id)
    }

    /// The running servers that follow `leader`, with itself.
    pub(super) fn followers(&self, leader: BrokerId) -> Vec<BrokerId> {
        let named = &self.servers[&leader].leader;
        let all = self.servers.iter().filter(|(_, server)| !server.is_stopped);
        let all = all.filter(|(id, server)| int(**id) < FIRST_BROKER && server.leader == *named);
        all.map(|(id, _)| *id).filter(|_| self.leads(leader)).collect()
    }

    /// The leader that a majority of the stored voters follows.
    pub(super) fn kafka_leader(&self) -> Option<BrokerId> {
        let voters = self.voters();
        voters.iter().map(|voter| voter.id).find(|leader| {
            let followers = self.followers(*leader);
            2 * voters.iter().filter(|voter| followers.contains(&voter.id)).count() > voters.len()
        })
    }

    /// Lets `leader` append `count` records, and its followers copy its log.
    pub(super) fn write(&mut self, leader: BrokerId, count: u64) {
        let server = &self.servers[&leader];
        let log = Position { epoch: server.leader.epoch, end: server.log.end + count };
        for follower in self.followers(leader) {
            self.server(follower).log = log;
            self.server(follower).has_committed = true;
        }
    }

    /// Lets the first of `voters` lead the others in a new epoch.
    pub(super) fn elect(&mut self, voters: &[BrokerId]) {
        let exported = if let Phase::Frozen(epoch) = self.state.phase() { epoch } else { 0 };
        let epochs = voters.iter().map(|id| self.servers[id].leader.epoch);
        let leader = Leader { id: int(voters[0]), epoch: 1 + epochs.fold(exported, i32::max) };
        for id in voters {
            self.server(*id).leader = leader.clone();
        }
        let winner = self.server(voters[0]);
        winner.elected_with = winner.log;
        winner.log = Position { epoch: leader.epoch, end: winner.log.end + 1 };
        winner.has_committed = false;
    }
}

impl Surroundings for World {
    fn log_end(&self, reader: BrokerId, span: Duration) -> Option<u64> {
        let (time, end) = self.servers.get(&reader)?.fetched?;
        (self.now <= time + span).then_some(end)
    }

    fn has_heard(&self, broker: BrokerId) -> bool {
        self.heard.contains(&broker)
    }

    fn heard_brokers(&self) -> Vec<BrokerId> {
        self.heard.iter().copied().collect()
    }

    fn has_settled(&self) -> bool {
        self.now >= self.term_start + SETTLING
    }

    fn random(&self) -> u8 {
        128
    }
}

pub(super) fn address(node: u64) -> String {
    format!("node{node}:9093")
}

pub(super) fn controller(node: u64) -> KafkaController {
    let own = KafkaOptions::new(address(node)).controller(node).unwrap();
    if node == HEIR { KafkaController { id: id("A"), ..own } } else { own }
}

/// The records from the offset `start` up to `end`. Only the first ones have an effect: `facts`.
pub(super) fn records(facts: Vec<Fact>, start: u64, end: Position) -> Vec<Inherited> {
    let record = EncodedRecord { ends_batch: true, ..filler(id("A")) };
    let facts = facts.into_iter().chain(std::iter::repeat(Fact::Nothing));
    (start..end.end)
        .zip(facts)
        .map(|(_, fact)| inherited(fact, end.epoch, record.clone()))
        .collect()
}

pub(super) fn transfer(records: &[Inherited]) -> TransferPiece {
    TransferPiece { id: 0, index: 0, piece: Piece::of(records) }
}

fn registration(broker: BrokerId) -> LogRecord {
    LogRecord::RegisterBroker(RegisterBrokerRecord {
        broker_id: int(broker),
        broker_epoch: 1,
        incarnation: Uuid::from_u64_pair(8, broker.get().into()),
        listeners: vec![BrokerListener {
            name: "A".into(),
            host: "h".into(),
            port: 1,
            protocol: 0,
        }],
        ..RegisterBrokerRecord::default()
    })
}
