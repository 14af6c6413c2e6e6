//! The clients of a cluster, and their plans.
//!
//! | module | content |
//! |---|---|
//! | [`client`] | an HTTP client on a simulated host |
//! | [`operation`] | one step of a plan |
//! | `plans` | generates the plans of a run |
//! | [`workload`] | clients that execute their plans |
//!
//! The service under test generates the plans and executes their operations (see [`Clients`]).

use yakt_cluster::node::NodeId;

use self::client::Client;
use self::operation::Operation;
use crate::cluster::Cluster;
use crate::cluster::service::Pinned;
use crate::record::Violation;
use crate::record::coverage::Site;
use crate::record::exchanges::Exchange;
use crate::world::rng::SeededRng;

pub mod client;
pub mod operation;
pub(crate) mod plans;
pub mod workload;

/// The clients of a service.
pub trait Clients: Sync {
    /// Generates the operations of each client of a run.
    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<Operation>>;

    /// Generates a steady mix of operations for `clients` clients, which call nodes 1 to `nodes`.
    /// The plans must outlast every scripted scenario.
    fn draw_steady(
        &self,
        rng: &mut SeededRng,
        clients: usize,
        nodes: NodeId,
    ) -> Vec<Vec<Operation>>;

    /// Adds operations that grow the state to a megabyte. Returns `false` if the service has no
    /// such operations.
    fn enlarge(
        &self,
        _rng: &mut SeededRng,
        _clients: &mut Vec<Vec<Operation>>,
        _nodes: NodeId,
    ) -> bool {
        false
    }

    /// Called before the clients of a run start. A service can start its own hosts here, and
    /// [attach](Cluster::attach) them to the run.
    fn begin(&self, _cluster: &Cluster) {}

    /// Called when the clients have stopped, and the cluster has recovered from all faults.
    ///
    /// # Errors
    ///
    /// The rule that is broken.
    fn end<'a>(&'a self, _cluster: &'a Cluster) -> Pinned<'a, Result<(), Violation>> {
        Box::pin(async { Ok(()) })
    }

    /// Creates the session for client `number` of a run. Numbers begin at 1.
    fn session(&self, number: usize, client: Client, cluster: &Cluster) -> Box<dyn Session>;

    /// The API coverage points that `exchanges` reached. For example, one point may be a specific
    /// error from a specific endpoint.
    fn points(&self, _exchanges: &[Exchange]) -> Vec<String> {
        Vec::new()
    }

    /// The points that a sweep of `seeds` seeds should cover.
    fn points_due(&self, _seeds: u64) -> Vec<String> {
        Vec::new()
    }

    /// Whether runs of this service can reach `site`.
    fn reaches(&self, site: Site) -> bool {
        !site.needs_metadata()
    }
}

/// Roughly how many operations the clients send in total, if they send in bursts (see
/// [`Demand::rushes`]).
pub const RUSH_OPERATIONS: usize = 1_600;

/// The length of a client's plan in a steady mix. At one operation in 30 ms, the plan lasts two
/// minutes, which is longer than any scripted scenario.
pub const STEADY_OPERATIONS: usize = 4_000;

/// The amount of work for the clients of a run. Times are in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Demand<'a> {
    /// The duration of the work.
    pub duration: u64,
    /// The start times of request bursts. All clients send during a burst, and are idle between
    /// bursts. If the list is empty, the clients send continuously.
    pub rushes: &'a [u64],
    /// Largest number of operations of one client.
    pub operations_max: usize,
    /// The number of nodes. Clients call nodes 1 to `nodes`.
    pub nodes: NodeId,
}

/// One client of a run. It executes the operations of its plan one after another.
pub trait Session: Send {
    /// Executes `operation`. Returns after the answer, or after the client has given up.
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()>;
}
