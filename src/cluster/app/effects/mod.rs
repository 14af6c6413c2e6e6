//! Work outside of the cluster, such as a webhook or a mail, after a commit.
//!
//! | file | subject |
//! |---|---|
//! | `outbox` | the pending effects, in the replicated state |
//! | `delivery` | the leader runs them, and proposes their results |
//! | `queue` | the order of attempts, in the leader's memory |

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use serde::Serialize;

use self::delivery::Delivery;
use super::App;
use crate::env::Env;
use crate::node::Node;

mod delivery;
pub mod outbox;
mod queue;

pub use self::outbox::{EffectId, Outbox};

/// The reason why an attempt has failed.
pub(crate) type Failure = Box<dyn Error + Send + Sync>;

/// A service that acts on the world.
///
/// [`apply`](yakt_base::machine::Machine::apply) adds an effect to the [`Outbox`] in the state. The
/// leader passes the effect to your handler, and proposes the [`result`](Self::result). That
/// command removes the effect from the outbox.
///
/// An effect runs **at least once**. It runs again after an error, a timeout or a change of leaders,
/// always with the same key. Several effects run at the same time, in no fixed order.
///
/// `yakt::Program::effects` sets the handler. `docs/service/effects.md` is the manual.
///
/// ```
/// # use yakt_cluster::yakt;
/// use serde::{Deserialize, Serialize};
/// use yakt::app::{EffectId, Effects, Outbox};
/// use yakt::machine::{Machine, Timestamp};
///
/// #[derive(Clone, Default, Serialize, Deserialize)]
/// struct Post { mails: Outbox<String>, sent: u64 }
///
/// #[derive(Serialize, Deserialize)]
/// enum Command { Send(String), Sent(EffectId) }
///
/// impl Machine for Post {
///     type Command = Command;
///     type Output = ();
///
///     fn apply(&mut self, now: Timestamp, command: &Command) {
///         match command {
///             Command::Send(text) => drop(self.mails.push(now, text.clone())),
///             Command::Sent(id) => self.sent += u64::from(self.mails.finish(*id).is_some()),
///         }
///     }
/// }
/// # impl yakt::App for Post {
/// #     type Query = ();
/// #     type Answer = ();
/// #     fn query(&self, (): &()) {}
/// # }
///
/// impl Effects for Post {
///     type Effect = String;
///     type Reply = ();
///
///     fn outbox(&self) -> &Outbox<String> { &self.mails }
///     fn result(id: EffectId, (): ()) -> Command { Command::Sent(id) }
/// }
/// ```
pub trait Effects: App {
    /// An attempt that takes longer is dropped, and counts as failed.
    const TIMEOUT: Duration = Duration::from_secs(10);

    /// The largest number of attempts that run at the same time, from 1 to 1,024.
    const CONCURRENCY: usize = 16;

    /// The pause after a failed attempt begins at 250 ms, and doubles up to this limit.
    const PAUSE_MAX: Duration = Duration::from_secs(30);

    /// The leader's [problems](Node::problems) name an effect that is pending for longer.
    const STUCK_AFTER: Duration = Duration::from_mins(1);

    /// The description of one piece of work.
    type Effect: Clone + Serialize + Send + Sync + 'static;

    /// The value that the handler returns. A final refusal of the receiver is a reply, too.
    type Reply: Send + 'static;

    /// The pending effects.
    fn outbox(&self) -> &Outbox<Self::Effect>;

    /// The command that records `reply`. It must [`finish`](Outbox::finish) the effect, and change
    /// nothing if it comes again. `/propose` takes it only from admins.
    fn result(id: EffectId, reply: Self::Reply) -> Self::Command;
}

/// Makes `node` run the effects of `A` while it leads. `handler` gets the key of an effect, and the
/// effect. Only a program with its own `main` needs this. Call it before the node runs.
///
/// The handler runs on the node's thread, so it must not block.
///
/// # Panics
///
/// When called twice for one node.
pub fn run_effects<E, A, F, X>(
    node: &Node<E, A>,
    handler: impl Fn(String, A::Effect) -> F + Send + Sync + 'static,
) where
    E: Env,
    A: Effects,
    F: Future<Output = Result<A::Reply, X>> + Send + 'static,
    X: Into<Box<dyn Error + Send + Sync>>,
{
    const {
        assert!(1 <= A::CONCURRENCY && A::CONCURRENCY <= 1_024, "CONCURRENCY must be 1 to 1,024");
    }
    let failures = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&failures);
    node.add_metrics(move |scrape, state| {
        scrape.gauge("yakt_effects_pending", "Effects in the outbox", state.outbox().len() as u64);
        let help = "Failed attempts to run an effect on this node";
        scrape.counter("yakt_effect_failures", help, counted.load(Relaxed));
    });
    let handler = Box::new(move |key, effect| -> crate::node::ServiceFuture<'static, _> {
        let attempt = handler(key, effect);
        Box::pin(async move { attempt.await.map_err(Into::into) })
    });
    node.run_effects_as_leader(Arc::new(Delivery { handler, failures }));
}
