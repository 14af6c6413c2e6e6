//! The brokers that have followed another history than the one that a rescue continues.
//!
//! Such a broker gets no records, so it keeps the roles that its own metadata gives it. Say that
//! broker 2 leads a partition, and that only its metadata has shrunk the ISR from 1,2 to 2. It then
//! acknowledges messages alone, while this cluster takes broker 1 for complete. So:
//!
//! - While it runs, it gains no leadership and loses none.
//! - Before it gets the first metadata of this history, its partitions become *disputed*: they lose their
//!   leader, ISR and ELR. A starting broker follows a leader even before it has registered. So it would
//!   otherwise cut its log to broker 1's, before any node could read it.
//! - A disputed partition waits until the replicas that either history trusted have shown their logs.

use serde::{Deserialize, Serialize};

use crate::migrate::rules::Rule;
use crate::state::State;

/// The knowledge about the metadata of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Divergence {
    /// The rescue did not see its folder. This ends when it follows this history, or registers.
    Unseen,
    /// The nodes refuse its fetches.
    Refused,
    /// It has dropped its metadata, and has not registered since.
    Returning,
}

/// The reason why Kafka's controllers must not take over yet. They would send a diverged broker
/// a snapshot, and would compare no logs.
pub(crate) fn unfinished_rescue(state: &State) -> Option<String> {
    let disputed = state.disputed_replicas().map(|it| it.1);
    if let Some(id) = state.diverged_brokers().chain(disputed).next() {
        return Some(format!(
            "the rescue is unfinished, and waits for broker {id}; see `yakt health`"
        ));
    }
    let mut brokers = state.brokers().map(|it| it.fields.broker_id);
    let unseen = brokers.find(|id| state.divergence(*id) == Some(Divergence::Unseen));
    unseen.filter(|_| state.rules.has(Rule::CheckedSwitches)).map(|id| {
        format!(
            "the rescue has not seen the metadata of broker {id}, which may be newer; start \
             that broker, or run `yakt brokers remove {id}`"
        )
    })
}
