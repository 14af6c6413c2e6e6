//! The inputs and the outputs of the [machine](super::TakeoverMachine).

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_base::ids::Term;
use yakt_metadata::{BrokerId, Claim, KafkaVoter, Position, State, Switch};

use crate::kafka::protocol::quorum::{FetchedPartition, Leader, Quorum};

/// A reading of a monotonic clock: the time since the start of the node.
pub(in crate::kafka) type Time = Duration;

/// The node's situation at the time of an event.
pub(in crate::kafka) struct Facts<'a> {
    pub now: Time,
    /// The applied state.
    pub state: &'a State,
    /// The Raft term, while this node leads with a majority.
    pub term: Option<Term>,
    /// The epoch of Kafka's log in which this node answers fetches, if any.
    pub served_epoch: Option<i32>,
    pub surroundings: &'a dyn Surroundings,
}

/// The facts that the machine seldom needs.
pub(in crate::kafka) trait Surroundings {
    /// The end of the log of `reader`, if it has fetched within the last `span`.
    fn log_end(&self, reader: BrokerId, span: Duration) -> Option<u64>;

    /// Whether `broker` has sent this leader a heartbeat or a registration.
    fn has_heard(&self, broker: BrokerId) -> bool;

    /// The brokers that have done so recently.
    fn heard_brokers(&self) -> Vec<BrokerId>;

    /// Whether this node has led long enough for Kafka's processes to find it.
    fn has_settled(&self) -> bool;

    fn random(&self) -> u8;
}

pub(in crate::kafka) enum Event {
    /// Time has passed.
    Tick,
    /// The result of an [`Action::Ask`] of this part.
    Answer(Part, Answer),
}

#[derive(Debug)]
pub(in crate::kafka) enum Action {
    /// Begins a request. Its answer returns to the same part.
    Ask(Part, Request),
    /// Ends the requests that are under way. None of them gets an answer.
    Abandon,
    /// The same, and closes every connection to Kafka's controllers.
    Disconnect,
    /// Logs why the phase makes no progress.
    Warn(String),
    /// Like `Disconnect`. The driver must then begin a turn.
    EndTurn,
}

/// The parts of the machine that wait for answers at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::kafka) enum Part {
    /// The main work of a phase.
    Main,
    /// The announcements to one voter.
    Announcer(BrokerId),
    Outbidder,
    LateProofs,
    Arrivals,
}

/// A piece of I/O. The requests to one controller share a connection, except for surveys and
/// probes.
#[derive(Debug)]
pub(in crate::kafka) enum Request {
    /// Commits a step of this turn to YAKt's log. Gives `Done`.
    Store(Switch),
    /// Stores the fetched records up to `end`, a seal with `fillers` records before its voters, and
    /// the cover. Gives `Done`.
    Seal { claim: Claim, granting: Vec<BrokerId>, end: Position, fillers: u64 },
    /// Copies the log of Kafka's leader until that fails. Gives `Done`.
    Follow,
    /// Connects to the voters, and copies every committed record of Kafka's leader.
    CatchUp,
    /// Fetches up to the end of that leader's log, and stores nothing.
    Drain,
    /// Asks for a vote in `epoch`, for a log that ends at `end`.
    Vote { voter: KafkaVoter, epoch: i32, end: Position },
    /// Asks a voter which leader it follows. Gives `Named`.
    AskLeader(KafkaVoter),
    /// Tells a voter that this node leads in `epoch`. Gives `Named`.
    Announce { voter: KafkaVoter, epoch: i32 },
    /// Asks a voter whether it has read the seal at the end of its log.
    Probe { voter: KafkaVoter, epoch: i32 },
    /// Asks all voters which leader they follow.
    Survey,
    /// Asks the leader `id` for its quorum.
    Describe { id: i32, addr: String },
    /// Fetches the records after `seal` from the leader `id` of `epoch`.
    Compare { id: i32, addr: String, epoch: i32, seal: Position },
    /// Asks whether one of `replicas` has fetched nothing in `epoch` for too long. The `urgent`
    /// brokers get less time.
    FindStray { epoch: i32, replicas: Vec<BrokerId>, urgent: Vec<BrokerId> },
    /// Asks how long each broker has been silent.
    MeasureSilences,
    /// Runs the checks of a handback.
    CheckRetreat,
}

pub(in crate::kafka) enum Answer {
    Done(Result<(), Halt>),
    CaughtUp(Result<CaughtUp, Halt>),
    Drained(Drained),
    Voted(BrokerId, Result<Vote, Failure>),
    /// The leader that a voter follows.
    Named(Result<Leader, Failure>),
    Probed(BrokerId, Reading),
    Surveyed(Survey),
    Described(Result<(Quorum, Vec<KafkaVoter>), Failure>),
    Compared(Result<FetchedPartition, Failure>),
    Stray(Option<BrokerId>),
    /// `None` if the node has stopped leading.
    Silences(Option<BTreeMap<BrokerId, Duration>>),
    /// The voters after a handback, or its obstacles.
    RetreatChecked(Result<Vec<KafkaVoter>, String>),
}

/// The reason why some work has ended.
#[derive(Clone, Debug, thiserror::Error)]
pub(in crate::kafka) enum Halt {
    /// Another attempt may succeed.
    #[error("{0}")]
    Passing(String),
    #[error("YAKt cannot hold Kafka's metadata: {0}")]
    Unfit(String),
}

impl From<String> for Halt {
    fn from(reason: String) -> Self {
        Self::Passing(reason)
    }
}

/// The reason why a call to one of Kafka's controllers has failed.
#[derive(Debug, thiserror::Error)]
pub(in crate::kafka) enum Failure {
    /// The connection has ended, or was never opened.
    #[error("{0}")]
    Silent(String),
    /// The controller has answered with an error, and the connection stays.
    #[error("{0}")]
    Refused(String),
}

pub(in crate::kafka) struct CaughtUp {
    /// Kafka's leader, and its epoch.
    pub leader: (BrokerId, i32),
    /// The stored voters before the copying.
    pub voters: Vec<KafkaVoter>,
    /// Those of them that have accepted a connection.
    pub connected: Vec<BrokerId>,
}

pub(in crate::kafka) struct Drained {
    pub result: Result<(), Halt>,
    /// The end of the fetched records.
    pub end: Position,
    /// Whether one of the records that are not stored names other voters.
    pub changes_voters: bool,
}

pub(in crate::kafka) struct Vote {
    pub is_granted: bool,
    /// The voter's epoch after the request.
    pub epoch: i32,
}

/// The result of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::kafka) enum Reading {
    Read,
    /// The voter has stored the seal, and has ignored it.
    Missed,
    /// The probe is under way, or was interrupted.
    Unknown,
}

/// The leaders that Kafka's controllers name.
#[derive(Default)]
pub(in crate::kafka) struct Survey {
    /// The number of controllers that have answered.
    pub answers: usize,
    /// The highest epoch in an answer.
    pub epoch: i32,
    /// The leader with the highest epoch, and its address.
    pub leader: Option<(Leader, String)>,
    pub error: Option<String>,
}
