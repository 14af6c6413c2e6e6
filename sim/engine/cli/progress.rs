//! The progress of a sweep: a bar on a terminal, otherwise a line every 10 seconds.

use std::io::IsTerminal;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use super::output::print_error;
use super::text::{grouped, indented, rough};
use crate::runner::groups::Case;
use crate::runner::{Failure, Plan, Sweep};

/// The interval between two lines if standard error is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(10);

/// Shows the progress of a sweep.
pub(super) struct Progress {
    /// `None` without a terminal.
    bar: Option<ProgressBar>,
    runs: u64,
    next_line: Duration,
}

impl Progress {
    pub(super) fn new(plan: &Plan) -> Self {
        let bar = std::io::stderr().is_terminal().then(|| {
            let bar = if plan.runs() == u64::MAX {
                ProgressBar::new_spinner()
            } else {
                ProgressBar::new(plan.runs())
            };
            let style = match bar.length() {
                Some(_) => "{bar:30} {pos}/{len}  {msg}  {eta} left",
                None => "{spinner} {pos}  {msg}",
            };
            // An invalid template only changes the style.
            if let Ok(style) = ProgressStyle::with_template(style) {
                bar.set_style(style);
            }
            bar
        });
        Self { bar, runs: plan.runs(), next_line: LINE_EVERY }
    }

    /// Shows the current state of `sweep`.
    pub(super) fn show(&mut self, sweep: &Sweep) {
        if let Some(bar) = &self.bar {
            bar.set_position(sweep.runs);
            bar.set_message(state(sweep));
        } else if sweep.elapsed >= self.next_line {
            self.next_line = sweep.elapsed + LINE_EVERY;
            let of = if self.runs == u64::MAX { String::new() } else { format!("/{}", self.runs) };
            let (runs, elapsed) = (sweep.runs, rough(sweep.elapsed));
            print_error(format_args!("{elapsed}: {runs}{of} runs, {}", state(sweep)));
        }
    }

    /// Prints a failure the first time that the sweep fails in this way.
    pub(super) fn report(&self, case: Case, failure: &Failure) {
        let first_line = failure.what.lines().next().unwrap_or_default();
        let text = indented(
            &format!("{}, seed {}: {}: {first_line}", case.scenario, case.seed, failure.kind),
            "",
        );
        match &self.bar {
            Some(bar) => bar.println(text.trim_end()),
            None => print_error(text.trim_end()),
        }
    }

    /// Removes the bar.
    pub(super) fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// The state of a sweep in one line.
fn state(sweep: &Sweep) -> String {
    format!(
        "{:.1} seeds/s, {} failed, {:.1} virtual h, {:.0} virtual s per core-second",
        sweep.per_second(),
        grouped(sweep.failed),
        sweep.virtual_time.as_secs_f64() / 3_600.0,
        sweep.virtual_per_core(),
    )
}
