//! Shrinks a log to the few entries that show a mistake.
//!
//! A state depends only on the log. So the search needs no cluster, and tries thousands of logs in a
//! second. Each entry keeps its time.

use yakt_base::machine::{Proposal, Timestamp};

use super::eventually::Forecast;
use super::examiner::{Examiner, ROUNDS_THOROUGH, States, apply};
use super::mistake::{Cause, Mistake, guarded};
use super::replica::Shared;
use super::values::{with_caller, with_key};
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
    /// The idempotency key that the entry had.
    pub(super) key: Option<String>,
    pub(super) is_of_client: bool,
    /// An upgrade is never removed, because later commands may need its version.
    pub(super) is_upgrade: bool,
    /// Whether the restore at the end of the events has undone it.
    pub(super) is_lost: bool,
}

/// The check that has found a mistake.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Finder {
    /// The examination of the last event.
    Step,
    /// The rules for a restore, which is the last event.
    Restore,
    /// A [`Forecast`] after the last event.
    Forecast { must_hold: bool },
}

/// The search for a shorter log with the same mistake.
struct Search<'a> {
    examiner: &'a Examiner,
    start: &'a States,
    finder: Finder,
    rounds: usize,
    steps: usize,
}

/// Describes `mistake`, which `finder` shows at the end of `events`, with the fewest of them.
pub(super) fn tell(
    examiner: &Examiner,
    start: &States,
    events: &[Event],
    (finder, mut mistake): (Finder, Mistake),
) -> String {
    let is_fixed = |place: &usize| {
        events[*place].is_upgrade || (finder == Finder::Restore && place + 1 == events.len())
    };
    let (fixed, mut kept): (Vec<_>, Vec<_>) = (0..events.len()).partition(is_fixed);
    let merged = |commands: &[usize]| {
        let mut places = [&fixed, commands].concat();
        places.sort_unstable();
        places.into_iter().map(|place| &events[place]).collect::<Vec<_>>()
    };
    let rounds = if mistake.cause == Cause::HashOrder { ROUNDS_THOROUGH } else { 1 };
    let mut search = Search { examiner, start, finder, rounds, steps: 0 };
    loop {
        let length = kept.len();
        kept = minimal(kept, |commands| {
            search.steps += commands.len() + rounds;
            (search.steps < STEPS_MAX).then(|| {
                let found = search.find(&merged(commands));
                found.filter(|it| it.cause == mistake.cause).map(|it| mistake = it).is_some()
            })
        });
        if kept.len() == length {
            break;
        }
    }
    let events = merged(&kept);
    let last = events.last().filter(|_| finder == Finder::Step);
    let command = last.and_then(|it| named(&start.present, &it.proposal, it.key.as_deref()));
    let mistake = command.map_or_else(|| mistake.to_string(), |command| mistake.at(&command));
    let lines = lines(start, &events);
    let (omitted, shown) = lines.split_at(lines.len().saturating_sub(LINES_MAX));
    match omitted.len() {
        _ if shown.is_empty() => format!("{mistake}\nThe empty state shows it."),
        0 => format!("{mistake}\nThese steps show it, from the empty state:{}", shown.concat()),
        count => format!("{mistake}\nThese steps show it, after {count} others:{}", shown.concat()),
    }
}

/// The command in `proposal` with its caller and its `key`, for a headline. `state` reads it.
pub(super) fn named(state: &Shared, proposal: &Proposal, key: Option<&str>) -> Option<String> {
    let command = brief(state.command(proposal).ok()??);
    let caller = proposal.caller().map(|(name, _)| format!(" from {name}")).unwrap_or_default();
    Some(format!("{command}{caller}{}", with_key(key)))
}

impl Search<'_> {
    /// The mistake at the end of `events`, if they are a possible log.
    fn find(&mut self, events: &[&Event]) -> Option<Mistake> {
        let (examiner, start) = (self.examiner, self.start);
        let after = |before: &States, proposal: &Proposal| {
            Some(guarded("the service", || apply(before, proposal)).ok()?.ok()?.0.states)
        };
        let mut states = vec![start.clone()];
        for Event { proposal, is_of_client, .. } in events {
            if !is_of_client && let Ok(Some(command)) = start.present.command(proposal) {
                states.iter().rfind(|it| it.is_due(&command, proposal.clock, &examiner.present))?;
            }
            let (before, is_last) = (states.last()?, states.len() == events.len());
            match self.finder {
                Finder::Step if is_last => {
                    return examiner.step(before, proposal, self.rounds).err();
                }
                Finder::Restore if is_last => {
                    let backup = events.iter().position(|it| it.is_lost).map(|it| &states[it]);
                    let restored = after(backup.unwrap_or(before), proposal)?;
                    return examiner.rules.check_restore(&before.present, &restored.present).err();
                }
                _ => states.push(after(before, proposal)?),
            }
        }
        let Finder::Forecast { must_hold } = self.finder else { return None };
        let (state, now) = (states.pop()?.present, events.last()?.proposal.clock);
        let mut forecast = Forecast::new(examiner, state, now, must_hold);
        let found = forecast.judge().err();
        self.steps += forecast.commands;
        found
    }
}

/// One line for each event that a reader needs.
fn lines(start: &States, events: &[&Event]) -> Vec<String> {
    let (mut state, mut lines) = (start.present.clone(), Vec::new());
    let mut first: Option<Timestamp> = None;
    for (place, Event { proposal, is_of_client, is_lost, .. }) in events.iter().enumerate() {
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
            Ok(Some(command)) if *is_of_client => with_caller(proposal, &brief(command)),
            Ok(Some(command)) => format!("due: {}", brief(command)),
            Err(_) => "an unreadable command".to_owned(),
            // The first entry founds the cluster.
            Ok(None) if place == 0 => continue,
            Ok(None) if !is_lost && events[place - 1].is_lost => "a restore".to_owned(),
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
        let fate = if *is_lost { " (lost)" } else { "" };
        lines.push(format!("\n  {seconds:8.3} s  {what}{output}{fate}"));
    }
    lines
}
