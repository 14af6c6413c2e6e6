//! Tests the lock service of `examples/app`: a state machine outside of the library,
//! replicated by three nodes with real sockets and disks.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]
#![expect(clippy::disallowed_methods, reason = "it uses real sockets and disks")]

#[path = "processes/busy_disk.rs"]
mod busy_disk;
#[path = "../examples/app/src/lib.rs"]
#[allow(unreachable_pub, reason = "the file is the root of a library")]
mod locks;
#[path = "processes/scratch.rs"]
#[allow(dead_code, reason = "other tests use the rest")]
mod scratch;

use std::time::Duration;

use futures_util::StreamExt;
use locks::{Command, Locks, Output};
use scratch::{Directory, Ports};
use tokio::task::JoinHandle;
use yakt::env::TokioEnv;
use yakt::machine::IdempotencyKey;
use yakt::node::{Consistency, Node, NodeOptions, REQUEST_DEADLINE, RunError};

type Member = (Node<TokioEnv, Locks>, JoinHandle<Result<(), RunError>>);

/// Longest time that a test may take. It only ends a hang, so it leaves room for a busy machine.
const DEADLINE: Duration = Duration::from_mins(3);

/// The tests run one at a time. A child process holds all sockets until it has started its program,
/// so another test could not bind its port again.
static TURN: std::sync::Mutex<()> = std::sync::Mutex::new(());

/// Runs `test` on several threads, and fails if it does not end.
fn run(threads: usize, test: impl Future<Output = ()> + Send + 'static) {
    let _turn = TURN.lock();
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = builder.worker_threads(threads).enable_all().build().unwrap();
    let (sender, ended) = std::sync::mpsc::channel();
    let running = runtime.spawn(test);
    runtime.spawn(async move { sender.send(running.await) });
    let ended = ended.recv_timeout(DEADLINE);
    // Dropping the runtime would wait for a thread that hangs.
    runtime.shutdown_background();
    ended.expect("the test hangs").unwrap();
}

fn start(id: u64, ports: &Ports, directory: &Directory) -> Member {
    let (raft, http) = (ports.raft(id).to_string(), ports.http(id).to_string());
    let data = directory.path().join(id.to_string());
    let mut options = NodeOptions::new(id, raft, &http, data);
    if id != 1 {
        options.ensemble = vec![ports.raft(1).to_string()];
    }
    let node = Node::new(TokioEnv, options);
    let serving = (node.clone(), yakt::app::router(node.clone()));
    let running =
        tokio::spawn(async move { yakt::server::serve(serving.0, &http, serving.1).await });
    (node, running)
}

/// Starts node 1, and waits until it serves.
async fn start_alone(ports: &Ports, directory: &Directory) -> Member {
    let (node, mut running) = start(1, ports, directory);
    while !node.is_ready() {
        assert!(!running.is_finished(), "the node ended: {:?}", (&mut running).await);
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    (node, running)
}

async fn until_all_vote(members: &mut [Member]) {
    let all_vote = |(node, _): &Member| {
        let status = node.status();
        node.is_ready() && status.nodes.iter().filter(|member| member.voter).count() == 3
    };
    while !members.iter().all(all_vote) {
        if let Some((node, running)) = members.iter_mut().find(|(_, running)| running.is_finished())
        {
            panic!("node {} ended: {:?}", node.id(), running.await);
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Asks for the lock `printer`. Returns the token, or `None` if the lock is busy.
async fn acquire(node: &Node<TokioEnv, Locks>, key: Option<&str>) -> Option<u64> {
    let key = key.map(|key| IdempotencyKey::new(key, 0).unwrap());
    let command = Command::Acquire { name: "printer".to_owned(), seconds: 3_600 };
    match node.propose(&command, key, REQUEST_DEADLINE).await.unwrap() {
        Output::Granted { token } => Some(token),
        Output::Busy => None,
        Output::Done => panic!("the answer to another command"),
    }
}

#[test]
fn a_custom_machine_is_replicated_and_survives_restarts() {
    run(2, async {
        let (ports, directory) = (Ports::new(), Directory::new(&std::env::temp_dir()));
        let mut members: Vec<_> = (1..=3).map(|id| start(id, &ports, &directory)).collect();
        until_all_vote(&mut members).await;

        // Each node takes commands, and one lock has one holder.
        assert_eq!(acquire(&members[2].0, Some("first")).await, Some(1));
        assert_eq!(acquire(&members[1].0, None).await, None);
        // A retry gets the first answer again, even from another node.
        assert_eq!(acquire(&members[0].0, Some("first")).await, Some(1));
        let release = Command::Release { token: 1 };
        let released = members[1].0.propose(&release, None, REQUEST_DEADLINE).await.unwrap();
        assert!(matches!(released, Output::Done), "{released:?}");
        members[0].0.take_snapshot().await.unwrap();

        // All stop, and start again from their directories.
        for (node, running) in members.drain(..) {
            node.stop();
            running.await.unwrap().unwrap();
        }
        members = (1..=3).map(|id| start(id, &ports, &directory)).collect();
        until_all_vote(&mut members).await;
        assert_eq!(acquire(&members[1].0, None).await, Some(2));
        for (node, _) in &members {
            let locks = node.read(Consistency::Linearizable, REQUEST_DEADLINE).await.unwrap();
            assert_eq!(locks.last_token, 2);
        }
        for (node, _) in &members {
            node.stop();
        }
    });
}

/// The parts of a node see a request to stop at different times, because they run on different
/// threads. In a simulation and in the `yakt` program, all parts run on one thread.
#[test]
fn a_node_stops_cleanly_on_several_threads() {
    run(4, async {
        let (ports, directory) = (Ports::new(), Directory::new(&std::env::temp_dir()));
        for round in 0..100 {
            let (node, running) = start_alone(&ports, &directory).await;
            node.stop();
            assert!(!node.is_ready(), "a node that stops is not ready");
            assert!(matches!(running.await, Ok(Ok(()))), "round {round}");
        }
    });
}

/// Requests that are still in flight must not keep the files of a stopped node open.
#[test]
fn a_stopped_node_leaves_its_directory_to_the_next_one() {
    run(2, async {
        let (ports, directory) = (Ports::new(), Directory::new(&std::env::temp_dir()));
        let mut stopped = Vec::new();
        for round in 0..10 {
            let (node, running) = start_alone(&ports, &directory).await;
            let (asked, command) = (node.clone(), Command::Release { token: 0 });
            let request =
                tokio::spawn(async move { asked.propose(&command, None, REQUEST_DEADLINE).await });
            node.stop();
            assert!(matches!(running.await, Ok(Ok(()))), "round {round}");
            stopped.push((node, request));
        }
    });
}

#[test]
fn the_updates_of_a_node_that_could_not_start_end() {
    run(1, async {
        let options = NodeOptions::new(1, "127.0.0.1:0", "127.0.0.1:0", "/dev/null/data");
        let node = Node::<_, Locks>::new(TokioEnv, options);
        node.run().await.unwrap_err();
        assert_eq!(node.status_updates(true).count().await, 1);
    });
}

#[cfg(feature = "cli")]
#[test]
fn yakt_checks_the_nodes_of_a_service_without_brokers() {
    run(2, async {
        let (ports, directory) = (Ports::new(), Directory::new(&std::env::temp_dir()));
        let (http, admin) = (ports.http(1).to_string(), "a".repeat(40));
        let mut options =
            NodeOptions::new(1, ports.raft(1).to_string(), &http, directory.path().join("1"));
        options.authenticates = true;
        options.admin_token = Some(yakt::access::Secret::new(admin.clone()));
        let node = Node::<_, Locks>::new(TokioEnv, options);
        let serving = (node.clone(), http.clone(), yakt::http::cluster_router(node.clone()));
        let running =
            tokio::spawn(
                async move { yakt::server::serve(serving.0, &serving.1, serving.2).await },
            );
        let yakt = |line: &str, token: &str| {
            let mut yakt = std::process::Command::new(env!("CARGO_BIN_EXE_yakt"));
            yakt.args(line.split(' ')).args(["--addr", &http, "--token", token]);
            let output = tokio::task::block_in_place(|| busy_disk::output(&mut yakt));
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        while node.status().active_version.is_none_or(|it| it.format < 5) {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        for token in [yakt("tokens create reader --role read", &admin), admin] {
            assert!(yakt("health", &token).contains("runs another service"));
            assert!(yakt("status", &token).contains("leader 1"));
        }
        node.stop();
        running.await.unwrap().unwrap();
    });
}
