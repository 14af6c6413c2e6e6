//! Judges how a service treats its outbox.
//!
//! The rules need nothing but two states and a command. So they also judge the shorter logs that a
//! story tries.

use serde_json::Value;
use yakt_base::machine::Proposal;
use yakt_cluster::app::EffectId;

use super::EffectView;
use crate::app::difference;
use crate::app::mistake::{Cause, Checked};
use crate::app::replica::{Shared, unreadable};
use crate::check::linear::brief;

/// Makes the log entry for a command.
type Encode = fn(&Value) -> Checked<Proposal>;

/// Checks the step of `command` from `before` to `after`. If the step adds effects, also tries the
/// result of the last one, twice.
pub(in crate::app) fn check_step(
    (view, encode): (&dyn EffectView, Encode),
    (before, after): (&Shared, &Shared),
    command: Option<&Value>,
) -> Checked {
    check_losses(view, (before, after), command)?;
    match view.pending(&**after).pop() {
        Some(id) if view.effect(&**before, id).is_none() => try_result(view, encode, after, id),
        _ => Ok(()),
    }
}

/// An effect leaves the outbox only by a command that contains its id, or by `cancel`.
fn check_losses(
    view: &dyn EffectView,
    (before, after): (&Shared, &Shared),
    command: Option<&Value>,
) -> Checked {
    let (kept, mut gone) = (view.pending(&**after), view.pending(&**before));
    let text = command.map_or("a restore or an upgrade".to_owned(), Value::to_string);
    gone.retain(|id| kept.binary_search(id).is_err() && !text.contains(&format!("\"{id}\"")));
    if gone.len() as u64 <= view.cancelled(&**after).saturating_sub(view.cancelled(&**before)) {
        return Ok(());
    }
    let effect = brief(view.effect(&**before, gone[0]).unwrap_or_default());
    Err(Cause::LostEffect.shown_by(format!("{} removes the effect {effect}", brief(text))))
}

fn try_result(view: &dyn EffectView, encode: Encode, state: &Shared, id: EffectId) -> Checked {
    let result = view.result(id)?;
    let proposal = encode(&result)?;
    let apply = |state: &Shared| -> Checked<Shared> {
        Ok(state.after(&proposal)?.map_err(unreadable("command"))?.0)
    };
    let once = apply(state)?;
    if view.effect(&*once, id).is_some() {
        return Err(Cause::StaysPending.shown_by(format!("after {}", brief(&result))));
    }
    check_losses(view, (state, &once), Some(&result))?;
    let twice = apply(&once)?;
    if twice.differs_from(&*once) {
        let states = difference::of_states(["once", "twice"], [&*once, &*twice]);
        let evidence = format!("result: {}\n{states}", brief(&result));
        return Err(Cause::ResultTwice.shown_by(evidence));
    }
    Ok(())
}
