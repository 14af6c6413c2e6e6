//! The previous release of a subject, for the scenario `upgrade`.

use std::sync::Arc;

use axum::Router;
use yakt_base::machine::Machine;
use yakt_cluster::node::{Node, NodeOptions};

use super::{Subject, adapter};
use crate::cluster::service::Server;
use crate::world::env::SimEnv;

/// The program that a cluster runs before an upgrade: see [`Subject::previous`].
///
/// In the scenario `upgrade`, the nodes change from this program to the present one under all faults.
/// Some change back, the new version is activated, a node is replaced, and snapshots pass both ways.
/// Old and new nodes must have equal states and outputs at each entry.
///
/// The clients and the model are those of the present subject. So the model must accept what the old
/// routes answer to a new request, or [`Subject::effect`] must say that it had no effect.
/// [`Subject::check_state`] sees only the states of the present machine.
pub struct Previous(pub(super) Box<Program>);

type Program = dyn Fn(SimEnv, NodeOptions) -> Arc<dyn Server> + Send + Sync;

impl Previous {
    /// A program with the machine `M` and these routes. `routes` may also prepare the node, as
    /// [`Subject::set_up`] does.
    pub fn new<M: Machine>(
        routes: impl Fn(Node<SimEnv, M>) -> Router + Send + Sync + 'static,
    ) -> Self {
        Self(Box::new(move |env, options| {
            let node = Node::new(env, options);
            adapter::hosted(node.clone(), routes(node))
        }))
    }

    /// The program of an earlier subject, for a service that implements [`Subject::play`]. Only its
    /// machine, `set_up`, `routes` and `play` are used. It refuses operations that it does not know.
    pub fn of(subject: impl Subject) -> Self {
        let subject = Arc::new(subject);
        Self(Box::new(move |env, options| adapter::node(&subject, env, options)))
    }
}

impl std::fmt::Debug for Previous {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Previous")
    }
}
