//! The configs and quotas of Kafka mode take effect, and `yakt health` names its problems.

use std::net::{SocketAddr, TcpStream};

use serde_json::Value;
use yakt::metadata::Uuid;
use yakt_controller::kafka::protocol::{
    self, admin, brokers, code, decode_response, encode_request, quorum, resource, security,
};

use crate::client::Request;
use crate::cluster::{Cluster, wait_for};
use crate::kafka_client::{call, call_in, listener};
use crate::procedure::{refuses, succeeds};
use crate::recorded::Recording;
use crate::{scratch_dir, yakt};

/// One node in Kafka mode. The test plays its brokers.
pub(crate) struct Site(Cluster);

impl Site {
    pub(crate) fn new(flags: &[&str]) -> Self {
        let mut site = Self(Cluster::plan(yakt(), scratch_dir(), 1));
        site.start(flags);
        site
    }

    fn start(&mut self, flags: &[&str]) {
        let raft = self.0.node(1).raft.to_string();
        let mut command = crate::procedure::yakt(&self.0, &["node", "-i", "1", "-a", &raft]);
        command.arg(format!("--kafka={}", self.addr())).arg("--kafka-session-timeout=300000");
        command.args(flags);
        self.0.run(1, command);
        self.0.wait_until_ready(1);
        wait_for("a controller", || self.get("/describe_kafka")["controllers"].get(0).map(drop));
    }

    pub(crate) fn restart(&mut self, flags: &[&str]) {
        self.0.kill(1);
        self.start(flags);
    }

    pub(crate) fn addr(&self) -> SocketAddr {
        listener(self.0.node(1))
    }

    pub(crate) fn get(&self, path: &str) -> Value {
        Request::get(path).ask(self.0.node(1).http).expect(200)
    }

    pub(crate) fn text(&self, path: &str) -> String {
        Request::get(path).ask(self.0.node(1).http).text()
    }

    pub(crate) fn post(&self, path: &str, body: &Value, status: u16) -> Value {
        Request::post(path, body).ask(self.0.node(1).http).expect(status)
    }

    pub(crate) fn succeeds(&self, line: &str) -> String {
        let line = format!("{line} --addr={}", self.0.node(1).http);
        succeeds(&self.0, &line.split(' ').collect::<Vec<_>>())
    }

    pub(crate) fn refuses(&self, line: &str, expected: &str) {
        let line = format!("{line} --addr={}", self.0.node(1).http);
        refuses(&self.0, &line.split(' ').collect::<Vec<_>>(), expected);
    }

    pub(crate) fn refuses_usage(&self, line: &str, expected: &str) {
        let line = format!("{line} --addr={}", self.0.node(1).http);
        let mut command = crate::procedure::yakt(&self.0, &line.split(' ').collect::<Vec<_>>());
        let output = command.output().expect("the program runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.contains(expected), "{line}: {said}");
    }

    /// Registers and unfences a broker. Returns its heartbeat. Its listener has TLS, so that the
    /// node does not ask it for sizes.
    pub(crate) fn join(&self, broker_id: i32, run: u64) -> brokers::BrokerHeartbeatRequest {
        let (name, host) = ("SSL".to_owned(), "localhost".to_owned());
        self.join_at(
            broker_id,
            run,
            "",
            brokers::BrokerListener { name, host, port: 9092, protocol: 1 },
        )
    }

    pub(crate) fn join_at(
        &self,
        broker_id: i32,
        run: u64,
        rack: &str,
        listener: brokers::BrokerListener,
    ) -> brokers::BrokerHeartbeatRequest {
        let number = u64::from(broker_id.unsigned_abs());
        let registration = brokers::BrokerRegistrationRequest {
            broker_id,
            cluster_id: self.get("/describe_kafka")["clusterId"].as_str().expect("an id").into(),
            incarnation: Uuid::from_u64_pair(number, run),
            listeners: vec![listener],
            rack: (!rack.is_empty()).then(|| rack.to_owned()),
            features: call(self.addr(), &quorum::ApiVersionsRequest::default()).supported,
            log_dirs: vec![Uuid::from_u64_pair(number, 0)],
            ..Default::default()
        };
        let broker_epoch = call(self.addr(), &registration).broker_epoch;
        let beat = brokers::BrokerHeartbeatRequest {
            broker_id,
            broker_epoch,
            last_offset: broker_epoch,
            ..Default::default()
        };
        assert!(!call(self.addr(), &beat).is_fenced);
        beat
    }

    pub(crate) fn fence(&self, beat: &brokers::BrokerHeartbeatRequest) {
        let beat = brokers::BrokerHeartbeatRequest { want_fence: true, ..beat.clone() };
        assert!(call(self.addr(), &beat).is_fenced);
    }

    /// Creates a topic with one partition, and returns its id.
    pub(crate) fn create(&self, name: &str, brokers: &[i32]) -> Uuid {
        let mut request = creation(name, -1);
        request.topics[0].assignments =
            vec![admin::Assignment { index: 0, brokers: brokers.to_vec() }];
        let created = call(self.addr(), &request).topics.remove(0);
        assert_eq!(created.error, code::NONE, "{created:?}");
        created.id
    }
}

pub(crate) fn creation(name: &str, partitions: i32) -> admin::CreateTopicsRequest {
    let topic = admin::NewTopic {
        name: name.into(),
        partitions,
        replication_factor: -1,
        ..Default::default()
    };
    admin::CreateTopicsRequest { topics: vec![topic], ..Default::default() }
}

/// Sends the request of `user` as a broker does.
pub(crate) fn forward<R: protocol::Request>(
    addr: SocketAddr,
    user: &str,
    request: &R,
    version: i16,
) -> R::Response {
    let length = u8::try_from(user.len() + 1).expect("a short name");
    let envelope = quorum::EnvelopeRequest {
        request: encode_request(request, version, 0).into(),
        principal: Some(
            [&b"\0\0\x05User"[..], &[length], user.as_bytes(), b"\0\0"].concat().into(),
        ),
        client_address: vec![127, 0, 0, 1].into(),
    };
    let frame = call(addr, &envelope).response.expect("an answer");
    decode_response::<R>(&frame, version).expect("a response").1
}

/// Sets a config of a broker, or of all brokers.
pub(crate) fn setting(
    broker: &str,
    name: &str,
    value: &str,
) -> admin::IncrementalAlterConfigsRequest {
    let configs =
        vec![admin::ConfigEdit { name: name.into(), operation: 0, value: Some(value.into()) }];
    let resources =
        vec![admin::EditedResource { kind: resource::BROKER, name: broker.into(), configs }];
    admin::IncrementalAlterConfigsRequest { resources, validate_only: false }
}

#[test]
#[ignore = "tier 2"]
fn a_restored_cluster_is_not_healthy_until_its_brokers_return() {
    let mut site = Site::new(&[]);
    let beats = [1, 2].map(|id| site.join(id, 1));
    assert!(site.succeeds("health").contains("2 of 2 active"));
    site.succeeds("backup monday");
    site.0.kill(1);
    assert!(succeeds(&site.0, &["restore", "monday", "--data=restored"]).contains("restore.md"));
    site.start(&["--data=restored"]);
    assert_eq!(call(site.addr(), &beats[0]).error, code::STALE_BROKER_EPOCH);
    wait_for("the advice", || {
        site.0.node(1).log().contains("has ended; follow docs/").then_some(())
    });
    let has_metric = |count: u32| {
        let text = Request::get("/metrics").ask(site.0.node(1).http).text();
        text.contains(&format!("yakt_kafka_problems{{kind=\"awaited_broker\"}} {count}\n"))
    };
    site.refuses("health", "0 of 2 active");
    assert!(has_metric(2));
    site.join(1, 2);
    site.refuses("health", "broker 2 has not returned");
    site.succeeds("brokers remove 2");
    site.succeeds("health");
    assert!(has_metric(0));
}

#[test]
#[ignore = "needs the program of release 0.3.0"]
fn harmful_values_of_a_pinned_release_stay_and_are_named() {
    let mut recording = Recording::unpack("5/0.3.0/kafka");
    recording.start([&crate::releases::program("0.3.0"); 3].map(AsRef::as_ref), &[]);
    let leader = recording.lead(1);
    for (name, value) in
        [("num.io.threads", "32"), ("max.connections.per.ip.overrides", "gone.invalid:5")]
    {
        assert_eq!(call(leader, &setting("", name, value)).resources[0].error, code::NONE);
    }
    (1..=3).for_each(|id| recording.cluster.kill(id));
    recording.start([yakt(); 3], &[]);
    let leader = recording.lead(1);
    let site = Site(recording.cluster);
    site.refuses("health", "config num.io.threads of all brokers is 32");
    site.refuses("health", "yakt configs reset brokers max.connections.per.ip.overrides");
    site.succeeds("configs reset brokers max.connections.per.ip.overrides");
    let confirmed = forward(leader, "ANONYMOUS", &setting("", "num.io.threads", "32"), 1);
    assert_eq!(confirmed.resources[0].error, code::NONE);
    assert_eq!(site.get("/describe_health").get("problems"), None);
}

#[test]
#[ignore = "tier 2"]
fn only_a_broker_passes_on_a_number_of_threads() {
    let site = Site::new(&[]);
    site.succeeds("configs set brokers log.retention.ms=-1");
    site.refuses("configs set brokers num.io.threads=32", "--bootstrap-server");
    let request = setting("", "num.io.threads", "32");
    assert_eq!(call(site.addr(), &request).resources[0].error, code::INVALID_CONFIG);
    assert_eq!(forward(site.addr(), "admin", &request, 1).resources[0].error, code::NONE);
    assert!(site.succeeds("configs describe brokers").contains("num.io.threads"));
}

#[test]
#[ignore = "tier 2"]
fn commands_name_the_config_that_was_meant_and_the_one_that_a_feature_needs() {
    let site = Site::new(&[]);
    site.refuses("configs set brokers min.insync.replica=2", "did you mean min.insync.replicas?");
    for name in ["retention.ms", "log.retention.hours"] {
        site.refuses(&format!("configs set brokers {name}=1"), "did you mean log.retention.ms?");
    }
    let turn_on = "features set eligible.leader.replicas.version 1";
    site.refuses(turn_on, "first run `yakt configs set brokers min.insync.replicas=N`");
    site.succeeds("configs set brokers min.insync.replicas=2");
    assert!(!site.succeeds(turn_on).contains("overrides"));
}

#[test]
#[ignore = "tier 2"]
fn a_controller_obeys_the_connection_limit_of_its_id() {
    let site = Site::new(&[]);
    site.join(1, 1);
    site.succeeds("configs set broker:3001 max.connections=2");
    assert!(site.get("/describe_health")["problems"].to_string().contains("may lock out brokers"));
    let keys = Some(vec!["max.connections".into(), "log.segment.bytes".into()]);
    let resources = vec![admin::ConfigQuery { kind: resource::BROKER, name: "3001".into(), keys }];
    let described =
        call(site.addr(), &admin::DescribeConfigsRequest { resources, ..Default::default() });
    let values: Vec<_> =
        described.resources[0].configs.iter().map(|it| it.value.as_deref()).collect();
    assert_eq!(values, [Some("2"), Some("1073741824")]);
    let _held = [(); 3].map(|()| TcpStream::connect(site.addr()).expect("a connection"));
    wait_for("a refusal", || {
        site.0.node(1).log().contains("all 2 Kafka connections").then_some(())
    });
}

#[test]
#[ignore = "tier 2"]
fn each_user_has_its_own_budget_of_partitions() {
    const THROTTLED: i16 = code::THROTTLING_QUOTA_EXCEEDED;
    let site = Site::new(&[]);
    site.join(1, 1);
    // With the default, one partition takes 1,000 s, and a full bucket has 2.5 of them.
    site.succeeds("configs set brokers controller.quota.window.num=2500");
    for (name, rate) in [(None, 0.001), (Some("rich".to_owned()), 100.0_f64)] {
        let entity = vec![security::EntityPart { kind: "user".into(), name }];
        let (name, value_bits) = ("controller_mutation_rate".into(), rate.to_bits().cast_signed());
        let changes = vec![security::QuotaChange { name, value_bits, removes: false }];
        let entries = vec![security::QuotaEntry { entity, changes }];
        call(site.addr(), &security::AlterClientQuotasRequest { entries, validate_only: false });
    }
    let create = |user, name, version| {
        let answer = forward(site.addr(), user, &creation(name, 2), version);
        (answer.topics[0].error, answer.throttle_ms / 1_000_000)
    };
    let exists = (code::TOPIC_ALREADY_EXISTS, 0);
    assert_eq!(
        ["a", "a", "b", "c"].map(|it| create("al", it, 6)),
        [(0, 0), exists, (0, 0), (THROTTLED, 1)]
    );
    assert_eq!(create("al", "c", 5), (0, 3), "an old client is only delayed");
    assert_eq!(["d", "e", "f"].map(|it| create("rich", it, 6)), [(0, 0); 3]);

    let grow = |count| {
        let topics = vec![admin::Growth { name: "a".into(), count, assignments: None }];
        let request = admin::CreatePartitionsRequest { topics, ..Default::default() };
        forward(site.addr(), "bo", &request, 3).topics.remove(0)
    };
    assert_eq!([4, 5, 6].map(|count| grow(count).error), [0, 0, THROTTLED]);
    assert_eq!(grow(-22).message.as_deref(), Some("the partition count -22 is negative"));
    let delete = |name: &str| {
        let topics = vec![admin::TopicRef { name: Some(name.into()), id: Uuid::nil() }];
        call(site.addr(), &admin::DeleteTopicsRequest { topics, ..Default::default() }).topics[0]
            .error
    };
    assert_eq!(["a", "b"].map(delete), [0, THROTTLED]);
    site.get("/get_topic_by_name/b");

    // The connections of old clients now pause for minutes. Large requests still get their turn.
    for number in 0..6 {
        let mut large = creation(&format!("large-{number}"), 1);
        large
            .topics
            .extend((0..4).flat_map(|it| creation(&it.to_string().repeat(30_000), 1).topics));
        assert!(call_in(site.addr(), &large, 4).throttle_ms > 600_000);
    }
}

#[test]
#[ignore = "tier 2"]
fn a_cordoned_broker_gets_no_partition_over_http() {
    let site = Site::new(&["--kafka-release=4.4"]);
    let (mut beat, topic) = (site.join(1, 1), site.create("t", &[1]));
    beat.cordoned_dirs = Some(vec![Uuid::from_u64_pair(1, 0)]);
    call(site.addr(), &beat);
    let partition = serde_json::json!({ "topicUUID": topic, "partitionId": 1, "replicas": [1] });
    let answer = Request::post("/create_partition", &partition).ask(site.0.node(1).http).json();
    assert!(answer.to_string().contains("broker 1 are cordoned"), "{answer}");
}

#[test]
#[ignore = "tier 2"]
fn leaderships_return_only_as_the_settings_say() {
    let site = Site::new(&[]);
    (1..=2).for_each(|id| drop(site.join(id, 1)));
    site.succeeds("configs set brokers auto.leader.rebalance.enable=false");
    site.succeeds("configs set brokers leader.imbalance.check.interval.seconds=1");
    let topic = site.create("t", &[1, 2]);
    let reorder = serde_json::json!({ "topicUUID": topic, "partitionId": 0, "replicas": [2, 1] });
    Request::post("/reassign_partition", &reorder).ask(site.0.node(1).http).expect(200);
    // The poll ends early if anything changes within three intervals.
    let offset = site.get("/client_mgmt/0")["offset"].take();
    site.get(&format!("/client_mgmt/{offset}?mode=diff&wait=3"));
    assert_eq!(site.get("/describe_health")["unbalanced"], 1);
    site.succeeds("configs reset brokers auto.leader.rebalance.enable");
    wait_for("an election", || (site.get("/describe_health")["unbalanced"] == 0).then_some(()));
}

#[test]
#[ignore = "tier 2"]
fn the_bench_writes_in_kafka_mode_and_leaves_nothing() {
    let site = Site::new(&[]);
    site.refuses("bench --duration 0.2", "no broker is active");
    site.join(1, 1);
    site.refuses("bench --brokers 1", "leave out --brokers");
    for load in ["--mix writes=1", "--mix writes=1,reads=1,mgmt=1 --preload 3"] {
        let report = site.succeeds(&format!("bench --duration 0.5 {load}"));
        assert!(report.contains("no errors") && report.contains(" 0 are missing"), "{report}");
    }
    assert_eq!(site.get("/describe_health")["topics"], 0);
}
