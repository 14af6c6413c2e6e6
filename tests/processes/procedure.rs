//! Executes the procedures of `docs/operations`.

use std::process::{Command, Output};

use serde_json::Value;

use crate::cluster::Cluster;
use crate::{blocks, busy_disk, shell};

const OPERATIONS: &str = concat!(
    include_str!("../../docs/operations/backup.md"),
    include_str!("../../docs/operations/brokers.md"),
    include_str!("../../docs/operations/console.md"),
    include_str!("../../docs/operations/history.md"),
    include_str!("../../docs/operations/machines.md"),
    include_str!("../../docs/operations/members.md"),
    include_str!("../../docs/operations/monitor.md"),
    include_str!("../../docs/operations/recover.md"),
    include_str!("../../docs/operations/report.md"),
    include_str!("../../docs/operations/rivals.md"),
    include_str!("../../docs/operations/secure.md"),
    include_str!("../../docs/operations/start.md"),
    include_str!("../../docs/operations/troubleshoot.md"),
    include_str!("../../docs/operations/upgrade.md"),
);

/// The first Raft port in these pages.
const FIRST_PORT: u64 = 5010;

/// Executes the block `name` in the directory of `cluster`, whose nodes it may start. Returns the
/// output of its other commands.
pub(crate) fn follow(cluster: &mut Cluster, name: &str) -> Vec<String> {
    let mut outputs = Vec::new();
    for line in shell::lines(&blocks::test(OPERATIONS, name), FIRST_PORT, &cluster.ports) {
        let words: Vec<_> = line.words.iter().map(String::as_str).collect();
        match words[..] {
            ["yakt", "node", "-i", id, ..] => {
                cluster.run(id.parse().expect("an id"), yakt(cluster, &words[1..]));
            }
            ["yakt", ..] => outputs.push(succeeds(cluster, &words[1..])),
            [program, ..] => {
                let mut command = Command::new(program);
                let status =
                    command.args(&words[1..]).current_dir(cluster.directory.path()).status();
                assert!(status.expect(program).success(), "{words:?}");
            }
            [] => {}
        }
    }
    outputs
}

/// Like [`follow`], for a block that needs a shell.
pub(crate) fn follow_script(cluster: &Cluster, name: &str) -> String {
    script(cluster, &blocks::test(OPERATIONS, name))
}

/// The output of the shell commands `lines`, which must succeed. They sign in with `cluster.key`.
pub(crate) fn script(cluster: &Cluster, lines: &str) -> String {
    let lines = cluster.nodes().iter().fold(lines.to_owned(), |lines, node| {
        lines.replace(&format!("10.0.0.{}:5011", node.id), &node.http.to_string())
    });
    let mut shell = Command::new("sh");
    shell
        .arg("-ec")
        .arg(format!("umask 022; yakt() {{ \"$0\" \"$@\"; }}\n{lines}"))
        .arg(crate::yakt());
    shell.env("YAKT_ADDR", cluster.node(1).http.to_string()).env("YAKT_CLUSTER_KEY", "cluster.key");
    let output = busy_disk::output(shell.current_dir(cluster.directory.path()));
    assert!(output.status.success(), "{lines}: {}", text(&output));
    text(&output)
}

/// The command `yakt` with `args`, in the directory of `cluster`.
pub(crate) fn yakt(cluster: &Cluster, args: &[&str]) -> Command {
    let mut command = Command::new(crate::yakt());
    command.args(args).current_dir(cluster.directory.path());
    command
}

fn text(output: &Output) -> String {
    (String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr)).into_owned()
}

/// The output of `yakt` with `args`, which must succeed.
pub(crate) fn succeeds(cluster: &Cluster, args: &[&str]) -> String {
    let output = busy_disk::output(&mut yakt(cluster, args));
    assert!(output.status.success(), "{args:?}: {}", text(&output));
    text(&output)
}

/// Checks that `yakt` with `args` fails, and says `expected`.
pub(crate) fn refuses(cluster: &Cluster, args: &[&str], expected: &str) {
    let output = yakt(cluster, args).output().expect("the binary");
    let said = text(&output);
    assert!(output.status.code() == Some(1) && said.contains(expected), "{args:?}: {said}");
}

/// The description of a backup or a directory.
pub(crate) fn inspect(cluster: &Cluster, path: &str) -> Value {
    serde_json::from_str(&succeeds(cluster, &["inspect", "--json", path])).expect("JSON")
}

#[test]
fn every_marked_block_has_a_test() {
    let mut marks = blocks::marks(OPERATIONS);
    marks.retain(|mark| !mark.is_empty());
    let tested = "credentials revocation renewal enforce backup restore recover upgrade inspect history report";
    let mut tested: Vec<_> = tested.split(' ').map(|name| format!("test: {name}")).collect();
    tested.sort_unstable();
    marks.sort_unstable();
    assert_eq!(marks, tested);
}
