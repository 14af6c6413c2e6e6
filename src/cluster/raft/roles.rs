//! The role, the vote and the members that Raft reports.
//!
//! openraft reports them together with the time of the leader's last message. So on a follower,
//! every append would wake each task that waits for another role. Here it wakes only one task.

use std::ops::Deref;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use tokio::sync::watch;

use super::types::TypeConfig;
use crate::env::{Env, rt};

type Report<E> = RaftServerMetrics<TypeConfig<E>>;

/// Reads Raft's latest report, and waits for the next one.
#[derive(Clone)]
pub(crate) struct Roles<E: Env> {
    reports: WatchReceiverOf<TypeConfig<E>, Report<E>>,
    changes: watch::Receiver<()>,
}

impl<E: Env> Roles<E> {
    /// Starts the task that compares the `reports`. It ends with Raft.
    pub(crate) fn new(mut reports: WatchReceiverOf<TypeConfig<E>, Report<E>>) -> Self {
        let (changed, changes) = watch::channel(());
        let roles = Self { reports: reports.clone(), changes };
        let mut known = reports.borrow_watched().clone();
        rt::detach::<E>(async move {
            while reports.changed().await.is_ok() {
                let report = reports.borrow_watched();
                known.last_leader_contact = report.last_leader_contact;
                if known != *report {
                    known = report.clone();
                    changed.send_replace(());
                }
            }
        });
        roles
    }

    /// The latest report. Raft waits while it is borrowed.
    pub(crate) fn latest(&self) -> impl Deref<Target = Report<E>> {
        self.reports.borrow_watched()
    }

    /// Waits for a change that this value has not announced yet. Fails when Raft has ended.
    pub(crate) async fn changed(&mut self) -> Result<(), watch::error::RecvError> {
        self.changes.changed().await
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use openraft::ServerState;
    use openraft::async_runtime::watch::WatchSender;
    use openraft::type_config::TypeConfigExt;

    use super::*;
    use crate::env::TokioEnv;
    use crate::raft::types::Ballot;

    #[tokio::test]
    async fn a_message_of_the_same_leader_is_no_change() {
        let mut report = Report::<TokioEnv> {
            id: 1,
            vote: Ballot::new_committed(1, 2),
            state: ServerState::Follower,
            current_leader: Some(2),
            last_leader_contact: None,
            membership_config: std::sync::Arc::default(),
            committed_membership_config: std::sync::Arc::default(),
        };
        let (raft, reports) = TypeConfig::<TokioEnv>::watch_channel(report.clone());
        let mut roles = Roles::<TokioEnv>::new(reports);

        report.last_leader_contact = Some(rt::now::<TokioEnv>().into());
        raft.send(report.clone()).unwrap();
        rt::yield_now().await;
        assert!(roles.changed().now_or_never().is_none());

        report.current_leader = None;
        raft.send(report).unwrap();
        rt::yield_now().await;
        assert!(matches!(roles.changed().now_or_never(), Some(Ok(()))));

        drop(raft);
        assert!(roles.changed().await.is_err());
    }
}
