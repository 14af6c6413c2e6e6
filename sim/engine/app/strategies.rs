//! Generates the commands and queries of clients.
//!
//! A schedule contains the values of `commands` and `queries`. For `commands_from` and
//! `queries_from`, it contains only a seed, because the state is unknown until the client sends.

use std::any::type_name;

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use rand::RngExt;
use rand::seq::SliceRandom;
use serde_json::Value;
use yakt_base::machine::Inspect;

use super::mistake::{Checked, Mistake, guarded};
use crate::world::rng::SeededRng;

pub(super) type ToJson<T> = fn(&T) -> Checked<Value>;

/// Generates a number of values.
type Draw = Box<dyn Fn(&mut SeededRng, usize) -> Vec<Value> + Send + Sync>;

/// Generates a value that fits a state.
pub(super) type DrawFrom = Box<dyn Fn(&dyn Inspect, &mut SeededRng) -> Picked + Send + Sync>;

/// The strategies for commands, or those for queries.
pub struct Generator {
    plain: Draw,
    from_state: Vec<DrawFrom>,
}

impl Generator {
    /// A function makes the strategy, because threads cannot share every strategy.
    pub(super) fn new<S: Strategy + 'static>(
        strategy: fn() -> S,
        json: ToJson<S::Value>,
        from_state: Vec<DrawFrom>,
    ) -> Self {
        let plain = Box::new(move |rng: &mut SeededRng, count: usize| {
            let strategy = strategy();
            (0..count).map(|_| draw(&strategy, rng, json).unwrap_or_else(Mistake::raise)).collect()
        });
        Self { plain, from_state }
    }

    /// Values that depend on no state.
    pub(super) fn draw(&self, rng: &mut SeededRng, count: usize) -> Vec<Value> {
        (self.plain)(rng, count)
    }

    /// A seed for [`draw_from`](Self::draw_from), at every second call on average. Always `None` if
    /// no strategy needs a state.
    pub(super) fn seed(&self, rng: &mut SeededRng) -> Option<u32> {
        (!self.from_state.is_empty() && rng.random()).then(|| rng.random())
    }

    /// A value for `state`, or a plain one if the user offers no strategy for this state.
    pub(super) fn draw_from(&self, state: &dyn Inspect, rng: &mut SeededRng) -> Value {
        let mut options: Vec<_> = self.from_state.iter().collect();
        options.shuffle(rng);
        let picked = guarded("a strategy", || options.iter().find_map(|draw| draw(state, rng).0));
        match picked.unwrap_or_else(Mistake::raise) {
            Some(value) => value.unwrap_or_else(Mistake::raise),
            None => self.draw(rng, 1).swap_remove(0),
        }
    }
}

/// Draws one value from the user's strategies, while these still borrow the state.
pub struct Picker<'a, T> {
    pub(super) rng: &'a mut SeededRng,
    pub(super) json: ToJson<T>,
}

/// The result of a [`Picker`].
pub struct Picked(Option<Checked<Value>>);

impl<T> Picker<'_, T> {
    pub fn pick(self, strategies: impl Strategies<T>) -> Picked {
        let all = strategies.into_vec();
        let place = (!all.is_empty()).then(|| self.rng.random_range(0..all.len()));
        Picked(place.map(|place| draw(&all[place], self.rng, self.json)))
    }
}

/// Any number of strategies, with a compiler error that explains the option.
#[diagnostic::on_unimplemented(
    message = "`commands_from` and `queries_from` must return any number of strategies for `{T}`",
    note = "return an iterator, a `Vec` or an `Option` of strategies; `Just(value)` is a strategy"
)]
pub trait Strategies<T> {
    type One: Strategy<Value = T>;

    fn into_vec(self) -> Vec<Self::One>;
}

#[diagnostic::do_not_recommend]
impl<T, I: IntoIterator<Item: Strategy<Value = T>>> Strategies<T> for I {
    type One = I::Item;

    fn into_vec(self) -> Vec<I::Item> {
        self.into_iter().collect()
    }
}

fn draw<S: Strategy>(strategy: &S, rng: &mut SeededRng, json: ToJson<S::Value>) -> Checked<Value> {
    json(&value_of(strategy, rng))
}

pub(super) fn value_of<S: Strategy>(strategy: &S, rng: &mut SeededRng) -> S::Value {
    match strategy.new_tree(&mut runner(rng)) {
        Ok(tree) => tree.current(),
        Err(reason) => panic!("the strategy generates no `{}`: {reason}", type_name::<S::Value>()),
    }
}

/// A runner limits the sum of all rejections by filters, so each value has its own.
fn runner(rng: &mut SeededRng) -> TestRunner {
    let rng = TestRng::from_seed(RngAlgorithm::XorShift, &rng.random::<[u8; 16]>());
    TestRunner::new_with_rng(Config::default(), rng)
}
