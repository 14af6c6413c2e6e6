//! Tests of the history.

use yakt_base::codec::encoded_len;
use yakt_base::machine::Snapshot;

use super::*;
use crate::{
    AlterConfigs, Command, ConfigChange, ConfigOperation, ConfigResource, DeleteTopic,
    HistoryEntry, HistoryPage, HistoryQuery, KafkaResource,
};

impl Cluster {
    fn page(&self, query: &HistoryQuery) -> HistoryPage {
        self.state.history().page(query, true).unwrap()
    }

    fn newest(&self) -> HistoryEntry {
        self.page(&HistoryQuery::default()).entries.remove(0)
    }

    /// The values of the newest entry, such as `partitions 1 3`.
    fn newest_values(&self) -> Vec<String> {
        let shown = |it: Option<String>| it.unwrap_or_else(|| "-".to_owned());
        let all = self.newest().changes.into_iter();
        all.map(|it| [it.field, shown(it.before), shown(it.after)].join(" ")).collect()
    }

    /// Like `run`, without the check of all invariants.
    fn run_quickly(&mut self, change: &Command) {
        self.clock += 1;
        self.state.apply(Timestamp::from_micros(self.clock), &change.clone().into()).unwrap();
    }
}

fn setting(name: &str, value: &str) -> Vec<ConfigChange> {
    let operation = ConfigOperation::Set(value.parse().unwrap());
    vec![ConfigChange { name: name.parse().unwrap(), operation }]
}

fn topic_config(name: &str, value: &str) -> Command {
    let resource = ConfigResource::Topic("t".parse().unwrap());
    Command::AlterConfigs(AlterConfigs { resource, changes: setting(name, value) })
}

#[test]
fn floods_of_other_changes_are_bounded_and_push_out_no_deletion() {
    let mut cluster = Cluster::of(2);
    cluster.topic("gone", &[&[1], &[2]]);
    cluster.run(Command::DeleteTopic(DeleteTopic { topic: topic("gone") })).unwrap();
    cluster.topic("t", &[&[1, 2]]);
    for round in 0..5_100 {
        let isr = cluster.alteration("t", &[1, 2][..=round % 2]);
        cluster.run_quickly(&Command::AlterPartition(isr));
        let long =
            (round..round + 24).map(|it| format!("{it}:1000000000")).collect::<Vec<_>>().join(",");
        cluster.run_quickly(&topic_config("leader.replication.throttled.replicas", &long));
    }
    assert!(encoded_len(&cluster.state.written()) < 3 << 19);
    let of =
        |action: &str| HistoryQuery { action: Some(action.to_owned()), ..HistoryQuery::default() };
    let page = cluster.page(&of("delete_topic"));
    assert_eq!((&*page.entries[0].name, page.entries[0].partitions), ("gone", 2));
    assert!(page.complete_since.is_some());

    let query = of("alter_partition");
    let next = |it: &HistoryPage| {
        Some(cluster.page(&HistoryQuery { before: Some(it.next?), ..query.clone() }))
    };
    let pages = std::iter::successors(Some(cluster.page(&query)), next);
    let ids: Vec<_> = pages.flat_map(|it| it.entries).map(|it| it.id).collect();
    assert!(ids.len() == 5_000 && ids.is_sorted_by(|a, b| a > b));
}

/// Sets the default `name` 5,100 times to the `value` of each round, after a real change. Returns
/// the fields of the changes of configs that are then shown, the newest first.
fn shown_after_a_flood(version: u32, name: &str, value: fn(u32) -> u32) -> Vec<String> {
    let mut cluster = Cluster::for_kafka().at_version(version);
    let mut set = |name: &str, value: u32| {
        let resource = KafkaResource::Cluster(ConfigResource::Broker(None));
        let changes = setting(name, &value.to_string());
        let change = Command::ForwardConfigs { resource, changes, is_whole: false };
        // `extend` would write a snapshot in each round.
        cluster.run_quickly(&change);
    };
    set("log.segment.bytes", 5_000_000);
    (0..5_100).for_each(|round| set(name, value(round)));
    let next = |it: &HistoryPage| {
        Some(cluster.page(&HistoryQuery { before: Some(it.next?), ..HistoryQuery::default() }))
    };
    let pages = std::iter::successors(Some(cluster.page(&HistoryQuery::default())), next);
    let changes = pages.flat_map(|it| it.entries).filter(|it| it.action == "alter_configs");
    changes.map(|it| it.changes.into_iter().map(|it| it.field).collect()).collect()
}

#[test]
fn a_repeated_setting_pushes_out_no_other_change() {
    let (real, repeated) = ("log.segment.bytes".to_owned(), "log.retention.ms");
    let shown = shown_after_a_flood(4, repeated, |_| 60_000);
    assert_eq!(shown[..2], [repeated, &real], "an equal value is routine");
    assert!(shown_after_a_flood(4, repeated, |round| 60_000 + round).contains(&real));
    assert!(shown_after_a_flood(4, "vault.password", |_| 1).contains(&real));
    assert!(!shown_after_a_flood(3, repeated, |_| 60_000).contains(&real), "a closed version");
}

#[test]
fn an_unclean_election_is_found_by_its_topic_whatever_caused_it() {
    let mut cluster = Cluster::of(2);
    cluster.set(2, BrokerStatus::Fenced);
    cluster.topic("t", &[&[1, 2][..]; 50]);
    cluster.set(2, BrokerStatus::Alive);
    cluster.run(topic_config("unclean.leader.election.enable", "true")).unwrap();
    cluster.set(1, BrokerStatus::Fenced);
    let entry = cluster.newest();
    assert_eq!((entry.partitions, entry.unclean_elections, entry.omitted_changes), (50, 50, 19));
    assert!(cluster.newest_values().contains(&"t-0 leader (unclean) 1 2".to_owned()));
    let query = HistoryQuery { name: Some("t".to_owned()), ..HistoryQuery::default() };
    assert_eq!(cluster.page(&query).entries[0], entry);
    assert_eq!(cluster.state.unclean_elections().after(Timestamp::ZERO).count(), 50);
}

/// Whether the names of `count` topics that lose messages together find that entry, and whether
/// that of another topic does.
fn found_after_a_loss_in(count: u128) -> (bool, bool) {
    let mut cluster = Cluster::of(2);
    cluster.topic("safe", &[&[1, 2]]);
    cluster.set(2, BrokerStatus::Fenced);
    let name = |number| format!("{number:t>128}");
    for number in 0..count {
        let empty = CreateTopic::empty(Uuid::from_u128(9 + number), name(number).parse().unwrap());
        let layout = Some(Layout::Assignments(vec![refs(&[1, 2])]));
        cluster.run_quickly(&Command::CreateTopic(CreateTopic { layout, ..empty }));
        let resource = ConfigResource::Topic(name(number).parse().unwrap());
        let changes = setting("unclean.leader.election.enable", "true");
        cluster.run_quickly(&Command::AlterConfigs(AlterConfigs { resource, changes }));
    }
    cluster.set(2, BrokerStatus::Alive);
    cluster.set(1, BrokerStatus::Fenced);
    let entry = cluster.newest();
    assert_eq!((entry.unclean_elections as u128, entry.changes.len()), (count, 32));
    let finds = |name| {
        let query = HistoryQuery { name: Some(name), ..HistoryQuery::default() };
        cluster.page(&query).entries[0] == entry
    };
    ((0..count).map(name).all(finds), finds("safe".to_owned()))
}

#[test]
fn a_topic_finds_its_loss_even_if_the_entry_has_no_room_for_its_values() {
    assert_eq!(found_after_a_loss_in(128), (true, false));
    assert_eq!(found_after_a_loss_in(129), (true, true), "beyond the limit of names");
}

#[test]
fn a_password_is_hidden_even_if_it_stays_the_same() {
    let mut cluster = Cluster::for_kafka();
    let resource = KafkaResource::Cluster(ConfigResource::Broker(Some(id(1))));
    let changes = setting("vault.password", "hunter2");
    let change = Command::ForwardConfigs { resource, changes, is_whole: false };
    for before in ["-", "[hidden]"] {
        cluster.extend(&change).unwrap();
        assert_eq!(cluster.newest_values(), [format!("vault.password {before} [hidden]")]);
    }
}

#[test]
fn an_earlier_version_keeps_no_history() {
    let mut cluster = Cluster::default().at_version(2);
    cluster.register(1, 1);
    let page = cluster.page(&HistoryQuery::default());
    assert!(page.entries.is_empty());
}
