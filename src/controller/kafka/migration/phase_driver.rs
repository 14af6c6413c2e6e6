//! The leader's steps within one turn, and their way into the log.

use std::time::Duration;

use yakt_base::codec::encoded_len;
use yakt_base::machine::COMMAND_BYTES_MAX;
use yakt_base::probe::buggify;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{ProposeError, Term};
use yakt_metadata::{
    Command, Inherited, Piece, Position, RejectionCode, State, Switch, TransferPiece,
};

use super::calls::KafkaQuorum;
use super::checks::MigrationChecks;
use super::gate::ReaderGate;
use super::news::SharedNews;
use crate::kafka::local::{LocalController, Trouble};
use crate::kafka::reach::Reachability;
use crate::kafka::readers::Readers;

/// Pause after a failure, and between two surveys.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Longest wait for a step. One may apply millions of partitions.
const STEP_LIMIT: Duration = Duration::from_mins(5);

/// Pause before a step is proposed again, until its turn is dropped.
const REFUSAL_PAUSE: Duration = Duration::from_millis(20);

/// Pause between two looks at the term, the turn, or the voters.
pub(super) const LOOK_INTERVAL: Duration = Duration::from_millis(25);

/// Largest size of a piece. The rest of a command is for its other fields.
const PIECE_BYTES_MAX: usize = COMMAND_BYTES_MAX - (1 << 10);

/// The reason why some work has ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum Halt {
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

/// This node as the leader of one Raft term, in one turn. It is dropped when either ends.
pub(super) struct PhaseDriver<'a, E: Env> {
    pub(super) local: &'a LocalController<E>,
    pub(super) quorum: &'a KafkaQuorum<E>,
    pub(super) news: &'a SharedNews<E>,
    pub(super) gate: &'a ReaderGate<E>,
    pub(super) checks: &'a MigrationChecks<E>,
    pub(super) readers: &'a Readers<E>,
    pub(super) reach: &'a Reachability<E>,
    pub(super) term: Term,
    pub(super) number: u64,
}

impl<E: Env> PhaseDriver<'_, E> {
    pub(super) async fn take(&self, step: Switch) -> Result<(), Halt> {
        let change = Command::Switch { turn: self.number, step }.into();
        let proposed = loop {
            match self.local.node().propose_in(self.term, &change, STEP_LIMIT).await {
                // The step was not taken. A late answer of a follower must not undo a won election.
                Err(ProposeError::NoLeader | ProposeError::Overloaded) => {
                    rt::sleep::<E>(REFUSAL_PAUSE).await;
                }
                other => break other,
            }
        };
        match proposed {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(it)) if it.code == RejectionCode::HarmsKafka => Err(Halt::Unfit(it.message)),
            Ok(Err(it)) => Err(it.message.into()),
            Err(error) => Err(error.to_string().into()),
        }
    }

    /// Stores the full pieces of `packer`.
    pub(super) async fn send(&self, packer: &mut Packer) -> Result<(), Halt> {
        for transfer in packer.take_full() {
            self.take(Switch::Receive(transfer)).await?;
        }
        Ok(())
    }

    /// Stores all pieces of `packer`, the last one in `step`.
    pub(super) async fn deliver(
        &self,
        mut packer: Packer,
        step: impl FnOnce(TransferPiece) -> Switch,
    ) -> Result<(), Halt> {
        self.send(&mut packer).await?;
        self.take(step(packer.close())).await
    }

    /// The end of the log, with a sealed tail.
    pub(super) fn position(&self) -> Position {
        self.look(State::sealed_position)
    }

    /// Reads the applied state. The default stands in while the node has none.
    pub(super) fn look<T: Default>(&self, see: impl FnOnce(&State) -> T) -> T {
        self.local.node().image().map(|it| see(&it.state)).unwrap_or_default()
    }

    /// Returns whether `condition` has become true within `limit`.
    pub(super) async fn wait_until(
        &self,
        limit: Duration,
        condition: impl Fn() -> bool + Send + Sync,
    ) -> bool {
        let waiting = async {
            while !condition() {
                rt::sleep::<E>(LOOK_INTERVAL).await;
            }
        };
        rt::timeout::<E, _>(limit, waiting).await.is_some()
    }

    /// Enters an epoch that this node leads, and in which no voter was probed.
    pub(super) async fn raise_epoch(&self) -> Result<i32, Halt> {
        let epoch = || self.local.leadership().filter(|now| now.is_own).map(|now| now.epoch);
        let lost = || "this node has stopped leading".to_owned();
        let before = epoch().ok_or_else(lost)?;
        self.take(Switch::Outbid(before)).await?;
        Ok(epoch().filter(|after| *after > before).ok_or_else(lost)?)
    }

    /// Shows why this phase makes no progress.
    pub(super) fn report(&self, trouble: &impl ToString) {
        let trouble = trouble.to_string();
        self.local.warn(Trouble::Migration, format_args!("{trouble}"));
        self.news.lock().trouble = Some(trouble);
    }
}

/// Cuts records into the pieces of one transfer.
pub(super) struct Packer {
    id: u64,
    /// The number of closed pieces.
    count: usize,
    full: Vec<TransferPiece>,
    open: Vec<Inherited>,
    open_bytes: usize,
}

impl Packer {
    pub(super) fn new<E: Env>() -> Self {
        Self { id: rt::random::<E>(), count: 0, full: Vec::new(), open: Vec::new(), open_bytes: 0 }
    }

    pub(super) fn push(&mut self, record: Inherited) -> Result<(), String> {
        let bytes = encoded_len(&record);
        if bytes > PIECE_BYTES_MAX {
            return Err(format!("a record takes {bytes} bytes, more than {PIECE_BYTES_MAX}"));
        }
        // A seal in hundreds of pieces would come after Kafka's next election.
        let is_tiny = self.count < 3 && buggify!("a piece of a parcel is tiny");
        if self.open_bytes + bytes > PIECE_BYTES_MAX || is_tiny {
            let transfer = self.close();
            self.full.push(transfer);
        }
        self.open_bytes += bytes;
        self.open.push(record);
        Ok(())
    }

    pub(super) fn with(mut self, records: Vec<Inherited>) -> Result<Self, Halt> {
        records.into_iter().try_for_each(|record| self.push(record)).map_err(Halt::Unfit)?;
        Ok(self)
    }

    pub(super) fn take_full(&mut self) -> Vec<TransferPiece> {
        std::mem::take(&mut self.full)
    }

    pub(super) fn close(&mut self) -> TransferPiece {
        let transfer =
            TransferPiece { id: self.id, index: self.count, piece: Piece::of(&self.open) };
        self.open.clear();
        (self.count, self.open_bytes) = (self.count + 1, 0);
        transfer
    }
}
