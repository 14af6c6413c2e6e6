//! The flag `--quota`, and the quota that fits into the memory of this process.

use yakt::node::QUOTA_BYTES;

/// Memory for everything but the state: the program, the log, connections and threads.
const RESERVE_BYTES: u64 = 192 << 20;

/// The state may take one part in this many of the remaining memory. A snapshot in progress or a
/// slow reader holds an older copy of the state. A follower that receives a snapshot holds its
/// bytes, and the old and the new state.
const COPIES: u64 = 4;

/// The state may take one part in this many of a memory that hardly covers the reserve.
const SHARE_MIN: u64 = 32;

/// Parses a size such as `512M`, `2GiB`, `1.5 GB` or `1048576`.
pub(super) fn size(text: &str) -> Result<u64, String> {
    let bytes = bytes(text).filter(|bytes| *bytes > 0);
    bytes.ok_or_else(|| {
        "expected a size above 0, such as 512M or 2GiB; the units are K, M, G, T and KiB to TiB \
         (powers of 1024), and kB to TB (powers of 1000)"
            .to_owned()
    })
}

fn bytes(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = match unit.as_bytes() {
        [] | [b'b'] => 1,
        [prefix, rest @ ..] => {
            let (power, _) = (1..).zip(b"kmgt").find(|(_, known)| *known == prefix)?;
            match rest {
                b"" | b"i" | b"ib" => 1_024_u128.pow(power),
                b"b" => 1_000_u128.pow(power),
                _ => return None,
            }
        }
    };
    let number = number.trim_end();
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    (digits.checked_mul(unit)? / scale).try_into().ok()
}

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
    fn sizes_are_read_as_people_type_them() {
        for (text, bytes) in [
            ("1000", 1_000),
            ("64k", 64 << 10),
            ("512M", 512 << 20),
            ("512Mi", 512 << 20),
            ("2GiB", 2 << 30),
            ("1.5 g", 3 << 29),
            ("500MB", 500_000_000),
            ("1T", 1 << 40),
        ] {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        for text in ["", "0", "M", "-1G", "1,5G", "1.2.3G", "1e9", "5 X", "1GG", "99999999999T"] {
            assert!(size(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_small_memory_still_leaves_a_quota() {
        assert_eq!(fit(128 << 20), 4 << 20);
        assert_eq!(fit(1 << 30), 208 << 20);
    }
}
