//! Simulates the lock service of `examples/lock_service`, which has its own state machine and HTTP
//! API.
//!
//! ```text
//! cargo run --profile sim -p yakt-sim --example simulate_locks -- sweep --seeds 100
//! cargo run --profile sim -p yakt-sim --example simulate_locks -- run --seed 7 --report run.html
//! ```
//!
//! The simulator kills nodes, cuts links, and takes power and disks away, as in the simulations of
//! YAKt's own service. The rule: each fencing token of a lock must be larger than all earlier
//! tokens of this lock.

use rand::RngExt;
use yakt::node::Node;
use yakt_sim::{Call, Request, SeededRng, SimEnv, Subject};

#[path = "../../examples/lock_service/locks.rs"]
mod locks;

use locks::{Command, Locks, Output};

struct LockService;

impl Subject for LockService {
    type Machine = Locks;
    type Operation = Command;
    /// The largest token that a client got for a lock.
    type Model = u64;

    fn routes(&self, node: Node<SimEnv, Locks>) -> axum::Router {
        locks::routes(node)
    }

    fn draw(&self, rng: &mut SeededRng) -> Command {
        let name = ["a", "b", "c"][rng.random_range(0..3)].to_owned();
        match rng.random_range(1..=8) {
            owner @ 1..=4 => Command::Acquire { name, owner },
            _ => Command::Release { name, token: 0 },
        }
    }

    fn probe(&self, name: &str) -> Command {
        Command::Acquire { name: name.to_owned(), owner: 0 }
    }

    /// A client releases a lock with the last token that it got for this lock.
    fn request(&self, command: &Command, told: &[Call<Command>]) -> Option<Request> {
        let mut command = command.clone();
        if let Command::Release { name, token } = &mut command {
            let of_lock = told.iter().filter(|call| self.object(&call.operation) == *name);
            *token = of_lock.rev().find_map(granted)?;
        }
        Some(Request::post("/locks", serde_json::json!(command)))
    }

    fn object(&self, command: &Command) -> String {
        let (Command::Acquire { name, .. } | Command::Release { name, .. }) = command;
        name.clone()
    }

    fn step(last: &u64, call: &Call<Command>) -> Option<u64> {
        let Some(token) = granted(call) else { return Some(*last) };
        (token > *last).then_some(token)
    }
}

/// The token that `call` granted.
fn granted(call: &Call<Command>) -> Option<u64> {
    let Output::Granted { token } = call.body()? else { return None };
    Some(token)
}

fn main() -> std::process::ExitCode {
    yakt_sim::main(LockService)
}

// The same scenarios under `cargo test`.
yakt_sim::tests!(LockService);
