//! The configs of Kafka mode, on each route and in both versions.

use super::configs::{changes, resource};
use super::*;
use crate::{
    Acl, AlterConfigs, ClientResource, Command, DeleteTopic, KafkaClusterId, KafkaController,
    KafkaResource, UpdateFeature,
};

const DIRECT: [&str; 2] = ["http", "direct"];
const ROUTES: [&str; 3] = ["http", "direct", "forward"];

/// The active broker 1, the controller 9, and the topic `t`. `None` stands for version 2.
fn cluster(level: Option<u16>) -> Cluster {
    let mut cluster = Cluster::default().at_version(2 + u32::from(level.is_some()));
    let (cluster_id, only_if_unused) = (KafkaClusterId::of(Uuid::from_u128(7)), true);
    let founding = match level {
        Some(_) => Command::Found { cluster_id: cluster_id.to_string(), level, only_if_unused },
        None => Command::Found { cluster_id: cluster_id.to_string(), level: None, only_if_unused },
    };
    let (listener_name, host, port) =
        ("C".parse().unwrap(), "h".parse().unwrap(), "1".parse().unwrap());
    let controller = KafkaController { node: 1, id: id(9), listener_name, host, port };
    cluster.extend(&founding).unwrap();
    cluster.extend(&Command::Announce(controller)).unwrap();
    cluster.add_broker(1, level.unwrap_or(33));
    cluster.topic("t", &[&[1]]);
    cluster
}

impl Cluster {
    fn add_broker(&mut self, broker: u32, level_max: u16) {
        let levels = FeatureRange::new(0, level_max).unwrap();
        let features =
            self.state.known_features().iter().map(|it| (it.name.parse().unwrap(), levels));
        let session = Session {
            timeout: 9_000_u32.try_into().unwrap(),
            listeners: vec![],
            log_dirs: vec![Uuid::from_u64_pair(broker.into(), 0)],
            features: features.collect(),
            replaces: None,
        };
        let change =
            RegisterBroker { session: Some(session), ..registration(broker, broker.into()) };
        self.trust(Command::RegisterBroker(change)).unwrap();
        self.run(Command::UnfenceBroker(self.session(broker))).unwrap();
    }

    /// Sends commands such as `all a=1;b` by `route`. Those that begin with `!` must get error 40.
    fn send(&mut self, route: &str, commands: &[&str]) {
        for command in commands {
            let (owner, text) = command.trim_start_matches('!').split_once(' ').unwrap();
            let (own, changes) = (resource(owner), changes(text));
            let resource = match owner {
                "group" => KafkaResource::Client(ClientResource::Group(owner.to_owned())),
                _ => KafkaResource::Cluster(own.clone()),
            };
            let is_whole = route == "whole";
            let outcome = match route {
                "http" => {
                    self.extend(&Command::AlterConfigs(AlterConfigs { resource: own, changes }))
                }
                "direct" => {
                    self.extend(&Command::AlterKafkaConfigs { resource, changes, is_whole })
                }
                _ => self.extend(&Command::ForwardConfigs { resource, changes, is_whole }),
            };
            let expected = command.starts_with('!').then_some(RejectionCode::InvalidConfig);
            assert_eq!(outcome.err(), expected, "{command} by {route}");
        }
    }

    fn create_with(
        &mut self,
        name: &str,
        config: &str,
        value: &str,
    ) -> Result<Record, RejectionCode> {
        let mut change = CreateTopic::empty(topic(name), name.parse().unwrap());
        change.layout = Some(Layout::Assignments(vec![refs(&[1])]));
        change.configs = vec![(config.parse().unwrap(), value.parse().unwrap())];
        self.run(Command::CreateTopic(change))
    }

    fn lists(&self, name: &str) -> bool {
        self.state.configs_in_force().describe(&resource("t")).unwrap().any(|it| it.name == name)
    }
}

#[test]
fn values_that_only_a_broker_can_check_need_a_broker() {
    let values = "num.io.threads=32 num.io.threads=9 num.network.threads=9 num.replica.fetchers=4 \
        background.threads=1 log.cleaner.threads=4 num.recovery.threads.per.data.dir=8 \
        remote.log.reader.threads=1 remote.log.manager.copier.thread.pool.size=1 \
        log.cleaner.dedupe.buffer.size=9000000000 log.cleaner.io.buffer.load.factor=2 \
        log.local.retention.ms=5 log.local.retention.bytes=5 log.remote.copy.lag.ms=5 \
        metric.reporters=no.Such listeners=A://:1 ssl.enabled.protocols+=TLSv1 \
        listener.name.a.num.network.threads=9 listener.name.a.ssl.key.password=x \
        config.providers=file plugin.setting=${file:a}";
    for (value, owner) in values.split(' ').flat_map(|it| [(it, "all"), (it, "1")]) {
        let (mut new, command) = (cluster(Some(25)), format!("{owner} {value}"));
        for route in DIRECT {
            new.send(route, &[&format!("!{command}")]);
        }
        new.send("forward", &[&command]);
        assert_eq!(new.state.configs_in_force().harmful_configs().next(), None);
        cluster(None).send("direct", &[&command]);
    }
    cluster(Some(25)).send(
        "direct",
        &[
            "all plugin.setting=1;listener.name.a.max.connections=5",
            "!all listener.name.a.max.connections=0",
            "!all log.retention.hours=9000",
            "all log.retention.ms=-1;log.local.retention.ms=5",
            "!all log.retention.ms",
        ],
    );
}

#[test]
fn a_shorter_total_retention_of_tiered_brokers_needs_their_local_one() {
    for route in DIRECT {
        let mut cluster = cluster(Some(25));
        cluster.send(
            route,
            &[
                "all log.retention.ms=500",
                "all remote.log.storage.system.enable=true",
                "!all log.retention.bytes=1000",
                "!1 log.retention.ms=499",
                "all log.retention.ms=501",
                "all log.retention.ms=-1",
                "!all log.retention.ms=502",
                "all log.retention.ms=5;log.local.retention.ms=-2",
            ],
        );
        cluster.send("forward", &["all log.retention.bytes=1000"]);
    }
}

#[test]
fn a_deletion_that_a_running_broker_may_refuse_waits_until_it_stops() {
    for route in DIRECT {
        let mut cluster = cluster(Some(25));
        cluster.send(
            "forward",
            &["all num.io.threads=32;background.threads=20", "1 listeners=A://:1"],
        );
        cluster.send(route, &["!all num.io.threads", "all background.threads", "!1 listeners"]);
        cluster.run(Command::FenceBroker(cluster.session(1))).unwrap();
        cluster.send(route, &["all num.io.threads"]);
        cluster.set(1, BrokerStatus::Closed);
        cluster.send(route, &["1 listeners"]);
        assert_eq!(cluster.state.configs().count(), 0);
    }
}

#[test]
fn harmful_values_are_refused_on_every_route_and_stored_ones_are_named() {
    for command in [
        "all max.connections.per.ip.overrides=gone.invalid:5",
        "1 max.connections.per.ip.overrides+=10.0.0.256:5",
        "all max.connections=0",
        "1 max.connection.creation.rate=0",
        "all log.index.size.max.bytes=11",
        "t segment.index.bytes=4",
        "1 cordoned.log.dirs=*",
        "1 num.partitions=3",
        "1 unclean.leader.election.enable=true",
        "1 auto.leader.rebalance.enable=false",
        "all auto.leader.rebalance.enable=no",
        "all broker.session.timeout.ms=5000",
        "all super.users=User:a",
        "all metadata.max.idle.interval.ms=1",
    ] {
        for route in ROUTES {
            cluster(Some(25)).send(route, &[&format!("!{command}")]);
        }
        let mut old = cluster(None);
        old.send("direct", &[command]);
        let mut upgraded = old.at_version(3);
        upgraded.send("http", &["all log.retention.ms=-1", "1 log.roll.ms=5", "t retention.ms=-1"]);
        assert_eq!(upgraded.state.configs_in_force().harmful_configs().count(), 1, "{command}");
        upgraded.send("http", &[command.split(['+', '=']).next().unwrap()]);
        assert_eq!(upgraded.state.configs_in_force().harmful_configs().next(), None);
    }
    cluster(Some(25))
        .send("http", &["all max.connections.per.ip.overrides=::1:5,10.0.0.1:5,localhost:5"]);
}

#[test]
fn a_cluster_outside_kafka_mode_keeps_its_tables_and_rules() {
    let mut cluster = Cluster::of(1);
    cluster.topic("t", &[&[1]]);
    cluster.send(
        "http",
        &[
            "all num.io.threads=32;max.connections.per.ip.overrides=gone.invalid:5",
            "t remote.storage.enable=true;segment.index.bytes=4",
            "!t internal.segment.bytes=100",
            "!all auto.leader.rebalance.enable=false",
        ],
    );
}

#[test]
fn remote_storage_needs_brokers_that_have_it() {
    const REMOTE: &str = "remote.storage.enable";
    for route in ROUTES {
        let mut cluster = cluster(Some(25));
        assert_eq!(cluster.create_with("u", REMOTE, "TRUE"), Err(RejectionCode::InvalidConfig));
        cluster.send(
            route,
            &[
                "!t remote.storage.enable=true",
                "all remote.log.storage.system.enable=true",
                "t remote.storage.enable=true",
                "!all remote.log.storage.system.enable",
                "!t remote.copy.lag.ms=9;retention.ms=8",
                "t remote.copy.lag.ms=9;retention.ms=9",
            ],
        );
        cluster.create_with("u", REMOTE, "true").unwrap();
    }
    let mut old = cluster(None);
    old.send("http", &["t remote.storage.enable=true"]);
    let mut upgraded = old.at_version(3);
    upgraded.send("whole", &["t remote.storage.enable=true;retention.ms=-1"]);
    let configs = upgraded.state.configs_in_force();
    assert!(configs.harmful_configs().any(|it| it.starts_with("topic t has remote.")));
    upgraded.topic("__remote_log_metadata", &[&[1]]);
    upgraded.create_with("u", REMOTE, "true").unwrap();
    assert_eq!(upgraded.state.configs_in_force().harmful_configs().next(), None);
}

#[test]
fn the_configs_of_a_topic_are_reset_before_its_removal() {
    for (level, expected) in
        [(None, "RemoveTopicRecord"), (Some(25), "flush.ms retention.ms RemoveTopicRecord")]
    {
        let mut cluster = cluster(level);
        cluster.send("http", &["t retention.ms=1000;flush.ms=1;segment.ms=1", "t segment.ms"]);
        let before = cluster.state.next_offset();
        let answer = cluster.run(Command::DeleteTopic(DeleteTopic { topic: topic("t") }));
        assert_eq!(answer.unwrap().name(), "RemoveTopicRecord");
        let batch = cluster.state.batches_from(before).unwrap().next().unwrap();
        let names = batch.records().map(|record| match record {
            Record::Config(it) if it.fields.value.is_none() => it.fields.name.as_str(),
            other => other.name(),
        });
        assert_eq!(names.collect::<Vec<_>>().join(" "), expected);
    }
}

#[test]
fn replacing_all_defaults_keeps_those_that_brokers_hide() {
    let mut cluster = cluster(Some(25));
    cluster.send(
        "http",
        &[
            "all default.replication.factor=3;auto.leader.rebalance.enable=false",
            "all unclean.leader.election.enable=true;log.roll.ms=5",
        ],
    );
    cluster.send("whole", &["all log.retention.ms=5"]);
    let names: Vec<_> = cluster.state.configs().map(|it| it.fields.name.as_str()).collect();
    assert_eq!(
        names,
        ["auto.leader.rebalance.enable", "default.replication.factor", "log.retention.ms"]
    );
}

#[test]
fn a_controller_takes_throttles_but_no_setting_that_it_would_ignore() {
    for route in DIRECT {
        cluster(Some(25)).send(
            route,
            &[
                "9 leader.replication.throttled.rate",
                "9 follower.replication.throttled.rate=5;max.connections=9",
                "!9 max.connections.per.ip=9",
                "!9 min.insync.replicas=2",
            ],
        );
    }
}

#[test]
fn eligible_leaders_need_one_minimum_for_all_brokers() {
    for route in ROUTES {
        cluster(Some(25)).send(route, &["1 min.insync.replicas=2", "all min.insync.replicas"]);
        cluster(Some(27)).send(
            route,
            &[
                "!1 min.insync.replicas=2",
                "!1 min.insync.replicas",
                "!all min.insync.replicas",
                "all min.insync.replicas=2",
                "t min.insync.replicas=3",
                "t min.insync.replicas",
            ],
        );
    }
    cluster(Some(27))
        .send("whole", &["!all log.roll.ms=5", "all log.roll.ms=5;min.insync.replicas=1"]);
}

#[test]
fn only_a_broker_adds_a_cordoned_directory() {
    for route in DIRECT {
        let mut cluster = cluster(Some(30));
        cluster.send(route, &["!1 cordoned.log.dirs=/a"]);
        cluster.send("forward", &["1 cordoned.log.dirs=/a, /b", "1 cordoned.log.dirs+=/c"]);
        cluster.send(
            route,
            &[
                "1 cordoned.log.dirs=/c,/b",
                "!1 cordoned.log.dirs+=/a",
                "!1 cordoned.log.dirs=*",
                "1 cordoned.log.dirs-=/b",
                "1 cordoned.log.dirs=",
            ],
        );
    }
}

#[test]
fn topics_have_the_configs_of_their_release() {
    let [mut old, mut middle, new] = [21, 25, 33].map(Some).map(cluster);
    let names = ["message.format.version", "remote.copy.lag.ms", "internal.segment.bytes"];
    assert_eq!(
        [&old, &middle, &new].map(|it| names.map(|name| it.lists(name))),
        [[true, false, false], [false; 3], [false, true, false]]
    );
    middle.send(
        "http",
        &[
            "!t message.format.version=2.8",
            "!t segment.bytes=1000",
            "t internal.segment.bytes=1000;max.decompressed.message.bytes=5",
        ],
    );
    assert!(middle.lists("internal.segment.bytes"));
    old.send(
        "http",
        &[
            "t message.format.version=2.8-IV1",
            "!t message.format.version=2.8-IV2",
            "!t message.format.version=2.80",
            "t segment.bytes=1000",
        ],
    );
    assert_eq!(old.state.configs_in_force().harmful_configs().next(), None);
    old.add_broker(2, 27);
    old.send("http", &["!t segment.bytes=2000"]);
    assert_eq!(old.state.configs_in_force().harmful_configs().count(), 1);
}

#[test]
fn groups_keep_within_the_limits_of_the_cluster() {
    let mut old = cluster(None);
    old.send(
        "direct",
        &["group share.heartbeat.interval.ms=1", "!group streams.num.warmup.replicas=1"],
    );
    old.at_version(3).send(
        "direct",
        &[
            "!group consumer.heartbeat.interval.ms=1",
            "!group streams.num.standby.replicas=3",
            "!group streams.session.timeout.ms=60001",
            "group streams.session.timeout.ms=60000;streams.num.warmup.replicas=20",
            "all group.consumer.min.heartbeat.interval.ms=1",
            "group consumer.heartbeat.interval.ms=1",
            "group streams.rack.aware.assignment.tags+=a,b",
            "!group streams.rack.aware.assignment.tags=a,a",
            "!group errors.deadletterqueue.topic.name=__a",
        ],
    );
}

#[test]
fn a_stored_acl_for_a_range_is_named_below_its_level() {
    let mut old = cluster(None);
    let [name, principal, host] = ["t", "User:*", "127.0.0.0/8"].map(str::to_owned);
    let acl = Acl {
        resource_type: 2,
        name,
        is_prefix: false,
        principal,
        host,
        operation: 2,
        allows: false,
    };
    old.extend(&Command::AlterAcls { acls: vec![acl], exist: true }).unwrap();
    let mut upgraded = old.at_version(3);
    let problem = upgraded.state.configs_in_force().ignored_acls();
    assert!(problem.is_some_and(|it| it.contains("127.0.0.0/8")));
    let name = "metadata.version".parse().unwrap();
    upgraded
        .run(Command::UpdateFeature(UpdateFeature { name, level: 32, allow_downgrade: false }))
        .unwrap();
    assert_eq!(upgraded.state.configs_in_force().ignored_acls(), None);
}
