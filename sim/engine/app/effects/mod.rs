//! The effects of a service, without their types.
//!
//! | file | subject |
//! |---|---|
//! | `stand_in` | the handler of a simulated node |
//! | `deliveries` | the rules for the library: which effects run, and with which keys |
//! | `results` | the rules for the service: no effect is lost, and no result counts twice |

use std::any::Any;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use proptest::strategy::Strategy;
use serde_json::Value;
use yakt_base::machine::Inspect;
use yakt_cluster::app::{EffectId, Effects};
use yakt_cluster::node::Node;

use super::mistake::Checked;
use super::strategies::value_of;
use super::values::{command_json, sent};
use crate::check::judge::machine;
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;
use crate::world::trace::fnv1a;

mod deliveries;
mod results;
mod stand_in;

pub(super) use self::deliveries::Deliveries;
pub(super) use self::results::check_step;
pub(super) use self::stand_in::{Receiver, set_receiver};

/// A service that implements [`Effects`].
pub(super) trait EffectView: Send + Sync {
    /// The ids in the outbox, oldest first.
    fn pending(&self, state: &dyn Inspect) -> Vec<EffectId>;
    fn effect(&self, state: &dyn Inspect, id: EffectId) -> Option<Value>;
    fn cancelled(&self, state: &dyn Inspect) -> u64;
    /// The command for one possible reply to the effect `id`.
    fn result(&self, id: EffectId) -> Checked<Value>;
    /// The time in which a calm cluster finishes `count` effects.
    fn patience(&self, count: usize) -> Duration;
    /// Gives `node`, an `Arc` of a node of the service, the stand-in as its handler.
    fn attach(&self, node: &dyn Any);
}

/// The [`EffectView`] of `A`. A function makes the strategy, because threads cannot share every one.
pub(super) struct EffectsOf<A, S>(pub(super) fn() -> S, pub(super) PhantomData<A>);

impl<A: Effects, S: Strategy<Value = A::Reply> + 'static> EffectView for EffectsOf<A, S> {
    fn pending(&self, state: &dyn Inspect) -> Vec<EffectId> {
        machine::<A>(state).outbox().iter().map(|(id, _)| id).collect()
    }

    fn effect(&self, state: &dyn Inspect, id: EffectId) -> Option<Value> {
        let (_, effect) = machine::<A>(state).outbox().iter().find(|(other, _)| *other == id)?;
        Some(sent(effect).unwrap_or_default())
    }

    fn cancelled(&self, state: &dyn Inspect) -> u64 {
        machine::<A>(state).outbox().cancelled()
    }

    fn result(&self, id: EffectId) -> Checked<Value> {
        let rng = &mut SeededRng::new(fnv1a(id.to_string().as_bytes()));
        command_json::<A>(&A::result(id, value_of(&self.0(), rng)))
    }

    fn patience(&self, count: usize) -> Duration {
        stand_in::patience::<A>(count)
    }

    fn attach(&self, node: &dyn Any) {
        let node = node.downcast_ref::<Arc<Node<SimEnv, A>>>().expect("a node of this service");
        let replies = self.0;
        stand_in::attach(node, move |seed| value_of(&replies(), &mut SeededRng::new(seed)));
    }
}
