//! The way of one turn's steps into the log.

use std::time::Duration;

use yakt_base::codec::encoded_len;
use yakt_base::machine::COMMAND_BYTES_MAX;
use yakt_base::probe::buggify;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::ProposeError;
use yakt_metadata::{Command, Inherited, Piece, RejectionCode, Switch, TransferPiece};

use super::machine::{Duty, Halt};
use crate::service::Node;

/// Longest wait for a step. One may apply millions of partitions.
const STEP_LIMIT: Duration = Duration::from_mins(5);

/// Pause before a step is proposed again, until its turn is dropped.
const REFUSAL_PAUSE: Duration = Duration::from_millis(20);

/// Largest size of a piece. The rest of a command is for its other fields.
const PIECE_BYTES_MAX: usize = COMMAND_BYTES_MAX - (1 << 10);

/// Proposes steps in the term and the turn of one duty. The log refuses them after either has
/// ended.
pub(super) struct StepWriter<'a, E: Env> {
    node: &'a Node<E>,
    duty: Duty,
}

impl<'a, E: Env> StepWriter<'a, E> {
    pub(super) const fn new(node: &'a Node<E>, duty: Duty) -> Self {
        Self { node, duty }
    }

    pub(super) async fn take(&self, step: Switch) -> Result<(), Halt> {
        let change = Command::Switch { turn: self.duty.turn, step }.into();
        let proposed = loop {
            match self.node.propose_in(self.duty.term, &change, STEP_LIMIT).await {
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
