//! A copy of the workspace, in which the bugs are planted, built and run.
//!
//! - The copy is updated file by file. Files that are already equal are not written. So their
//!   modification time stays the same, and cargo rebuilds only the changed parts.
//! - [`plant`](Scratch::plant) brings the copy up to date, even after an interrupted call.
//! - The copy has its own target directory, which is never deleted.

use std::collections::BTreeSet;
use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Instant;

use serde::de::DeserializeOwned;
use yakt_sim_engine::world::trace::fnv1a;

use super::catalogue::{PATCH, SCHEDULES, SWITCH};
use super::results::{Sweep, Trial};
use super::{Failure, at};

/// The sources of the program that runs the seeds. Results become invalid only if these change.
const SOURCES: &[&str] = &[
    ".cargo/",
    "Cargo.lock",
    "Cargo.toml",
    "rust-toolchain",
    PATCH,
    "sim/Cargo.toml",
    "sim/engine/",
    "sim/kraft/",
    "sim/model/",
    "sim/src/",
    "src/",
];

/// The part of these sources that only evaluates results. Changes in it do not make results
/// invalid.
const EVALUATION: &str = "sim/src/bugs";

/// Maximum number of lines of a failed build that are shown.
const TAIL_LINES: usize = 30;

/// The profile of cargo in which the copy is built.
#[derive(Clone, Copy, Debug)]
pub(super) enum Profile {
    /// That of `cargo sim-fast`, for many runs.
    Sim,
    /// That of `cargo sim`, for few runs. It reuses the dependencies that the workspace has built.
    Dev,
}

#[derive(Debug)]
pub(super) struct Scratch {
    profile: Profile,
    root: PathBuf,
    tree: PathBuf,
    /// Paths relative to the workspace, sorted.
    files: Vec<PathBuf>,
    digest: u64,
}

/// A git command for `directory`. Clears inherited environment variables, such as those of a git
/// hook, that could select another repository.
pub(super) fn git(directory: &Path) -> Command {
    let mut command = Command::new("git");
    command.current_dir(directory).stdin(Stdio::null());
    for variable in ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_PREFIX"] {
        command.env_remove(variable);
    }
    command
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().to_owned()
}

fn tail(text: &str) -> String {
    let lines: Vec<_> = text.lines().collect();
    lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
}

impl Scratch {
    /// The copy of the workspace `root` in `tree`. This copies no files yet.
    pub(super) fn new(root: &Path, tree: &Path, profile: Profile) -> Result<Self, Failure> {
        let files = tracked(root)?;
        let mut sum = Vec::new();
        for file in &files {
            let name = file.to_string_lossy();
            if SOURCES.iter().any(|source| name.starts_with(source))
                && !name.starts_with(EVALUATION)
            {
                let path = root.join(file);
                sum.extend_from_slice(name.as_bytes());
                sum.extend_from_slice(&fs::read(&path).map_err(|error| at(&path, &error))?);
            }
        }
        let digest = fnv1a(&sum);
        Ok(Self { profile, root: root.to_owned(), tree: tree.to_owned(), files, digest })
    }

    /// The hash of the code and the patch.
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    /// Makes the copy equal to the workspace with all bugs.
    pub(super) fn plant(&self) -> Result<(), Failure> {
        // Patching the copy itself would rewrite the patched files in every call, and cargo would
        // rebuild them.
        let staging = self.tree.with_extension("staging");
        self.mirror(&self.root, &staging)?;
        let mut apply = git(&staging);
        // The copy is in a directory that the surrounding repository ignores. Without this
        // variable, `git apply` would change nothing in the copy, and report success.
        if let Some(parent) = staging.parent() {
            apply.env("GIT_CEILING_DIRECTORIES", parent);
        }
        let output = output(apply.arg("apply").arg(self.root.join(PATCH)))?;
        if !output.status.success() {
            let why = text(&output.stderr);
            return Err(format!("{PATCH} does not apply and must be updated: {why}").into());
        }
        self.mirror(&staging, &self.tree)
    }

    /// Makes the files in `target` equal to those in `source`. Writes only those that differ.
    fn mirror(&self, source: &Path, target: &Path) -> Result<(), Failure> {
        for file in &self.files {
            let (from, to) = (source.join(file), target.join(file));
            let wanted = fs::read(&from).map_err(|error| at(&from, &error))?;
            if fs::read(&to).is_ok_and(|present| present == wanted) {
                continue;
            }
            if let Some(parent) = to.parent() {
                fs::create_dir_all(parent).map_err(|error| at(parent, &error))?;
            }
            // A copy keeps the permissions, which scripts need.
            fs::copy(&from, &to).map_err(|error| at(&to, &error))?;
        }
        let wanted: BTreeSet<_> = self.files.iter().map(|file| target.join(file)).collect();
        for folder in ["src", "sim"] {
            remove_others(&target.join(folder), &wanted)?;
        }
        Ok(())
    }

    /// Builds the simulator in the copy.
    pub(super) fn build(&self) -> Result<(), Failure> {
        let cargo = env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
        let mut build = Command::new(cargo);
        // Inside the copy, cargo would add the flags of both config files, and so share no build.
        build
            .current_dir(&self.root)
            .args(["build", "--quiet", "--bin", "sim", "--manifest-path"])
            .arg(self.tree.join("Cargo.toml"))
            .arg("--target-dir")
            .arg(self.target());
        // Build scripts watch the variables that cargo has set for this program, and would run again.
        for (name, _) in env::vars_os() {
            let text = name.to_string_lossy();
            if ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"].iter().any(|it| text.starts_with(it)) {
                build.env_remove(&name);
            }
        }
        match self.profile {
            Profile::Sim => build.args(["--profile", "sim", "--package", "yakt-sim"]),
            // A wrapper changes the file names of the workspace's crates. Without one, the copy
            // would overwrite the libraries that have no bugs.
            Profile::Dev => build
                .env("CARGO_BUILD_BUILD_DIR", workspace_target()?)
                .env("RUSTC_WORKSPACE_WRAPPER", "env"),
        };
        let output = output(&mut build)?;
        if !output.status.success() {
            return Err(format!("the copy does not build:\n{}", tail(&text(&output.stderr))).into());
        }
        Ok(())
    }

    /// Sweeps `limit` seeds from `base` until a seed fails. `on` names the enabled bugs.
    pub(super) fn sweep(
        &self,
        on: &str,
        scenario: &str,
        base: u64,
        limit: u64,
    ) -> Result<Trial, Failure> {
        let started = Instant::now();
        let sweep = self.sweep_until(on, scenario, (base, limit), 1)?;
        Ok(Trial::new(sweep, base, started.elapsed()))
    }

    /// Sweeps `limit` seeds from `base` until `failures` seeds have failed. `on` names the enabled
    /// bugs.
    pub(super) fn sweep_until(
        &self,
        on: &str,
        scenario: &str,
        (base, limit): (u64, u64),
        failures: u64,
    ) -> Result<Sweep, Failure> {
        let mut sweep = self.program(on);
        sweep
            .args(["sweep", "--twice-every", "0"])
            .args(["--stop-after-failures", &failures.to_string(), "--scenario", scenario])
            .args(["--from", &base.to_string(), "--seeds", &limit.to_string()]);
        read_output(&mut sweep)
    }

    /// The file of the schedule `name`.
    pub(super) fn schedule(&self, name: &str) -> PathBuf {
        self.root.join(SCHEDULES).join(name).with_extension("json")
    }

    /// Replays the schedule in `file`. `on` names the enabled bug.
    pub(super) fn replay(&self, on: &str, file: &Path) -> Result<Trial, Failure> {
        let started = Instant::now();
        let replay = read_output(self.program(on).arg("replay").arg(file))?;
        Ok(Trial::of_replay(replay, started.elapsed()))
    }

    /// The program that [`build`](Self::build) has built. `on` names the enabled bugs.
    fn program(&self, on: &str) -> Command {
        let mut program = Command::new(self.target().join(match self.profile {
            Profile::Sim => "sim/sim",
            Profile::Dev => "debug/sim",
        }));
        program.current_dir(&self.tree).env(SWITCH, on);
        program
    }

    fn target(&self) -> PathBuf {
        self.tree.join("target")
    }
}

/// The target directory in which cargo has built this program.
fn workspace_target() -> Result<PathBuf, Failure> {
    let program = env::current_exe()?;
    let target = program.ancestors().nth(2).ok_or("this program is in no target directory")?;
    Ok(target.to_owned())
}

/// Runs a command of the simulator, and decodes its JSON. Reports are turned off, because writing
/// them would inflate the trial's duration.
fn read_output<T: DeserializeOwned>(command: &mut Command) -> Result<T, Failure> {
    let output = output(command.args(["--json", "--no-report"]))?;
    serde_json::from_slice(&output.stdout).map_err(|error| {
        format!(
            "the simulator printed no JSON ({error}):\n{}\n{}",
            text(&output.stdout),
            tail(&text(&output.stderr))
        )
        .into()
    })
}

fn output(command: &mut Command) -> Result<Output, Failure> {
    let program = command.get_program().to_string_lossy().into_owned();
    command.stdin(Stdio::null()).output().map_err(|error| format!("{program}: {error}").into())
}

/// The files of the workspace: those that git tracks, and new ones that it does not ignore.
fn tracked(root: &Path) -> Result<Vec<PathBuf>, Failure> {
    let list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    let output = output(git(root).args(list))?;
    if !output.status.success() {
        return Err(format!("git cannot list the files: {}", text(&output.stderr)).into());
    }
    let names = text(&output.stdout);
    // The list still contains files whose deletion is not committed.
    let files = names.split('\0').filter(|name| !name.is_empty()).map(PathBuf::from);
    let files: BTreeSet<_> = files.filter(|file| root.join(file).is_file()).collect();
    Ok(files.into_iter().collect())
}

/// Removes every file below `directory` that is not `wanted`.
fn remove_others(directory: &Path, wanted: &BTreeSet<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            remove_others(&path, wanted)?;
        } else if !wanted.contains(&path) {
            fs::remove_file(&path)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn planting_again_writes_no_file() {
        let directory = env::temp_dir().join(format!("yakt-planting-{}", std::process::id()));
        let root = directory.join("workspace");
        let patch = "--- a/src/lib.rs\n+++ b/src/lib.rs\n@@ -1 +1 @@\n-correct\n+planted\n";
        for (file, content) in [("src/lib.rs", "correct\n"), (PATCH, patch)] {
            fs::create_dir_all(root.join(file).parent().unwrap()).unwrap();
            fs::write(root.join(file), content).unwrap();
        }
        let files = vec!["src/lib.rs".into(), PATCH.into()];
        let scratch =
            Scratch { profile: Profile::Dev, root, tree: directory.join("tree"), files, digest: 0 };
        scratch.plant().unwrap();
        let lib = scratch.tree.join("src/lib.rs");
        assert_eq!(fs::read_to_string(&lib).unwrap(), "planted\n");
        fs::File::open(&lib).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        scratch.plant().unwrap();
        let modified = fs::metadata(&lib).unwrap().modified().unwrap();
        fs::remove_dir_all(directory).unwrap();
        assert_eq!(modified, SystemTime::UNIX_EPOCH);
    }
}
