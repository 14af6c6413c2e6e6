//! The first line of a violation names the command after which a rule was broken.

use yakt_cluster::raft::{LogEntry, Payload};
use yakt_controller::kafka::inspect::Proposed;

/// The variants that only wrap a command.
const WRAPPERS: [&str; 2] = ["Plain", "Trusted"];

/// The variants that contain another enum of commands.
const GROUPS: [&str; 2] = ["Job", "Heal"];

/// Puts the command of `entry` and its idempotency key after the rule with which `what` begins.
pub(super) fn with_command(what: &str, entry: &LogEntry) -> String {
    let Payload::Normal(proposal) = &entry.payload else { return what.to_owned() };
    let (Ok(command), Some((rule, rest))) = (Proposed::of(&proposal.0), what.split_once(": "))
    else {
        return what.to_owned();
    };
    let key = proposal.0.key.as_ref().map(|it| format!(" with the key {:?}", it.key()));
    let name = name_in(&format!("{command:?}"));
    format!(
        "{rule}: after {name}{} at index {}: {rest}",
        key.unwrap_or_default(),
        entry.log_id.index
    )
}

/// The nested variants with which the `Debug` text of a command begins.
fn name_in(debug: &str) -> String {
    let mut names = Vec::new();
    for name in debug.split(['(', ')', ' ']).skip_while(|it| WRAPPERS.contains(it)) {
        names.push(name);
        if !GROUPS.contains(&name) {
            break;
        }
    }
    names.join("::")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_named_by_its_variants() {
        assert_eq!(name_in("Plain(CreateTopic(CreateTopic { name: \"a\" }))"), "CreateTopic");
        assert_eq!(name_in("Plain(Job(Heal(Start { scope: Racks })))"), "Job::Heal::Start");
        assert_eq!(name_in("Plain(NoteBroker(Incarnation { id: 4 }, Ahead))"), "NoteBroker");
    }
}
