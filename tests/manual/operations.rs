//! The commands of a service's program, on real processes.

use std::os::unix::process::CommandExt;
use std::process::Command;

use super::cluster::{Process, wait_for};
use super::scratch::{Directory, Ports};
use super::{busy_disk, program, scratch};

const ADD: &str = r#"propose '{"Add": {"name": "007", "amount": 2}}'"#;

/// A folder in which a user runs programs. Its nodes have the default data directories.
struct Site {
    directory: Directory,
    ports: Ports,
    variables: Vec<(&'static str, String)>,
}

impl Site {
    fn new() -> Self {
        let ports = Ports::new();
        let variables = vec![("YAKT_ADDR", ports.http(1).to_string())];
        Self { directory: Directory::new(scratch()), ports, variables }
    }

    /// The first word of `line` names the program.
    fn command(&self, line: &str) -> Command {
        let words = shlex::split(line).expect("a command");
        let mut command = program(&words[0], &self.directory);
        command.arg0(&words[0]).args(&words[1..]).envs(self.variables.clone());
        command
    }

    /// Checks the exit code of `line`, and that its output contains `part`. Returns the output.
    #[track_caller]
    fn expect(&self, line: &str, code: i32, part: &str) -> String {
        let output = busy_disk::output(&mut self.command(line));
        let said = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        assert!(
            output.status.code() == Some(code) && said.contains(part),
            "{line}: {}\n{said}",
            output.status
        );
        for word in ["broker", "topic", "kafka", "metadata", "`yakt ", "yakt: "] {
            assert!(!said.to_lowercase().contains(word), "{line} says {word}:\n{said}");
        }
        said
    }

    #[track_caller]
    fn prints(&self, line: &str, answer: &str) {
        assert_eq!(self.expect(line, 0, "").trim_end(), answer, "{line}");
    }

    /// Waits until `line` succeeds. Nodes need time to start, to catch up and to elect a leader.
    fn succeeds_soon(&self, line: &str) {
        wait_for(line, || self.command(line).output().ok().filter(|it| it.status.success()));
    }

    fn start(&self, line: &str, log: &str) -> Process {
        Process::start(&mut self.command(line), &self.directory.path().join(log))
    }

    fn node(&self, id: u64, flags: &str) -> Process {
        let line = format!("tally node -i {id} -a {} {flags}", self.ports.raft(id));
        let node = self.start(&format!("{line} --stop-with-stdin"), &format!("{id}.log"));
        self.succeeds_soon(&format!("tally health --ready {}", self.ports.http(id)));
        node
    }
}

fn wait_for_text(process: &mut Process, text: &str) {
    wait_for(text, || {
        assert_eq!(process.ended(), None, "{}", process.log());
        process.log().contains(text).then_some(())
    });
}

fn stop(mut process: Process) {
    process.terminate();
    assert!(process.wait().success(), "{}", process.log());
}

#[test]
fn help_and_hints_name_only_the_service() {
    let site = Site::new();
    let (mut open, mut pages) = (vec!["tally".to_owned()], 0);
    while let Some(line) = open.pop() {
        let help = site.expect(&format!("{line} --help"), 0, &format!("Usage: {line}"));
        let rows = help.lines().skip_while(|row| *row != "Commands:").skip(1);
        let names = rows.map_while(|row| row.split_whitespace().next());
        open.extend(names.filter(|name| *name != "help").map(|name| format!("{line} {name}")));
        pages += 1;
    }
    assert!(pages > 25, "{pages}");
    site.expect("tally --version", 0, "tally on YAKt");
    site.expect("tally completions zsh", 0, "#compdef tally");
    site.expect("tally config -i 7 -a 127.0.0.1:1", 0, "yakt-data/node-7");
    site.expect("tally status", 1, "tally: no node served");
    site.expect("tally restore .", 1, "`tally recover`");
    site.expect("tally cert client ann --role read", 1, "`tally cert ca`");
    site.expect("tally cert ca", 0, "wrote ca.pem");
    site.expect("tally cert client ann", 2, "--role");
    site.expect("tally tokens create ann --role root", 2, "read, write or admin");
    std::fs::write(site.directory.path().join("short"), "a").expect("a file");
    let config = "tally config -i 1 -a 127.0.0.1:1 --auth --admin-token-file short";
    site.expect(config, 2, "`tally tokens random`");
}

#[test]
fn calls_take_json_as_people_type_it() {
    let site = Site::new();
    let _node = site.node(1, "");
    let mut follower = site.start("tally query 007 --follow", "follow.log");
    wait_for_text(&mut follower, "null\n");
    site.prints(&format!("tally {ADD} --key k"), "2");
    site.prints(&format!("tally {ADD} --key k"), "2");
    site.expect("tally propose Clear --key k", 1, "idempotency");
    wait_for_text(&mut follower, "null\n2\n");
    stop(follower);
    site.prints(r#"tally query '"007"' --stale"#, "2");
    site.prints("tally query 7", "null");

    let input = site.directory.path().join("input");
    std::fs::write(&input, "\u{feff}007\r\n").expect("a file");
    let piped =
        site.command("tally query -").stdin(std::fs::File::open(input).expect("a file")).output();
    assert_eq!(piped.expect("the program").stdout, b"2\n");
    site.expect("tally query -", 2, "standard input is empty");
    site.expect("tally query", 2, "give a query");
    site.expect("tally propose Claer", 2, "Clear");
    site.expect(r#"tally propose '{"Add": {"name": "a"}}'"#, 2, "amount");
    let noted = r#"tally propose '{"Add": {"name": "a", "amount": 1, "why": 1}}'"#;
    site.expect(noted, 0, r#""why" is ignored"#);
    site.prints("tally propose Clear", "0");
    site.prints("tally query 007", "null");
}

#[test]
fn a_secured_cluster_serves_general_and_own_commands() {
    let mut site = Site::new();
    let line = format!("tally up --secure --nodes 3 --port {}", site.ports.first());
    let mut up = site.start(&line, "up.log");
    wait_for_text(&mut up, "leader: node");
    site.expect("tally query a", 1, "--tls-ca");
    site.variables.push(("YAKT_TLS_CA", "yakt-data/tls/ca.pem".to_owned()));
    site.expect("extended count --token a", 1, "--token-file");
    site.variables.push(("YAKT_TOKEN_FILE", "yakt-data/tls/admin.token".to_owned()));
    site.succeeds_soon("tally health");

    let reader = site.expect("tally tokens create reader --role read", 0, "yakt_");
    site.prints("extended count --token a", "1");
    site.expect(&format!("extended count --token a --remote-token {reader}"), 1, "forbidden");
    site.prints(&format!("extended config a --token {reader}"), "1");
    site.expect("extended config b", 1, "abacus: it was never counted");
    site.expect("extended --version", 0, "abacus 1.2.3 on YAKt");
    site.expect("extended --help", 0, "Sums by name\n\nUsage: abacus");
    site.expect("tally tokens revoke reader", 0, "revoked");
    site.expect("tally upgrade", 0, "the cluster already has");

    site.succeeds_soon("tally transfer --node 2");
    site.succeeds_soon("tally remove --node 3");
    wait_for_text(&mut up, "node 3 ended: it was removed");
    stop(up);
    let log = std::fs::read_to_string(site.directory.path().join("yakt-data/node-3.log"));
    assert!(log.expect("a log").contains("tally: node 3 was removed"));
}

#[test]
fn a_non_voter_is_healthy_and_can_be_promoted() {
    let site = Site::new();
    let flags = format!("--non-voter -e {}", site.ports.raft(1));
    let (_first, second) = (site.node(1, ""), site.node(2, &flags));
    site.succeeds_soon("tally health");
    site.expect("tally status", 0, "non-voter");
    stop(second);
    wait_for("a warning", || {
        site.expect("tally health", 0, "healthy").find("warning: the non-voter 2")
    });
    let second = site.node(2, &flags);
    site.succeeds_soon("tally promote --node 2 --dry-run");
    site.expect("tally status", 0, "non-voter");
    site.succeeds_soon("tally promote --node 2");
    assert!(!site.expect("tally status", 0, "follower").contains("non-voter"));
    stop(second);
    site.expect("tally health", 1, "NOT HEALTHY");
}

#[test]
fn only_its_own_service_uses_a_cluster_a_backup_or_a_directory() {
    let site = Site::new();
    let node = site.node(1, "");
    site.prints(&format!("tally {ADD}"), "2");
    site.expect("tally backup file", 0, "wrote file");
    for line in ["backup file --force", "health", "upgrade", "tokens list", "propose Expire"] {
        site.expect(&format!("example {line}"), 1, r#"runs the service "tally""#);
    }
    site.prints(&format!("tally {ADD}"), "4");
    let note = site.directory.path().join("yakt-data/node-1/yakt.service");
    wait_for("the note of the service", || note.exists().then_some(()));
    stop(node);

    // The bytes of `Add` are a valid command of the other service.
    let refusal = r#"belongs to the service "tally""#;
    site.expect(&format!("example node -i 1 -a {}", site.ports.raft(1)), 5, refusal);
    site.expect(&format!("example up --port {}", site.ports.first()), 5, refusal);
    site.expect("example recover --yes yakt-data/node-1", 5, refusal);
    site.expect("example restore file --data restored", 1, "nothing was changed");
    assert!(!site.directory.path().join("restored").exists());

    site.expect("tally inspect file", 0, "state: readable");
    site.expect("tally inspect yakt-data/node-1", 0, "directory of node 1");
    site.expect("extended recover --yes yakt-data/node-1", 0, "now the only voter");
    site.expect("tally restore file --data restored", 1, "issues ids and counters again");
    assert!(!site.directory.path().join("restored").exists());
    site.expect("tally restore file --data restored --yes", 0, "`tally node -i 1");
    for (flags, sum) in [("", "4"), ("--data restored", "2")] {
        let node = site.node(1, flags);
        site.prints("tally query 007", sum);
        stop(node);
    }
}

#[test]
fn a_report_has_the_state_only_on_request() {
    let site = Site::new();
    let _node = site.node(1, "");
    site.prints(r#"tally propose '{"Add": {"name": "PLANTED", "amount": 2}}' --key PRIVATE"#, "2");
    let read = |name| std::fs::read_to_string(site.directory.path().join(name)).expect("a report");
    site.expect("tally report", 0, "--with-state adds them");
    let plain: serde_json::Value = serde_json::from_str(&read("report.json")).expect("JSON");
    assert!(plain["data"].is_null() && plain["nodes"][0]["report"]["events"][0].is_object());
    assert!(!read("report.json").contains("PLANTED"));

    site.expect("tally report whole.json --with-state", 0, "WITH EVERY SECRET");
    assert!(read("whole.json").contains("PLANTED") && !read("whole.json").contains("PRIVATE"));
}
