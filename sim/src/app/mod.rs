//! Simulates an [`App`](yakt::App) without a model: see [`check!`](crate::check!).
//!
//! The judge applies each committed entry to its own copy of the machine, before any node does. The
//! log fixes the order of all commands, so no search is needed, and no run is undecided.
//!
//! | module | subject |
//! |---|---|
//! | `leases` | the service that `cargo sim` runs |
//! | `options` | the arguments of the macro |
//! | `harness` | the test: seeds, kept schedules, and the text of a failure |
//! | `system` | the service as a system under test |
//! | `clients` | the plans of clients, their calls, and the last checks of a run |
//! | `replay` | the judge, which follows the committed log |
//! | `answers` | the rules for the answers to clients |
//! | `timers` | the rules for due commands |
//! | `story` | the fewest commands that show a mistake |
//! | `examiner` | experiments with one step of the machine |
//! | `program`, `replica`, `values` | the user's types, behind JSON; little other code is generic |
//! | `mistake` | the names of the usual mistakes, and their remedies |

mod answers;
mod clients;
mod examiner;
mod harness;
// The unit tests compile no node, which would take minutes.
#[cfg(all(feature = "metadata", not(test)))]
pub(crate) mod leases;
mod mistake;
mod options;
mod program;
mod replay;
mod replica;
mod story;
mod system;
mod timers;
mod values;

pub use self::harness::{Place, test};
pub use self::options::Check;
pub(crate) use self::program::node;
pub(crate) use self::replay::judge;

/// Generates the test `simulation`, which runs an [`App`](yakt::App) under all faults.
///
/// ```
/// # use yakt::machine::{Machine, Timestamp};
/// #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// struct Sum(u64);
/// # impl Machine for Sum {
/// #     type Command = u64;
/// #     type Output = u64;
/// #     fn apply(&mut self, _: Timestamp, number: &u64) -> u64 { self.0 += number; self.0 }
/// # }
/// # impl yakt::App for Sum {
/// #     type Query = ();
/// #     type Answer = u64;
/// #     fn query(&self, (): &()) -> u64 { self.0 }
/// # }
///
/// #[cfg(test)]
/// yakt_sim::check!(Sum, commands = 1..9_u64, always = |before, after| before.0 <= after.0);
/// ```
///
/// All options are optional, and may come in any order. Rules may be repeated.
///
/// | option | value |
/// |---|---|
/// | `commands`, `queries` | a strategy of [`proptest`]; by default, the type's `Arbitrary` |
/// | `always` | a rule for every command and other change: `\|before, after\| bool` |
/// | `step` | a rule for every command: `\|before, now, command, output, after\| bool` |
/// | `previous` | the `App` of the previous release, from which the cluster is upgraded |
/// | `nodes` | the number of nodes, from 1 to 9; 5 by default |
///
/// The test runs 20 seeds, or as many as fit into 20 s, but at least three. `YAKT_SEEDS=500` runs
/// 500 seeds without a time limit. The crate's README describes the checks and the failures.
#[macro_export]
macro_rules! check {
    (@options [$check:expr, $commands:expr, $queries:expr] $(,)?) => {
        $check.system(|| $commands, || $queries, $crate::app::Place {
            package: env!("CARGO_PKG_NAME"),
            program: option_env!("CARGO_BIN_NAME"),
            is_integration_test: option_env!("CARGO_TARGET_TMPDIR").is_some(),
            module: module_path!(),
        })
    };
    (@options [$check:expr, $old:expr, $queries:expr], commands = $new:expr $(, $($rest:tt)*)?) => {
        $crate::check!(@options [$check, $new, $queries] $(, $($rest)*)?)
    };
    (@options [$check:expr, $commands:expr, $old:expr], queries = $new:expr $(, $($rest:tt)*)?) => {
        $crate::check!(@options [$check, $commands, $new] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], always = $rule:expr $(, $($rest:tt)*)?) => {
        $crate::check!(@options [$check.always(stringify!($rule), $rule), $($draw)*] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], step = $rule:expr $(, $($rest:tt)*)?) => {
        $crate::check!(@options [$check.step(stringify!($rule), $rule), $($draw)*] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], previous = $previous:ty $(, $($rest:tt)*)?) => {
        $crate::check!(@options [$check.previous::<$previous>(), $($draw)*] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], nodes = $nodes:expr $(, $($rest:tt)*)?) => {
        $crate::check!(@options [$check.nodes($nodes), $($draw)*] $(, $($rest)*)?)
    };
    (@options $known:tt, $unknown:tt $($rest:tt)*) => {
        compile_error!(concat!(
            "`check!` cannot read the option `", stringify!($unknown), "`: write `NAME = VALUE`, ",
            "with one of the names commands, queries, always, step, previous and nodes"
        ))
    };
    (@system $app:ty $(, $($options:tt)*)?) => {
        $crate::check!(@options [
            $crate::app::Check::<$app>::default(),
            $crate::app::Check::<$app>::any_command(),
            $crate::app::Check::<$app>::any_query()
        ] $(, $($options)*)?)
    };
    ($app:ty $(, $($options:tt)*)?) => {
        #[test]
        fn simulation() {
            let system = $crate::check!(@system $app $(, $($options)*)?);
            if let ::std::result::Result::Err(failure) = $crate::app::test(system, module_path!()) {
                panic!("{}", failure);
            }
        }
    };
}
