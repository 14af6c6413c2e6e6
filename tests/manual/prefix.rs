//! `docs/service/openapi.md`: the description of a service, and its routes under a prefix.

use std::process::Command;

use serde_json::{Value, json};
use yakt::Remote;
use yakt::access::Secret;
use yakt::env::TokioEnv;
use yakt::remote::{ClientError, Credentials};
use yakt::transport::TlsOptions;

use self::sums::{Add, Sums};
use super::client::{Request, Response};
use super::cluster::{Cluster, PATIENCE, Process, voters, wait_for};
use super::{PROGRAMS, blocks, busy_disk, program, run, scratch, shell};

mod sums {
    include!(concat!(env!("OUT_DIR"), "/sums/src/lib.rs"));
}

const PAGE: &str = include_str!("../../docs/service/openapi.md");

const ADMIN: &str = "the-admin-token-of-the-tests-of-a-prefix";

/// Nodes with `--auth`, whose routes are under `/sums`.
struct Nested(Cluster);

impl Nested {
    fn plan(size: u64) -> Self {
        let cluster = Cluster::plan(PROGRAMS.as_ref(), scratch(), size);
        std::fs::write(cluster.directory.path().join("token"), ADMIN).unwrap();
        Self(cluster)
    }

    fn start(size: u64) -> Self {
        let mut nested = Self::plan(size);
        (1..=size).for_each(|id| nested.start_node(id, &[]));
        for id in 1..=size {
            wait_for("all nodes are ready voters", || {
                (nested.0.node(id).status("/sums/readyz") == 200).then_some(())?;
                (voters(&nested.cluster(id)).len() as u64 == size).then_some(())
            });
        }
        nested
    }

    fn start_node(&mut self, id: u64, flags: &[&str]) {
        let mut server = program("sums_server", &self.0.directory);
        server.args(self.0.command(id).get_args().skip(1));
        self.0.run_as_is(id, server.args(["--auth", "--admin-token-file", "token"]).args(flags));
    }

    fn addr(&self, id: u64) -> String {
        format!("{}/sums", self.0.node(id).http)
    }

    fn ask(&self, id: u64, token: &str, request: Request) -> Response {
        request.header("Authorization", &format!("Bearer {token}")).ask(self.0.node(id).http)
    }

    fn cluster(&self, id: u64) -> Value {
        self.ask(id, ADMIN, Request::get("/sums/cluster")).expect(200)
    }

    /// The service's program, as an admin who knows only node `id`.
    fn program(&self, id: u64) -> Command {
        let mut command = program("sums", &self.0.directory);
        command.env("YAKT_ADDR", self.addr(id)).env("YAKT_TOKEN", ADMIN);
        command
    }

    /// Checks the exit code of a command, and that its output contains `part`.
    #[track_caller]
    fn expect(&self, id: u64, args: &str, code: i32, part: &str) -> String {
        let output = busy_disk::output(self.program(id).args(args.split(' ')));
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && said.contains(part), "{args}: {said}");
        said
    }

    fn token(&self, role: &str) -> String {
        let said = self.expect(1, &format!("tokens create {role} --role {role}"), 0, "yakt_");
        said.split_whitespace().find(|word| word.starts_with("yakt_")).unwrap().to_owned()
    }
}

fn add(amount: u64) -> Add {
    Add { name: "a".to_owned(), amount }
}

fn remote(addr: String, token: &str, tls: Option<TlsOptions>) -> Remote<Sums> {
    let credentials = Credentials::new(&TokioEnv, Some(Secret::new(token.to_owned())), tls);
    Remote::new([addr]).with_credentials(credentials.unwrap()).with_limit(PATIENCE)
}

fn assert_references_lead_somewhere(value: &Value, document: &Value) {
    if let Some(reference) = value["$ref"].as_str() {
        assert!(document.pointer(&reference[1..]).is_some(), "{reference} is nothing");
    }
    let fields = value.as_object().into_iter().flat_map(|object| object.values());
    for part in fields.chain(value.as_array().into_iter().flatten()) {
        assert_references_lead_somewhere(part, document);
    }
}

#[test]
fn only_a_program_that_asks_for_it_describes_its_api() {
    let started = |name| {
        let mut cluster = Cluster::plan(PROGRAMS.as_ref(), scratch(), 1);
        let mut node = cluster.command(1);
        node.env("PROGRAM", name);
        cluster.run(1, node);
        cluster.wait_until_ready(1);
        cluster
    };
    assert_eq!(started("tally").node(1).status("/openapi.json"), 404);

    let cluster = started("sums");
    let http = cluster.node(1).http;
    assert_eq!(cluster.node(1).status("/docs"), 200);
    let document = Request::get("/openapi.json").ask(http).expect(200);
    assert_eq!([&document["info"]["title"], &document["servers"][0]["url"]], ["Sums", "/"]);
    assert_references_lead_somewhere(&document, &document);
    let propose = &document["paths"]["/propose"]["post"];
    let command = &propose["requestBody"]["content"]["application/json"]["schema"]["$ref"];
    assert_eq!(command, "#/components/schemas/Add");
    assert_eq!(document["components"]["schemas"]["Add"]["required"], json!(["name", "amount"]));
    assert!(propose["responses"]["504"]["description"].to_string().contains("outcome_unknown"));
    // No path takes PATCH, and the refusal lists the methods that the path takes.
    for (path, item) in document["paths"].as_object().unwrap() {
        if path != "/metrics" {
            let answer = Request::new("PATCH", &path.replace(['{', '}'], "")).ask(http);
            assert_eq!(answer.expect(405)["code"], "method_not_allowed");
            let allow = answer.header("allow").unwrap().to_lowercase();
            let mut allowed: Vec<_> = allow.split(',').filter(|it| *it != "head").collect();
            allowed.sort_unstable();
            assert!(item.as_object().unwrap().keys().eq(allowed), "{path}: {allow}");
        }
    }
}

#[test]
fn routes_keep_their_roles_under_a_prefix() {
    let nested = Nested::start(1);
    let (reader, writer) = (nested.token("read"), nested.token("write"));
    let http = nested.0.node(1).http;
    let document = Request::get("/sums/openapi.json").ask(http).expect(200);
    assert_eq!(document["servers"][0]["url"], "/sums");
    // Each described role is the one that the node asks for. No request has a legal body, and the
    // answer of `/cluster/watch` would never end.
    let paths = document["paths"].as_object().unwrap().iter();
    for (path, item) in paths.filter(|(path, _)| *path != "/cluster/watch") {
        for (method, operation) in item.as_object().unwrap() {
            let method = method.to_uppercase();
            let request = Request::new(&method, &format!("/sums{}", path.replace(['{', '}'], "")));
            let role = operation["x-role"].as_str().unwrap();
            assert_eq!(request.ask(http).status == 401, role != "none", "{path}");
            assert_eq!(nested.ask(1, &writer, request).status == 403, role == "admin", "{path}");
        }
    }

    let propose = Request::post("/sums/propose", &json!(add(2))).key("k");
    nested.ask(1, &reader, propose.clone()).expect(403);
    for _ in 0..2 {
        assert_eq!(nested.ask(1, &writer, propose.clone()).expect(200), 2);
    }
    assert_eq!(nested.ask(1, &reader, Request::post("/sums/query", &json!("a"))).expect(200), 2);
    let metrics = nested.ask(1, &reader, Request::get("/sums/metrics")).text();
    assert!(metrics.contains(r#"route="/readyz""#) && !metrics.contains("/sums"), "{metrics}");

    let detail = |token, path, status| {
        nested.ask(1, token, Request::get(path)).expect(status)["detail"].to_string()
    };
    assert!(detail(&writer, "/sums/propose", 405).contains("/sums/propose"));
    assert!(detail(ADMIN, "/sums/add", 404).contains("/follow, under /sums"));
    assert!(detail(&writer, "/cluster", 403).contains("prefix"));
    for path in ["/readyz", "/other/readyz", "/sums/other/readyz"] {
        assert_eq!(nested.0.node(1).status(path), 401, "{path}");
    }
    for command in ["status", "health --ready"] {
        nested.expect(1, &format!("{command} {http}"), 1, "prefix");
    }

    assert_eq!(Request::get("/sums/").ask(http).header("location"), Some("/sums"));
    let console = Request::get("/sums").ask(http).text();
    let files: Vec<_> = console.split('"').filter(|text| text.contains("console/")).collect();
    assert!(!files.is_empty() && files.iter().all(|file| nested.0.node(1).status(file) == 200));
}

#[test]
fn the_calls_of_the_page_answer_as_it_shows() {
    let nested = Nested::start(1);
    assert_eq!(blocks::marks(PAGE), ["ci: generated-client", "test: calls"]);
    for line in shell::lines(&blocks::test(PAGE, "calls"), 5010, &nested.0.ports) {
        let output = nested.program(1).args(line.after("cargo run -q --")).output().unwrap();
        line.assert_prints(&String::from_utf8([output.stdout, output.stderr].concat()).unwrap());
    }
}

#[tokio::test]
async fn clients_with_a_prefix_outlive_the_only_node_that_they_were_given() {
    let mut nested = Nested::start(3);
    let leader = wait_for("a leader", || nested.cluster(1)["leader"].as_u64());
    let (other, writer) = (leader % 3 + 1, nested.token("write"));
    wait_for("health has asked every node", || {
        let (code, said) = run(&mut nested.program(other), "health");
        (code == 0 && !said.contains("does not answer")).then_some(())
    });

    let client = remote(format!("http://{}/", nested.addr(leader)), &writer, None);
    assert_eq!(client.propose_with_key(&add(2), "k").await, Ok(2));
    let log = nested.0.directory.path().join("follow.log");
    let follower = Process::start(nested.program(leader).args(["query", "a", "--follow"]), &log);
    wait_for("the first answer", || (follower.log() == "2\n").then_some(()));

    nested.0.kill(leader);
    assert_eq!(client.propose(&add(3)).await, Ok(5));
    assert_eq!(client.propose_with_key(&add(2), "k").await, Ok(2));
    wait_for("the second answer", || (follower.log() == "2\n5\n").then_some(()));
    nested.expect(other, "status", 0, "DOWN");
    nested.expect(other, "health", 1, &format!("node {leader}: DOWN"));
    let both = format!("--addr {},{}", nested.addr(leader), nested.addr(other));
    nested.expect(leader, &format!("backup sums.backup {both}"), 0, "wrote sums.backup");
    nested.expect(leader, &format!("tokens list {both}"), 0, "write");

    // `recover` must notice the running members, whether or not it knows their prefix.
    let recover = format!("recover --yes node-{leader}");
    nested.expect(other, &recover, 1, "nothing was changed");
    let plain = format!("{recover} --addr {}", nested.0.node(other).http);
    nested.expect(other, &plain, 1, "with its prefix in --addr");
    nested.expect(other, &format!("remove --node {leader}"), 0, "is removed");
}

#[tokio::test]
async fn an_address_with_https_and_a_prefix_needs_certificates() {
    let mut nested = Nested::plan(1);
    nested.expect(1, "cert ca", 0, "ca.pem");
    nested.expect(1, "cert node one --host 127.0.0.1", 0, "one.pem");
    nested.start_node(1, &["--tls-ca", "ca.pem", "--tls-cert", "one.pem"]);
    let url = format!("https://{}/", nested.addr(1));
    let ready = format!("health --ready --tls-ca ca.pem --addr {url}");
    wait_for("the node is ready", || (run(&mut nested.program(1), &ready).0 == 0).then_some(()));

    let ca = nested.0.directory.path().join("ca.pem");
    let tls = TlsOptions::from_files(ca, Vec::new(), None);
    assert_eq!(remote(url.clone(), ADMIN, Some(tls)).propose(&add(2)).await, Ok(2));
    let plain = remote(url, ADMIN, None);
    assert!(matches!(plain.propose(&add(2)).await, Err(ClientError::InvalidRequest(_))));
    assert!(plain.backup(|_, _| {}).await.unwrap_err().to_string().contains("needs credentials"));
}
