//! The files from which Kafka's own controllers continue the metadata.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use serde_json::json;
use xxhash_rust::xxh3::xxh3_128;
use yakt_metadata::{
    BrokerId, Entry, Host, InvalidValue, KafkaClusterId, KafkaMode, KafkaVoter, ListenerName,
    Phase, Port, Position, State, Uuid,
};

use super::log::checkpoint_name;
use super::rescue::check_returned;
use super::{META_PROPERTIES, METADATA_FOLDER, QUORUM_STATE, Rescue};
use crate::api::ExportedController;
use crate::kafka::render;
use crate::kafka::snapshots;

/// A controller in the form of `controller.quorum.voters`: `ID@HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the form explains the fields")]
pub struct Controller {
    pub id: BrokerId,
    pub host: Host,
    pub port: Port,
}

impl Controller {
    /// The controllers that `state` knows, each with the name of its listener: YAKt's nodes, Kafka's
    /// voters and the registered ones. A static quorum stores no voters.
    pub fn known_in(state: &State) -> Vec<(Self, ListenerName)> {
        let Some(kafka) = state.kafka() else { return Vec::new() };
        let nodes = kafka.controllers().map(|it| (it.id, &it.host, it.port, &it.listener_name));
        let voters =
            kafka.succession.voters.iter().map(|it| (it.id, &it.host, it.port, &it.listener_name));
        let registered = kafka.registered_controllers().filter_map(|it| {
            it.listeners.first().map(|first| (it.id, &first.host, first.port, &first.name))
        });
        let all = nodes.chain(voters).chain(registered);
        let mut all: Vec<_> = all
            .map(|(id, host, port, name)| (Self { id, host: host.clone(), port }, name.clone()))
            .collect();
        all.sort_by_key(|it| it.0.id);
        all.dedup_by_key(|it| it.0.id);
        all
    }

    /// Its `HOST:PORT`.
    pub fn addr(&self) -> String {
        self.host.with_port(self.port)
    }
}

impl FromStr for Controller {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        const FORM: &str = "expected ID@HOST:PORT, such as 100@10.0.0.1:9093";
        let (id, addr) = text.trim().split_once('@').ok_or(FORM)?;
        let (host, port) = addr.rsplit_once(':').ok_or(FORM)?;
        let (host, invalid) =
            (host.trim_matches(['[', ']']), |error: InvalidValue| error.to_string());
        if host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_unspecified()) {
            return Err(format!(
                "brokers cannot connect to {host}; give the controller's own address"
            ));
        }
        let id = id.parse::<u32>().map_err(|_| FORM)?.try_into().map_err(invalid)?;
        Ok(Self { id, host: host.parse().map_err(invalid)?, port: port.parse().map_err(invalid)? })
    }
}

impl fmt::Display for Controller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.id, self.addr())
    }
}

/// The quorum of Kafka that gets the metadata.
#[derive(Clone, Debug)]
pub struct Export {
    voters: Vec<KafkaVoter>,
}

impl Export {
    /// Checks `controllers` and `state`. The same arguments give a frozen state the same export.
    pub fn plan(
        state: &State,
        controllers: &[Controller],
        listener_name: &ListenerName,
        is_static: bool,
    ) -> Result<Self, String> {
        let kafka = state.kafka().ok_or("Kafka mode is off, so there is nothing to export")?;
        check_returned(state)?;
        let mut voters = Vec::<KafkaVoter>::new();
        for controller in controllers {
            let Controller { id, host, port } = controller.clone();
            if voters.iter().any(|it| it.id == id || it.addr() == controller.addr()) {
                return Err(format!(
                    "{controller} repeats the id or the address of another controller"
                ));
            }
            let earlier = kafka
                .succession
                .voters
                .iter()
                .filter(|_| matches!(state.phase(), Phase::Frozen(_)));
            let earlier =
                earlier.filter(|it| it.id == id).map(|it| it.directory).find(|it| !it.is_nil());
            let directory = if is_static {
                Uuid::nil()
            } else {
                earlier.unwrap_or_else(|| new_directory(state, id))
            };
            voters.push(KafkaVoter {
                id,
                directory,
                listener_name: listener_name.clone(),
                host,
                port,
            });
        }
        Ok(Self { voters })
    }

    /// Whether `state` is frozen for an export to other controllers.
    pub fn replaces_another(&self, state: &State) -> bool {
        matches!(state.phase(), Phase::Frozen(_))
            && state.kafka().is_some_and(|it| it.succession.voters != self.voters)
    }

    /// The argument of the freeze.
    pub fn request(&self) -> Vec<ExportedController> {
        let named = |KafkaVoter { id, directory, listener_name, host, port }| ExportedController {
            listener_name: Some(listener_name),
            ..ExportedController::new(id, directory, host, port)
        };
        self.voters.iter().cloned().map(named).collect()
    }

    /// The files of a state that was frozen for this export. Each comes with its path.
    pub fn of_frozen(&self, state: &State) -> Option<Vec<(String, Bytes)>> {
        let Phase::Frozen(epoch) = state.phase() else { return None };
        (state.kafka()?.succession.voters == self.voters).then(|| self.files(state, epoch))
    }

    /// The files of a rescue.
    pub fn of_rescue(&self, rescue: &Rescue<'_>) -> Vec<(String, Bytes)> {
        self.files(&rescue.resumed, rescue.resumed.kafka_position().epoch)
    }

    /// The first election is after `epoch`. Kafka refuses a directory without [`META_PROPERTIES`], so
    /// those files are last.
    fn files(&self, state: &State, epoch: i32) -> Vec<(String, Bytes)> {
        // A broker at the end of the checkpoint would not load it, and would miss the voters.
        let end = Position { end: state.kafka_position().end + 1, ..state.kafka_position() };
        let checkpoint = self.checkpoint(state, end.epoch);
        let election = json!({
            "leaderId": -1,
            "leaderEpoch": epoch,
            "votedId": -1,
            "votedDirectoryId": KafkaClusterId::of(Uuid::nil()),
            "data_version": 1,
        });
        let logs = self.voters.iter().flat_map(|KafkaVoter { id, .. }| {
            [
                (format!("{id}/{METADATA_FOLDER}/{}", checkpoint_name(end)), checkpoint.clone()),
                (format!("{id}/{METADATA_FOLDER}/{QUORUM_STATE}"), election.to_string().into()),
            ]
        });
        let identities = self
            .voters
            .iter()
            .map(|it| (format!("{}/{META_PROPERTIES}", it.id), identity(state, it).into()));
        logs.chain(identities).collect()
    }

    fn checkpoint(&self, state: &State, epoch: i32) -> Bytes {
        let head = render::dynamic_quorum(&render::kafka_voters(&self.voters));
        let is_static = self.voters.iter().any(|it| it.directory.is_nil());
        // A new level of a feature must suit every registered controller, even a retired one.
        snapshots::encode_with(state, epoch, if is_static { &[] } else { &head }, |entry| {
            match entry {
                Entry::Registration(it, _) => self.voters.iter().any(|voter| voter.id == it.id),
                _ => true,
            }
        })
    }
}

/// A directory id that no other controller and no earlier export has.
fn new_directory(state: &State, id: BrokerId) -> Uuid {
    let cluster = state.kafka().map_or("", KafkaMode::cluster_id_text);
    let seed = format!("{id} {} {} {cluster}", state.next_offset(), state.last_change());
    KafkaClusterId::of(Uuid::from_u128(xxh3_128(seed.as_bytes()))).uuid()
}

fn identity(state: &State, KafkaVoter { id, directory, .. }: &KafkaVoter) -> String {
    let cluster = escape_property(state.kafka().map_or("", KafkaMode::cluster_id_text));
    let directory =
        KafkaClusterId::of(if directory.is_nil() { new_directory(state, *id) } else { *directory });
    format!("version=1\ncluster.id={cluster}\nnode.id={id}\ndirectory.id={directory}\n")
}

/// `text` as a value in a `.properties` file. Java reads it as Latin-1, with backslashes as escapes.
pub fn escape_property(text: &str) -> String {
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii_graphic() && byte != b'\\' => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().map(escape).collect()
}
