//! The files of an export, and the freeze before it.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::Value;
use yakt::metadata::{KafkaClusterId, Uuid};
use yakt_controller::kafka::protocol::admin::UnregisterBrokerRequest;
use yakt_controller::kafka::protocol::controllers::ControllerRegistrationRequest;
use yakt_controller::kafka::protocol::records::LogRecord;

use super::{INNER, Site, files, listeners};
use crate::kafka_client::{call, listener};

impl Site {
    fn running() -> Self {
        let mut site = Self::new();
        site.folder("kafka");
        site.rescue("kafka");
        site
    }

    /// An export to the controllers 0 and 100, at reserved ports.
    fn export(&self, words: &str) -> String {
        let [first, second] = [5, 6].map(|id| self.0.ports.raft(id));
        format!("kafka export --controllers 0@{first},100@{second} {words}")
    }

    fn election_epoch(&self, name: &str) -> i64 {
        let bytes = fs::read(self.path(name).join(INNER).join("quorum-state")).expect("a file");
        let state: Value = serde_json::from_slice(&bytes).expect("JSON");
        assert_eq!(state["leaderId"], -1);
        state["leaderEpoch"].as_i64().expect("an epoch")
    }
}

#[test]
#[ignore = "tier 2"]
fn an_export_has_the_last_change_and_ends_one_offset_after_it() {
    let site = Site::running();
    for id in [100, 101] {
        let request = ControllerRegistrationRequest {
            id,
            incarnation: Uuid::max(),
            listeners: listeners("CONTROLLER"),
            ..Default::default()
        };
        assert_eq!(call(listener(site.0.node(1)), &request).error, 0);
    }
    let cached = site.fetch(0, 0).snapshot;
    site.run("topics create late");
    site.says(&site.export("out"), "controller.quorum.bootstrap.servers=127.0.0.1:");
    let end = site.get("/describe_kafka")["migration"]["endOffset"].as_i64().expect("an offset");
    let (name, records) = site.checkpoint("out/0");
    assert_eq!(name, format!("{:020}-{:010}.checkpoint", end + 1, cached.epoch));
    assert!(site.election_epoch("out/0") > i64::from(cached.epoch) + (1 << 20));
    assert!(records.iter().any(|it| matches!(it, LogRecord::Topic(topic) if topic.name == "late")));
    let is_registered = |id| {
        records.iter().any(|it| matches!(it, LogRecord::RegisterController(it) if it.id == id))
    };
    assert_eq!([100, 101].map(is_registered), [true, false]);

    let [_, LogRecord::KRaftVersion(_), LogRecord::Voters(quorum), ..] = &records[..] else {
        panic!("{records:?}")
    };
    assert_ne!(quorum.voters[0].directory, quorum.voters[1].directory);
    for (voter, id) in quorum.voters.iter().zip([0, 100]) {
        let text =
            fs::read_to_string(site.path(&format!("out/{id}/meta.properties"))).expect("a file");
        let (head, directory) = text.split_once("directory.id=").expect("a directory id");
        assert_eq!(
            head,
            format!("version=1\ncluster.id=Zo\\u00eb's\\u0020cluster\nnode.id={}\n", voter.id)
        );
        assert_eq!(directory.parse().map(KafkaClusterId::uuid), Ok(voter.directory));
    }
    for path in files(&site.path("out")).keys().flat_map(|it| it.ancestors()) {
        let mode = site.path("out").join(path).metadata().expect("a file").permissions().mode();
        assert_eq!(mode & 0o077, 0, "{}", path.display());
    }
}

#[test]
#[ignore = "tier 2"]
fn a_freeze_survives_a_kill_and_its_export_can_be_repeated() {
    let mut site = Site::running();
    site.run(&site.export("out"));
    let whole = files(&site.path("out"));
    site.0.kill(1);
    site.start(1);
    site.refuses("topics create late", "frozen");
    // The command has died before its last file.
    fs::remove_file(site.path("out/100/meta.properties")).expect("a file");
    for dir in ["out", "again"] {
        site.run(&site.export(dir));
        assert!(files(&site.path(dir)) == whole, "{dir} differs");
    }
    site.says(&site.export("static --static --dry-run"), "replaces an earlier export");
    site.refuses(&site.export("static --static"), "confirm it with --yes");
    site.says(&site.export("static --static --yes"), "controller.quorum.voters=0@");
    let control: Vec<_> =
        site.checkpoint("static/0").1.iter().filter_map(LogRecord::control_type).collect();
    assert_eq!(control, [3, 4], "only a header and a footer");
    site.run("backup monday");
    site.says("restore monday", "frozen");
    site.run("kafka thaw --yes");
    site.run("topics create late");
    site.refuses(&site.export("out"), "already contains data");
}

#[test]
#[ignore = "tier 2"]
fn a_refused_export_freezes_nothing() {
    let site = Site::running();
    site.folder("used/100");
    site.refuses(&site.export("used"), "used/100: it already contains data");
    site.refuses(&site.export("kafka"), "files of Kafka");
    site.refuses(&site.export("kafka/meta.properties"), "Not a directory");
    std::os::unix::fs::symlink("missing/disk", site.path("link")).expect("a link");
    site.refuses(&site.export("link"), "link/0: ");
    for (controllers, cause) in
        [("1@h:1", "id of a broker"), ("8@h:1,8@h:2", "repeats"), ("8@h:1,9@h:1", "repeats")]
    {
        site.refuses(&format!("kafka export out --controllers {controllers}"), cause);
    }
    site.says("kafka export both --controllers 1@h:1 --combined --from kafka", "both roles");
    site.says(&site.export("out --dry-run"), "nothing was changed");
    assert!(!site.path("out").exists() && !site.path("used/0").exists());
    site.run("topics create late");
}

#[test]
#[ignore = "tier 2"]
fn an_export_without_nodes_is_beyond_every_epoch_and_offset_of_its_sources() {
    let mut site = Site::running();
    site.run("topics create late");
    let known = site.fetch(0, 0).high_watermark;
    site.run(&site.export("first"));
    site.run("backup monday");
    site.0.kill(1);
    site.refuses(&site.export("out"), "--from");
    let before = files(&site.path("node-1"));
    for (dir, sources) in
        [("a", "kafka node-1"), ("b", "monday --lost 1"), ("c", "first/0 --lost 1")]
    {
        site.says(&site.export(&format!("{dir} --from {sources}")), "wrote");
        let folder = format!("{dir}/100");
        let found = site.inspect(&folder);
        assert!(
            found["topics"] == 2 && found["endOffset"].as_i64() > Some(known + 1_000),
            "{found}"
        );
        let epochs = site.election_epoch("first/0") + (1 << 20)..=site.election_epoch(&folder);
        assert!(found["lastEpoch"].as_i64().is_some_and(|it| epochs.contains(&it)), "{found}");
    }
    assert!(files(&site.path("node-1")) == before, "the source was changed");
}

#[test]
#[ignore = "tier 2"]
fn an_export_and_an_import_need_the_copy_of_each_broker_that_is_not_lost() {
    let mut site = Site::new();
    for (broker, name) in [(1, "one"), (2, "two")] {
        site.folder_of(broker, name);
    }
    for command in [&site.export("out --yes --from"), "kafka import --yes --data node-1"] {
        for (words, cause) in [
            ("one", "lack the copy of brokers 2,3"),
            ("one two --dry-run", "add --lost 3"),
            ("one --lost 3", "lack the copy of broker 2,"),
            ("one two --lost 2,3", "2 is no registered broker, or its copy is given"),
            ("one two --lost 3,4", "4 is no registered broker"),
        ] {
            site.refuses(&format!("{command} {words}"), cause);
        }
    }
    assert!(!site.path("out").exists() && !site.path("node-1").exists());
    site.says(&site.export("out --from one two --lost 3"), "wrote");

    // The nodes would refuse that broker if it returned with newer metadata. Kafka would not.
    site.rescue("one two --lost 3");
    site.refuses(&site.export("later"), "has not seen the metadata of broker 3");
    let request = UnregisterBrokerRequest { broker_id: 3 };
    assert_eq!(call(listener(site.0.node(1)), &request).error, 0);
    site.says(&site.export("later"), "wrote");
}
