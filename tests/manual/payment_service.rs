//! The library of `examples/ledger`. The variable `BUG` turns on the bugs that `build.rs` adds.

#![allow(unused_parens, clippy::if_same_then_else, reason = "the switches are generated")]

fn has(bug: &str) -> bool {
    static BUG: std::sync::LazyLock<String> =
        std::sync::LazyLock::new(|| std::env::var("BUG").unwrap_or_default());
    *BUG == bug
}

include!(concat!(env!("OUT_DIR"), "/ledger/lib.rs"));
