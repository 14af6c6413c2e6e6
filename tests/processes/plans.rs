//! Plans count the bytes that brokers report, and a repair gives up no more than it has shown.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};

use serde_json::{Value, json};
use yakt_controller::kafka::protocol::brokers::{BrokerHeartbeatRequest, BrokerListener};
use yakt_controller::kafka::protocol::{Header, Request, admin, code, logs, quorum, security};

use crate::cluster::wait_for;
use crate::kafka_client::call;
use crate::kafka_settings::Site;

const GIB: i64 = 1 << 30;

const SASL_PLAINTEXT: i16 = 2;

/// The answers of a broker. Each volume has 100 GiB.
#[derive(Clone, Copy, Default)]
pub(crate) struct Mock {
    /// Empty for no rack.
    pub(crate) rack: &'static str,
    /// The free GiB of each directory.
    pub(crate) free: &'static [i64],
    /// Topics with one partition, and their GiB.
    pub(crate) stored: &'static [(&'static str, i64)],
    /// The end of every log.
    pub(crate) end: i64,
    /// The leader epoch of every message.
    pub(crate) epoch: u8,
    pub(crate) error: i16,
    /// The id of its security protocol. It never speaks TLS, and refuses every password.
    pub(crate) protocol: i16,
}

impl Mock {
    pub(crate) fn join(self, site: &Site, id: i32) -> BrokerHeartbeatRequest {
        let socket = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = socket.local_addr().expect("an address").port();
        // An error is the end of a connection.
        std::thread::spawn(move || socket.incoming().flatten().for_each(|it| drop(self.serve(it))));
        let (name, host) = ("INNER".into(), "127.0.0.1".into());
        site.join_at(id, 1, self.rack, BrokerListener { name, host, port, protocol: self.protocol })
    }

    fn serve(self, mut stream: TcpStream) -> io::Result<()> {
        loop {
            self.answer(&mut stream)?;
        }
    }

    fn answer(self, stream: &mut TcpStream) -> io::Result<()> {
        let mut size = [0; 4];
        stream.read_exact(&mut size)?;
        let (mut frame, mut bytes) = (vec![0; u32::from_be_bytes(size) as usize], Vec::new());
        stream.read_exact(&mut frame)?;
        let (header, body) = Header::read(&frame).expect("a header");
        if header.key == security::SaslHandshakeRequest::API.key {
            assert_eq!(self.protocol, SASL_PLAINTEXT);
            header.respond::<security::SaslHandshakeRequest>(
                &security::SaslHandshakeResponse::default(),
                &mut bytes,
            );
        } else if header.key == security::SaslAuthenticateRequest::API.key {
            let answer = security::SaslAuthenticateResponse {
                error: code::SASL_AUTHENTICATION_FAILED,
                ..Default::default()
            };
            header.respond::<security::SaslAuthenticateRequest>(&answer, &mut bytes);
        } else if header.key == logs::ListOffsetsRequest::API.key {
            let asked: logs::ListOffsetsRequest = header.body(body).expect("a request");
            let end = |it: &logs::SoughtOffset| logs::FoundOffset {
                index: it.index,
                offset: if it.timestamp == -1 { self.end } else { 0 },
                ..Default::default()
            };
            let topics = asked.topics.into_iter().map(|it| logs::FoundTopic {
                name: it.name,
                partitions: it.partitions.iter().map(end).collect(),
            });
            let answer = logs::ListOffsetsResponse { throttle_ms: 0, topics: topics.collect() };
            header.respond::<logs::ListOffsetsRequest>(&answer, &mut bytes);
        } else if header.key == logs::LogFetchRequest::API.key {
            let answer = self.batches(header.body(body).expect("a request"));
            header.respond::<logs::LogFetchRequest>(&answer, &mut bytes);
        } else if header.key == admin::DescribeConfigsRequest::API.key {
            let answer = admin::DescribeConfigsResponse::default();
            header.respond::<admin::DescribeConfigsRequest>(&answer, &mut bytes);
        } else {
            header.respond::<logs::DescribeLogDirsRequest>(&self.directories(), &mut bytes);
        }
        let size = u32::try_from(bytes.len()).expect("a short answer").to_be_bytes();
        stream.write_all(&[&size[..], &bytes].concat())
    }

    /// Answers with the end of the epoch that the fetch names.
    fn batches(self, asked: logs::LogFetchRequest) -> logs::LogFetchResponse {
        let epoch = i32::from(self.epoch);
        let batch = |it: &quorum::FetchPartition| quorum::FetchedPartition {
            index: it.index,
            error: self.error,
            diverging: quorum::EpochEnd {
                epoch: it.last_epoch.min(epoch),
                end_offset: if it.last_epoch < epoch { 0 } else { self.end },
            },
            ..Default::default()
        };
        let topics = asked.topics.into_iter().map(|it| logs::TopicBatches {
            name: it.name,
            partitions: it.partitions.iter().map(batch).collect(),
        });
        logs::LogFetchResponse { topics: topics.collect(), ..Default::default() }
    }

    fn directories(self) -> logs::DescribeLogDirsResponse {
        let mut topics = self.stored.iter().map(|(name, size)| logs::StoredTopic {
            name: (*name).to_owned(),
            partitions: vec![logs::StoredLog { bytes: size * GIB, ..Default::default() }],
        });
        let directories = self.free.iter().enumerate().map(|(number, free)| logs::LogDir {
            path: format!("/data-{number}"),
            topics: topics.by_ref().collect(),
            total_bytes: 100 * GIB,
            usable_bytes: free * GIB,
            ..Default::default()
        });
        logs::DescribeLogDirsResponse {
            throttle_ms: 0,
            error: self.error,
            directories: directories.collect(),
        }
    }
}

/// On a busy machine, a plan may not wait long enough for the brokers.
fn answered_plan(site: &Site, query: &str) -> Value {
    wait_for("the brokers answer", || {
        Some(site.get(&format!("/plan_moves{query}")))
            .filter(|it| !it["sizesNote"].to_string().contains("not answered yet"))
    })
}

fn stop(site: &Site, beat: &BrokerHeartbeatRequest) {
    site.fence(beat);
    let beat = BrokerHeartbeatRequest { want_shut_down: true, ..beat.clone() };
    assert!(call(site.addr(), &beat).should_shut_down);
}

/// The replicas and the ISR of a topic's first partition.
fn lists(site: &Site, topic: &str) -> Value {
    let page = site.get(&format!("/describe_topic/{topic}"));
    json!(["replicas", "ISR"].map(|it| &page["records"]["PartitionRecord"][0]["fields"][it]))
}

#[test]
#[ignore = "tier 2"]
fn a_plan_counts_bytes_and_fills_no_disk() {
    let (site, mock) = (Site::new(&[]), Mock::default());
    let dead = mock.join(&site, 1);
    Mock { free: &[50], stored: &[("a", 8), ("b", 5), ("moving", 12)], ..mock }.join(&site, 2);
    Mock { free: &[90, 30], stored: &[("moving", 2)], ..mock }.join(&site, 3);
    Mock { error: code::CLUSTER_AUTHORIZATION_FAILED, ..mock }.join(&site, 4);
    for (name, replicas) in [("a", &[1, 2][..]), ("b", &[1, 2]), ("moving", &[2])] {
        site.create(name, replicas);
    }
    site.succeeds("partitions move moving 0 --to 3");
    site.fence(&dead);

    let plan = answered_plan(&site, "?drain=1");
    assert_eq!(
        plan["total"],
        json!({ "moves": 1, "copies": 1, "stuck": 1, "belowMinIsr": 0, "bytes": 8 * GIB })
    );
    assert_eq!(plan["brokers"][0]["bytes"], json!([13 * GIB, 5 * GIB]));
    assert_eq!(plan["brokers"][2]["roomBytes"], 10 * GIB);
    assert_eq!(plan["silentBrokers"], json!([4]));
    site.refuses("brokers drain 1 --dry-run", "b/0 stays: no broker in a suitable rack");
    site.refuses("brokers drain 1 --dry-run", "free, and broker 4 does not report its disks;");
    site.succeeds("topics delete b");
    let said = site.succeeds("brokers drain 1 --dry-run");
    assert!(said.contains("1 move will copy 1 replica with 8.0 GiB"), "{said}");
    assert!(said.contains("allow this node Describe on the cluster"), "{said}");
}

#[test]
#[ignore = "tier 2"]
fn a_node_asks_only_a_listener_that_its_operator_allows() {
    let folder = crate::scratch::Directory::new(crate::scratch_dir());
    let file = folder.path().join("own.properties");
    let settings = "controller.listener.names=C
        sasl.enabled.mechanisms=PLAIN
        sasl.mechanism.controller.protocol=PLAIN
        listener.name.c.plain.sasl.jaas.config=\
        org.apache.kafka.common.security.plain.PlainLoginModule required username=ann password=x;";
    std::fs::write(&file, settings).expect("a file");
    let (file, named) =
        (format!("--kafka-properties={}", file.display()), "--kafka-broker-listener=inner");
    let (file, sasl) = (file.as_str(), "--kafka-security-protocol=SASL_PLAINTEXT");
    let mut site = Site::new(&[]);
    Mock { protocol: SASL_PLAINTEXT, ..Mock::default() }.join(&site, 1);
    for (flags, expected) in [
        (&[file, sasl][..], "it has no PLAINTEXT listener"),
        (&[file, sasl, named], "it refuses the user or the password"),
        (&[named], "needs SASL_PLAINTEXT, but this node calls with PLAINTEXT"),
        (&["--kafka-broker-listener=NONE"], "it has no listener NONE"),
    ] {
        site.restart(flags);
        let note = answered_plan(&site, "")["sizesNote"].to_string();
        assert!(note.contains("counting replicas") && note.contains(expected), "{note}");
    }
}

#[test]
#[ignore = "tier 2"]
fn a_plan_shows_its_true_total_and_a_lower_factor_keeps_the_isr() {
    let site = Site::new(&[]);
    let beats = [1, 2, 3].map(|id| site.join(id, 1));
    site.create("t", &[1, 2, 3]);
    site.fence(&beats[0]);
    call(site.addr(), &beats[0]);
    for (factor, target) in [(2, json!([2, 3])), (1, json!([2]))] {
        let plan = site.get(&format!("/plan_moves?topic=t&replicationFactor={factor}"));
        assert_eq!(plan["moves"][0]["target"], target);
    }
    for name in ["a", "b"] {
        let topic = json!({ "name": name, "assignments": vec![[1]; 5_100] });
        site.post("/create_topic", &topic, 201);
    }
    let plan = site.get("/plan_moves?drain=1");
    assert_eq!(plan["moves"].as_array().map(Vec::len), Some(10_000));
    assert_eq!(
        plan["total"],
        json!({ "moves": 10_200, "copies": 10_200, "stuck": 1, "belowMinIsr": 0 })
    );
    site.succeeds("configs set topic:a min.insync.replicas=2");
    let total = &site.get("/plan_moves?topic=a&replicationFactor=3")["total"];
    assert_eq!([&total["copies"], &total["belowMinIsr"]], [10_200, 5_100]);
    let plan = site.get("/plan_moves");
    assert_eq!(plan["brokers"][0]["replicas"][1], 5_101 + 1_700, "only topic b may be evened out");
}

#[test]
#[ignore = "tier 2"]
fn one_command_repairs_the_partitions_of_a_lost_broker() {
    let site = Site::new(&[]);
    let beats = [1, 2, 3, 4].map(|id| Mock { end: id.into(), ..Mock::default() }.join(&site, id));
    site.post("/create_topic", &json!({ "name": "alone", "assignments": vec![[3]; 600] }), 201);
    site.create("outdated", &[3, 1, 2]);
    site.create("awaiting", &[3, 4]);
    site.refuses("brokers repair 3 --yes", "broker 3 is running");
    beats[..3].iter().for_each(|beat| site.fence(beat));
    site.refuses("brokers repair 3 --yes", "broker 3 is running");
    beats[2..].iter().for_each(|beat| stop(&site, beat));
    assert!(beats[..2].iter().all(|beat| !call(site.addr(), beat).is_fenced));
    site.succeeds("brokers remove 3");

    let said = site.succeeds("brokers repair 3 4 --dry-run");
    assert!(said.contains("601 partitions will lose ALL records"), "{said}");
    assert!(said.contains("1 partition will lose the records that the new leader lacks"), "{said}");
    site.refuses("brokers repair 3", "confirm it with --yes");
    site.refuses("brokers repair 9", "there is no broker 9");
    let request = json!({ "brokers": [3], "offset": site.get("/plan_repair?brokers=3")["offset"] });
    site.post("/repair_partitions?validateOnly=true", &request, 200);
    assert_eq!(site.get("/describe_health")["offline"], 602);

    // This repair is interrupted after its first step.
    let step = site.post("/repair_partitions", &request, 200);
    assert_eq!(step, json!({ "repaired": 250, "guessed": 0, "more": true }));
    site.refuses("brokers repair 3 --yes", "1 partition will stay offline");
    assert_eq!(lists(&site, "outdated"), json!([[3, 1, 2], [2]]));
    assert_eq!(lists(&site, "alone"), json!([[1], [1]]));
    assert_eq!(lists(&site, "awaiting"), json!([[3, 4], [4]]));
    assert!(site.succeeds("brokers repair 3,4 --yes").contains("repaired 1 partition."));
    assert_eq!(lists(&site, "awaiting"), json!([[1, 2], [1]]));
    assert!(site.succeeds("brokers repair 3").contains("no partition of broker 3 is offline"));
    assert_eq!(site.get("/describe_health")["moving"], 0);
}

#[test]
#[ignore = "tier 2"]
fn a_repair_does_only_what_its_plan_has_shown() {
    let site = Site::new(&[]);
    let beats = [1, 2, 3].map(|id| site.join(id, 1));
    site.create("t", &[3, 2]);
    site.succeeds("partitions move t 0 --to 1,2");
    site.fence(&beats[1]);
    stop(&site, &beats[2]);
    let plan = site.get("/plan_repair?brokers=3");
    assert_eq!(plan["left"], 1, "an empty new replica must not lead: {plan}");
    call(site.addr(), &beats[1]);
    let request = json!({ "brokers": [3], "offset": plan["offset"] });
    assert_eq!(site.post("/repair_partitions", &request, 200)["repaired"], 0);
    site.post("/repair_partitions", &json!({ "brokers": [3], "offset": 1e11 }), 400);
    assert!(site.succeeds("brokers repair 3 --yes").contains("could not be compared"));
    assert_eq!(lists(&site, "t"), json!([[1, 2, 3], [2]]));
}

#[test]
#[ignore = "tier 2"]
fn a_repair_awaits_an_eligible_replica_and_keeps_the_factor() {
    let site = Site::new(&["--kafka-release=4.4"]);
    let beats = [1, 2, 3].map(|id| site.join(id, 1));
    site.succeeds("configs set brokers min.insync.replicas=2");
    site.succeeds("features set eligible.leader.replicas.version 1");
    site.create("t", &[1, 2, 3]);
    site.create("u", &[2, 3]);
    site.fence(&beats[0]);
    beats[1..].iter().for_each(|beat| stop(&site, beat));
    call(site.addr(), &beats[0]);
    site.refuses("brokers repair 3 --yes", "2 partitions will stay offline");
    site.succeeds("brokers repair 2 3 --yes");
    assert_eq!(lists(&site, "t"), json!([[1, 2, 3], [1]]));
    assert_eq!(lists(&site, "u"), json!([[1, 2], [1]]));
}

/// Broker 3 has led `t` last, and has stopped. Broker 2 has a newer log than broker 1, but a shorter one.
fn without_leaders(partitions: usize, error: i16) -> (Site, [BrokerHeartbeatRequest; 3]) {
    let site = Site::new(&[]);
    let mocks = [(1, 0, 100), (2, 1, 10), (3, 1, 10)];
    let beats =
        mocks.map(|(id, epoch, end)| Mock { end, epoch, error, ..Mock::default() }.join(&site, id));
    site.post(
        "/create_topic",
        &json!({ "name": "t", "assignments": vec![[3, 1, 2]; partitions] }),
        201,
    );
    beats[..2].iter().for_each(|beat| site.fence(beat));
    stop(&site, &beats[2]);
    (site, beats)
}

#[test]
#[ignore = "tier 2"]
fn an_unclean_election_waits_for_a_starting_replica_and_takes_the_newest_logs() {
    let (site, beats) = without_leaders(1_200, code::NONE);
    call(site.addr(), &beats[0]);
    site.succeeds("configs set topic:t unclean.leader.election.enable=true");
    let all = || site.get("/describe_topic/t")["records"]["PartitionRecord"].clone();
    let partitions = json!([{ "topicUUID": all()[0]["fields"]["topicUUID"], "partitionId": 0 }]);
    wait_for("only broker 2 is awaited", || {
        let answer = site.post("/elect_unclean_leaders", &json!({ "partitions": partitions }), 200);
        answer.to_string().contains("broker 2 is starting").then_some(())
    });
    site.post(
        "/elect_leaders",
        &json!({ "electionType": "UNCLEAN", "partitions": partitions }),
        409,
    );
    call(site.addr(), &beats[1]);
    wait_for("all have leaders", || (site.get("/describe_health")["offline"] == 0).then_some(()));
    assert!(all().as_array().expect("a list").iter().all(|it| it["fields"]["ISR"] == json!([2])));
}

#[test]
#[ignore = "tier 2"]
fn an_operator_hears_of_a_guess_first_and_can_name_the_leader() {
    let (site, beats) = without_leaders(1, code::TOPIC_AUTHORIZATION_FAILED);
    assert!(beats[..2].iter().all(|beat| !call(site.addr(), beat).is_fenced));
    for line in ["partitions elect t --unclean --dry-run", "brokers repair 3 --dry-run"] {
        let said = site.succeeds(line);
        assert!(said.contains("GUESS") && said.contains("allow the nodes Read"), "{said}");
    }
    let offset = &site.get("/plan_repair?brokers=3")["offset"];
    let careful = json!({ "brokers": [3], "offset": offset, "onlyCompared": true });
    assert_eq!(site.post("/repair_partitions", &careful, 200)["repaired"], 0);
    site.refuses("partitions elect t --unclean --leader 3", "broker 3 is no active replica");
    site.succeeds("partitions elect t --unclean --leader 2 --yes");
    assert_eq!(lists(&site, "t"), json!([[3, 1, 2], [2]]));
    assert!(site.succeeds("history --topic t").contains("broker 2 (no answer)"));
}
