//! The calls that prevent harm: the question whether brokers can stop, the guard rails, and the
//! decisions about a possible loss.

use std::time::Duration;

use yakt_cluster::env::{Env, rt};
use yakt_metadata::{BrokerId, ElectionRule, GuardRails, GuardRailsChange};

use super::calls::joined;
use super::{Client, ClientError};
use crate::api::{
    AlterElectionRuleRequest, DismissBrokerRequest, ROLL_CALL_LIMIT, StopAnswer, StopQuestion,
};
use crate::http::{guard_rails, risks, stop};

/// Pause before the question is repeated.
const QUESTION_PAUSE: Duration = Duration::from_secs(1);

impl<E: Env> Client<E> {
    /// Whether some brokers can stop, so that no partition goes offline or refuses writes. A yes waits
    /// for the other brokers' heartbeats, so the call's limit is 20 s longer than usual.
    pub async fn can_stop(&self, question: &StopQuestion) -> Result<StopAnswer, ClientError> {
        let call = stop::CAN_STOP_BROKERS
            .with_query(format!("brokers={}", joined(&question.brokers)))
            .with_query(format!("acceptUnavoidable={}", question.accept_unavoidable));
        self.remote.clone().waiting_longer(ROLL_CALL_LIMIT).request(call).await
    }

    /// Repeats [`can_stop`](Self::can_stop) until the answer is yes, until waiting cannot help, or until
    /// `limit` has passed. Returns the last answer, and calls `waiting` with each earlier one.
    ///
    /// ```no_run
    /// # use yakt_controller::yakt;
    /// # use std::time::Duration;
    /// # use yakt::{api::StopQuestion, client::Client, env::TokioEnv};
    /// # async fn example(client: Client<TokioEnv>) -> Result<(), Box<dyn std::error::Error>> {
    /// let question = StopQuestion::new([3_u32.try_into()?]);
    /// let answer = client.wait_until_can_stop(&question, Duration::from_secs(600), |_| {}).await?;
    /// println!("{}", answer.can_stop);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// After the first answer, the wait outlasts an outage of the nodes.
    pub async fn wait_until_can_stop(
        &self,
        question: &StopQuestion,
        limit: Duration,
        mut waiting: impl FnMut(&StopAnswer),
    ) -> Result<StopAnswer, ClientError> {
        let begun = rt::now::<E>();
        let is_futile = |it: &StopAnswer| it.unavoidable > 0 && !question.accept_unavoidable;
        let mut last = Ok(self.can_stop(question).await?);
        loop {
            let left = limit.saturating_sub(rt::now::<E>() - begun);
            match &last {
                _ if left.is_zero() => return last,
                Ok(answer) if !answer.can_stop && !is_futile(answer) => waiting(answer),
                Err(error) if ClientError::is_transient(error) => {}
                _ => return last,
            }
            rt::sleep::<E>(QUESTION_PAUSE.min(left)).await;
            last = self.can_stop(question).await;
        }
    }

    /// The limits for changes of topics.
    pub async fn guard_rails(&self) -> Result<GuardRails, ClientError> {
        self.request(guard_rails::DESCRIBE_GUARD_RAILS).await
    }

    /// Changes the limits for changes of topics.
    pub async fn alter_guard_rails(&self, change: &GuardRailsChange) -> Result<(), ClientError> {
        self.request_with(guard_rails::ALTER_GUARD_RAILS, change).await
    }

    /// Chooses the rule for elections after crashes.
    pub async fn alter_election_rule(&self, rule: ElectionRule) -> Result<(), ClientError> {
        self.request_with(risks::ALTER_ELECTION_RULE, &AlterElectionRuleRequest { rule }).await
    }

    /// Gives up the changes that a broker has, and that the nodes have lost.
    pub async fn dismiss_broker(&self, broker_id: BrokerId) -> Result<(), ClientError> {
        self.request_with(risks::DISMISS_BROKER, &DismissBrokerRequest { broker_id }).await
    }
}
