//! [`script!`](crate::script_app) finds the optional traits of a service, as `check!` does.

use std::any::Any;
use std::rc::Rc;
use std::sync::Arc;

use axum::Router;
use yakt_cluster::app::{App, Effects, Events, event_router};
use yakt_cluster::node::NodeId;
use yakt_cluster::remote::Remote;

use super::effects::Receiver;
use super::stage::{Addition, Program, Stage};
use super::{Sim, process};
use crate::app::Plain;
use crate::record::hosts::{NODES_MAX, http};
use crate::runner::Seeds;

/// Prepares a scripted test of a service, with its effects and its events. The value is a
/// [`SimSetup`](crate::script::SimSetup).
///
/// ```no_run
/// # use yakt_cluster::yakt;
/// # use yakt_sim_engine::yakt_sim;
/// # #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// # struct Sum(u64);
/// # impl yakt::machine::Machine for Sum {
/// #     type Command = u64;
/// #     type Output = u64;
/// #     fn apply(&mut self, _: yakt::machine::Timestamp, add: &u64) -> u64 { self.0 += add; self.0 }
/// # }
/// # impl yakt::App for Sum {
/// #     type Query = ();
/// #     type Answer = u64;
/// #     fn query(&self, (): &()) -> u64 { self.0 }
/// # }
/// yakt_sim::script!(Sum).run(3, |sim| {
///     sim.propose(&7).unwrap();
///     sim.crash(sim.leader().unwrap());
///     assert_eq!(sim.query(&()).unwrap(), 7);
/// });
/// ```
#[macro_export]
macro_rules! script_app {
    ($app:ty) => {{
        #[allow(unused_imports, reason = "a service may have both traits")]
        use $crate::app::Plain as _;
        $crate::script::SimSetup::<$app>::plain().find_effects().find_events()
    }};
}

/// A scripted test of the service `A`, before it runs. [`script!`](crate::script_app) makes one.
#[must_use = "call `run`"]
pub struct SimSetup<A: App> {
    additions: Vec<Addition<A>>,
    /// The [`Receiver`], if `A` has effects. A process plays only one seed.
    receiver: Option<Arc<dyn Any + Send + Sync>>,
}

impl<A: App> SimSetup<A> {
    /// A service without effects and events.
    #[doc(hidden)]
    pub const fn plain() -> Self {
        Self { additions: Vec::new(), receiver: None }
    }

    /// Starts `nodes` nodes, waits until they have formed a cluster, and runs `script` with seed 1.
    /// The variable `YAKT_SEED` selects another seed, and `YAKT_SEEDS` a number of seeds.
    ///
    /// Call this on the thread of a `#[test]`. Each seed needs its own process, which repeats the test
    /// up to this call. So `script` cannot pass values to the rest of the test.
    ///
    /// # Panics
    ///
    /// With the first panic of `script`, or if `nodes` is not between 1 and 9.
    #[track_caller]
    pub fn run(self, nodes: NodeId, script: impl Fn(&Sim<A>) + Sync) {
        let seeds = Seeds::from_env(1);
        self.run_seeds(nodes, (0..seeds.count).map(|place| seeds.at(place)), script);
    }

    /// Like [`run`](Self::run), with each of `seeds`. The variables have no effect.
    ///
    /// # Panics
    ///
    /// As [`run`](Self::run).
    #[track_caller]
    pub fn run_seeds(
        self,
        nodes: NodeId,
        seeds: impl IntoIterator<Item = u64>,
        script: impl Fn(&Sim<A>) + Sync,
    ) {
        assert!(
            (1..=NODES_MAX).contains(&nodes),
            "a cluster has 1 to {NODES_MAX} nodes, not {nodes}"
        );
        process::for_each_seed(&mut seeds.into_iter(), &|seed| {
            let stage = Rc::new(Stage::new(Program::of(self.additions.clone()), nodes, seed));
            let remote = stage.act(|_| Remote::in_env(stage.client.clone(), (1..=nodes).map(http)));
            let sim = Sim { stage, remote, token: None, receiver: self.receiver.clone() };
            script(&sim);
            sim.stage.finish();
        });
    }
}

impl<A: Effects> SimSetup<A> {
    #[doc(hidden)]
    pub fn find_effects(mut self) -> Self {
        let receiver = Receiver::<A>::new();
        self.receiver = Some(receiver.clone());
        self.additions.push(Arc::new(move |node| {
            receiver.attach(node);
            Router::new()
        }));
        self
    }
}

impl<A: Events> SimSetup<A> {
    #[doc(hidden)]
    pub fn find_events(mut self) -> Self {
        self.additions.push(Arc::new(|node| event_router(node.clone())));
        self
    }
}

impl<A: App> Plain for SimSetup<A> {}

impl<A: App> std::fmt::Debug for SimSetup<A> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SimSetup")
    }
}
