//! A system for the unit tests. It has scenarios and plans, but no node, which would take minutes
//! to compile.

use std::sync::Arc;

use yakt_base::machine::Version;
use yakt_cluster::node::{NodeId, NodeOptions};
use yakt_cluster::recovery::Backup;

use crate::check::judge::{Judge, Lenient};
use crate::cluster::Cluster;
use crate::cluster::service::{Server, Service};
use crate::load::client::Client;
use crate::load::operation::Operation;
use crate::load::{Clients, Demand, Session};
use crate::play::scenario::{Sut, System};
use crate::record::request::Request;
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;

pub(crate) const SYSTEM: Sut = &Idle;

const NO_NODE: &str = "a test that starts a node belongs in sim/tests";

struct Idle;

impl Service for Idle {
    fn node(&self, _: SimEnv, _: NodeOptions) -> Arc<dyn Server> {
        panic!("{NO_NODE}")
    }

    fn has_previous(&self) -> bool {
        true
    }

    fn judge(&self) -> Box<dyn Judge> {
        Box::new(Lenient)
    }

    fn write(&self, _: &str) -> Request {
        self.probe()
    }

    fn read(&self, _: &str) -> Request {
        self.probe()
    }

    fn probe(&self) -> Request {
        Request::get("/")
    }
}

impl Clients for Idle {
    fn draw(&self, _: &mut SeededRng, _: &Demand<'_>) -> Vec<Vec<Operation>> {
        Vec::new()
    }

    fn draw_steady(&self, _: &mut SeededRng, _: usize, _: NodeId) -> Vec<Vec<Operation>> {
        Vec::new()
    }

    fn session(&self, _: usize, _: Client, _: &Cluster) -> Box<dyn Session> {
        panic!("{NO_NODE}")
    }
}

impl System for Idle {
    fn command(&self) -> String {
        "cargo sim".to_owned()
    }

    fn admit(&self, _: &Backup) -> Result<Backup, String> {
        Err(NO_NODE.to_owned())
    }

    fn is_behind(&self, _: Version) -> bool {
        false
    }
}
