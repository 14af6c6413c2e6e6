//! Macros that connect the code of a service with its simulation: [`sometimes!`](crate::probe::sometimes)
//! and [`buggify!`](crate::probe::buggify).
//!
//! Without the feature `inspect`, the compiler removes every probe. `yakt-sim` turns that feature
//! on. In a program with `inspect`, a probe costs one load of a static variable.

#[cfg(feature = "inspect")]
use std::sync::OnceLock;

/// Receives the calls of all probes in this process.
pub trait Probes: Sync {
    /// Records that the program passed the site `name`, and whether `condition` was true.
    fn sometimes(&self, name: &'static str, condition: bool);

    /// Whether the fault point `name` fires this time.
    fn buggify(&self, name: &'static str) -> bool;
}

#[cfg(feature = "inspect")]
static PROBES: OnceLock<&'static dyn Probes> = OnceLock::new();

/// Makes `probes` the receiver of this process's probes. Only the first call has an effect.
#[cfg(feature = "inspect")]
pub fn install(probes: &'static dyn Probes) {
    PROBES.get_or_init(|| probes);
}

/// The receiver of this process's probes. `None` in production.
#[must_use]
#[inline]
pub fn installed() -> Option<&'static dyn Probes> {
    cfg_select! {
        feature = "inspect" => PROBES.get().copied(),
        _ => None,
    }
}

/// Declares a state that simulations should sometimes reach, such as a rare branch.
///
/// A sweep (many runs with different seeds) with `--coverage` counts how often the program passed
/// here, and how often `condition` was true. With 100 seeds or more, it fails if `condition` was
/// never true. A site is not reported if no run reached it.
///
/// `condition` is evaluated in simulations only, so it must not change anything.
///
/// ```
/// # use yakt_base as yakt;
/// fn acquire(holder: Option<u32>, client: u32) -> bool {
///     yakt::sometimes!("a lock is contended", holder.is_some_and(|holder| holder != client));
///     holder.is_none()
/// }
/// # assert!(acquire(None, 1));
/// ```
#[macro_export]
macro_rules! sometimes {
    ($name:literal, $condition:expr $(,)?) => {
        if let Some(probes) = $crate::probe::installed() {
            probes.sometimes($name, $condition);
        }
    };
}

/// A fault point: `false` in production, and sometimes `true` in a simulation.
///
/// As in FoundationDB, each run enables a fault point with a probability of 25 %. An enabled fault
/// point is `true` in 25 % of the calls. The seed of a run determines both. Adding a fault point,
/// or calling one more often, changes nothing else in the run.
///
/// Use it for behaviour that is allowed but rare: a small batch, an early timeout, or an omitted
/// optional step. It must not change the state or the output of a
/// [`Machine`](crate::machine::Machine), which must be the same on every node.
///
/// ```
/// # use yakt_base as yakt;
/// let batch = if yakt::buggify!("small batches") { 1 } else { 1_000 };
/// # assert_eq!(batch, 1_000);
/// ```
#[macro_export]
macro_rules! buggify {
    ($name:literal) => {
        $crate::probe::installed().is_some_and(|probes| probes.buggify($name))
    };
}

// `#[macro_export]` puts the macros into the root of the crate, from which no module may import.
// These names let other modules import the macros from here.
#[doc(no_inline)]
pub use {buggify, sometimes};
