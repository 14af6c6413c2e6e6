//! Simulates a service in a crate outside of the workspace. The simulator finds a bug in the
//! service, shrinks the schedule, and replays it. `cargo test` also finds the bug.
//!
//! The crate has the sources of `examples/lock_service` and `sim/examples/simulate_locks.rs`, and
//! the settings that `sim/README.md` describes. If the environment variable `LOCKD_BUG` is set, the
//! service uses the time in seconds as fencing tokens. Then two clients that lock within the same
//! second get the same token.

#![expect(clippy::unwrap_used, reason = "helpers of tests are tests")]
#![expect(
    clippy::disallowed_methods,
    reason = "the test builds a real crate, and runs its program"
)]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

const SERVICE: &str = include_str!("../../examples/lock_service/locks.rs");
const SIMULATION: &str = include_str!("../examples/simulate_locks.rs");

/// The line that grants a token, and the buggy code that replaces it.
const GRANT: &str = "self.last_token += 1;";
const GRANT_WITH_BUG: &str = r#"if std::env::var_os("LOCKD_BUG").is_some() {
                        self.last_token = now.micros() / 1_000_000;
                    } else {
                        self.last_token += 1;
                    }"#;

/// The exit code of a run that broke a safety property.
const SAFETY: i32 = 10;

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

/// The sections of the workspace's manifest that decide how dependencies are built. With the same
/// sections, cargo reuses the dependencies that are already built. But cargo rebuilds YAKt's own
/// crates, so they are not optimised.
fn profiles() -> String {
    let manifest = fs::read_to_string(workspace().join("Cargo.toml")).unwrap();
    let (_, profiles) = manifest.split_once("[profile.dev]").unwrap();
    let patched = format!("path = \"{}/.cargo", workspace().display());
    let own = "[profile.dev.package.lockd]\nopt-level = 0\ndebug-assertions = true\n";
    let profiles = profiles.replace("path = \".cargo", &patched);
    format!("{own}\n[profile.dev]{}", profiles.replace("opt-level = 1", "opt-level = 0"))
}

/// Writes the crate, and returns its directory.
fn write_crate() -> PathBuf {
    let dir = std::env::temp_dir().join(format!("yakt-outside-{}", std::process::id()));
    fs::create_dir_all(dir.join("src")).unwrap();
    fs::create_dir_all(dir.join(".cargo")).unwrap();
    let root = workspace();
    let root = root.display();
    let manifest = format!(
        r#"[package]
name = "lockd"
edition = "2024"

[dependencies]
yakt = {{ path = "{root}" }}
yakt-sim = {{ path = "{root}/sim" }}
axum = {{ version = "0.8", default-features = false, features = ["json"] }}
rand = {{ version = "0.10", default-features = false }}
serde = {{ version = "1", features = ["derive"] }}
serde_json = "1"

[workspace]

{}"#,
        profiles()
    );
    fs::write(dir.join("Cargo.toml"), manifest).unwrap();
    fs::copy(workspace().join("Cargo.lock"), dir.join("Cargo.lock")).unwrap();
    fs::write(dir.join(".cargo/config.toml"), "[build]\nrustflags = [\"--cfg\", \"madsim\"]\n")
        .unwrap();
    assert!(SERVICE.contains(GRANT), "the service no longer contains the line {GRANT:?}");
    fs::write(dir.join("src/locks.rs"), SERVICE.replace(GRANT, GRANT_WITH_BUG)).unwrap();
    let main = SIMULATION.replace("#[path = \"../../examples/lock_service/locks.rs\"]\n", "");
    fs::write(dir.join("src/main.rs"), main).unwrap();
    dir
}

/// Runs the simulation with or without the bug. Returns the exit code and the output.
fn simulate(dir: &Path, program: &Path, bug: bool, args: &str) -> (i32, String) {
    let mut command = Command::new(program);
    command.current_dir(dir).args(args.split(' ')).env_remove("LOCKD_BUG");
    if bug {
        command.env("LOCKD_BUG", "1");
    }
    let Output { status, stdout, stderr } = command.output().unwrap();
    let text = String::from_utf8_lossy(&stdout) + String::from_utf8_lossy(&stderr);
    (status.code().unwrap_or_default(), text.into_owned())
}

/// Runs cargo in the crate with or without the bug, as the crate's author would.
fn cargo(dir: &Path, bug: bool, args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO"));
    command.args(args).args(["--offline", "--target-dir"]).arg(workspace().join("target"));
    // `RUSTFLAGS` would replace the flags in the crate's own settings.
    command.current_dir(dir).env_remove("RUSTFLAGS").env_remove("LOCKD_BUG");
    if bug {
        command.env("LOCKD_BUG", "1");
    }
    command.env("YAKT_SEEDS", "2").output().unwrap()
}

#[test]
fn the_bug_of_a_service_outside_of_the_workspace_is_found_shrunk_and_replayed() {
    let dir = write_crate();
    let built = cargo(&dir, false, &["build"]);
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    let program = workspace().join("target/debug/lockd");

    let (code, said) = simulate(&dir, &program, false, "sweep --seeds 20 --no-report");
    assert_eq!(code, 0, "the correct service fails:\n{said}");
    let (code, said) = simulate(&dir, &program, true, "run --seed 1 --no-report");
    assert_eq!(code, SAFETY, "the bug is not found:\n{said}");
    assert!(said.contains("linearizability of"), "{said}");
    let shrink = "shrink --seed 1 --time 20s --out small.json";
    let (code, said) = simulate(&dir, &program, true, shrink);
    assert_eq!(code, 0, "{said}");
    let (code, said) = simulate(&dir, &program, true, "replay small.json --no-report");
    assert_eq!(code, SAFETY, "the small schedule does not fail:\n{said}");
    let (code, said) = simulate(&dir, &program, false, "replay small.json --no-report");
    assert_eq!(code, 0, "the correct service fails with the small schedule:\n{said}");

    let test = ["test", "simulations::leader_kills"];
    let tested = cargo(&dir, false, &test);
    let said = String::from_utf8_lossy(&tested.stdout);
    assert!(tested.status.success() && said.contains("1 passed"), "{said}");
    let tested = cargo(&dir, true, &test);
    let said = String::from_utf8_lossy(&tested.stdout);
    assert!(!tested.status.success(), "the test does not find the bug:\n{said}");
    let command = "again: cargo run --bin lockd -- run --scenario leader_kills --seed ";
    assert!(said.contains(command), "{said}");
    fs::remove_dir_all(dir).unwrap();
}
