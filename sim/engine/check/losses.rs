//! The checkers when the faults have destroyed more data than Raft tolerates.

use yakt_cluster::node::NodeId;
use yakt_cluster::raft::EntryId;
use yakt_cluster::recovery::Summary;

use super::Watch;
use super::exemptions::LOST_MAJORITY;
use super::judge::Lenient;
use super::raft::RaftCheck;
use crate::record::exemptions::Exemption;

impl Watch {
    /// Judges the answers so far, because the history can fork only after the last step.
    pub(super) fn judge_before_fork(&self) {
        if self.violation().is_some() {
            return;
        }
        let exchanges = self.lock().spin.clients.all();
        match self.judge(&exchanges, None) {
            Ok(_) => self.recorder.fork(),
            Err(violation) => self.lock().violation = Some(violation),
        }
    }

    /// The kind of loss in an unrecoverable run.
    pub(crate) fn loss(&self) -> Exemption {
        self.lock().raft.fork().unwrap_or(LOST_MAJORITY)
    }

    /// See [`RaftCheck::last_kept`].
    pub(crate) fn last_kept(&self, node: NodeId) -> Option<EntryId> {
        self.lock().raft.last_kept(node)
    }

    /// The checkers of a cluster that is recovered from the directory with this summary. The
    /// service's judge does not follow, because acknowledged writes may be lost.
    pub(crate) fn for_recovery(&self, survivor: &Summary) -> Self {
        self.recorder.end_fork();
        let next = Self::new(self.trace.clone(), self.recorder.clone(), Box::new(Lenient));
        let (old, mut new) = (self.lock(), next.lock());
        let last = EntryId::new_term_index(survivor.last.term, survivor.last.index);
        new.raft = RaftCheck::inheriting(last);
        new.addresses = old.addresses.clone();
        new.follows_fork = old.raft.has_forked();
        if !new.follows_fork {
            new.state = old.state.until(survivor.committed);
        }
        drop(new);
        next
    }
}

impl Watch {
    /// Expects that `founder` begins the cluster of this run from a state that ends with `last`.
    pub(crate) fn begin_after(&self, founder: NodeId, last: EntryId) {
        self.lock().raft = RaftCheck::restored(founder, last);
    }
}

#[cfg(test)]
mod tests {
    use hyper::StatusCode;
    use yakt_cluster::raft::Ballot;
    use yakt_cluster::raft::observe::{Recovered, Step, Stored};

    use super::*;
    use crate::check::exemptions::LOST_VOTE;
    use crate::record::Violation;
    use crate::record::exchanges::Exchanges;
    use crate::record::recorder::Recorder;
    use crate::record::request::{Answer, Request};
    use crate::world::trace::Trace;

    #[test]
    fn a_fork_excuses_only_later_violations() {
        let found = |status| {
            let watch = Watch::new(Trace::new(), Recorder::new(false), Box::new(Lenient));
            let (exchanges, observe) = (Exchanges::default(), watch.observer(1).0);
            watch.follow(&exchanges);
            let number = exchanges.begin("c1", "n1:5011", &Request::get("/"), 0);
            exchanges.end(number, None, &Ok(Answer::new(status, ().into())), 0);
            observe(Step::Stored(&[Stored::Vote(Ballot::new(3, 2))]));
            watch.relapsed(1);
            observe(Step::Recovered(&Recovered::default()));
            assert_eq!(watch.loss(), LOST_VOTE);
            watch.report(Violation::safety("later"));
            watch.violation().map(|violation| violation.what)
        };
        assert_eq!(found(StatusCode::OK), None);
        assert!(found(StatusCode::BAD_GATEWAY).unwrap().starts_with("errors"));
    }
}
