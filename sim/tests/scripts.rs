//! Scripted tests of the example's lock service.

use std::panic::catch_unwind;
use std::time::Duration;

use serde_json::json;
use yakt::env::rt;
use yakt_sim::{FaultKind, Request, Sim, SimEnv, script};

use crate::locks::{Command, Locks, Output};

fn acquire(name: &str, seconds: u64) -> Command {
    Command::Acquire { name: name.into(), seconds }
}

#[test]
fn a_lease_outlives_its_leader_and_then_expires() {
    script!(Locks).run(5, |sim| {
        let door = "door".to_owned();
        sim.propose(&Command::Acquire { name: door.clone(), seconds: 300 }).unwrap();

        let old = sim.leader().unwrap();
        sim.isolate(old);
        assert_ne!(sim.leader().unwrap(), old);
        assert!(sim.query(&door).unwrap().is_some());

        sim.advance(Duration::from_mins(10));
        assert!(sim.query(&door).unwrap().is_none());
        assert!(sim.state(old).held.contains_key(&door));

        sim.heal();
        sim.settle();
        assert!(sim.state(old).held.is_empty());
    });
}

#[test]
fn a_waiting_client_learns_of_an_expiry() {
    script!(Locks).run(3, |sim| {
        sim.propose(&Command::Acquire { name: "door".into(), seconds: 20 }).unwrap();
        let mut door = sim.remote().follow(&"door".into());
        assert!(sim.wait(door.next()).unwrap().is_some());

        sim.world(|world| world.clock("n2").jump_back(Duration::from_hours(1)));
        sim.crash(1);
        assert!(sim.wait(door.next()).unwrap().is_none());
    });
}

#[test]
fn a_follower_leaves_an_isolated_node_within_eight_seconds() {
    Sim::<Locks>::run(3, |sim| {
        // A new client begins with node 1.
        let mut door = sim.remote().follow(&"door".into());
        assert!(sim.wait(door.next()).unwrap().is_none());
        let now = || sim.wait(async { rt::now::<SimEnv>() });
        sim.isolate(1);
        let isolated = now();
        let request = Request::post("/propose", json!(acquire("door", 300)));
        assert!(sim.send(sim.leader().unwrap(), &request).unwrap().status.is_success());
        assert!(sim.wait(door.next()).unwrap().is_some());
        assert!((3..8).contains(&(now() - isolated).as_secs()), "{:?}", now() - isolated);
    });
}

#[test]
fn the_examples_of_the_page_are_these_tests() {
    let blocks = crate::blocks::of(include_str!("../scripts.md"));
    assert_eq!(blocks.len(), 3);
    let tests = [include_str!("scripts.rs"), include_str!("../../tests/manual/payment_script.rs")];
    for block in blocks {
        assert!(tests.iter().any(|it| it.contains(&block.text)), "{}", block.text);
    }
}

#[test]
fn a_write_survives_the_crash_of_all_nodes() {
    Sim::<Locks>::run_seeds(3, 1..=3, |sim| {
        assert!(matches!(sim.propose(&acquire("a", 999)), Ok(Output::Granted { token: 1 })));
        (1..=3).for_each(|node| sim.crash(node));
        sim.restart(1);
        assert_eq!(sim.leader(), None);
        assert!(sim.query(&"a".into()).is_err());
        assert_eq!(sim.send(2, &Request::get("/healthz")), None);
        (1..=3).for_each(|node| sim.restart(node));
        assert!(matches!(sim.propose(&acquire("a", 999)), Ok(Output::Busy)));
    });
}

#[test]
fn a_cut_affects_only_its_link() {
    Sim::<Locks>::run(3, |sim| {
        assert_eq!(sim.leader(), Some(1));
        sim.cut(1, 2);
        let write = Request::post("/propose", json!(acquire("a", 999)));
        assert_eq!(sim.send(1, &write).unwrap().status, 200);
        sim.advance(Duration::from_millis(300));
        assert_eq!([1, 2, 3].map(|node| sim.state(node).last_token), [1, 0, 1]);
    });
}

#[test]
fn a_seed_determines_the_run() {
    // A panic is the only way out of a script. In a child, the earlier calls return without one.
    let hashes = [7, 7, 8].map(|seed| {
        catch_unwind(|| {
            Sim::<Locks>::run_seeds(3, [seed], |sim| {
                sim.crash(1);
                sim.propose(&acquire("a", 1)).unwrap();
                sim.advance(Duration::from_secs(2));
                panic!("{}", sim.world(|world| world.trace().hash()));
            });
        })
    });
    let [one, again, other] =
        hashes.map(|it| it.unwrap_err().downcast::<String>().unwrap().parse::<u64>().unwrap());
    assert_eq!(one, again);
    assert_ne!(one, other);
}

#[test]
#[should_panic(expected = "left: 0\n right: 1")]
fn a_wrong_claim_fails() {
    Sim::<Locks>::run(1, |sim| assert_eq!(sim.state(1).last_token, 1));
}

#[test]
#[should_panic(expected = "there is no node 2: the nodes are 1 to 1")]
fn an_unknown_node_fails() {
    Sim::<Locks>::run(1, |sim| sim.isolate(2));
}

#[test]
#[should_panic(expected = "endurance: node 1 stopped by itself")]
fn a_violation_fails() {
    Sim::<Locks>::run(1, |sim| {
        sim.world(|world| world.disk("n1").inject(FaultKind::WriteError));
        drop(sim.propose(&acquire("a", 1)));
        sim.advance(Duration::MAX);
    });
}

#[test]
#[expect(clippy::disallowed_methods, reason = "it reads the output of other tests")]
fn a_failure_is_one_panic_at_the_line_of_the_script() {
    for name in ["a_wrong_claim_fails", "an_unknown_node_fails", "a_violation_fails"] {
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        let output = test.args([name, "--show-output"]).env("YAKT_SEED", "9").output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert_eq!(text.matches("panicked at").count(), 1, "{text}");
        assert!(text.contains(concat!("panicked at ", file!())), "{text}");
        assert!(text.contains(&format!("YAKT_SEED=9 cargo test scripts::{name}")), "{text}");
    }
}

#[test]
fn a_script_that_did_not_run_does_not_pass() {
    let thread = std::thread::Builder::new().name("no_test".into());
    let run = thread.spawn(|| Sim::<Locks>::run(1, |_| {})).unwrap();
    let message = run.join().unwrap_err().downcast::<String>().unwrap();
    assert!(message.contains("does not reach this call"), "{message}");
}
