//! The handler of effects in a simulation. It fails, hangs, and sends results twice.

use std::cell::RefCell;
use std::sync::{Arc, Weak};
use std::time::Duration;

use serde_json::Value;
use yakt_cluster::app::{Effects, run_effects};
use yakt_cluster::env::rt;
use yakt_cluster::node::{Node, REQUEST_DEADLINE};

use crate::app::mistake::Mistake;
use crate::app::values::{command_json, sent};
use crate::world::env::SimEnv;

/// Of this many attempts, one hangs, three fail, and two send their result again later.
const FATES: u64 = 20;

/// Longest time for an ordinary reply, and for a repeated result.
const REPLY_MILLIS_MAX: u64 = 200;
const REPEAT_MILLIS_MAX: u64 = 3_000;

/// A hanging attempt fails after this time, if the service's timeout is even longer.
const HANG: Duration = Duration::from_mins(10);

/// A pause after a failure doubles, so it stays below the length of a run.
const PAUSE_MAX: Duration = Duration::from_mins(15);

thread_local! {
    /// A run has one thread. Its nodes are made before its clients.
    static RECEIVER: RefCell<Option<Weak<dyn Receiver>>> = const { RefCell::new(None) };
}

/// The outside world of one run.
pub(in crate::app) trait Receiver: Send + Sync {
    /// Whether the faults have ended.
    fn is_calm(&self) -> bool;
    /// A node begins an attempt. `excess` says that it already runs as many as it may.
    fn attempted(&self, key: &str, effect: Value, is_excess: bool);
    /// The handler returns the reply for this command.
    fn replied(&self, result: &Value);
}

pub(in crate::app) fn set_receiver(receiver: Weak<dyn Receiver>) {
    RECEIVER.set(Some(receiver));
}

pub(super) fn patience<A: Effects>(count: usize) -> Duration {
    // Each result also waits for the disks.
    let turns = count.div_ceil(A::CONCURRENCY) as u64;
    A::TIMEOUT.min(HANG) + A::PAUSE_MAX.min(PAUSE_MAX) + Duration::from_secs(turns)
}

/// `reply` makes a reply from a seed.
pub(super) fn attach<A: Effects>(
    node: &Arc<Node<SimEnv, A>>,
    reply: impl Fn(u64) -> A::Reply + Copy + Send + Sync + 'static,
) {
    // The node owns its handler, so the handler must not own the node.
    let (weak, attempts) = (Arc::downgrade(node), Arc::new(()));
    run_effects(&**node, move |key: String, effect: A::Effect| {
        let (node, running) = (weak.clone(), Arc::clone(&attempts));
        let receiver = RECEIVER.with_borrow(|it| it.as_ref()?.upgrade());
        async move {
            let receiver = receiver.ok_or("the run has no clients")?;
            let is_excess = Arc::strong_count(&running) - 1 > A::CONCURRENCY;
            receiver.attempted(&key, sent(&effect).unwrap_or_default(), is_excess);
            let fate = if receiver.is_calm() { FATES } else { rt::random::<SimEnv>() % FATES };
            let usual = up_to(REPLY_MILLIS_MAX).min(A::TIMEOUT / 2);
            rt::sleep::<SimEnv>(if fate == 0 { HANG } else { usual }).await;
            if fate < 4 {
                return Err("the stand-in fails");
            }
            let id = key.rsplit_once('-').and_then(|(id, _)| id.parse().ok());
            let (id, seed) = (id.expect("a key begins with its id"), rt::random::<SimEnv>());
            let result = A::result(id, reply(seed));
            receiver.replied(&command_json::<A>(&result).unwrap_or_else(Mistake::raise));
            if fate < 6 {
                rt::detach::<SimEnv>(repeat(node, result));
            }
            Ok(reply(seed))
        }
    });
}

async fn repeat<A: Effects>(node: Weak<Node<SimEnv, A>>, result: A::Command) {
    rt::sleep::<SimEnv>(up_to(REPEAT_MILLIS_MAX)).await;
    if let Some(node) = node.upgrade() {
        // Nothing depends on the repetition.
        drop(node.propose(&result, None, REQUEST_DEADLINE).await);
    }
}

fn up_to(millis: u64) -> Duration {
    Duration::from_millis(rt::random::<SimEnv>() % millis)
}
