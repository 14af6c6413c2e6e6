//! The leader issues, renews and removes delegation tokens by cluster time, whatever its clock shows.
//! The checker `cluster time` compares that time with the nodes' true clocks.

use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::Command;

/// The leader may round cluster time up by this much, in milliseconds.
const LEAD_MAX_MS: i64 = 1_000;

/// Cluster time may jump by this much before a command reaches the log, in milliseconds.
const LAG_MAX_MS: i64 = 600_000;

/// Judges a `command` that has succeeded at the cluster time `stamp`, in microseconds.
pub(super) fn check_time(command: &Proposed, stamp: u64) -> Result<(), String> {
    let used = match command {
        Proposed::Plain(Command::CreateToken(token)) => token.issued_ms,
        Proposed::Plain(Command::AlterToken { now_ms, .. } | Command::SweepTokens { now_ms }) => {
            *now_ms
        }
        _ => return Ok(()),
    };
    let now = (stamp / 1_000).cast_signed();
    if (now - LAG_MAX_MS..=now + LEAD_MAX_MS).contains(&used) {
        return Ok(());
    }
    Err(format!("tokens: the leader acts as at {used} ms, but the cluster time is {now} ms"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_by_a_wrong_clock_is_caught() {
        let at = |now_ms| check_time(&Proposed::Plain(Command::SweepTokens { now_ms }), 1 << 50);
        let now = (1 << 50) / 1_000;
        assert_eq!(at(now - 5_000), Ok(()));
        at(now + 5_000).unwrap_err();
        at(0).unwrap_err();
    }
}
