//! A write is answered "outcome unknown" (504) only if it may have reached a leader.
//!
//! A client without an idempotency key cannot safely repeat a write with an unknown outcome. If a
//! node certainly did not pass the write to a leader, the node must therefore answer that nothing
//! was changed (503). The checker allows 504 if, at some moment during the request, the node
//!
//! - sent any client's write to another node; or
//! - was the leader, or had not yet learned that it was deposed. Then the node itself may have
//!   appended the write.

use hyper::StatusCode;

use super::facts::Facts;
use super::operators::span;
use crate::record::Blame;
use crate::record::exchanges::Exchange;
use crate::record::hosts::node_of;

/// Checks all answers to writes in a run.
///
/// # Errors
///
/// The first write that was answered "outcome unknown" although no leader can have received it.
pub(crate) fn check(exchanges: &[Exchange], facts: &Facts) -> Result<(), Blame> {
    for (number, exchange) in exchanges.iter().enumerate() {
        let Some(Ok(answer)) = &exchange.answer else { continue };
        // The module `operators` checks the requests of operators.
        if answer.status != StatusCode::GATEWAY_TIMEOUT || exchange.path().starts_with("/cluster") {
            continue;
        }
        let life = node_of(&exchange.addr).and_then(|node| facts.lives.get(&node));
        let (from, until) = span(exchange);
        if life.is_some_and(|life| !life.may_have_written_between(from, until)) {
            let what = format!(
                "{} answered {} with 504 (outcome unknown), but had sent the write to no leader",
                exchange.addr,
                exchange.path()
            );
            return Err((number, what));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::super::facts::Life;
    use super::*;

    const MS: u64 = 1_000_000;

    /// Checks a write that lasted from 20 to 30 ms, and that node 1 answered with 504. Returns the
    /// violation.
    fn judged(life: Life) -> String {
        let answered = Exchange::answered(1, "/create_topic", 504, Value::Null);
        let write = Exchange { begun: 20 * MS, ended: Some(30 * MS), ..answered };
        let facts = Facts { lives: [(1, life)].into(), ..Facts::default() };
        check(&[write], &facts).err().map(|(_, what)| what).unwrap_or_default()
    }

    #[test]
    fn an_unknown_outcome_needs_a_write_that_may_have_reached_a_leader() {
        let idle = || Life { starts: vec![0], ..Life::default() };
        assert!(judged(idle()).contains("had sent the write to no leader"));
        assert!(!judged(Life { forwarded: vec![10 * MS, 40 * MS], ..idle() }).is_empty());
        assert_eq!(judged(Life { forwarded: vec![25 * MS], ..idle() }), "");
        assert_eq!(judged(Life { led: vec![(5 * MS, None)], ..idle() }), "");
        assert_eq!(judged(Life { led: vec![(5 * MS, Some(22 * MS))], ..idle() }), "");
        assert!(!judged(Life { led: vec![(5 * MS, Some(10 * MS))], ..idle() }).is_empty());
        let restarted = Life { starts: vec![0, 10 * MS], led: vec![(5 * MS, None)], ..idle() };
        assert!(!judged(restarted).is_empty());
    }
}
