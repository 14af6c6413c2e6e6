//! A watcher is up to date, or is told that it is not.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::{Cluster, PATIENCE, Process, wait_for, within};
use crate::procedure;

/// An open stream of events.
pub(crate) struct Stream {
    head: String,
    lines: std::io::Lines<BufReader<TcpStream>>,
}

struct Event {
    name: String,
    id: String,
    data: Value,
}

impl Stream {
    /// Uses HTTP/1.0, so that the body has no chunks.
    pub(crate) fn open(addr: SocketAddr, path: &str, headers: &str) -> Self {
        let mut socket = TcpStream::connect(addr).expect("the node listens");
        socket.set_read_timeout(Some(PATIENCE)).expect("a timeout");
        write!(socket, "GET {path} HTTP/1.0\r\n{headers}\r\n").expect("the node reads");
        let mut stream = Self { head: String::new(), lines: BufReader::new(socket).lines() };
        stream.head = stream.paragraph().join("\n");
        stream
    }

    fn paragraph(&mut self) -> Vec<String> {
        let lines = self.lines.by_ref().map(|line| line.expect("a line arrives"));
        lines.take_while(|line| !line.is_empty()).collect()
    }

    pub(crate) fn next_batch(&mut self) -> Value {
        wait_for("a batch", || Some(self.next()).filter(|event| event.name != "progress")).data
    }

    fn next(&mut self) -> Event {
        let lines = self.paragraph();
        let field =
            |name| lines.iter().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
        let data = serde_json::from_str(field("data: ")).expect("an event with JSON");
        Event { name: field("event: ").to_owned(), id: field("id: ").to_owned(), data }
    }
}

fn start(size: u64) -> Cluster {
    Cluster::start(crate::yakt(), crate::scratch_dir(), size)
}

fn create(cluster: &Cluster, name: &str) {
    Request::post("/create_topic", &json!({ "name": name })).ask(cluster.node(1).http).expect(201);
}

fn poll(cluster: &Cluster) -> Value {
    Request::get("/client_mgmt/0").ask(cluster.node(1).http).expect(200)
}

#[test]
#[ignore = "tier 2"]
fn a_node_that_is_cut_off_tells_its_watchers_and_pollers() {
    let mut cluster = start(3);
    let addr = cluster.node(1).http;
    create(&cluster, "a");
    let mut stream = Stream::open(addr, "/watch/0", "");
    assert_eq!(stream.next().name, "batch");
    let path = format!("/client_mgmt/{}?mode=diff&wait=60", poll(&cluster)["offset"]);
    let polling = std::thread::spawn(move || Request::get(&path).limit(PATIENCE).ask(addr).status);
    cluster.kill(2);
    cluster.kill(3);
    let end = stream.next();
    assert_eq!(
        (&*end.name, &end.data["reason"]),
        ("end", &json!("the node has lost contact with the leader"))
    );
    assert_eq!(polling.join().expect("an answer"), 503);

    // A browser would never try again after a 503.
    let mut browser = Stream::open(addr, "/watch/0", "Accept: text/event-stream\r\n");
    assert!(browser.head.starts_with("HTTP/1.0 200"), "{}", browser.head);
    assert_eq!(browser.next().data["code"], "no_leader");
    assert!(Stream::open(addr, "/watch/0", "").head.starts_with("HTTP/1.0 503"));
}

#[test]
#[ignore = "tier 2"]
fn a_change_that_a_restart_has_forgotten_is_not_skipped() {
    let mut cluster = start(1);
    let addr = cluster.node(1).http;
    create(&cluster, "a");
    let since = poll(&cluster)["offset"].clone();
    create(&cluster, "b");
    let path = format!("/watch/0?since={since}");
    assert_eq!(Stream::open(addr, &path, "").next().data["records"][0]["fields"]["name"], "b");
    assert_eq!(Request::new("POST", "/cluster/snapshot").ask(addr).status, 204);
    assert!(cluster.terminate(1).success());
    cluster.restart(1);
    cluster.wait_until_ready(1);
    create(&cluster, "c");

    let mut stream = Stream::open(addr, &path, "");
    assert_eq!(stream.next().name, "snapshot");
    assert_eq!(stream.next().data["records"].as_array().map(Vec::len), Some(3));
    let recent = Stream::open(addr, &format!("{path}&allowGap=true"), "").next();
    assert_eq!(recent.data["records"][0]["fields"]["name"], "c");
}

#[test]
#[ignore = "tier 2"]
fn every_place_from_another_cluster_gives_a_snapshot() {
    let (former, present) = (start(1), start(1));
    create(&present, "x");
    create(&former, "a");
    let event = Stream::open(former.node(1).http, "/watch/0?fullIds=true", "").next();
    let history = event.data["history"].as_str().expect("a history");
    assert_eq!(event.id, format!("1-{history}"));
    let polled = poll(&former);
    create(&present, "y");

    let polled_history = polled["history"].as_str().expect("a history");
    for (path, headers) in [
        (format!("/watch/1?history={history}"), String::new()),
        (format!("/watch/{}", event.id), String::new()),
        ("/watch/0?fullIds=true".to_owned(), format!("Last-Event-ID: {}\r\n", event.id)),
        (format!("/watch/0?since={}&history={polled_history}", polled["offset"]), String::new()),
        ("/watch/0?since=1700000000".to_owned(), String::new()),
        ("/watch/3".to_owned(), String::new()),
    ] {
        let first = Stream::open(present.node(1).http, &path, &headers).next();
        assert_eq!(first.name, "snapshot", "{path} {headers}");
    }
}

#[test]
#[ignore = "tier 2"]
fn a_history_counts_wherever_the_request_names_it() {
    let [(_, foreign), (present, own)] = [(); 2].map(|()| {
        let cluster = start(1);
        create(&cluster, "a");
        let polled = poll(&cluster);
        create(&cluster, "b");
        (cluster, polled)
    });
    let first = |path: &str, last: &str| {
        let header =
            if last.is_empty() { String::new() } else { format!("Last-Event-ID: {last}\r\n") };
        Stream::open(present.node(1).http, &format!("/watch/{path}"), &header).next().name
    };
    let history_of = |polled: &Value| polled["history"].as_str().expect("a history").to_owned();
    for (polled, expected) in [(&foreign, "snapshot"), (&own, "batch")] {
        let (history, since) = (history_of(polled), &polled["offset"]);
        for path in [
            format!("0?history={history}"),
            format!("1?history={history}&kinds=TopicRecord&fullIds=true"),
            format!("1-{history}"),
            format!("1-{history}?since={since}"),
            format!("0?since={since}"),
            format!("0?since=0&history={history}"),
            format!("0?since={since}&history={history}"),
            format!("0?since={since}&history={history}&allowGap=true"),
        ] {
            for last in ["", "0", "1"] {
                assert_eq!(first(&path, last), expected, "{path} after {last:?}");
            }
            assert_eq!(first(&path, &format!("1-{}", history_of(&own))), "batch", "{path}");
            assert_eq!(first(&path, &format!("1-{}", history_of(&foreign))), "snapshot", "{path}");
        }
    }
}

/// The first `N` lines of `yakt watch` with `flags`.
fn printed<const N: usize>(cluster: &Cluster, flags: &str) -> [Value; N] {
    let mut command =
        procedure::yakt(cluster, &["watch", "--addr", &cluster.node(1).http.to_string()]);
    let watch =
        Process::start(command.args(flags.split(' ')), &cluster.directory.path().join(flags));
    wait_for(flags, || {
        let log = watch.log();
        let lines = log.lines().filter_map(|line| serde_json::from_str(line).ok());
        lines.take(N).collect::<Vec<_>>().try_into().ok()
    })
}

#[test]
#[ignore = "tier 2"]
fn the_command_leaves_a_silent_node() {
    let cluster = start(3);
    let silent = cluster.follower();
    let leader = cluster.node(cluster.leader()).http;
    let addrs = format!("--addr={},{leader}", silent.http);
    let mut command = procedure::yakt(&cluster, &["watch", &addrs]);
    let watch = Process::start(&mut command, &cluster.directory.path().join("watch.log"));
    let show = |name: &str| {
        Request::post("/create_topic", &json!({ "name": name })).ask(leader).expect(201);
        // Without probes, the watch stays with its node for 40 s.
        within(Duration::from_secs(35), || watch.log().contains(name).then_some(())).expect(name);
    };
    show("before");
    silent.signal("STOP");
    show("after");
    assert_eq!(watch.log().lines().count(), 2, "{}", watch.log());
}

#[test]
#[ignore = "tier 2"]
fn the_command_prints_its_place_and_continues_only_in_that_history() {
    let (former, present) = (start(1), start(1));
    for name in ["a", "b"] {
        create(&former, name);
        create(&present, name);
    }
    let [first, second] = printed(&former, "--from=0");
    for (number, between) in [" --history=", "-"].into_iter().enumerate() {
        let after = |line: &Value| {
            let history = line["history"].as_str().expect("a history");
            format!("--from={}{between}{history}", line["next"])
        };
        assert_eq!(printed::<1>(&former, &after(&first))[0], second);
        let [reset, objects] = printed(&present, &after(&first));
        assert_eq!(reset["reset"], true);
        let name = format!("later-{number}");
        create(&present, &name);
        let [later] = printed(&present, &after(&objects));
        assert_eq!(later["records"][0]["fields"]["name"], name);
    }
}

#[test]
#[ignore = "tier 2"]
fn a_replay_of_a_deleted_topic_has_the_records_of_a_live_watch() {
    let mut cluster = start(1);
    let addr = cluster.node(1).http;
    let mut watched = Vec::new();
    for _ in 0..3 {
        let topic = json!({ "name": "t", "configs": { "retention.ms": "1" } });
        let topic = Request::post("/create_topic", &topic).ask(addr).expect(201);
        let uuid = topic["fields"]["topicUUID"].as_str().expect("a UUID").to_owned();
        let mut stream = Stream::open(addr, &format!("/watch/0?topicUUID={uuid}"), "");
        let mut live = vec![stream.next_batch()];
        let configs = json!([{ "name": "retention.ms", "operation": "SET", "value": "2" }]);
        let alter = json!({ "resourceType": "TOPIC", "resourceName": "t", "configs": configs });
        for request in
            [Request::post("/alter_configs", &alter), Request::new("DELETE", "/delete_topic/t")]
        {
            request.ask(addr).expect(200);
            live.push(stream.next_batch());
        }
        watched.push((uuid, live));
    }
    cluster.kill(1);
    cluster.restart(1);
    cluster.wait_until_ready(1);
    for (number, (uuid, live)) in watched.iter().enumerate() {
        let mut replay = Stream::open(addr, &format!("/watch/0?topicUUID={uuid}"), "");
        assert_eq!([(); 3].map(|()| replay.next_batch()), live[..]);
        if number == 0 {
            assert_eq!(replay.next().name, "progress", "later topics have their own configs");
        }
        let flags =
            format!("--topic-uuid={uuid} --kinds=ConfigRecord --from={}", live[1]["offset"]);
        assert_eq!(printed::<1>(&cluster, &flags)[0]["records"], live[1]["records"]);
    }
}

#[test]
#[ignore = "tier 2"]
fn streams_tell_proxies_not_to_buffer() {
    let cluster = start(1);
    for path in ["/watch/0", "/cluster/watch"] {
        let head = Stream::open(cluster.node(1).http, path, "").head;
        assert!(head.contains("x-accel-buffering: no"), "{head}");
    }
}
