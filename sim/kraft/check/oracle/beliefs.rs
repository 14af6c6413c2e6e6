//! The statements of the library's client.

use yakt_metadata::Uuid;

use super::{Claim, Oracle};

/// Something that the library's client has told its caller.
#[derive(Clone, Debug)]
pub(crate) enum Belief {
    /// The session of this incarnation lasts. The client cannot know what an operator has done, but
    /// the controller must not have fenced the broker.
    Active(Uuid),
    /// This incarnation was unregistered or replaced.
    Replaced(Uuid),
    /// The topic with this name was created.
    Created(String),
    /// The only call that creates the topic with this name has changed nothing.
    NotCreated(String),
}

impl Oracle {
    /// The claim of a statement at the virtual time `nanos`.
    pub(super) fn claim_of_belief<'a>(&self, nanos: u64, belief: &'a Belief) -> Claim<'a> {
        let states = match belief {
            // A request may take effect long after its call has ended.
            Belief::NotCreated(_) => self.log.len()..=self.log.len(),
            _ => self.states(nanos, nanos),
        };
        Claim::new(states, move |model| {
            let is_true = match belief {
                Belief::Active(uuid) => !model.is_expired(*uuid),
                Belief::Replaced(uuid) => model
                    .broker(&(*uuid).into())
                    .is_some_and(|broker| broker["fields"]["brokerStatus"] == "CLOSED"),
                Belief::Created(name) => model.topic(name).is_some(),
                Belief::NotCreated(name) => model.topic(name).is_none(),
            };
            let wrong = || format!("the client's statement at {nanos} ns is false: {belief:?}");
            is_true.then_some(()).ok_or_else(wrong)
        })
    }
}
