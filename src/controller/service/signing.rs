//! Gives a command the author of the present request, and writes its line of the audit log.

use yakt_base::machine::IdempotencyKey;
use yakt_cluster::audit::{Line, Visit};
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::node::{ProposeError, warrant};
use yakt_metadata::{Command, Outcome, Record, Signed, State};

use super::deadline::Deadline;
use super::{Service, ServiceError};

impl<E: Env> Service<E> {
    /// The line for `command`, if a request asks for it. `result` stands until it is replaced.
    fn audit(&self, command: &Command, result: &'static str) -> Option<Line> {
        let visit = Visit::current()?;
        let line = |state: &State| {
            let subject = state.subject(command)?;
            let (action, object) = (subject.action.as_str(), subject.object_text());
            Some(Line { visit, action, object, result, is_routine: subject.is_routine() })
        };
        match self.node().image() {
            Some(image) => line(&image.state),
            None => line(&State::new()),
        }
    }

    /// Logs that a request has only checked `command`.
    pub(super) fn audit_check(&self, command: &Command) {
        drop(self.audit(command, "only_validated"));
    }

    /// Replicates `command`. Every change that a request asks for takes this way.
    pub(super) async fn propose(
        &self,
        command: &Command,
        key: Option<IdempotencyKey>,
        deadline: &Deadline<E>,
    ) -> Result<Record, ServiceError> {
        let mut line = self.audit(command, "unknown");
        // A key has an owner, even if the command names no object of this state.
        let visit = Visit::current().filter(|_| line.is_some() || key.is_some());
        let outcome = self.submit(command, visit.as_deref(), key, deadline).await;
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

    async fn submit(
        &self,
        command: &Command,
        visit: Option<&Visit>,
        key: Option<IdempotencyKey>,
        deadline: &Deadline<E>,
    ) -> Result<Outcome, ProposeError> {
        let node = self.node();
        if let Some(visit) = visit {
            let signed = Signed(command, &visit.author);
            return node.propose_extension(&signed, key, deadline.left()).await;
        }
        match command {
            // Without an author, a change is stored bare.
            Command::Plain(change) => node.propose(change, key, deadline.left()).await,
            _ => node.propose_extension(command, key, deadline.left()).await,
        }
    }
}
