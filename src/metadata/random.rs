//! The pseudo-random numbers of a placement. They are part of the rules, and never change.

/// The `n`-th pseudo-random number of `seed`, by `SplitMix64`.
pub(super) const fn split_mix(seed: u64, n: u64) -> u64 {
    let mut mixed = seed.wrapping_add((n + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
