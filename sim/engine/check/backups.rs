//! A backup is intact and linearizable, and contains the state that the nodes had at its index.

use serde_json::{Value, json};
use yakt_cluster::recovery::Backup;

use super::facts::Facts;
use super::operators::span;
use crate::record::Blame;
use crate::record::exchanges::{Effect, Exchange};

/// The path of a request for a backup.
pub(crate) const BACKUP_PATH: &str = "/cluster/backup";

/// The body that a client records for the bytes of a backup.
pub(crate) fn summarize(bytes: &[u8]) -> Value {
    match Backup::read(bytes.to_vec()) {
        Ok(backup) => json!({ "index": backup.summary().last.index, "digest": backup.digest() }),
        Err(error) => json!({ "damaged": error.to_string() }),
    }
}

/// `digest_at` returns the digest of the nodes' state at an index, if it was computed.
pub(super) fn check(
    exchanges: &[Exchange],
    facts: &Facts,
    digest_at: impl Fn(u64) -> Option<u64>,
) -> Result<(), Blame> {
    for (number, exchange) in exchanges.iter().enumerate() {
        let Effect::Decided(answer) = exchange.effect() else { continue };
        if exchange.path() != BACKUP_PATH || !answer.status.is_success() {
            continue;
        }
        let Some(index) = answer.body["index"].as_u64() else {
            return Err((number, format!("the answer is no backup: {}", answer.body)));
        };
        let begun = span(exchange).0;
        let applied = facts.lives.values().filter_map(|life| life.applied_at(begun)).max();
        if let Some(applied) = applied.filter(|applied| *applied > index) {
            return Err((
                number,
                format!("it ends at {index}, but entry {applied} was applied earlier"),
            ));
        }
        if digest_at(index).is_some_and(|digest| answer.body["digest"] != digest) {
            return Err((
                number,
                format!("it differs from the state of the nodes at index {index}"),
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::facts::Life;
    use super::*;

    #[test]
    fn a_damaged_an_old_and_a_wrong_backup_are_caught() {
        let life = Life { starts: vec![0], applied: vec![(1, 7)], ..Life::default() };
        let facts = Facts { lives: [(1, life)].into(), ..Facts::default() };
        let judged = |body| {
            let exchange = Exchange::answered(1, BACKUP_PATH, 200, body);
            let exchange =
                Exchange { begun: 1_000_000_000, ended: Some(2_000_000_000), ..exchange };
            check(&[exchange], &facts, |_| Some(42)).map_err(|(_, what)| what)
        };
        assert_eq!(judged(json!({ "index": 7, "digest": 42 })), Ok(()));
        assert!(judged(summarize(b"YAKtBack")).unwrap_err().contains("incomplete"));
        assert!(judged(json!({ "index": 6, "digest": 42 })).unwrap_err().contains("earlier"));
        assert!(judged(json!({ "index": 7, "digest": 41 })).unwrap_err().contains("differs"));
    }
}
