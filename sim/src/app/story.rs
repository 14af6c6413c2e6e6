//! Shrinks a log to the few entries that show a mistake.
//!
//! A state depends only on the log. So the search needs no cluster, and tries thousands of logs in a
//! second. Each entry keeps its time.

use yakt::machine::{Proposal, Timestamp};

use super::examiner::{Examiner, ROUNDS_THOROUGH, States, apply};
use super::mistake::{Cause, Mistake, guarded};
use crate::check::linear::brief;
use crate::faults::shrink::minimal;

/// The search ends after this many applied entries.
const STEPS_MAX: usize = 100_000;

/// The largest number of entries in a message.
const LINES_MAX: usize = 12;

/// An entry that reaches the machine.
#[derive(Clone)]
pub(super) struct Event {
    /// It has no key, and its clock is the entry's stamp.
    pub(super) proposal: Proposal,
    pub(super) is_of_client: bool,
    /// An upgrade is never removed, because later commands may need its version.
    pub(super) is_upgrade: bool,
}

/// Describes `mistake`, which shows at the last of `events`, with the fewest of them.
pub(super) fn tell(
    examiner: &Examiner,
    start: &States,
    events: &[Event],
    mut mistake: Mistake,
) -> String {
    let (fixed, mut kept): (Vec<_>, Vec<_>) = events.iter().partition(|it| it.is_upgrade);
    let rounds = if mistake.cause == Cause::HashOrder { ROUNDS_THOROUGH } else { 1 };
    let mut steps = 0;
    loop {
        let length = kept.len();
        kept = minimal(kept, |commands| {
            steps += commands.len() + rounds;
            (steps < STEPS_MAX).then(|| {
                let found = find(examiner, start, &merged(&fixed, commands), rounds);
                found.filter(|it| it.cause == mistake.cause).map(|it| mistake = it).is_some()
            })
        });
        if kept.len() == length {
            break;
        }
    }
    let lines = lines(start, &merged(&fixed, &kept));
    let (omitted, shown) = lines.split_at(lines.len().saturating_sub(LINES_MAX));
    match omitted.len() {
        _ if shown.is_empty() => format!("{mistake}\nThe empty state shows it."),
        0 => format!("{mistake}\nThese steps show it, from the empty state:{}", shown.concat()),
        count => format!("{mistake}\nThese steps show it, after {count} others:{}", shown.concat()),
    }
}

fn merged<'a>(fixed: &[&'a Event], commands: &[&'a Event]) -> Vec<&'a Event> {
    let mut all = [fixed, commands].concat();
    all.sort_by_key(|event| event.proposal.clock);
    all
}

/// The mistake at the last of `events`, if they are a possible log.
fn find(examiner: &Examiner, start: &States, events: &[&Event], rounds: usize) -> Option<Mistake> {
    let mut states = vec![start.clone()];
    for Event { proposal, is_of_client, .. } in events {
        if !is_of_client && let Ok(Some(command)) = start.present.command(proposal) {
            states.iter().rfind(|it| it.is_due(&command, proposal.clock, &examiner.present))?;
        }
        let before = states.last()?;
        if states.len() == events.len() {
            return examiner.step(before, proposal, rounds).err();
        }
        states.push(guarded("the service", || apply(before, proposal)).ok()?.ok()?.0.states);
    }
    None
}

/// One line for each event that a reader needs.
fn lines(start: &States, events: &[&Event]) -> Vec<String> {
    let (mut state, mut lines) = (start.present.clone(), Vec::new());
    let mut first: Option<Timestamp> = None;
    for (place, Event { proposal, is_of_client, .. }) in events.iter().enumerate() {
        let (before, mut output) = (state.clone(), None);
        if let Ok(Ok((after, applied))) = before.after(proposal) {
            output = after.output(&applied).ok().flatten().map(|it| format!(" → {}", brief(it)));
            state = after;
        }
        let version = state.active_version().machine;
        let command = before.command(proposal).or_else(|unreadable| {
            start.previous.as_ref().map_or(Err(unreadable), |previous| previous.command(proposal))
        });
        let what = match command {
            Ok(Some(command)) if *is_of_client => brief(command),
            Ok(Some(command)) => format!("due: {}", brief(command)),
            Err(_) => "an unreadable command".to_owned(),
            // The first entry founds the cluster.
            Ok(None) if place == 0 => continue,
            Ok(None) if version != before.active_version().machine => {
                format!("an upgrade to version {version}")
            }
            Ok(None) if place + 1 == events.len() || before.differs_from(&*state) => {
                "a restore or an upgrade".to_owned()
            }
            Ok(None) => continue,
        };
        let time = proposal.clock.saturating_since(*first.get_or_insert(proposal.clock));
        let (seconds, output) = (time.as_secs_f64(), output.unwrap_or_default());
        lines.push(format!("\n  {seconds:8.3} s  {what}{output}"));
    }
    lines
}
