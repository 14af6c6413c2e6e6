//! The library of the crate in `docs/embedding.md`.

include!(concat!(env!("OUT_DIR"), "/locks/src/lib.rs"));
