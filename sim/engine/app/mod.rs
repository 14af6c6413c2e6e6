//! Simulates an [`App`](yakt_cluster::app::App) without a model: see [`check!`](crate::check_app).
//!
//! The judge applies each committed entry to its own copy of the machine, before any node does. The
//! log fixes the order of all commands, so no search is needed, and no run is undecided.
//!
//! | module | subject |
//! |---|---|
//! | `leases`, `notices` | the services that `cargo sim` runs |
//! | `bank` | its scenario with a faulty machine |
//! | `options` | the arguments of the macro |
//! | `harness` | the test: seeds, kept schedules, and the text of a failure |
//! | `system` | the service as a system under test |
//! | `clients` | the plans of clients, their calls, and the last checks of a run |
//! | `replay` | the judge, which follows the committed log |
//! | `answers` | the rules for the answers to clients |
//! | `rules` | the user's rules |
//! | `eventually` | the future of a state without clients |
//! | `strategies` | generates commands and queries |
//! | `callers`, `effects`, `events` | these parts of a service, and their rules |
//! | `timers` | the rules for due commands |
//! | `story` | the fewest commands that show a mistake |
//! | `difference` | the parts in which two states differ |
//! | `variants` | the variants of commands and outputs that never occur |
//! | `examiner` | experiments with one step of the machine |
//! | `program`, `replica`, `values` | the user's types, behind JSON; little other code is generic |
//! | `mistake` | the names of the usual mistakes, and their remedies |

mod answers;
pub(crate) mod callers;
mod clients;
mod difference;
mod effects;
mod events;
mod eventually;
mod examiner;
mod harness;
mod incident;
mod mistake;
pub mod options;
mod program;
mod replay;
mod replica;
mod rules;
mod story;
mod strategies;
pub mod system;
mod timers;
mod values;
mod variants;

pub use self::harness::{Place, Simulation};
pub use self::options::{Check, Plain};
pub(crate) use self::program::node;
pub(crate) use self::replay::judge;
pub(crate) use self::values::describe;

/// Generates the test `simulation`, which runs an [`App`](yakt_cluster::app::App) under all faults.
///
/// ```
/// # use yakt_cluster::yakt;
/// # use yakt_sim_engine::yakt_sim;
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
/// All options are optional, and may come in any order. Rules, `commands_from` and `queries_from`
/// may be repeated.
///
/// | option | value |
/// |---|---|
/// | `commands`, `queries` | a strategy of [`proptest`]; by default, the type's `Arbitrary` |
/// | `commands_from`, `queries_from` | further strategies that name the objects of a state: `\|state\| STRATEGIES`, which is an iterator, a `Vec` or an `Option`, and may be empty |
/// | `always` | a rule for every command and other change: `\|before, after\| bool` |
/// | `step` | a rule for every command: `\|before, now, command, output, after\| bool` |
/// | `step_as` | a rule for every command with a caller: `\|before, caller, command, output, after\| bool` |
/// | `answer_as` | a rule for the answers that a caller may get: `\|state, caller, query, answer\| bool` |
/// | `event_as` | a rule for the events that a caller may get: `\|state, caller, event\| bool` |
/// | `replies` | a strategy for the replies to effects; by default, the type's `Arbitrary` |
/// | `eventually` | a rule that must become true after faults and clients have stopped: `\|state, now\| bool`. If the passing of time makes it false, due commands must make it true again within 2 s |
/// | `restored` | a rule for the last state before a loss, and the state after the restore: `\|lost, after\| bool` |
/// | `previous` | the `App` of the previous release, from which the cluster is upgraded |
/// | `nodes` | the number of nodes, from 1 to 9; 3 by default |
/// | `seeds` | the number of seeds; 20 by default. Every third seed has a restore |
///
/// The test runs the same seeds on every machine, however long they take. `YAKT_SEEDS=500` runs 500
/// seeds instead. The manual's page `docs/service/check.md` describes the checks and the failures.
#[macro_export]
macro_rules! check_app {
    (@options [$check:expr, $commands:expr, $queries:expr, $effects:ident] $(,)?) => {{
        #[allow(unused_imports, reason = "a service may have both traits")]
        use $crate::app::Plain as _;
        $check.$effects().find_events().simulation(|| $commands, || $queries, $crate::app::Place {
            package: env!("CARGO_PKG_NAME"),
            program: option_env!("CARGO_BIN_NAME"),
            is_integration_test: option_env!("CARGO_TARGET_TMPDIR").is_some(),
            module: module_path!(),
        })
    }};
    (@options [$check:expr, $commands:expr, $queries:expr, $old:ident], replies = $new:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check.replies(|| $new), $commands, $queries, keep_effects] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], step_as = $rule:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check.step_as(stringify!($rule), $rule), $($draw)*] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], answer_as = $rule:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check.answer_as(stringify!($rule), $rule), $($draw)*] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], event_as = $rule:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check.event_as(stringify!($rule), $rule), $($draw)*] $(, $($rest)*)?)
    };
    (@options [$check:expr, $old:expr, $queries:expr, $effects:ident], commands = $new:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check, $new, $queries, $effects] $(, $($rest)*)?)
    };
    (@options [$check:expr, $commands:expr, $old:expr, $effects:ident], queries = $new:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check, $commands, $new, $effects] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], always = $rule:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check.always(stringify!($rule), $rule), $($draw)*] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], step = $rule:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check.step(stringify!($rule), $rule), $($draw)*] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], eventually = $rule:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check.eventually(stringify!($rule), $rule), $($draw)*] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], restored = $rule:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check.restored(stringify!($rule), $rule), $($draw)*] $(, $($rest)*)?)
    };
    (@options $known:tt, commands_from = $($rest:tt)*) => {
        $crate::check_app!(@from $known commands_from $($rest)*)
    };
    (@options $known:tt, queries_from = $($rest:tt)*) => {
        $crate::check_app!(@from $known queries_from $($rest)*)
    };
    // A closure cannot return strategies that borrow its argument, so its body moves into another.
    (@from [$check:expr, $($draw:tt)*] $option:ident |$state:tt $(: $type:ty)?| $body:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check.$option(|$state $(: $type)?, picker| picker.pick($body)), $($draw)*] $(, $($rest)*)?)
    };
    (@from $known:tt $option:ident $function:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@from $known $option |state| $function(state) $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], seeds = $seeds:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check.seeds($seeds), $($draw)*] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], previous = $previous:ty $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check.previous::<$previous>(), $($draw)*] $(, $($rest)*)?)
    };
    (@options [$check:expr, $($draw:tt)*], nodes = $nodes:expr $(, $($rest:tt)*)?) => {
        $crate::check_app!(@options [$check.nodes($nodes), $($draw)*] $(, $($rest)*)?)
    };
    (@options $known:tt, $unknown:tt $($rest:tt)*) => {
        compile_error!(concat!(
            "`check!` cannot read the option `", stringify!($unknown), "`: write `NAME = VALUE`, ",
            "with one of the names commands, queries, commands_from, queries_from, always, step, ",
            "step_as, answer_as, event_as, eventually, restored, replies, previous, nodes and seeds"
        ))
    };
    (@system $app:ty $(, $($options:tt)*)?) => {
        $crate::check_app!(@options [
            $crate::app::Check::<$app>::default(),
            $crate::app::Check::<$app>::any_command(),
            $crate::app::Check::<$app>::any_query(),
            find_effects
        ] $(, $($options)*)?)
    };
    ($app:ty $(, $($options:tt)*)?) => {
        #[test]
        fn simulation() {
            let simulation = $crate::check_app!(@system $app $(, $($options)*)?);
            if let ::std::result::Result::Err(failure) = simulation.test(module_path!()) {
                panic!("{}", failure);
            }
        }
    };
}
