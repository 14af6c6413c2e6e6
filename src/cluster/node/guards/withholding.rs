//! A node whose machine has panicked, or differs from a majority, answers nothing from its state.
//!
//! It still votes and stands for election, because it may have the only complete log. As a leader,
//! it takes no commands. It hands over as soon as a sound voter has caught up.

use std::sync::atomic::Ordering::Relaxed;

use yakt_base::machine::Machine;

use crate::env::{Env, rt};
use crate::node::Node;
use crate::node::any_state::AnyImage;
use crate::node::error::{ProposeError, ReadError, RunError};
use crate::node::member::{AnyImageRef, Member};
use crate::node::timing::{FITNESS_LIMIT, PERIODIC_PAUSE};
use crate::raft::NodeId;
use crate::raft::config::SNAPSHOT_LOG_BYTES;

/// A leader without snapshots refuses commands when its log has grown by this many files.
const LOG_SEGMENTS_MAX: u64 = 8;

/// A follower cannot refuse entries. Without snapshots, it stops when its log has grown by this
/// many bytes, because the log is in memory.
const LOG_BYTES_MAX: u64 = 16 * SNAPSHOT_LOG_BYTES;

impl<E: Env, M: Machine> Node<E, M> {
    /// Whether a fault of its machine keeps this node from serving.
    #[doc(hidden)]
    pub fn withholds(&self) -> bool {
        self.member().is_some_and(Member::withholds)
    }

    /// Waits until this node [withholds](Self::withholds) its state, or has none yet.
    #[doc(hidden)]
    pub async fn until_withheld(&self) {
        if let Some(member) = self.member() {
            member.log.health().until(crate::raft::machine_health::Faults::withholds).await;
        }
    }
}

impl<E: Env> Member<E> {
    pub(in crate::node) fn withholds(&self) -> bool {
        self.log.health().faults().withholds()
    }

    /// Whether a caller may see `image`.
    pub(in crate::node) fn may_show(&self, image: &AnyImage<E>) -> bool {
        !image.is_halted() && self.log.health().faults().differs.is_none()
    }

    /// This node, if it may begin a caller's read.
    pub(in crate::node) fn serving(&self) -> Result<&Self, ReadError> {
        if self.withholds() { Err(ReadError::MachineFault) } else { Ok(self) }
    }

    /// `image`, if a caller may see it.
    pub(in crate::node) fn shown(
        &self,
        image: AnyImageRef<E>,
    ) -> Result<AnyImageRef<E>, ReadError> {
        Some(image).filter(|image| self.may_show(&**image)).ok_or(ReadError::MachineFault)
    }

    /// The last index that the machine has applied. Raft's count goes on after a panic.
    pub(in crate::node) fn machine_applied(&self) -> u64 {
        let applied = self.images.borrow().applied().map_or(0, |it| it.index);
        self.log
            .health()
            .faults()
            .halt
            .as_ref()
            .map_or(applied, |halt| halt.index.saturating_sub(1))
    }

    fn log_bytes(&self) -> u64 {
        self.log
            .appended()
            .bytes()
            .saturating_sub(self.log.health().snapshotted_bytes.load(Relaxed))
    }

    /// Fails if the log is full, because no snapshot can shorten it.
    pub(in crate::node) fn check_log_room(&self) -> Result<(), ProposeError> {
        let bytes_max = self
            .setup
            .options
            .raft
            .log_segment_bytes
            .saturating_mul(LOG_SEGMENTS_MAX)
            .min(LOG_BYTES_MAX / 2);
        match &self.log.health().faults().flaw {
            Some(flaw) if self.log_bytes() >= bytes_max => {
                Err(ProposeError::MachineFault(format!(
                    "writes are refused, because the log has grown by {bytes_max} bytes without a snapshot: {flaw}"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Whether `node` said at the last comparison that it does not serve.
    pub(in crate::node) fn is_faulty(&self, node: NodeId) -> bool {
        self.shared.findings.lock().faulty.contains(&node)
    }

    /// Does the work of a node with a fault. Returns if the node must stop.
    pub(in crate::node) async fn contain_faults(&self) -> RunError {
        loop {
            self.log.health().until(|faults| faults.withholds() || faults.flaw.is_some()).await;
            let faults = self.log.health().faults().clone();
            if (faults.halt.is_some() || faults.flaw.is_some()) && self.log_bytes() > LOG_BYTES_MAX
            {
                let problems = faults.problems().join("; ");
                return RunError::Fatal(format!(
                    "the log has grown by {LOG_BYTES_MAX} bytes: {problems}"
                ));
            }
            if faults.withholds() && self.leads() {
                self.hand_over_to_sound_voter().await;
            }
            if let Some(index) = faults.differs {
                self.report_differing_leader(index).await;
            }
            rt::sleep::<E>(PERIODIC_PAUSE).await;
        }
    }

    async fn hand_over_to_sound_voter(&self) {
        // A voter that is behind may still panic at the same entry.
        let needed = self.log.health().faults().halt.as_ref().map_or(0, |halt| halt.index);
        for (node, report) in self.reports(&self.other_members(), FITNESS_LIMIT).await {
            let is_sound = report.serves() && !(1..needed).contains(&report.applied);
            if is_sound && self.leads() && self.withholds() {
                self.hand_over_here(node).await;
            }
        }
    }
}
