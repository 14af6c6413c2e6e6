//! The state of a move between the quorums, as text.

use yakt_controller::api::{ForeignController, KafkaMigration, MigrationPhase};
use yakt_metadata::named;

use super::super::{ids, print, table};

/// The phase in one line, with the lag of a shadow.
pub(crate) fn summary(now: &KafkaMigration) -> String {
    let meaning = match now.phase {
        MigrationPhase::Leading if now.muted => {
            "restored; confirm with `yakt kafka takeover`".into()
        }
        MigrationPhase::Leading if !now.absent_brokers.is_empty() => {
            format!("the takeover lacks {}", named("broker", &now.absent_brokers))
        }
        MigrationPhase::Leading if !now.unproven_controllers.is_empty() => {
            format!("the seal is unproven for {}", named("controller", &now.unproven_controllers))
        }
        MigrationPhase::Leading => "YAKt controls the cluster".into(),
        MigrationPhase::Shadow => {
            let lag = now.lag.map_or_else(|| "unknown".to_owned(), |it| it.to_string());
            let current = now.behind_ms.map(|ms| format!(", last current {ms} ms ago"));
            let follows = now.lag.is_some() && now.trouble.is_none();
            let lead = if follows {
                "Kafka's controllers lead"
            } else {
                "the nodes follow no leader of Kafka"
            };
            format!("{lead}; offset {}, lag {lag}{}", now.end_offset, current.unwrap_or_default())
        }
        MigrationPhase::Frozen => {
            "exported; `yakt kafka thaw` lifts the freeze of an unused export".into()
        }
        MigrationPhase::Returning => "a handback is under way".into(),
        _ => "a takeover is under way".into(),
    };
    format!("{}: {meaning}", now.phase)
}

/// The lines of `yakt kafka status`.
pub(crate) fn described(now: &KafkaMigration) -> String {
    let mut lines = vec![format!("phase {}", summary(now))];
    lines.extend(now.trouble.iter().map(|it| format!("trouble: {}", print::line(it))));
    lines.extend(
        now.setback.iter().map(|it| format!("the last takeover fell back: {}", print::line(it))),
    );
    lines.extend(now.warnings.iter().map(|it| format!("warning: {}", print::line(it))));
    match now.phase {
        _ if now.controllers.is_empty() => {}
        MigrationPhase::Leading => {
            lines.extend(signposts(&now.controllers));
            if now.absent_brokers.is_empty() {
                lines.extend(retirement(&now.controllers));
            }
        }
        _ => lines.push(table::table(
            ["controller", "address", "role"],
            now.controllers.iter().map(|it| {
                let role = if now.kafka_leader == Some(it.id) { "leader" } else { "voter" };
                [it.id.to_string(), it.address.clone(), role.to_owned()]
            }),
        )),
    }
    lines.join("\n")
}

fn signposts(all: &[ForeignController]) -> Vec<String> {
    let rows = all.iter().map(|it| {
        let state = match it.running {
            None if it.sealed => "-",
            Some(false) => "silent",
            Some(true) if it.idle => "not fetching",
            Some(true) if it.sealed => "running",
            _ => "unproven",
        };
        [
            it.id.to_string(),
            it.address.clone(),
            state.to_owned(),
            ids(&it.needed_by),
            ids(&it.assumed_for),
        ]
    });
    let mut lines = vec![table::table(
        ["signpost", "address", "state", "needed by brokers", "assumed for"],
        rows,
    )];
    if all.iter().any(|it| !it.assumed_for.is_empty()) {
        lines.push(
            "A need is assumed where YAKt cannot read a broker's addresses, or does not know them."
                .to_owned(),
        );
    }
    lines
}

fn retirement(all: &[ForeignController]) -> Vec<String> {
    let mut lines = Vec::new();
    let chosen = |is_needed| {
        Some(
            all.iter().filter(|it| it.is_needed() == is_needed).map(|it| it.id).collect::<Vec<_>>(),
        )
        .filter(|it| !it.is_empty())
        .map(|it| ids(&it))
    };
    lines.extend(chosen(true).map(|ids| format!(
        "Keep the controllers {ids} running: brokers look for a new leader only where their files say.\n\
         To retire these signposts:\n\
         1. In each broker's file, remove controller.quorum.voters, and set process.roles and\n   \
         controller.quorum.bootstrap.servers as `yakt kafka config` prints them. Do not format again.\n\
         2. Restart the brokers, one at a time.\n\
         3. Run `yakt kafka retire {ids}`. If it succeeds, stop them. A handback then needs new ones."
    )));
    lines.extend(chosen(false).map(|ids| format!(
        "No broker needs the controllers {ids}. Keep them for a handback, or run `yakt kafka retire {ids}` and stop them."
    )));
    lines
}
