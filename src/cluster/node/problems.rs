//! The conditions of a node that need an operator, although the node may still serve.
//!
//! Each problem is one sentence with its remedy, and ends by itself when its cause is gone.
//! A warning has the same form, but is only advice: nothing has failed yet. `check_ready` has the
//! reasons for which a node does not serve.

use std::sync::atomic::Ordering;
use std::time::Duration;

use yakt_base::machine::Machine;

use super::evidence::evidence_problems;
use super::member::Member;
use super::setup::Setup;
use super::timing::REQUEST_DEADLINE;
use super::{ClusterStatus, Node};
use crate::env::{DiskSpace, Env, rt};

/// Stands for a text of the service's own code.
const PRIVATE: &str = "(only admins see the message)";

/// A quota or a limit counts as used up if less than one part in this many is free.
const FREE_SHARE: u64 = 20;

/// A disk is nearly full if less than one part in this many is free.
const FREE_DISK_SHARE: u64 = 10;

/// A small quota is used up with less room than this, in bytes. One object may need that much.
const ROOM_BYTES_MIN: u64 = 1_024;

/// A refused write is reported for at most this long. Monitors usually check every minute.
const REFUSAL_MEMORY: Duration = Duration::from_mins(10);

/// A disk is slow if most of its recent syncs took this long. A rotating disk needs 10 to 30 ms.
const SLOW_SYNC: Duration = Duration::from_millis(50);

/// A single sync is reported once it has taken this long. Writes have timed out by then.
const HUNG_SYNC: Duration = REQUEST_DEADLINE;

impl<E: Env, M: Machine> Node<E, M> {
    /// The conditions of this node that need an operator, such as a full quota. Each is a sentence
    /// whose wording may change. The call measures the state, as a scrape of the metrics does.
    #[must_use]
    #[doc(hidden)]
    pub fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if let Some(started) = self.started() {
            problems.extend(started.member.floor_problem());
            problems.extend(full_quota(&started.member));
            problems.extend(started.guards.machine_problems());
            problems.extend(evidence_problems(&started.member));
            problems.extend(slow_disk(&started.member));
            problems.extend(started.leadership.wrong_clocks());
            problems.extend(started.rivals.problem());
        }
        problems.extend(self.transport().problems());
        if let Some(of_kafka) = self.kafka_transport().get() {
            problems.extend(of_kafka.problems().iter().map(|it| format!("the Kafka port {it}")));
        }
        problems.extend(self.few_descriptors());
        problems
    }

    /// The conditions of this node that may become [problems](Self::problems), such as a nearly
    /// full disk. Each is a sentence whose wording may change.
    #[must_use]
    #[doc(hidden)]
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.parts.setup.warnings();
        warnings.extend(self.started().and_then(|it| it.upgrades.upgrade_warning()));
        warnings.extend(self.started().and_then(|it| it.guards.saved_warning()));
        warnings.extend(self.security_warnings());
        warnings
    }

    /// `status` with the problems and the warnings of this node, and the next upgrade. Only an admin gets
    /// the errors and panics of the service's own code, which may contain its secrets.
    pub(crate) fn with_problems(&self, status: ClusterStatus, is_admin: bool) -> ClusterStatus {
        let upgrade = self.started().and_then(|it| it.upgrades.pending_upgrade());
        let mut problems = self.problems();
        let member = self.member().filter(|_| !is_admin);
        for private in member.into_iter().flat_map(|it| it.findings.private_texts()) {
            let hide = |problem: &mut String| *problem = problem.replace(&private, PRIVATE);
            problems.iter_mut().for_each(hide);
        }
        ClusterStatus { problems, warnings: self.warnings(), upgrade, ..status }
    }

    fn few_descriptors(&self) -> Option<String> {
        let usage = self.env().usage()?;
        let (open, limit) = (usage.files, usage.files_max);
        (limit.saturating_sub(open) < limit / FREE_SHARE)
            .then(|| format!("{open} of {limit} file descriptors are in use; raise `ulimit -n`"))
    }

    /// Like [`serves`](Self::serves), with the reason. It names no address, because `/readyz` is
    /// open to every caller.
    pub(crate) async fn check_ready(&self, limit: Duration) -> Result<(), String> {
        let (setup, member) = (&self.parts.setup, self.member());
        let commits = match self.started() {
            Some(started) if !setup.is_stopping() => started.reads.leader_commits(limit).await,
            _ => None,
        };
        if self.withholds() {
            return Err(super::ReadError::MachineFault.to_string());
        }
        if let Some(problem) = member.and_then(Member::floor_problem) {
            return Err(problem);
        }
        let is_member = member.is_some_and(Member::is_member);
        let is_recorded = member.is_some_and(Member::is_recorded);
        if commits == Some(true) && is_member && is_recorded {
            return Ok(());
        }
        let status = self.status();
        let voters = status.nodes.iter().filter(|member| member.voter);
        let silent = voters.clone().filter(|member| member.unreachable.is_some());
        let silent: Vec<_> = silent.map(|member| member.id.to_string()).collect();
        let applied =
            member.and_then(|it| it.images.borrow().applied()).map_or(0, |last| last.index);
        Err(match (status.leader, commits) {
            _ if setup.is_stopping() => "this node is stopping".to_owned(),
            _ if member.is_none() => {
                "this node is opening its directory, or waits for a cluster; see its log".to_owned()
            }
            _ if !is_member => {
                "this node is not a member of its cluster yet; see its log".to_owned()
            }
            (_, Some(true)) => {
                "the cluster has not recorded this node's addresses yet; see its log".to_owned()
            }
            (_, Some(false)) => {
                "the leader commits no entries; check the disks of the nodes".to_owned()
            }
            (None, None) if silent.is_empty() => "this node knows no leader".to_owned(),
            (None, None) => format!(
                "this node knows no leader; of {} voters, it cannot reach {}",
                voters.count(),
                silent.join(", ")
            ),
            (Some(_), None) if applied < status.committed => {
                format!("this node has applied {applied} of {} entries", status.committed)
            }
            (Some(leader), None) => format!(
                "within {limit:?}, node {leader} did not prove its leadership, or this node did not \
                 catch up"
            ),
        })
    }
}

impl<E: Env> Setup<E> {
    pub(super) fn disk_space(&self) -> Option<DiskSpace> {
        self.env.disk_space(&self.options.data)
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let snapshot_bytes = self.timings.snapshot_bytes.load(Ordering::Relaxed);
        self.disk_space().and_then(|it| nearly_full_disk(it, snapshot_bytes)).into_iter().collect()
    }
}

/// A node writes its next snapshot before it removes the last one, so it needs room for both.
fn nearly_full_disk(space: DiskSpace, snapshot_bytes: u64) -> Option<String> {
    let (free, total) = (space.free_bytes, space.total_bytes);
    (free < snapshot_bytes.max(total / FREE_DISK_SHARE)).then(|| {
        format!(
            "nearly full disk: {} of {} MiB are free, and a node with a full disk stops; free space \
             on the disk of --data, or enlarge it",
            free >> 20,
            total >> 20
        )
    })
}

fn full_quota<E: Env>(member: &Member<E>) -> Option<String> {
    let (size, quota) =
        (member.findings.sizes(member.image().state()).0, member.setup.options.quota);
    let room = quota.saturating_sub(size);
    // A write that exceeds a mostly empty quota is the fault of its sender.
    let refuses = member.setup.refused_growth.lock().is_some_and(|(growth, at)| {
        growth > room && size >= room && rt::now::<E>() - at < REFUSAL_MEMORY
    });
    let condition = if refuses || room < ROOM_BYTES_MIN {
        "full, and refuses writes"
    } else if room < quota / FREE_SHARE {
        "nearly full"
    } else {
        return None;
    };
    Some(format!(
        "the quota is {condition}: the state takes {size} of {quota} bytes; delete data, or \
         raise --quota on every node"
    ))
}

fn slow_disk<E: Env>(member: &Member<E>) -> Option<String> {
    let pace = member.log.writer().pace();
    let sync = pace.pending.filter(|age| *age >= HUNG_SYNC).unwrap_or(pace.usual());
    (sync >= SLOW_SYNC).then(|| {
        format!(
            "slow disk: a sync takes {} ms; move --data to a faster disk, or take other load \
             off it",
            sync.as_millis()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_nearly_full_below_a_tenth_or_without_room_for_a_snapshot() {
        let warns = |free, snapshot| nearly_full_disk(DiskSpace::new(free, 1_000), snapshot);
        assert_eq!([warns(100, 0), warns(300, 300), warns(1_000, 0)], [None, None, None]);
        assert!([warns(0, 0), warns(99, 0), warns(300, 301)].iter().all(Option::is_some));
    }
}
