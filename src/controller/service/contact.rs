//! Tells waiting requests when their node may be missing changes.
//!
//! A node that is cut off from its cluster hears of no change, exactly like a node of an idle
//! cluster. So while requests wait, one task regularly completes a linearizable read.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Consistency;

use super::Node;

/// Pause between two reads.
const PAUSE: Duration = Duration::from_secs(2);

/// The time that a read may take. It covers an election, so that watchers stay through one.
const READ_LIMIT: Duration = Duration::from_secs(3);

/// The sender of the task that reads, while there is such a task.
#[derive(Debug, Default)]
pub(super) struct Contact(Arc<Mutex<Option<watch::Sender<()>>>>);

/// One request's interest in the contact.
#[derive(Debug)]
pub(super) struct Loss(watch::Receiver<()>);

impl Contact {
    /// Call this right after a linearizable read.
    pub(super) fn subscribe<E: Env>(&self, node: &Node<E>) -> Loss {
        let mut slot = self.0.lock();
        let sender = slot.get_or_insert_with(|| {
            rt::detach::<E>(keep_reading(node.clone(), Arc::clone(&self.0)));
            watch::Sender::new(())
        });
        Loss(sender.subscribe())
    }
}

async fn keep_reading<E: Env>(node: Node<E>, slot: Arc<Mutex<Option<watch::Sender<()>>>>) {
    loop {
        rt::sleep::<E>(PAUSE).await;
        if slot.lock().take_if(|sender| sender.is_closed()).is_some() {
            return;
        }
        if node.read(Consistency::Linearizable, READ_LIMIT).await.is_err()
            && let Some(sender) = &*slot.lock()
        {
            sender.send_replace(());
        }
    }
}

impl Loss {
    /// Waits until a read has failed, at most [`PAUSE`] plus [`READ_LIMIT`] after the node was cut off.
    pub(super) async fn wait(&mut self) {
        // An error means that the runtime has dropped the task. Then there is no contact either.
        drop(self.0.changed().await);
    }
}
