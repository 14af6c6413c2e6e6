//! One surviving copy of the metadata.

use std::io::ErrorKind;

use bytes::Bytes;
use yakt_base::machine::{Machine, Replicated, Timestamp};
use yakt_base::quote::quoted;
use yakt_cluster::recovery::Summary;
use yakt_metadata::{BrokerId, KafkaClusterId, KafkaMode, Phase, State};

use super::log::Log;
use super::{BadFile, META_PROPERTIES, QUORUM_STATE, ReadFile};
use crate::kafka::migration::fold::Fold;
use crate::kafka::options::KafkaOptions;
use crate::kafka::parse_properties;
use crate::kafka::protocol::METADATA_TOPIC_ID;

/// The file with the topic id of a partition's folder.
const PARTITION_METADATA: &str = "partition.metadata";

/// A verified copy of the metadata.
#[derive(Clone)]
pub struct Source {
    /// The state after its last record. It is in Kafka mode.
    pub state: State,
    /// The time of that record.
    pub time: Timestamp,
    /// The `node.id` of one of Kafka's folders.
    pub node: Option<BrokerId>,
    /// The file whose unfinished last batch was ignored.
    pub torn: Option<String>,
    /// A sentence for each object of Kafka that the state holds only in part, or not at all.
    pub omissions: Vec<String>,
    /// The latest epoch that its node has heard of.
    pub(super) epoch_seen: i32,
    /// The whole copy, if it is YAKt's.
    pub(super) own: Option<(Replicated<State>, Summary)>,
}

impl Source {
    /// Reads one of Kafka's folders, whose files have these `names`. `options` has the brokers'
    /// session timeout, and a cluster id for a folder without [`META_PROPERTIES`].
    pub fn of_folder(
        names: &[String],
        read: ReadFile<'_>,
        options: &KafkaOptions,
        now: Timestamp,
    ) -> Result<Self, BadFile> {
        parse_file(read, PARTITION_METADATA, check_topic)?;
        let (named, node) = parse_file(read, META_PROPERTIES, identity)?.unzip();
        let log = Log::read(names, read)?;
        // A rescue skips epochs by the time since this stamp.
        let (time, torn) = (log.time.unwrap_or(now), log.torn.map(str::to_owned));
        let cluster_id = named.or_else(|| options.chosen_cluster_id()).unwrap_or_default();
        let heard = parse_file(read, QUORUM_STATE, election_epoch)?;
        heard.map_or(Ok(()), |it| log.check_last_epoch(it))?;
        let (state, omissions) = log.fold(Fold::new(&cluster_id, options, time.min(now)))?;
        Ok(Self {
            epoch_seen: heard.unwrap_or(0).max(state.kafka_position().epoch),
            state,
            time,
            node,
            torn,
            omissions,
            own: None,
        })
    }

    /// The state of a backup, or of a stopped node.
    pub fn of_node(mut whole: Replicated<State>, summary: &Summary) -> Result<Self, String> {
        if whole.active_version().machine < State::VERSION {
            whole.upgrade(Timestamp::ZERO, State::VERSION);
        }
        let kafka = whole.kafka().ok_or("Kafka mode is off in this cluster")?;
        if whole.kafka_position().end == 0 {
            return Err("this shadow has never received metadata".to_owned());
        }
        let led = kafka.epochs.of_term(summary.last.term).unwrap_or(i32::MAX);
        let mut state = State::clone(&whole);
        // This also applies the records of an unfinished takeover, which count for the position.
        state.declare_rescue(led.max(kafka.succession.leader.map_or(0, |it| it.1)));
        let epoch_seen = if let Phase::Rescuing(epoch) = state.phase() { epoch } else { led };
        let (time, own) = (whole.last_change(), Some((whole, summary.clone())));
        Ok(Self { state, time, node: None, torn: None, omissions: Vec::new(), epoch_seen, own })
    }

    /// The Kafka cluster id. Empty if it is unknown.
    pub fn cluster_id(&self) -> &str {
        self.state.kafka().map_or("", KafkaMode::cluster_id_text)
    }

    /// The epoch of the last record, and the offset after it. A newer copy has a greater position.
    pub fn position(&self) -> (i32, u64) {
        let position = self.state.kafka_position();
        (position.epoch, position.end)
    }

    /// Whether a leader with this state refuses a broker with `folder`, as one of a lost history.
    pub(super) fn may_lack(&self, folder: &Self) -> bool {
        let theirs = folder.state.kafka_position();
        !folder.is_own()
            && self.state.kafka().is_some_and(|kafka| {
                theirs.end <= kafka.first_offset().get() && !kafka.succession.rescues(theirs)
            })
    }

    /// Whether it comes from a node or a backup of YAKt.
    pub const fn is_own(&self) -> bool {
        self.own.is_some()
    }
}

/// `None` if the file does not exist.
fn parse_file<T>(
    read: ReadFile<'_>,
    name: &str,
    parse: fn(&Bytes) -> Result<T, String>,
) -> Result<Option<T>, BadFile> {
    match read(name) {
        Ok(bytes) => parse(&bytes).map(Some).map_err(|why| BadFile::new(name, why)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(BadFile::new(name, error)),
    }
}

fn check_topic(bytes: &Bytes) -> Result<(), String> {
    let text = String::from_utf8_lossy(bytes);
    let id = text.lines().find_map(|line| line.strip_prefix("topic_id:")?.parse().ok());
    if id.is_some_and(|id: KafkaClusterId| id.uuid() != METADATA_TOPIC_ID) {
        return Err("this folder belongs to a topic, not to the metadata".to_owned());
    }
    Ok(())
}

/// The ids of the cluster and of the node.
fn identity(bytes: &Bytes) -> Result<(String, BrokerId), String> {
    let all = parse_properties(bytes)?;
    let value = |key: &str| {
        all.get(key)
            .filter(|it| !it.is_empty())
            .ok_or_else(|| format!("it is damaged: it has no {key}"))
    };
    match value("version")?.trim() {
        "1" => {}
        "0" => return Err("it has version 0, so its broker used ZooKeeper".to_owned()),
        other => return Err(format!("its version {} is too new; upgrade YAKt", quoted(other))),
    }
    let node = value("node.id")?.trim().parse::<u32>().ok().and_then(|id| id.try_into().ok());
    Ok((value("cluster.id")?.clone(), node.ok_or("it is damaged: its node.id is no id")?))
}

fn election_epoch(bytes: &Bytes) -> Result<i32, String> {
    let json: serde_json::Value = serde_json::from_slice(bytes).unwrap_or_default();
    if let Some(version @ 2..) = json["data_version"].as_u64() {
        return Err(format!("its version {version} is too new; upgrade YAKt"));
    }
    let epoch = json["leaderEpoch"].as_i64().and_then(|epoch| epoch.try_into().ok());
    epoch.ok_or_else(|| "it is damaged: it is no JSON with a leaderEpoch".to_owned())
}
