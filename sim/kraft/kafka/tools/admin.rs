//! The requests about topics, partitions, configs and features.

use yakt_controller::kafka::protocol::admin::{
    AlterConfigsRequest, AlterPartitionReassignmentsRequest, Assignment, BrokerIds, ConfigEdit,
    ConfigQuery, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeConfigsRequest, EditedResource, ElectLeadersRequest, FeatureUpdate, Growth,
    IncrementalAlterConfigsRequest, ListPartitionReassignmentsRequest, Move, MovedTopic,
    NamedValue, NewTopic, TopicPartitions, TopicRef, UpdateFeaturesRequest, WholeResource,
};
use yakt_controller::kafka::protocol::records::PartitionRecord;
use yakt_controller::kafka::protocol::resource::{
    BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC,
};
use yakt_metadata::Uuid;
use yakt_sim_model::kafka::known_configs::{
    OF_BROKERS, OF_GROUPS, OF_SUBSCRIPTIONS, OF_TOPICS, Sample,
};

use super::draw::{Draw, TOPICS};
use super::puppets::PUPPETS;

/// A topic of the tools grows to at most this many partitions.
const PARTITIONS_MAX: i32 = 4;

const fn moves(it: &PartitionRecord) -> bool {
    !it.adding.is_empty() || !it.removing.is_empty()
}

const fn samples(kind: i8) -> &'static [Sample] {
    match kind {
        TOPIC => OF_TOPICS,
        GROUP => OF_GROUPS,
        CLIENT_METRICS => OF_SUBSCRIPTIONS,
        _ => OF_BROKERS,
    }
}

impl Draw {
    /// Mostly puppets, because a tool can play their part in a partition.
    pub(super) fn replicas(&mut self, count: usize) -> Vec<i32> {
        let brokers = if self.one_in(4) {
            self.image.brokers.keys().copied().collect()
        } else {
            PUPPETS.to_vec()
        };
        let replicas = self.some(&brokers, count..=count);
        self.mostly(replicas, &[vec![], vec![11, 11], vec![12, -1], vec![13, 77], vec![1]])
    }

    pub(super) fn new_topic(&mut self) -> NewTopic {
        let free: Vec<_> = TOPICS.into_iter().filter(|name| self.topic_id(name).is_max()).collect();
        let name = self
            .among(&free, &["open", "kafka_2", "__cluster_metadata", "..", "no name"])
            .to_owned();
        let mut topic =
            NewTopic { name, partitions: -1, replication_factor: -1, ..Default::default() };
        if !self.one_in(3) {
            let (count, indexes) = (
                self.pick(&[1, 2, 2, 3, 3]),
                self.among::<&[i32]>(&[&[0], &[0, 1], &[1, 0]], &[&[1], &[0, 0], &[0, 2]]),
            );
            topic.assignments = indexes
                .iter()
                .map(|index| Assignment { index: *index, brokers: self.replicas(count) })
                .collect();
        }
        if topic.assignments.is_empty() || self.slips() {
            (topic.partitions, topic.replication_factor) = (
                self.among(&[-1, 1, 3], &[0, -2, 10_001]),
                self.among(&[-1, 2, 3, 7], &[0, -2, 8]),
            );
        }
        let samples = if self.one_in(4) { OF_TOPICS } else { &OF_TOPICS[..2] };
        for (name, values) in self.some(samples, 0..=2) {
            topic.configs.push(NamedValue {
                name: name.to_owned(),
                value: (!self.slips()).then(|| self.pick(values).to_owned()),
            });
        }
        topic
    }

    pub(super) fn create_topics(&mut self) -> CreateTopicsRequest {
        CreateTopicsRequest {
            topics: self.items(Self::new_topic),
            validate_only: self.one_in(6),
            timeout_ms: 0,
        }
    }

    pub(super) fn growth(&mut self) -> Growth {
        let name = self.topic();
        let last = self.image.partitions.values().rfind(|it| it.topic == self.topic_id(&name));
        let (present, factor) = last.map_or((0, 1), |it| (it.index + 1, it.replicas.len()));
        let more = self.pick(&[1, 1, 2]);
        // The topic may have grown since, and 10,000 new partitions would take a run many minutes.
        let count =
            self.mostly(PARTITIONS_MAX.min(present + more), &[present, -1, present + 10_100]);
        let assignments = self
            .one_in(2)
            .then(|| (0..more).map(|_| BrokerIds { ids: self.replicas(factor) }).collect());
        Growth { name, count, assignments }
    }

    pub(super) fn create_partitions(&mut self) -> CreatePartitionsRequest {
        CreatePartitionsRequest {
            topics: self.items(Self::growth),
            validate_only: self.one_in(4),
            timeout_ms: 0,
        }
    }

    pub(super) fn delete_topics(&mut self) -> DeleteTopicsRequest {
        let names = self.items(Self::topic);
        let refer = |name: &String| {
            let (has_name, has_id) =
                self.among(&[(true, false), (false, true)], &[(true, true), (false, false)]);
            // A wrong pair must differ from the right one in the answer to another item.
            let id = if has_name { Uuid::max() } else { self.topic_id(name) };
            TopicRef {
                name: has_name.then(|| name.clone()),
                id: if has_id { id } else { Uuid::nil() },
            }
        };
        DeleteTopicsRequest { topics: names.iter().map(refer).collect(), names, timeout_ms: 0 }
    }

    fn partitions(&mut self, suits: fn(&PartitionRecord) -> bool) -> Vec<TopicPartitions> {
        self.items(|draw| {
            let (name, it) = draw.partition(suits);
            TopicPartitions { name, partitions: draw.mostly(vec![it.index], &[vec![], vec![0, 1]]) }
        })
    }

    /// An unclean election in all topics is rare, because it excuses lost messages.
    pub(super) fn elect_leaders(&mut self) -> ElectLeadersRequest {
        let election_type = self.among(&[0, 1], &[2]);
        let suits: fn(&PartitionRecord) -> bool =
            if election_type == 1 { |it| it.leader < 0 } else { |it| it.leader != it.replicas[0] };
        let is_everywhere = self.one_in(if election_type == 1 { 16 } else { 4 });
        ElectLeadersRequest {
            election_type,
            topics: (!is_everywhere).then(|| self.partitions(suits)),
            timeout_ms: 0,
        }
    }

    pub(super) fn one_move(&mut self) -> MovedTopic {
        let (cancels, count) = (self.one_in(3), self.pick(&[1, 2, 2, 3]));
        let (name, it) = self.partition(|it| !cancels || moves(it));
        MovedTopic {
            name,
            partitions: vec![Move {
                index: it.index,
                replicas: (!cancels).then(|| self.replicas(count)),
            }],
        }
    }

    pub(super) fn move_partitions(&mut self) -> AlterPartitionReassignmentsRequest {
        AlterPartitionReassignmentsRequest {
            allows_other_factor: !self.one_in(3),
            topics: self.items(Self::one_move),
            timeout_ms: 0,
        }
    }

    pub(super) fn list_moves(&mut self) -> ListPartitionReassignmentsRequest {
        ListPartitionReassignmentsRequest {
            topics: self.one_in(2).then(|| self.partitions(moves)),
            timeout_ms: 0,
        }
    }

    fn owner(&mut self) -> (i8, String) {
        let kind = self.pick(&[
            TOPIC,
            TOPIC,
            TOPIC,
            BROKER,
            BROKER,
            BROKER,
            BROKER,
            GROUP,
            CLIENT_METRICS,
        ]);
        let name = match kind {
            TOPIC => self.topic(),
            BROKER => self
                .among(&["", "", "", "", "11", "11", "12", "3001"], &["101", "77", "one"])
                .to_owned(),
            _ => self.among(&["open", "kafka-1"], &[""]).to_owned(),
        };
        (if self.one_in(40) { self.pick(&[BROKER_LOGGER, 3]) } else { kind }, name)
    }

    /// The known configs of an owner that have a value.
    fn stored(&self, kind: i8, owner: &str) -> Vec<Sample> {
        let is_set = |it: &Sample| {
            self.image.configs.contains_key(&(kind, owner.to_owned(), it.0.to_owned()))
        };
        samples(kind).iter().copied().filter(is_set).collect()
    }

    pub(super) fn edited_resource(&mut self) -> EditedResource {
        let (kind, name) = self.owner();
        let (all, stored) = (samples(kind), self.stored(kind, &name));
        let edit = |draw: &mut Self| {
            // The first configs have the most rules.
            let choices = draw.pick(&[all, all, &all[..4], &stored]);
            let (name, values) = draw.among(choices, all);
            let operation = match name {
                _ if stored.iter().any(|it| it.0 == name) && draw.one_in(3) => 1,
                "cleanup.policy" | "cordoned.log.dirs" | "metrics" | "match" => {
                    draw.pick(&[0, 2, 3])
                }
                _ => draw.mostly(0, &[1, 1, 2, 3, 4]),
            };
            ConfigEdit {
                name: name.to_owned(),
                operation,
                value: (!draw.one_in(30)).then(|| draw.pick(values).to_owned()),
            }
        };
        EditedResource {
            kind,
            name,
            configs: if self.one_in(2) { vec![edit(self)] } else { self.items(edit) },
        }
    }

    pub(super) fn edit_configs(&mut self) -> IncrementalAlterConfigsRequest {
        IncrementalAlterConfigsRequest {
            resources: self.items(Self::edited_resource),
            validate_only: self.one_in(8),
        }
    }

    /// A tool mostly repeats the values on which messages depend.
    pub(super) fn replace_configs(&mut self) -> AlterConfigsRequest {
        let resources = self.items(|draw| {
            let (EditedResource { kind, name, configs }, repeats) =
                (draw.edited_resource(), !draw.one_in(4));
            let kept = ["log.retention.ms", "min.insync.replicas"]
                .into_iter()
                .filter(|_| repeats)
                .filter_map(|config| {
                    let value = draw.image.configs.get(&(kind, name.clone(), config.to_owned()))?;
                    Some(NamedValue { name: config.to_owned(), value: Some(value.clone()) })
                });
            let configs = kept
                .chain(configs.into_iter().map(|it| NamedValue { name: it.name, value: it.value }))
                .collect();
            WholeResource { kind, name, configs }
        });
        AlterConfigsRequest { resources, validate_only: self.one_in(8) }
    }

    pub(super) fn describe_configs(&mut self) -> DescribeConfigsRequest {
        let resources = self.items(|draw| {
            let (kind, name) = draw.owner();
            let keys = draw.one_in(3).then(|| {
                draw.some(samples(kind), 0..=4).iter().map(|it| it.0.to_owned()).collect()
            });
            ConfigQuery { kind, name, keys }
        });
        DescribeConfigsRequest {
            resources,
            wants_synonyms: self.one_in(2),
            wants_documentation: self.one_in(4),
        }
    }

    pub(super) fn feature_update(&mut self) -> FeatureUpdate {
        let names = [
            "metadata",
            "metadata",
            "metadata",
            "eligible.leader.replicas",
            "group",
            "share",
            "streams",
            "transaction",
        ];
        let name = format!("{}.version", self.among(&names, &["kraft", "no.such"]));
        let present = self.image.features.get(&name).copied().unwrap_or_default();
        let level = match present {
            21.. => {
                self.among(&[present - 1, present + 1, present + 2, 30, 32, 33], &[0, 20, 21, 34])
            }
            _ => self.among(&[0, 1, 1, 1, 2], &[-1, 3]),
        };
        let upgrade_type = self.among(if level < present { &[2, 3] } else { &[1] }, &[0, 1, 2]);
        FeatureUpdate { name, level, allows_downgrade: upgrade_type > 1, upgrade_type }
    }

    pub(super) fn update_features(&mut self) -> UpdateFeaturesRequest {
        UpdateFeaturesRequest {
            updates: self.items(Self::feature_update),
            validate_only: self.one_in(6),
            timeout_ms: 0,
        }
    }
}
