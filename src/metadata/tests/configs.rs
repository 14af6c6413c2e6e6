//! The values, scopes and combinations of configs, in both versions.

use yakt_base::machine::Replicated;

use super::*;
use crate::{AlterConfigs, ConfigChange, ConfigOperation, ConfigResource, DeleteTopic};

/// Broker 1 and the topic `t`.
fn cluster(version: u32) -> Cluster {
    let state = State::clone(&Replicated::<State>::at_version(version));
    let mut cluster = Cluster { state, clock: 0 };
    cluster.register(1, 1);
    cluster.topic("t", &[&[1]]);
    cluster
}

pub(super) fn resource(owner: &str) -> ConfigResource {
    match owner {
        "all" => ConfigResource::Broker(None),
        _ if let Ok(number) = owner.parse() => ConfigResource::Broker(Some(id(number))),
        name => ConfigResource::Topic(name.parse().unwrap()),
    }
}

/// Reads changes such as `a=1;b+=x;c-=y;d`.
pub(super) fn changes(text: &str) -> Vec<ConfigChange> {
    let change = |text: &str| {
        let (name, operation) = match text.split_once('=') {
            None => (text, ConfigOperation::Delete),
            Some((name, value)) if name.ends_with('+') => {
                (name, ConfigOperation::Append(value.parse().unwrap()))
            }
            Some((name, value)) if name.ends_with('-') => {
                (name, ConfigOperation::Subtract(value.parse().unwrap()))
            }
            Some((name, value)) => (name, ConfigOperation::Set(value.parse().unwrap())),
        };
        ConfigChange { name: name.trim_end_matches(['+', '-']).parse().unwrap(), operation }
    };
    text.split(';').map(change).collect()
}

impl Cluster {
    /// Whether a command such as `t a=1;b+=x;c-=y;d` is accepted. A bare name is deleted.
    fn accepts(&mut self, command: &str) -> bool {
        let (owner, text) = command.split_once(' ').unwrap();
        let changes = changes(text);
        let outcome =
            self.run(Command::AlterConfigs(AlterConfigs { resource: resource(owner), changes }));
        assert!(matches!(outcome, Ok(_) | Err(RejectionCode::InvalidConfig)));
        outcome.is_ok()
    }

    /// Runs commands. Those that begin with `!` must be refused.
    fn play(&mut self, commands: &[&str]) {
        for command in commands {
            let is_accepted = self.accepts(command.trim_start_matches('!'));
            assert_eq!(is_accepted, !command.starts_with('!'), "{command} in {commands:?}");
        }
    }

    fn in_force(&self, owner: &str, name: &str) -> Option<String> {
        let resource = resource(owner);
        let mut configs = self.state.configs_in_force().describe(&resource).unwrap();
        configs.find(|config| config.name == name).unwrap().value.map(str::to_owned)
    }
}

#[test]
fn a_list_changes_from_its_value_in_force() {
    for (owner, name, change, values) in [
        ("t", "cleanup.policy", "+=compact", ["delete,compact", "compact"]),
        ("t", "cleanup.policy", "-=delete", ["", "compact"]),
        ("1", "log.cleanup.policy", "+=delete", ["delete", "compact,delete"]),
    ] {
        for (version, value) in (1..).zip(values) {
            let mut cluster = cluster(version);
            cluster.play(&["all log.cleanup.policy=compact", &format!("{owner} {name}{change}")]);
            assert_eq!(cluster.in_force(owner, name).unwrap(), value);
        }
    }
}

#[test]
fn kafkas_spellings_are_stored_plainly() {
    for (owner, name, value, plain) in [
        ("t", "unclean.leader.election.enable", " TRUE\t", "true"),
        ("all", "num.partitions", " +05 ", "5"),
        ("t", "compression.type", " lz4", "lz4"),
        ("t", "retention.bytes", "-7", "-7"),
        ("all", "log.retention.ms", "-7", "-1"),
        ("t", "min.cleanable.dirty.ratio", ".5", "0.5"),
        ("t", "min.cleanable.dirty.ratio", "25E-2d", "0.25"),
        ("t", "min.cleanable.dirty.ratio", "-0", "0"),
        ("t", "cleanup.policy", "delete , compact,delete", "delete,compact"),
        ("t", "leader.replication.throttled.replicas", "0:1, 1:2,", "0:1,1:2"),
        ("t", "leader.replication.throttled.replicas", " *", "*"),
        ("1", "max.connections.per.ip.overrides", "::1:5, a : 0,", "::1:5,a:0"),
    ] {
        let command = format!("{owner} {name}={value}");
        let (mut old, mut new) = (cluster(1), cluster(2));
        new.play(&[&command]);
        assert_eq!(new.in_force(owner, name).unwrap(), plain);
        assert!(!old.accepts(&command) || old.in_force(owner, name).unwrap() == value);
    }
}

#[test]
fn version_2_refuses_bad_configs_that_version_1_stores() {
    for command in [
        "t compression.gzip.level=0",
        "all compression.gzip.level=-0",
        "t cleanup.policy=compact,",
        "t cleanup.policy=compact\u{a0}",
        "1 log.cleanup.policy=,",
        "t leader.replication.throttled.replicas=*,0:1",
        "t follower.replication.throttled.replicas+=0:2147483648",
        "all log.retention.ms=0",
        "all log.cleaner.threads=0",
        "all log.cleaner.threads=128",
        "all max.connections.per.ip=0",
        "all max.connections.per.ip.overrides=host",
        "all log.local.retention.ms=-1",
        "t min.compaction.lag.ms=2;max.compaction.lag.ms=1",
        "t remote.storage.enable=true;cleanup.policy=compact",
        "t remote.storage.enable=true;local.retention.bytes=2;retention.bytes=1",
        "t remote.storage.enable=true;remote.log.copy.disable=true;local.retention.ms=1",
        "1 num.partitions=2",
        "1 delete.topic.enable=false",
        "1 unclean.leader.election.enable=true",
        "1 listeners=x",
        "1 ssl.protocol=x",
        "all ssl.client.auth=required",
        "all broker.session.timeout.ms=1",
        "all auto.create.topics.enable=false",
    ] {
        assert!(cluster(1).accepts(command), "{command}");
        assert!(!cluster(2).accepts(command), "{command}");
    }
    for ratio in ["NaN", "inf", "1.01", "-0.1", "", "d", "0.5dd"] {
        assert!(!cluster(2).accepts(&format!("t min.cleanable.dirty.ratio={ratio}")), "{ratio}");
    }
}

#[test]
fn a_contradiction_is_refused_in_every_order() {
    for commands in [
        &["t min.compaction.lag.ms=5", "!t max.compaction.lag.ms=4"][..],
        &["t min.compaction.lag.ms=5", "!all log.cleaner.max.compaction.lag.ms=4"],
        &["1 log.local.retention.ms=5", "!all log.retention.ms=4", "all log.retention.ms=5"],
        &["t remote.storage.enable=true", "!all log.cleanup.policy+=compact"],
        &["all log.cleanup.policy=compact", "!t remote.storage.enable=true"],
        &[
            "all log.cleaner.max.compaction.lag.ms=4",
            "t min.compaction.lag.ms=5;max.compaction.lag.ms=5",
            "!t max.compaction.lag.ms",
        ],
        &[
            "t remote.storage.enable=true",
            "!t remote.storage.enable",
            "t remote.storage.enable=false;remote.log.delete.on.disable=true",
        ],
    ] {
        cluster(2).play(commands);
    }
}

#[test]
fn bad_values_of_version_1_can_be_repaired_and_block_nothing_else() {
    let mut cluster = cluster(1);
    cluster.play(&[
        "t compression.gzip.level=0;min.compaction.lag.ms=9;max.compaction.lag.ms=1",
        "1 num.partitions=7;listeners=x",
    ]);
    cluster.state.upgrade_to(Timestamp::ZERO, 2);
    assert_eq!(cluster.in_force("1", "num.partitions").unwrap(), "1");
    assert_eq!(cluster.in_force("1", "listeners"), None);
    cluster.play(&[
        "t retention.ms=1",
        "all log.cleaner.max.compaction.lag.ms=100",
        "!t max.compaction.lag.ms=2",
        "t compression.gzip.level=1;max.compaction.lag.ms",
        "1 num.partitions;listeners",
    ]);
}

#[test]
fn a_config_stops_the_deletion_of_topics_from_version_2() {
    let delete = |cluster: &mut Cluster| {
        cluster.run(Command::DeleteTopic(DeleteTopic { topic: topic("t") })).map(drop)
    };
    let mut cluster = cluster(1);
    cluster.play(&["all delete.topic.enable=false"]);
    assert_eq!(cluster.in_force("all", "delete.topic.enable").unwrap(), "true");
    assert_eq!(delete(&mut cluster.clone()), Ok(()));
    cluster.state.upgrade_to(Timestamp::ZERO, 2);
    assert_eq!(delete(&mut cluster), Err(RejectionCode::TopicDeletionDisabled));
    cluster.play(&["all delete.topic.enable=True"]);
    assert_eq!(delete(&mut cluster), Ok(()));
}
