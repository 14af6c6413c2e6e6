//! Gives a command the author of the present request, and writes its line of the audit log.

use yakt_base::machine::{IdempotencyKey, Replicated};
use yakt_cluster::audit::{Line, Visit};
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::node::{ProposeError, warrant};
use yakt_metadata::{Command, Reply, State, Subject, Submission};

use super::deadline::Deadline;
use super::{Service, ServiceError};

impl<E: Env> Service<E> {
    /// The line for `command`, if a request asks for it. `result` stands until it is replaced.
    fn audit(&self, command: &Command, result: &'static str) -> Option<Line> {
        let visit = Visit::current()?;
        let line = |state: &State| {
            let subject = Subject::of(state, command)?;
            let (action, object) = (subject.action.as_str(), subject.object_text());
            Some(Line { visit, action, object, result, is_routine: subject.is_routine() })
        };
        match self.node().image() {
            Some(image) => line(&image.state),
            None => line(&State::new()),
        }
    }

    /// The answer that a command would get in `state`. Every request that only checks a change takes
    /// this way.
    pub(super) fn dry_run(
        &self,
        state: &Replicated<State>,
        submission: &Submission,
    ) -> Result<Reply, ServiceError> {
        drop(self.audit(&submission.command, "only_validated"));
        Ok(state.preview(state.last_stamp(), submission)?)
    }

    /// Replicates a command. Every change that a request asks for takes this way.
    pub(super) async fn propose(
        &self,
        mut submission: Submission,
        key: Option<IdempotencyKey>,
        deadline: &Deadline<E>,
    ) -> Result<Reply, ServiceError> {
        let mut line = self.audit(&submission.command, "unknown");
        // A key has an owner, even if the command names no object of this state.
        let visit = Visit::current().filter(|_| line.is_some() || key.is_some());
        submission.author = visit.map(|it| it.author.clone());
        let outcome = self.node().propose(&submission, key, deadline.left()).await;
        if let Some(line) = &mut line {
            line.result = match &outcome {
                Ok(Ok(_)) => "ok",
                Ok(Err(rejection)) => rejection.code.as_str(),
                Err(
                    ProposeError::Unknown
                    | ProposeError::OutputLost(_)
                    | ProposeError::KeyForgotten,
                ) => line.result,
                // The node has no error of its own for this.
                Err(ProposeError::NoLeader) if warrant::has_ended() => "rights_ended",
                Err(error) => Problem::from(error.clone()).code_name(),
            };
        }
        Ok(outcome??)
    }
}
