//! Effects, callers and events: `examples/ledger` on real processes, and in the simulator.
//!
//! The variable `YAKT_LEDGER` may name the example's own program, for the tests with `example` in
//! their names.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use yakt::Remote;
use yakt::access::AccessRole;
use yakt::app::EventPosition;
use yakt::http::access::Principal;
use yakt::http::idempotency::Keyed;
use yakt::machine::IdempotencyKey;

use super::client::Request;
use super::cluster::{Cluster, Process, voters, wait_for};
use super::payment_service::{Command as Order, Ledger};
use super::scratch::{Directory, Ports};
use super::{PROGRAMS, blocks, busy_disk, scratch, shell};

include!(concat!(env!("OUT_DIR"), "/ledger/simulation.rs"));

const EFFECTS: &str = include_str!("../../docs/service/effects.md");
const CALLERS: &str = include_str!("../../docs/service/callers.md");
const EVENTS: &str = include_str!("../../docs/service/events.md");

const EXAMPLE: &str = concat!(
    include_str!("../../examples/ledger/src/lib.rs"),
    include_str!("../../examples/ledger/src/main.rs")
);

const ADMIN: &str = "the-admin-token-of-the-tests-of-a-ledger";

/// One request at the webhook.
#[derive(Clone, Debug)]
struct Hit {
    path: String,
    key: String,
    payment: Value,
    is_accepted: bool,
}

/// An HTTP server. `accepts` gets the number of earlier requests.
#[derive(Clone)]
pub(crate) struct Webhook {
    pub(crate) addr: SocketAddr,
    hits: Arc<Mutex<Vec<Hit>>>,
    accepts: Arc<Mutex<fn(usize) -> bool>>,
}

impl Webhook {
    pub(crate) fn start(accepts: fn(usize) -> bool) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (addr, accepts) = (listener.local_addr().unwrap(), Arc::new(Mutex::new(accepts)));
        let webhook = Self { addr, hits: Arc::default(), accepts };
        let served = webhook.clone();
        // A killed node leaves half a request.
        std::thread::spawn(move || {
            listener.incoming().for_each(|it| _ = served.answer(it.unwrap()))
        });
        webhook
    }

    fn answer(&self, mut stream: TcpStream) -> Option<()> {
        let mut reader = BufReader::new(&stream);
        let lines = reader.by_ref().lines().map_while(Result::ok);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        let header = |name| {
            head.iter().find_map(|it| Some(it.to_lowercase().strip_prefix(name)?.to_owned()))
        };
        let mut body = vec![0; header("content-length: ")?.parse().ok()?];
        reader.read_exact(&mut body).ok()?;
        let mut hits = self.hits.lock().unwrap();
        let is_accepted = self.accepts.lock().unwrap()(hits.len());
        let (path, key) = (head[0].split(' ').nth(1)?.to_owned(), header("idempotency-key: ")?);
        hits.push(Hit { path, key, payment: serde_json::from_slice(&body).ok()?, is_accepted });
        let status = if is_accepted { "200 OK" } else { "503 Service Unavailable" };
        write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").ok()
    }

    fn hits(&self) -> Vec<Hit> {
        self.hits.lock().unwrap().clone()
    }

    fn set(&self, accepts: fn(usize) -> bool) {
        *self.accepts.lock().unwrap() = accepts;
    }

    /// Waits until the payment `id` is accepted, and returns its key.
    pub(crate) fn wait_for(&self, id: u64) -> String {
        let is_it = |hit: &Hit| hit.is_accepted && hit.payment["id"] == id;
        wait_for(&format!("the webhook gets payment {id}"), || self.hits().into_iter().find(is_it))
            .key
    }
}

fn binary() -> PathBuf {
    std::env::var_os("YAKT_LEDGER").map_or(PROGRAMS.into(), PathBuf::from)
}

fn ledger(directory: &Directory) -> Command {
    let mut command = Command::new(binary());
    command.env("PROGRAM", "payments").env_remove("BUG").current_dir(directory.path());
    command
}

fn said(command: &mut Command) -> (bool, String) {
    let output = busy_disk::output(command);
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// A cluster, each of whose nodes calls the webhook under its own path.
struct Bank {
    cluster: Cluster,
    webhook: Webhook,
}

impl Bank {
    fn plan(size: u64, accepts: fn(usize) -> bool) -> Self {
        Self {
            cluster: Cluster::plan(&binary(), scratch(), size),
            webhook: Webhook::start(accepts),
        }
    }

    fn start(size: u64, accepts: fn(usize) -> bool) -> Self {
        let mut bank = Self::plan(size, accepts);
        (1..=size).for_each(|id| bank.run(id, ""));
        bank.cluster.wait_until_whole();
        bank
    }

    fn run(&mut self, id: u64, bug: &str) {
        let mut node = self.cluster.command(id);
        node.env("PROGRAM", "payments").env("BUG", bug).current_dir(self.cluster.directory.path());
        node.env("YAKT_NODE_WEBHOOK", format!("http://{}/{id}", self.webhook.addr));
        self.cluster.run(id, node);
    }

    fn remote(&self) -> Remote<Ledger> {
        let addrs = self.cluster.addrs().into_iter().map(|addr| addr.to_string());
        Remote::new(addrs).with_limit(Duration::from_mins(1))
    }

    /// Runs the program, and checks its success and a part of its output.
    #[track_caller]
    fn expect(&self, line: &str, succeeds: bool, part: &str) -> String {
        let (has_succeeded, text) = self.ask(line);
        assert!(has_succeeded == succeeds && text.contains(part), "{line}: {text}");
        text
    }

    fn ask(&self, line: &str) -> (bool, String) {
        let mut command = ledger(&self.cluster.directory);
        command.env("YAKT_ADDR", self.cluster.node(1).http.to_string());
        said(command.args(shlex::split(line).unwrap()))
    }

    fn propose(&self, command: &Value) -> u64 {
        self.expect(&format!("propose '{command}'"), true, "").trim().parse().unwrap()
    }

    /// The status and the code of a stream after `position`, which must be refused.
    fn refusal(&self, position: &str) -> (u16, Value) {
        let answer =
            Request::get(&format!("/events?after={position}")).ask(self.cluster.node(1).http);
        (answer.status, answer.json()["code"].clone())
    }
}

fn pay(from: u64, to: u64, amount: u64) -> Value {
    json!({ "Pay": { "from": from, "to": to, "amount": amount, "delay_seconds": 0 } })
}

#[test]
fn the_ledger_is_short_and_the_pages_quote_it() {
    assert!(EXAMPLE.lines().count() <= 200);
    let squeezed = |text: &str| text.split_whitespace().collect::<String>();
    for page in [EFFECTS, CALLERS, EVENTS] {
        let quotes: Vec<_> = page.split("```rust").skip(1).collect();
        assert!(!quotes.is_empty());
        for quote in quotes.into_iter().map(|rest| rest.split("```").next().unwrap()) {
            assert!(squeezed(EXAMPLE).contains(&squeezed(quote)), "{quote}");
        }
    }
}

#[test]
fn the_example_answers_as_its_pages_show() {
    let (ports, directory, webhook) =
        (Ports::new(), Directory::new(scratch()), Webhook::start(|_| true));
    let lines = |page, name| {
        let block = blocks::test(page, name).replace("127.0.0.1:8080", &webhook.addr.to_string());
        shell::lines(&block, 5010, &ports)
    };
    let mut up = ledger(&directory);
    up.args(lines(EFFECTS, "up")[0].after("cargo run --"));
    up.args(["--port", &ports.first().to_string()]);
    let mut up = Process::start(&mut up, &directory.path().join("up.log"));
    wait_for("five voters", || {
        (voters(&Request::get("/cluster").send(ports.http(5)).ok()?.json()).len() == 5)
            .then_some(())
    });
    let command = |line: &shell::Line| {
        let mut command = ledger(&directory);
        command.env("YAKT_ADDR", ports.http(1).to_string()).args(line.after("cargo run -q --"));
        command
    };
    lines(EFFECTS, "calls").iter().for_each(|line| line.assert_prints(&said(&mut command(line)).1));
    webhook.wait_for(3);
    assert_eq!(webhook.hits()[0].payment, json!({ "id": 3, "from": 1, "to": 2, "amount": 30 }));

    let line = &lines(EVENTS, "events")[0];
    let mut events = Process::start(&mut command(line), &directory.path().join("events.log"));
    line.assert_prints(&wait_for("an event", || {
        Some(events.log()).filter(|it| it.ends_with('\n'))
    }));
    for process in [&mut events, &mut up] {
        process.terminate();
        assert!(process.wait().success(), "{}", process.log());
    }
    let (succeeds, text) = said(ledger(&directory).args(["node", "-i", "1", "-a", "127.0.0.1:1"]));
    assert!(!succeeds && text.contains("--webhook"), "{text}");
}

#[tokio::test]
async fn the_example_delivers_every_payment_through_leader_kills() {
    let mut bank = Bank::start(5, |earlier| earlier % 4 != 0);
    let (remote, mut ids) = (bank.remote(), Vec::new());
    let mut events = remote.events(Some(EventPosition::START));
    let account = remote.propose(&Order::Open).await.unwrap().unwrap();
    let mut killed = None;
    for _ in 0..4 {
        let first = ids.len();
        for amount in 0..50 {
            let order =
                Order::Pay { from: account, to: account, amount: amount % 2, delay_seconds: 0 };
            ids.push(remote.propose(&order).await.unwrap().unwrap());
        }
        // The stream is open at each kill, and has unread events.
        assert_eq!(events.next().await.unwrap().1.id, ids[first / 50]);
        let leader = bank.cluster.leader();
        bank.cluster.kill(leader);
        // A leader that returned immediately could win again, so each one misses 50 payments.
        if let Some(earlier) = killed.replace(leader) {
            bank.run(earlier, "");
        }
    }
    bank.run(killed.unwrap(), "");
    for (number, id) in (1..).zip(&ids).skip(4) {
        let (position, payment) = events.next().await.unwrap();
        assert_eq!((position.number(), payment.id), (number, *id));
    }
    let keys: BTreeMap<_, _> = ids.iter().map(|id| (bank.webhook.wait_for(*id), *id)).collect();
    let hits = bank.webhook.hits();
    assert_eq!(keys.len(), ids.len());
    assert!(hits.iter().all(|hit| hit.payment["id"] == keys[&hit.key]));
    assert!(hits.iter().map(|hit| &hit.path).collect::<BTreeSet<_>>().len() > 1);
    wait_for("an empty outbox", || {
        let metrics = Request::get("/metrics").send(bank.cluster.node(1).http).ok()?.text();
        metrics.contains("\nyakt_effects_pending 0\n").then_some(())
    });
}

#[test]
fn in_the_example_only_owners_pay_and_each_has_its_own_keys() {
    let mut bank = Bank::plan(1, |_| true);
    std::fs::write(bank.cluster.directory.path().join("token"), ADMIN).unwrap();
    bank.cluster.flags = &["--auth", "--admin-token-file", "token"];
    bank.run(1, "");
    bank.cluster.wait_until_ready(1);
    let [alice, bob] = ["alice", "bob"].map(|name| {
        let line = format!("tokens create {name} --role write --token-file token");
        let text = bank.expect(&line, true, "yakt_");
        text.split_whitespace().find(|word| word.starts_with("yakt_")).unwrap().to_owned()
    });
    let send = |token: &str, request: Request| {
        let request = request.header("Authorization", &format!("Bearer {token}"));
        request.ask(bank.cluster.node(1).http).expect(200)
    };
    let open = || Request::post("/propose", &json!("Open")).key("first");
    assert_eq!([&alice, &bob, &alice].map(|token| send(token, open())), [1, 2, 1]);
    assert_eq!(send(&bob, open().header("yakt-retry-age", "1")), 2);

    let payment = || Request::post("/propose", &pay(1, 2, 30)).key("second");
    assert_eq!([&alice, &bob].map(|token| send(token, payment())), [json!(3), json!(null)]);
    bank.webhook.wait_for(3);
    let balance = |token| send(token, Request::post("/query", &json!(2)));
    assert_eq!([&bob, &alice].map(|it| balance(it)), [json!(130), json!(null)]);
    assert_eq!(Request::get("/events").ask(bank.cluster.node(1).http).status, 401);

    bank.cluster.terminate(1);
    let line = format!("inspect {} --log", bank.cluster.node(1).data.display());
    bank.expect(&line, true, r#"{"caller":"bob","command":"Open"}"#);
}

#[test]
fn a_writer_finishes_no_effect_and_sees_neither_events_nor_the_error_of_the_handler() {
    let mut bank = Bank::plan(1, |_| false);
    std::fs::write(bank.cluster.directory.path().join("token"), ADMIN).unwrap();
    bank.cluster.flags = &["--auth", "--admin-token-file", "token"];
    // Like a service without callers, it applies every command of a client.
    bank.run(1, "trusting");
    bank.cluster.wait_until_ready(1);
    let text = bank.expect("tokens create eve --role write --token-file token", true, "yakt_");
    let eve = text.split_whitespace().find(|word| word.starts_with("yakt_")).unwrap();
    for command in [json!("Open"), pay(1, 1, 5)] {
        bank.expect(&format!("propose '{command}' --token-file token"), true, "");
    }
    let health =
        |flag: &str| Some(bank.ask(&format!("health {flag}")).1).filter(|it| it.contains("stuck"));
    let error = "Service Unavailable";
    assert!(wait_for("a problem", || health("--token-file token")).contains(error));
    let hidden = health(&format!("--token {eve}")).unwrap();
    assert!(!hidden.contains(error), "{hidden}");

    let key = bank.webhook.hits()[0].key.clone();
    let result = json!({ "Reported": key[..key.len() - 17] });
    bank.expect(&format!("propose '{result}' --token {eve}"), false, "result of an effect");
    bank.expect(&format!("events --after 0-0 --token {eve}"), false, "`Events::may_see`");
    bank.webhook.set(|_| true);
    assert_eq!(bank.webhook.wait_for(2), key);
}

#[test]
fn other_routes_can_give_each_caller_its_own_keys() {
    let own = |name, key| {
        let body = Keyed { request: (), idempotency: IdempotencyKey::new(key, 7).ok() };
        body.per_caller(&Principal::simulated(name, AccessRole::Write)).idempotency
    };
    let long = "k".repeat(255);
    assert_eq!(own("alice", &long[..]).unwrap(), own("alice", &long).unwrap());
    assert_ne!(own("alice", "k").unwrap().key(), own("bob", "k").unwrap().key());
    assert_ne!(own("alice", "k").unwrap().key(), own("alice", "l").unwrap().key());
    assert_eq!((own("alice", "k").unwrap().fingerprint(), own("alice", "")), (7, None));
}

/// A node with its own `main`, which supports the formats up to `format`.
fn own_server(format: &str) -> Bank {
    let mut bank = start_own_server(format, &[]);
    bank.cluster.wait_until_ready(1);
    bank
}

fn start_own_server(format: &str, variables: &[(&str, &str)]) -> Bank {
    let mut bank = Bank::plan(1, |_| true);
    let (node, mut server) = (bank.cluster.node(1), ledger(&bank.cluster.directory));
    server.env("PROGRAM", "payment_server");
    server.args([node.raft.to_string(), node.http.to_string()]).arg(&node.data).arg(format);
    bank.cluster.run_as_is(1, server.envs(variables.iter().copied()));
    bank
}

#[test]
fn own_routes_beside_a_prefix_do_not_get_the_roles_of_the_library() {
    let bank = start_own_server("7", &[("NESTED", "1")]);
    let node = bank.cluster.node(1);
    wait_for("the node is ready", || (node.status("/ledger/readyz") == 200).then_some(()));
    assert_eq!(["/", "/docs", "/healthz"].map(|it| node.status(it)), [401; 3]);
    assert_eq!(["/ledger", "/ledger/healthz"].map(|it| node.status(it)), [200; 2]);
}

#[test]
fn an_own_route_passes_its_caller_on() {
    let bank = own_server("6");
    assert_eq!(Request::new("POST", "/open").ask(bank.cluster.node(1).http).expect(200), 1);
    bank.expect("query 1", true, "100");
}

#[test]
fn a_cluster_of_format_5_refuses_clients_until_its_upgrade() {
    let mut bank = own_server("5");
    bank.expect("propose Open", false, "needs format 6 for its caller");
    bank.cluster.kill(1);
    bank.run(1, "");
    bank.cluster.wait_until_ready(1);
    bank.expect("propose Open", false, "upgrade_needed");
    bank.expect("upgrade", true, "");
    assert_eq!(bank.propose(&json!("Open")), 1);
}

#[test]
fn health_names_a_stuck_effect_and_tools_do_not_run_it() {
    let mut bank = Bank::start(1, |_| false);
    bank.propose(&json!("Open"));
    bank.propose(&pay(1, 1, 5));
    let problem =
        wait_for("a problem", || Some(bank.ask("health").1).filter(|it| it.contains("stuck")));
    let key = bank.webhook.hits()[0].key.clone();
    assert!(["NOT HEALTHY", &key, "503"].iter().all(|it| problem.contains(it)), "{problem}");

    bank.expect("backup file", true, "");
    bank.cluster.terminate(1);
    let (hits, data) = (bank.webhook.hits().len(), bank.cluster.node(1).data.display().to_string());
    bank.webhook.set(|_| true);
    bank.expect(&format!("inspect {data} --state"), true, &key[..key.len() - 17]);
    for line in [format!("try {data}"), "inspect file".into(), "restore file --data copy".into()] {
        bank.expect(&line, true, "");
    }
    assert_eq!(bank.webhook.hits().len(), hits);

    bank.run(1, "");
    assert_eq!(bank.webhook.wait_for(2), key);
    wait_for("health", || bank.ask("health").0.then_some(()));
}

#[test]
fn health_names_a_program_that_lacks_its_handler() {
    let mut bank = Bank::plan(1, |_| true);
    bank.run(1, "idle");
    bank.cluster.wait_until_ready(1);
    bank.propose(&json!("Open"));
    bank.propose(&pay(1, 1, 5));
    wait_for("a problem", || bank.ask("health").1.find("call `Program::effects`"));
}

#[tokio::test]
async fn after_a_restore_no_key_and_no_position_names_something_else() {
    let mut bank = Bank::start(1, |_| false);
    bank.propose(&json!("Open"));
    let pending = bank.propose(&pay(1, 1, 5));
    let mut events = bank.remote().events(Some(EventPosition::START));
    let kept = events.next().await.unwrap().0;
    bank.expect("backup file", true, "");
    bank.webhook.set(|_| true);
    let lost_key = bank.webhook.wait_for(bank.propose(&pay(1, 1, 6)));
    let (pending_key, lost) = (bank.webhook.wait_for(pending), events.next().await.unwrap().0);

    bank.cluster.terminate(1);
    bank.webhook.hits.lock().unwrap().clear();
    let data = bank.cluster.node(1).data.clone();
    std::fs::remove_dir_all(&data).unwrap();
    bank.expect(&format!("restore file --data {}", data.display()), true, "harmless receiver");
    bank.run(1, "");
    assert_eq!(bank.webhook.wait_for(pending), pending_key);
    assert_eq!(bank.refusal(&lost.to_string()), (410, json!("other_history")));
    let id = bank.propose(&pay(1, 1, 6));
    assert_ne!(bank.webhook.wait_for(id), lost_key);
    let (position, payment) = bank.remote().events(Some(kept)).next().await.unwrap();
    assert_eq!((position.number(), payment.id), (lost.number(), id));
    assert_eq!(events.next().await.unwrap_err().code(), Some("other_history"));
    bank.expect(&format!("events --after {lost}"), false, "a restore has lost it");
    assert_eq!(bank.refusal("7"), (400, json!("invalid_query")));
}

#[test]
fn a_leader_that_differs_stops_running_effects() {
    let mut bank = Bank::plan(3, |_| false);
    (1..=3).for_each(|id| bank.run(id, if id == 1 { "richer" } else { "" }));
    bank.cluster.wait_until_whole();
    wait_for("node 1 leads", || bank.ask("transfer --node 1").0.then_some(()));
    bank.propose(&json!("Open"));
    bank.propose(&pay(1, 1, 5));
    let of_others = || bank.webhook.hits().iter().filter(|hit| hit.path != "/1").count();
    wait_for("a difference", || bank.cluster.node(1).log().contains("differs").then_some(()));
    wait_for("another leader's attempts", || (of_others() >= 4).then_some(()));
    let hits = bank.webhook.hits();
    assert!(hits[hits.len() - 3..].iter().all(|hit| hit.path != "/1"), "{hits:?}");
}

#[test]
fn the_simulation_finds_the_bugs_of_the_ledger() {
    for (bug, verdict) in [
        ("lost", "a lost effect"),
        ("unsent", "ledger.reported == ledger.events.position().number()` never holds"),
        ("twice", "a result that is applied twice"),
        ("late", "is broken as time passes"),
        ("forgetful", "is broken by a restore"),
        ("thief", "before.owns(caller, *from)"),
        ("nosy", "balance.is_none() || ledger.owns"),
    ] {
        let (directory, mut test) =
            (Directory::new(scratch()), Command::new(std::env::current_exe().unwrap()));
        // The test's own seeds, without the time for shrinking.
        let sweep = "-- sweep --scenario check --seeds 20 --stop-after-failures 1 --no-report";
        test.args(["--exact", "payments::tests::simulation"]).args(sweep.split(' '));
        test.current_dir(directory.path());
        let (succeeds, text) = said(test.env("BUG", bug));
        assert!(!succeeds && text.contains(verdict), "{bug}: {text}");
    }
}
