//! The metadata in a run that starts from a report or a backup.
//!
//! The model loads the state, and judges every command after it. No broker is simulated: the recorded
//! commands stand for all that brokers did, and the leader keeps their sessions alive.

use std::time::Duration;

use serde_json::json;
use yakt_base::machine::Version;
use yakt_cluster::env::rt;
use yakt_cluster::recovery::Backup;
use yakt_controller::kafka::inspect;
use yakt_controller::service::Node;
use yakt_metadata::State;
use yakt_sim_engine::incident;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::env::SimEnv;

/// Pause between two heartbeats of the brokers.
const HEARTBEAT_PAUSE: Duration = Duration::from_millis(250);

/// The state of `backup` as a report has it. The model knows the rules from `oldest` on.
pub(super) fn admit(backup: &Backup, oldest: Version) -> Result<Backup, String> {
    let state = backup.without_credentials::<State>(inspect::redact)?;
    let version = backup.summary().version;
    if version.machine < oldest.machine || version.format < oldest.format {
        return Err(format!(
            "its state has {version}, but runs need at least {oldest}; restore it, and back it up again"
        ));
    }
    Ok(state)
}

/// Starts the heartbeats of the recorded brokers in the process of `node`.
pub(super) fn keep_sessions(node: Node<SimEnv>) {
    rt::detach::<SimEnv>(async move {
        loop {
            rt::sleep::<SimEnv>(HEARTBEAT_PAUSE).await;
            if node.status().leader == Some(node.id()) {
                inspect::keep_sessions(&node).await;
            }
        }
    });
}

/// Whether the file has Kafka mode, or a command that may turn it on.
pub(super) fn has_kafka() -> bool {
    static HAS_KAFKA: std::sync::OnceLock<bool> = std::sync::OnceLock::new();
    *HAS_KAFKA.get_or_init(|| {
        let state = incident::state().and_then(|it| it.state::<State>().ok());
        let mut commands = incident::current().into_iter().flat_map(|it| &it.commands);
        state.is_some_and(|it| it.kafka().is_some()) || commands.any(turns_kafka_on)
    })
}

fn turns_kafka_on(command: &yakt_cluster::recovery::report::RecordedCommand) -> bool {
    use yakt_metadata::Command::{Found, Switch};
    let proposal = yakt_base::machine::Proposal {
        clock: command.time,
        key: None,
        command: Some(command.bytes.clone()),
    };
    let content = inspect::Proposed::of(&proposal);
    matches!(content, Ok(inspect::Proposed::Plain(Found { .. } | Switch { .. })))
}

/// A write that Kafka mode accepts in every phase. It takes no offset, so it changes no broker's epoch.
pub(super) fn write(name: &str) -> Request {
    Request::post("/alter_guard_rails", json!({ "protect": ["yakt-sim"] })).keyed(name)
}
