//! The callers in the history and the audit log, and the roles that see them.

use super::{ADMIN, admin, attempt, file, single};
use crate::cluster::wait_for;

#[test]
#[ignore = "tier 2"]
fn every_role_is_named_and_only_an_admin_reads_the_names() {
    let cluster = single(&[]);
    let token = format!("--token={}", admin(&cluster, "tokens create deploy --role write"));
    let as_writer = |line| attempt(&cluster, line, &[ADMIN[0], &token]);
    std::fs::write(file(&cluster, "password"), "correct horse").unwrap();
    admin(&cluster, "kafka users set alice --password-file password");
    admin(&cluster, "configs set brokers log.retention.ms=5000");
    as_writer("topics create orders --partitions 1").unwrap_err();
    let is_its_line = |it: &str| it.contains(r#"caller="deploy""#) && it.contains("topic orders");
    wait_for("the writer's line", || cluster.node(1).log().lines().any(is_its_line).then_some(()));

    let all = admin(&cluster, "history");
    assert!(all.contains("(admin token)") && all.contains("user alice"), "{all}");
    assert!(all.contains("SCRAM-SHA-256: (none) → [hidden]"), "{all}");
    let some = as_writer("history --json").unwrap();
    assert!(some.contains("log.retention.ms") && some.contains("only an admin"), "{some}");
    assert!(["admin token", "alice", "127."].iter().all(|it| !some.contains(it)), "{some}");
    for line in ["history --caller alice", "history --kind acl"] {
        assert!(as_writer(line).unwrap_err().contains("forbidden"));
    }
}
