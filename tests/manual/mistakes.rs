//! `docs/operations/machine-bugs.md`: the mistakes of `ledger`, on real processes.

use std::ops::{Deref, DerefMut};

use serde_json::{Value, json};

use super::client::{Request, Response};
use super::cluster::{Cluster, wait_for};
use super::ledger::{Command, Ledger, Output};
use super::{PROGRAMS, blocks, program, run, scratch};

const PAGE: &str = include_str!("../../docs/operations/machine-bugs.md");

/// A value for each attribute that postcard cannot hold, and the words that must name it.
fn notes() -> [(Value, &'static str); 5] {
    [
        (json!({ "Fee": { "amount": 5 } }), "leaves out `Fee.fee`"),
        (json!({ "Tagged": { "type": "Gift" } }), "in `Tagged.0: Tagged`"),
        (json!({ "Untagged": 1 }), "in `Untagged.0: Untagged`"),
        (json!({ "Json": { "a": [1] } }), "in `Json.0: Value`"),
        (json!({ "Flat": { "a": 1 } }), "`flatten`"),
    ]
}

#[track_caller]
fn assert_says<T: PartialEq + std::fmt::Debug>(
    (code, text): (T, String),
    expected: T,
    words: &str,
) {
    assert!(code == expected && text.contains(words), "{code:?}: {text}");
}

fn said(answer: &Response) -> (u16, String) {
    (answer.status, answer.text())
}

struct Bank(Cluster);

impl Deref for Bank {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl DerefMut for Bank {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.0
    }
}

impl Bank {
    /// One node for each value of `BUG`, after a deposit of 100.
    fn open(bugs: &[&str]) -> Self {
        let mut bank = Self(Cluster::plan(PROGRAMS.as_ref(), scratch(), bugs.len() as u64));
        bank.flags = &["--heartbeat-interval", "200ms"];
        (1..).zip(bugs).for_each(|(id, bug)| bank.start(id, bug));
        bank.wait_until_whole();
        bank.propose(1, &json!({ "Deposit": 100 })).expect(200);
        bank
    }

    fn start(&mut self, id: u64, bug: &str) {
        if self.node(id).is_up() {
            assert!(self.terminate(id).success());
        }
        let mut node = self.command(id);
        node.env("PROGRAM", "ledger").env("BUG", bug);
        self.run(id, node);
    }

    fn start_empty(&mut self, id: u64, bug: &str) {
        std::fs::remove_dir_all(&self.node(id).data).unwrap();
        self.start(id, bug);
    }

    fn propose(&self, id: u64, command: &Value) -> Response {
        Request::post("/propose", command).ask(self.node(id).http)
    }

    fn snapshot(&self, id: u64) -> Response {
        Request::new("POST", "/cluster/snapshot").ask(self.node(id).http)
    }

    fn balance(&self, id: u64) -> Value {
        wait_for("a balance", || {
            let answer = Request::post("/query", &Value::Null).send(self.node(id).http).ok()?;
            (answer.status == 200).then(|| answer.json()[0].clone())
        })
    }

    fn assert_withholds(&self, id: u64) {
        let stale = Request::post("/query?consistency=stale", &Value::Null);
        for request in [
            stale,
            Request::get("/cluster/backup"),
            Request::post("/propose", &json!({ "Split": 1 })),
        ] {
            assert_says(said(&request.ask(self.node(id).http)), 503, "machine_fault");
        }
        assert_eq!(self.node(id).status("/readyz"), 503);
    }

    /// Waits for a problem of the node with `words`, and returns the text after them.
    fn problem(&self, id: u64, words: &str) -> String {
        wait_for(words, || {
            Some(self.node(id).cluster()?["problems"].to_string().split_once(words)?.1.to_owned())
        })
    }

    fn halt_index(&self, id: u64) -> u64 {
        self.problem(id, "panics at entry ").split(':').next().unwrap().parse().unwrap()
    }

    fn tool(&self, bug: &str, args: &str) -> (i32, String) {
        let mut tool = program("ledger", &self.directory);
        run(tool.env("BUG", bug).env("YAKT_ADDR", self.node(1).http.to_string()), args)
    }

    /// Runs a block of the page, in which the entry 812 stands for `index`. Returns the output.
    fn follow(&self, bug: &str, block: &str, index: u64) -> String {
        let lines = blocks::test(PAGE, block)
            .replace("812", &index.to_string())
            .replace("811", &index.saturating_sub(1).to_string());
        let mut shell = std::process::Command::new("sh");
        shell
            .args(["-ec", &format!("ledger() {{ \"$0\" \"$@\"; }}\n{lines}")])
            .current_dir(self.directory.path());
        shell
            .env("PROGRAM", "ledger")
            .env("BUG", bug)
            .env("YAKT_ADDR", self.node(1).http.to_string());
        let output = shell.arg(PROGRAMS).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

#[test]
fn hash_maps_stop_nobody() {
    let mut bank = Bank::open(&[""; 3]);
    let names: serde_json::Map<_, _> =
        (0..20).map(|it| (it.to_string(), json!([1, 2, 3, it]))).collect();
    let request = Request::post("/propose", &json!({ "Names": names })).key("k");
    (1..=3).for_each(|id| drop(request.ask(bank.node(id).http).expect(200)));
    assert_eq!(bank.snapshot(1).status, 204);
    wait_for("a warning", || {
        bank.node(1).log().contains("must not depend on its order").then_some(())
    });
    (1..=3).for_each(|id| bank.start(id, ""));
    bank.wait_until_whole();
    // A checkpoint follows within 15 s, and a comparison within 5 s more.
    std::thread::sleep(std::time::Duration::from_secs(22));
    assert_says(bank.tool("", "health"), 0, "healthy");
    assert_says(bank.tool("", "backup b"), 0, "wrote");
    assert_says(bank.tool("", "inspect b --state"), 0, r#""19":["#);
}

#[test]
fn an_unreadable_state_never_replaces_the_log() {
    for (note, words) in notes() {
        let mut bank = Bank::open(&["plain"]);
        assert_eq!(bank.snapshot(1).status, 204);
        bank.propose(1, &json!({ "Keep": note })).expect(200);
        assert_says(said(&bank.snapshot(1)), 503, "machine_fault");
        assert_says(bank.tool("", "health"), 1, words);
        assert_says(bank.tool("", "backup b"), 1, "SelfDescribing");
        bank.propose(1, &json!({ "Deposit": 1 })).expect(200);
        bank.terminate(1);
        assert_says(bank.tool("plain", "try node-1"), 1, words);
        assert_says(bank.tool("plain", "inspect node-1"), 0, words);

        bank.start(1, "");
        assert_eq!(bank.balance(1), 101);
        assert_eq!(bank.snapshot(1).status, 204);
        bank.terminate(1);
        assert_says(bank.tool("", "inspect node-1 --state"), 0, &note.to_string());
    }
}

#[test]
fn commands_and_outputs_are_never_misread() {
    let mut bank = Bank::open(&[""]);
    let credit = json!({ "Book": { "Credit": 5 } });
    assert_says(said(&bank.propose(1, &credit)), 400, "#[serde(skip)]");
    for (key, (note, words)) in notes().into_iter().enumerate() {
        assert_says(said(&bank.propose(1, &json!({ "Send": note }))), 400, words);
        assert_says(bank.tool("", &format!("propose {}", json!({ "Send": note }))), 1, words);
        let echo = Request::post("/propose", &json!({ "Echo": note })).key(&key.to_string());
        for words in [words, "the command was applied"] {
            assert_says(said(&echo.ask(bank.node(1).http)), 504, words);
        }
    }
    bank.start(1, "v2");
    assert_eq!(bank.balance(1), 105);
    bank.propose(1, &credit).expect(200);
    for (note, _) in notes() {
        bank.propose(1, &json!({ "Send": note })).expect(200);
        assert_eq!(bank.propose(1, &json!({ "Echo": note })).expect(200)["Note"], note);
    }
    assert_eq!(bank.balance(1), 115);
}

#[tokio::test]
async fn a_client_gets_the_values_that_json_would_change() {
    let bank = Bank::open(&[""]);
    let remote = yakt::Remote::<Ledger<1>>::new([bank.node(1).http.to_string()]);
    assert_eq!(remote.propose(&Command::Deposit(1)).await.unwrap(), Output::Done(Some(())));
    assert_eq!(remote.query(&()).await.unwrap(), (101, Some(())));
    assert_eq!(remote.follow(&()).next().await.unwrap(), (101, Some(())));
}

#[test]
fn a_changed_rule_is_refused_and_the_operator_chooses_a_side() {
    let mut bank = Bank::open(&[""; 3]);
    assert_eq!(bank.snapshot(1).status, 204);
    (1..=3).for_each(|id| assert_eq!(bank.balance(id), 100));
    (1..=3).for_each(|id| assert!(bank.terminate(id).success()));
    assert!(bank.follow("", "try", 0).contains("the state at index"));
    assert_says(bank.tool("fee", "try node-2"), 1, "to another state");
    assert_says(bank.tool("fee", "inspect node-2 --state"), 0, "another result");
    assert_says(bank.tool("fee", "recover node-2 --yes"), 1, "nothing was changed");
    bank.start(2, "fee");
    assert_says((bank.wait(2).code(), bank.node(2).log()), Some(5), "to another state");
    assert_says(bank.tool("", "try node-2"), 0, "can run it");

    assert_says(bank.tool("fee", "accept node-2"), 1, "give --yes");
    bank.follow("fee", "accept", 0);
    assert_says(bank.tool("fee", "accept node-3 --yes"), 0, "Accepted");
    (1..=3).for_each(|id| bank.start(id, "fee"));
    bank.problem(1, "differs from a majority");
    bank.assert_withholds(1);
    assert_says(bank.tool("", "health"), 1, "The majority may be wrong");
    assert_says(
        said(&Request::get("/metrics").ask(bank.node(1).http)),
        200,
        "{kind=\"differs\"} 1",
    );
    bank.terminate(3);
    assert_eq!(bank.balance(2), 99);
    bank.terminate(2);
    bank.start(1, "");
    bank.problem(1, "differs from a majority");
    bank.terminate(1);

    bank.follow("", "choose", 0);
    bank.start(1, "");
    bank.start_empty(2, "");
    assert_eq!(bank.balance(2), 100);
}

#[test]
fn a_state_that_no_replay_repeats_can_be_chosen() {
    let mut bank = Bank::open(&[""; 3]);
    bank.propose(1, &json!("Raffle")).expect(200);
    for id in 1..=3 {
        let warnings = || Some(bank.node(id).cluster()?["warnings"].to_string());
        wait_for("a saved state", || warnings()?.find("the present state is saved"));
    }
    bank.propose(1, &json!("Raffle")).expect(200);
    let [chosen, other, _] = [1, 2, 3].map(|id| bank.balance(id));
    (1..=3).for_each(|id| assert!(bank.terminate(id).success()));

    bank.follow("", "choose", 0);
    for (id, balance) in [(1, &chosen), (2, &other)] {
        let file = bank.directory.path().join(format!("state-{id}.json"));
        let state: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
        assert_eq!(&state["balance"], balance);
    }
    bank.start(1, "");
    bank.start_empty(2, "");
    assert_eq!([bank.balance(1), bank.balance(2)], [chosen.clone(), chosen]);

    for name in ["yakt.saved.0", "yakt.saved.1"] {
        std::fs::write(bank.node(3).data.join(name), "").unwrap();
    }
    assert_says(bank.tool("", "recover node-3 --yes"), 1, "to another state");
}

#[test]
fn a_killed_node_with_a_changed_rule_answers_nothing() {
    for is_third_down in [false, true] {
        let mut bank = Bank::open(&[""; 3]);
        assert_says(bank.tool("", "transfer --node 1"), 0, "leads");
        bank.kill(2);
        // The journal now lacks the results of the last second, however slow this machine is.
        assert_eq!(bank.tool("fee", "accept node-2 --yes").0, 0);
        if is_third_down {
            bank.kill(3);
        }
        bank.start(2, "fee");
        wait_for("a refusal", || {
            let answers = ["/query?consistency=stale", "/query"]
                .map(|path| Request::post(path, &Value::Null).send(bank.node(2).http).ok());
            let mut texts = answers.iter().flatten().map(Response::text);
            assert!(!texts.clone().any(|text| text.starts_with("[99")));
            texts.find(|text| text.contains("machine_fault"))
        });
        assert_eq!(bank.balance(1), 100);
    }
}

#[test]
fn a_leader_that_differs_runs_no_effect_and_is_remembered() {
    let mut bank = Bank::open(&["fee", "", ""]);
    // The nodes have compared their states at their starts, before the deposit.
    bank.propose(2, &json!("Statement"));
    bank.problem(2, "`ledger dismiss --node 1`");
    let logs = |bank: &Bank| [1, 2, 3].map(|id| bank.node(id).log()).concat();
    wait_for("the statement", || logs(&bank).find("statement of 100"));
    assert!(!logs(&bank).contains("statement of 99"));

    bank.terminate(1);
    let second = bank.node(2).http;
    assert_says(bank.tool("", &format!("remove {second} --node 1")), 0, "removed");
    assert_says(bank.tool("", &format!("health {second}")), 1, "node 1 has led");
    let line = blocks::test(PAGE, "dismiss").replace("ledger ", "");
    assert_says(bank.tool("", &format!("{} {second}", line.trim_end())), 0, "dismissed");
    assert_says(bank.tool("", &format!("health {second}")), 0, "healthy");
}

#[test]
fn a_node_serves_again_after_the_rollback_of_a_wrong_program() {
    let mut bank = Bank::open(&["", "", "fee"]);
    bank.problem(3, "differs from a majority");
    bank.start(3, "");
    assert_says((bank.wait(3).code(), bank.node(3).log()), Some(5), "as in a rollback");
    assert_says(bank.tool("", "accept node-3 --yes"), 0, "Accepted");
    bank.start(3, "");
    assert_eq!(bank.balance(3), 100);
}

#[test]
#[ignore = "needs 4 GB of memory"]
fn a_large_state_is_reported_before_its_limit() {
    let bank = Bank::open(&[""]);
    bank.propose(1, &json!({ "Grow": 1_100 }));
    bank.problem(1, "no node can join");
}

#[test]
fn a_command_without_a_version_is_named_on_both_sides() {
    let mut bank = Bank::open(&["old", "", ""]);
    assert_says(bank.tool("", "transfer --node 1"), 0, "leads");
    assert_says(
        said(&bank.propose(2, &json!({ "New": null }))),
        409,
        "leader's program cannot read",
    );
    assert_says(bank.tool("", "transfer --node 2"), 0, "leads");
    bank.propose(2, &json!({ "New": null })).expect(200);
    for _ in 0..2 {
        let code = bank.wait(1).code();
        assert_says(
            (code, bank.node(1).log().lines().last().unwrap().to_owned()),
            Some(5),
            "log entry ",
        );
        bank.start(1, "old");
    }
}

#[test]
fn the_others_go_on_after_a_panic_and_a_corrected_program_resumes() {
    let mut bank = Bank::open(&["zero", "", ""]);
    bank.propose(1, &json!({ "Split": 0 }));
    let index = bank.halt_index(1);
    bank.assert_withholds(1);
    assert_says(bank.tool("", "health"), 1, "divide by zero\" at tests/manual/ledger.rs");
    assert_says(bank.tool("", r#"propose {"Deposit":1}"#), 0, "Done");
    for id in [2, 3] {
        assert_eq!(bank.balance(id), 102);
    }
    for id in [2, 3] {
        bank.start(id, "zero");
        assert_eq!(bank.halt_index(id), index);
        assert_says(bank.tool("", &format!("skip --index {index} --yes")), 1, "has applied entry");
    }
    bank.start(1, "");
    assert_eq!(bank.balance(1), 102);
}

#[test]
fn the_removal_of_the_only_sound_node_allows_no_skip() {
    let mut bank = Bank::open(&["zero", "zero", ""]);
    bank.propose(1, &json!({ "Split": 0 }));
    assert_eq!(bank.balance(3), 101);
    assert_eq!(bank.halt_index(2), bank.halt_index(1));
    let skip = format!("skip --index {} --yes", bank.halt_index(1));
    assert_says(bank.tool("", &skip), 1, "has applied entry");
    assert_says(bank.tool("", "remove --node 3"), 0, "removed");
    for id in [1, 2] {
        bank.kill(id);
        bank.start(id, "zero");
        bank.halt_index(id);
    }
    assert_says(bank.tool("", &skip), 1, "has applied entry");
}

#[test]
fn an_entry_is_skipped_for_good() {
    let mut bank = Bank::open(&["zero"; 3]);
    let split = Request::post("/propose", &json!({ "Split": 0 })).key("k");
    split.ask(bank.node(1).http).expect(504);
    let [index, ..] = [1, 2, 3].map(|id| bank.halt_index(id));
    bank.terminate(3);
    let shown = bank.follow("zero", "inspect", index);
    assert!(
        shown.contains(r#""command":{"Split":0}"#) && shown.contains(r#""balance":100"#),
        "{shown}"
    );
    assert_says(bank.tool("zero", "inspect node-3"), 0, "divide by zero");
    assert_says(bank.tool("zero", "recover node-3 --force --dry-run"), 0, "divide by zero");
    assert_says(bank.tool("", &format!("skip --index {index} --yes")), 1, "node 3 does not answer");
    assert_says(bank.tool("", "remove --node 3"), 0, "removed");
    assert_says(bank.tool("", "skip --index 1 --yes"), 1, "not at 1");
    assert_says(
        bank.tool("", &format!("skip --index {index}")),
        1,
        "may still have been acknowledged",
    );
    bank.follow("", "skip", index);

    assert_eq!(bank.balance(1), 100);
    assert_says(said(&split.ask(bank.node(1).http)), 400, "skipped");
    bank.kill(2);
    bank.start(2, "");
    bank.start_empty(3, "");
    bank.wait_until_whole();
    assert_eq!([bank.balance(2), bank.balance(3)], [100, 100]);
    assert_says(bank.tool("", "backup b"), 0, "wrote");
    assert_says(bank.tool("", "inspect b --state"), 0, r#""balance":100"#);
}

#[test]
fn an_upgrade_can_be_skipped_but_a_restore_needs_a_correction() {
    let mut bank = Bank::open(&[""]);
    bank.terminate(1);
    assert_says(bank.tool("v2,upgrade", "try node-1"), 1, "no upgrade");
    bank.start(1, "v2,upgrade");
    bank.wait_until_whole();
    assert_says(bank.tool("", "upgrade"), 1, "no upgrade");
    bank.follow("", "skip", bank.halt_index(1));
    bank.start(1, "");
    assert_eq!(bank.balance(1), 100);

    assert_says(bank.tool("", "backup b"), 0, "wrote");
    bank.terminate(1);
    std::fs::remove_dir_all(&bank.node(1).data).unwrap();
    for repair in ["restore b --data node-1 -i 1 --yes", "recover node-1 --yes"] {
        assert_says(bank.tool("resume", repair), 1, "`resume_after_loss` panics");
        assert_says(bank.tool("", repair), 0, "issues ids and counters again");
        bank.start(1, "resume");
        bank.problem(1, "no restore");
        let skip = format!("skip --index {} --yes", bank.halt_index(1));
        assert_says(bank.tool("", &skip), 1, "completes a restore or a recovery");
        bank.start(1, "");
        assert_eq!(bank.balance(1), 100);
        assert_eq!(bank.snapshot(1).status, 204);
        bank.terminate(1);
    }
}

#[test]
fn a_wrong_clone_destroys_nothing() {
    for (bug, words) in [("lossy", "returns another state"), ("clone", "no clone")] {
        let mut bank = Bank::open(&[bug]);
        bank.problem(1, words);
        bank.propose(1, &json!({ "Split": 1 }));
        assert_eq!([bank.snapshot(1).status, bank.node(1).status("/cluster/backup")], [503; 2]);
        bank.start(1, "");
        assert_eq!(bank.balance(1), 100);
    }
}

#[test]
fn a_panic_beside_the_state_is_only_reported() {
    let bank = Bank::open(&["service,due,size"]);
    wait_for("the third start", || (bank.balance(1) == 107).then_some(()));
    assert_eq!(bank.node(1).status("/metrics"), 200);
    for words in [r"not\nyet", "no time", "no size"] {
        assert_says(bank.tool("", "health"), 1, words);
    }
}
