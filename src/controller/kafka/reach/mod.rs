//! Whether brokers can reach the nodes at their advertised addresses.
//!
//! A wrong address does no harm until its node leads. That leader hears no heartbeat, and would fence
//! every broker.
//!
//! | file | job |
//! |---|---|
//! | `addresses` | the nodes try each other's addresses, and the leader collects their news |
//! | `observations` | the attempts, the news and the contacts of one term |
//! | `passing` | a leader that no broker reaches passes the lead on |

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::BrokerId;

use self::observations::Observations;
use super::archive::Archive;
use super::link::Dialer;
use super::local::LocalController;
use super::number::checked;
use crate::service::preflight::SETTLING;

pub(super) use self::addresses::greeting;

mod addresses;
mod observations;
mod passing;

/// Pause between two questions to the other nodes.
const INTERVAL: Duration = Duration::from_secs(2);

/// Pause between two looks for a new leader, or a new address.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// Largest number of brokers whose requests are remembered.
const CONTACTS_MAX: usize = 10_000;

/// One node's knowledge of the addresses that work, and of the brokers that reach it.
pub(super) struct Reachability<E: Env> {
    local: Arc<LocalController<E>>,
    dialer: Dialer<E>,
    archive: Arc<Archive<E>>,
    seen: Mutex<Observations<rt::Instant<E>>>,
    /// Held while the lead is passed on, so that no fencing overtakes that.
    passing: tokio::sync::Mutex<()>,
}

impl<E: Env> Reachability<E> {
    pub(super) fn new(local: &Arc<LocalController<E>>, archive: Arc<Archive<E>>) -> Self {
        Self {
            local: Arc::clone(local),
            dialer: Dialer::new(local),
            archive,
            seen: Mutex::new(Observations::new(0)),
            passing: tokio::sync::Mutex::default(),
        }
    }

    /// Calls `work` with the observations of the present term.
    fn observed<T>(&self, work: impl FnOnce(&mut Observations<rt::Instant<E>>) -> T) -> T {
        let node = self.local.node();
        let term = node.leading_term().or_else(|| Some(node.known_leader()?.1));
        let mut seen = self.seen.lock();
        if let Some(term) = term.filter(|term| *term > seen.term) {
            *seen = Observations::new(term);
        }
        work(&mut seen)
    }

    /// Notes a heartbeat or a registration of `broker` at this leader.
    pub(super) fn note_contact(&self, broker: i32) {
        self.observed(|seen| {
            if seen.contacts.len() == CONTACTS_MAX {
                seen.contacts.pop_last();
            }
            seen.contacts.extend(checked(broker).map(|id| (id, rt::now::<E>())));
        });
    }

    /// A contact before a handback says nothing about the next takeover.
    pub(super) fn forget_contacts(&self) {
        self.observed(|seen| seen.contacts.clear());
    }

    /// Whether `broker` has reached this leader in its term.
    pub(super) fn has_heard(&self, broker: BrokerId) -> bool {
        self.observed(|seen| seen.contacts.contains_key(&broker))
    }

    /// The brokers that have reached this leader recently.
    pub(super) fn heard_brokers(&self) -> Vec<BrokerId> {
        self.observed(|seen| {
            let recent = seen.contacts.iter().filter(|(_, at)| rt::now::<E>() - **at <= SETTLING);
            recent.map(|(id, _)| *id).collect()
        })
    }

    /// Whether any broker has reached this leader in its term.
    fn is_reached(&self) -> bool {
        self.observed(|seen| !seen.contacts.is_empty())
    }

    pub(super) async fn watch_addresses(&self) -> Infallible {
        loop {
            self.publish_news();
            // The checks of a takeover wait until a follower has tried a new leader.
            let (begun, known) =
                (rt::now::<E>(), (self.observed(|seen| seen.term), self.targets()));
            while rt::now::<E>() - begun < INTERVAL
                && known == (self.observed(|seen| seen.term), self.targets())
            {
                rt::sleep::<E>(LOOK_INTERVAL).await;
            }
            self.try_due_addresses().await;
            if let Some(term) = self.local.node().leading_term() {
                self.review_lead(term).await;
            }
        }
    }
}
