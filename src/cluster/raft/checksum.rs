//! Checksums of values on the disk.
//!
//! Each value is followed by an xxh3 checksum that is seeded with the value's key. Two places use
//! these checksums:
//!
//! - **Rows of the database's table `meta`.** redb has a checksum for every page, but verifies
//!   these checksums only when it opens a file. If a page is corrupted later, redb does not notice
//!   the damage. When redb then adds a row to that page, it computes a new page checksum over the
//!   damaged bytes. The next start would accept the page.
//! - **Records of the log's journal.** The key includes a per-directory secret: see
//!   [`journal`](super::log).
//!
//! Checksums are not part of the versioned encoding. They are verified before the version is read.

use xxhash_rust::xxh3::{Xxh3, xxh3_64, xxh3_64_with_seed};

use super::open_error::OpenError;

/// Bytes of a checksum.
pub(super) const CHECKSUM_BYTES: usize = 8;

/// Appends the checksum of `bytes[from..]`, seeded with `key`.
pub(super) fn append(key: &[u8], mut bytes: Vec<u8>, from: usize) -> Vec<u8> {
    let checksum = checksum(key, &bytes[from..]);
    bytes.extend_from_slice(&checksum.to_le_bytes());
    bytes
}

/// Verifies the checksum at the end of `bytes`, and returns the bytes before it. `name` identifies
/// the value in error messages.
pub(super) fn verify<'a>(key: &[u8], bytes: &'a [u8], name: &str) -> Result<&'a [u8], OpenError> {
    bytes
        .split_last_chunk::<CHECKSUM_BYTES>()
        .filter(|(value, found)| checksum(key, value) == u64::from_le_bytes(**found))
        .map(|(value, _)| value)
        .ok_or_else(|| OpenError::Corrupt(format!("{name}: the checksum does not match")))
}

/// Computes the checksum of a value that arrives in pieces.
pub(super) fn hasher(key: &[u8]) -> Xxh3 {
    Xxh3::with_seed(xxh3_64(key))
}

fn checksum(key: &[u8], bytes: &[u8]) -> u64 {
    xxh3_64_with_seed(bytes, xxh3_64(key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_accepted_only_whole_and_under_its_key() {
        let row = append(b"key", b"bytes".to_vec(), 0);
        assert_eq!(verify(b"key", &row, "row").expect("whole"), b"bytes");
        assert!(verify(b"kez", &row, "row").is_err());
        for length in 0..row.len() {
            assert!(verify(b"key", &row[..length], "row").is_err(), "cut to {length}");
        }
        for bit in 0..row.len() * 8 {
            let mut flipped = row.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(verify(b"key", &flipped, "row").is_err(), "bit {bit}");
        }
    }
}
