//! Random numbers that depend only on the seed. There are two generators.
//!
//! [`SimRng`] uses madsim's generator and works only inside a simulation. Nodes use it.
//!
//! [`SeededRng`] also works outside of a simulation. The network and disk models each own one,
//! seeded from madsim's generator. They cannot use `SimRng`, because `Drop` code calls them after
//! the simulation has ended, and some disk tests run without a simulation.

use std::convert::Infallible;
use std::ops::Range;
use std::time::Duration;

use madsim::rand::RngCore;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, RngExt, SeedableRng, TryRng};

/// Takes its numbers from the running simulation's generator.
#[derive(Clone, Copy, Debug, Default)]
pub struct SimRng;

impl TryRng for SimRng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(madsim::rand::thread_rng().next_u32())
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(madsim::rand::thread_rng().next_u64())
    }

    fn try_fill_bytes(&mut self, dst: &mut [u8]) -> Result<(), Infallible> {
        madsim::rand::thread_rng().fill_bytes(dst);
        Ok(())
    }
}

/// A separate generator. Its algorithm is fixed, so a seed gives the same numbers on every
/// platform.
#[derive(Debug)]
pub struct SeededRng(Xoshiro256PlusPlus);

impl SeededRng {
    /// The generator of `seed`.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(Xoshiro256PlusPlus::seed_from_u64(seed))
    }

    /// A new generator, seeded with the next number of `parent`.
    #[must_use]
    pub fn fork(parent: &mut impl Rng) -> Self {
        Self::new(parent.next_u64())
    }
}

impl TryRng for SeededRng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        self.0.try_next_u32()
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        self.0.try_next_u64()
    }

    fn try_fill_bytes(&mut self, dst: &mut [u8]) -> Result<(), Infallible> {
        self.0.try_fill_bytes(dst)
    }
}

/// A duration in `range`, or its start if the range is empty.
pub(crate) fn draw_duration(rng: &mut impl Rng, range: &Range<Duration>) -> Duration {
    let span = range.end.saturating_sub(range.start);
    let span = u64::try_from(span.as_nanos()).unwrap_or(u64::MAX);
    range.start + Duration::from_nanos(draw_below(rng, span))
}

/// A number below `bound`, or 0 if `bound` is 0. The modulo's bias is irrelevant here.
pub(crate) fn draw_below(rng: &mut impl Rng, bound: u64) -> u64 {
    if bound == 0 { 0 } else { rng.next_u64() % bound }
}

/// True or false, each with probability 1/2.
pub(crate) fn draw_bool(rng: &mut impl Rng) -> bool {
    rng.next_u64() >> 63 == 1
}

/// A number from `low` to `high`. Its logarithm is roughly uniformly distributed.
pub fn spread(rng: &mut SeededRng, low: u64, high: u64) -> u64 {
    let doublings = u64::from((high / low.max(1)).max(1).ilog2());
    let base = low << rng.random_range(0..=doublings);
    rng.random_range(base..=(2 * base).min(high.max(base)))
}
