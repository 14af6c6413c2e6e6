//! The quota and the clean stop of the library, with a small machine on three simulated nodes.

#![expect(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{join, join_all};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot, watch};
use yakt::env::rt;
use yakt::machine::{IdempotencyKey, Machine, Timestamp};
use yakt::node::{Consistency, Node, NodeOptions, ProposeError, REQUEST_DEADLINE};
use yakt_sim::{SimEnv, World, WorldConfig, simulate};

const QUOTA: u64 = 1_000;
const CLIENTS_PER_NODE: u64 = 6;
const SECOND: Duration = Duration::from_secs(1);

/// Stores parcels, and remembers enough of its past for the checker.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Shelf {
    parcels: BTreeMap<u64, u64>,
    ever_stored: BTreeSet<u64>,
    peak_bytes: u64,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Command {
    Store { parcel: u64, bytes: u64 },
    RemoveOldest,
}

impl Machine for Shelf {
    type Command = Command;
    type Output = ();

    fn apply(&mut self, _now: Timestamp, command: &Command) {
        match *command {
            Command::Store { parcel, bytes } => {
                self.parcels.insert(parcel, bytes);
                self.ever_stored.insert(parcel);
            }
            Command::RemoveOldest => drop(self.parcels.pop_first()),
        }
        self.peak_bytes = self.peak_bytes.max(self.state_bytes());
    }

    fn state_bytes(&self) -> u64 {
        self.parcels.values().sum()
    }

    fn growth_bytes(&self, command: &Command) -> u64 {
        match command {
            Command::Store { bytes, .. } => *bytes,
            Command::RemoveOldest => 0,
        }
    }
}

type Answer = (Command, Result<(), ProposeError>);

/// Judges the answers of a run by its last state.
fn check(shelf: &Shelf, answers: &[Answer]) -> Result<(), String> {
    if shelf.peak_bytes > QUOTA {
        return Err(format!("the state has reached {} bytes", shelf.peak_bytes));
    }
    for (command, result) in answers {
        let is_right = match (*command, result) {
            (_, Err(ProposeError::Unknown)) => true,
            (Command::RemoveOldest, _) => {
                !matches!(result, Err(ProposeError::QuotaExceeded { .. }))
            }
            (Command::Store { bytes, .. }, Err(ProposeError::QuotaExceeded { size, .. }))
                if size + bytes <= QUOTA || *size > shelf.peak_bytes =>
            {
                false
            }
            (Command::Store { parcel, .. }, _) => {
                shelf.ever_stored.contains(&parcel) == result.is_ok()
            }
        };
        if !is_right {
            return Err(format!("{command:?} was answered {result:?}"));
        }
    }
    Ok(())
}

/// Proposes commands until `load` turns false. Some callers give up before the answer.
async fn client(
    node: &Node<SimEnv, Shelf>,
    is_faulty: bool,
    load: &watch::Receiver<bool>,
    answers: &mpsc::UnboundedSender<Answer>,
) {
    let draw = |below: u64| rt::random::<SimEnv>() % below;
    while *load.borrow() {
        let parcel = rt::random::<SimEnv>();
        let store = Command::Store { parcel, bytes: 1 + draw(QUOTA / 3) };
        let command = if draw(4) == 0 { Command::RemoveOldest } else { store };
        let key = (draw(2) == 0).then(|| IdempotencyKey::new(parcel.to_string(), 0).unwrap());
        let is_hasty = is_faulty && draw(5) == 0;
        let patience = if is_hasty { Duration::from_micros(draw(3_000)) } else { 10 * SECOND };
        let propose = || node.propose(&command, key.clone(), REQUEST_DEADLINE);
        let result = rt::timeout::<SimEnv, _>(patience, propose()).await;
        let result = result.unwrap_or(Err(ProposeError::Unknown));
        if result.is_ok() && key.is_some() {
            let again = propose().await;
            assert!(!matches!(again, Err(ProposeError::QuotaExceeded { .. })), "a refused retry");
        }
        answers.send((command, result)).unwrap();
        rt::sleep::<SimEnv>(Duration::from_millis(1 + draw(80))).await;
    }
}

/// Runs clients on three nodes while `disturb` acts. Returns the last state and all answers.
fn run<F: Future<Output = ()>>(
    seed: u64,
    is_faulty: bool,
    disturb: impl FnOnce(World, Vec<Node<SimEnv, Shelf>>) -> F + Send + 'static,
) -> (Shelf, Vec<Answer>) {
    simulate(seed, move || async move {
        let world = World::new(WorldConfig::default());
        let (load, loaded) = watch::channel(false);
        let (answer, mut answers) = mpsc::unbounded_channel();
        let mut nodes = Vec::new();
        for id in 1..=3 {
            let mut options = NodeOptions::new(id, format!("n{id}:5010"), "", "/data");
            options.ensemble.extend((id > 1).then(|| "n1:5010".to_owned()));
            options.quota = QUOTA;
            let ((handle, started), mut loaded, answer) =
                (oneshot::channel(), loaded.clone(), answer.clone());
            drop(world.start(&format!("n{id}"), move |env| async move {
                let node = Node::new(env, options);
                handle.send(node.clone()).unwrap();
                let clients = async {
                    drop(loaded.wait_for(|load| *load).await.unwrap());
                    let client = |_| client(&node, is_faulty, &loaded, &answer);
                    join_all((0..CLIENTS_PER_NODE).map(client)).await;
                    drop(answer);
                };
                join(Box::pin(node.run()), clients).await.0.unwrap();
            }));
            nodes.push(started.await.unwrap());
        }
        drop(answer);
        rt::sleep::<SimEnv>(5 * SECOND).await;
        load.send_replace(true);
        rt::sleep::<SimEnv>(SECOND).await;
        disturb(world.clone(), nodes.clone()).await;
        load.send_replace(false);
        let mut all = Vec::new();
        while let Some(answer) = answers.recv().await {
            all.push(answer);
        }
        rt::sleep::<SimEnv>(5 * SECOND).await;
        let node = nodes.iter().find(|node| node.is_ready()).unwrap();
        let image = node.read(Consistency::Stale, SECOND).await.unwrap();
        (Shelf::clone(&image.state), all)
    })
}

fn count(answers: &[Answer], is_wanted: impl Fn(&Result<(), ProposeError>) -> bool) -> usize {
    answers.iter().filter(|(_, result)| is_wanted(result)).count()
}

#[test]
fn the_state_stays_within_its_quota_while_leaders_change() {
    for seed in 1..=2 {
        let (shelf, answers) = run(seed, true, |world, nodes| async move {
            for round in 0..4 {
                let leader = nodes.iter().find_map(|node| node.status().leader).unwrap_or(1);
                let host = format!("n{leader}");
                if round % 2 == 0 {
                    world.net().isolate(&host);
                } else {
                    world.pause(&host);
                }
                rt::sleep::<SimEnv>(Duration::from_millis(100 + world.draw() % 1_500)).await;
                world.net().heal();
                world.resume(&host);
                rt::sleep::<SimEnv>(SECOND).await;
            }
        });
        assert_eq!(check(&shelf, &answers), Ok(()), "seed {seed}");
        let refused = count(&answers, |r| matches!(r, Err(ProposeError::QuotaExceeded { .. })));
        assert!(refused > 50 && count(&answers, Result::is_ok) > 50, "seed {seed}");
    }
}

#[test]
fn a_clean_stop_leaves_no_outcome_unknown() {
    for seed in 1..=6 {
        let (shelf, answers) = run(seed, false, move |_, nodes| async move {
            let leads = |node: &Node<_, _>| node.status().leader == Some(node.id());
            nodes.iter().find(|node| leads(node) == (seed % 2 == 0)).unwrap().stop();
            rt::sleep::<SimEnv>(SECOND).await;
        });
        assert_eq!(check(&shelf, &answers), Ok(()), "seed {seed}");
        let lost = |r: &_| matches!(r, Err(ProposeError::Unknown | ProposeError::NoLeader));
        assert_eq!(count(&answers, lost), 0, "seed {seed}");
        assert!(count(&answers, |r| *r == Err(ProposeError::Stopping)) > 0, "seed {seed}");
    }
}

#[test]
fn a_write_waits_for_the_late_answer_of_a_stopping_leader() {
    for seed in 1..=8 {
        let (shelf, answers) = run(seed, false, |world, nodes| async move {
            // Node 3 hears of the successor before it gets the leader's last answers.
            assert_eq!(nodes[2].status().leader, Some(1));
            world.net().set_latency("n3", "n1", SECOND / 35..SECOND / 34);
            rt::sleep::<SimEnv>(SECOND / 2).await;
            nodes[0].stop();
            rt::sleep::<SimEnv>(SECOND).await;
        });
        assert_eq!(check(&shelf, &answers), Ok(()), "seed {seed}");
        assert_eq!(count(&answers, |r| *r == Err(ProposeError::Unknown)), 0, "seed {seed}");
    }
}

#[test]
fn the_checker_finds_a_large_state_and_a_wrong_answer() {
    let (mut shelf, store) = (Shelf::default(), Command::Store { parcel: 1, bytes: QUOTA });
    assert!(check(&shelf, &[(store, Ok(()))]).is_err());
    shelf.apply(Timestamp::ZERO, &store);
    assert_eq!(check(&shelf, &[(store, Ok(()))]), Ok(()));
    assert!(check(&shelf, &[(store, Err(ProposeError::NoLeader))]).is_err());
    shelf.apply(Timestamp::ZERO, &Command::Store { parcel: 2, bytes: 1 });
    assert!(check(&shelf, &[]).is_err());
}
