//! The quota that fits into the memory of this process.

use yakt_base::machine::QUOTA_BYTES;

/// Memory for everything but the state: the program, the log, connections and threads.
const RESERVE_BYTES: u64 = 192 << 20;

/// The state may take one part in this many of the remaining memory. A snapshot in progress or a
/// slow reader holds an older copy of the state. A follower that receives a snapshot holds its
/// bytes, and the old and the new state.
const COPIES: u64 = 4;

/// The state may take one part in this many of a memory that hardly covers the reserve.
const SHARE_MIN: u64 = 32;

/// The quota of this node: `wanted`, or a default that fits into the memory of this process.
pub(super) fn choose(wanted: Option<u64>) -> u64 {
    let Some(memory) = super::memory::limit() else { return wanted.unwrap_or(QUOTA_BYTES) };
    let safe = fit(memory);
    match wanted {
        Some(quota) if quota > safe => {
            tracing::warn!(
                quota,
                memory,
                safe,
                "a state that fills --quota may exhaust the memory"
            );
        }
        None if safe < QUOTA_BYTES => {
            tracing::info!(quota = safe, memory, "the memory limit lowers the default of --quota");
        }
        _ => {}
    }
    wanted.unwrap_or(safe.min(QUOTA_BYTES))
}

/// The largest state that a process with `memory` bytes can hold.
fn fit(memory: u64) -> u64 {
    (memory.saturating_sub(RESERVE_BYTES) / COPIES).max(memory / SHARE_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_memory_still_leaves_a_quota() {
        assert_eq!(fit(128 << 20), 4 << 20);
        assert_eq!(fit(1 << 30), 208 << 20);
    }
}
