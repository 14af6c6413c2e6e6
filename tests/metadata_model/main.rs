//! Applies random commands to the metadata and to a simple model of it, and compares the two.
//!
//! After every command, the test compares the outcomes and checks all invariants. At some steps and
//! at the end, it also compares the full metadata, and checks the diff since each earlier
//! comparison. At other steps it encodes a snapshot, decodes it, and continues with the result.
//! `PROPTEST_CASES` sets the number of cases.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod draw;
mod pair;

use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;
use yakt::machine::{Applied, Proposal};
use yakt_base::codec::decode_versioned;
use yakt_metadata::Command;

use crate::draw::{job_steps, kafka_steps, steps};
use crate::pair::plan::Step;
use crate::pair::{Metadata, Pair};

/// The number of cases in the README's `cargo test`. `.ci/release` runs more.
const CASES: u32 = 300;

fn config(cases: u32) -> ProptestConfig {
    let wanted = std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok());
    ProptestConfig {
        cases: wanted.unwrap_or(cases),
        failure_persistence: Some(Box::new(FileFailurePersistence::WithSource("regressions"))),
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn the_state_behaves_like_the_model(steps in steps()) {
        let mut pair = Pair::default();
        for step in &steps {
            pair.step(step);
        }
        pair.finish();
    }

    #[test]
    fn jobs_behave_like_the_model_and_keep_their_promises(steps in job_steps()) {
        let mut pair = Pair::default();
        for step in &steps {
            pair.step(step);
        }
        pair.finish();
    }

    #[test]
    fn kafka_mode_behaves_like_the_model(is_old in prop::bool::weighted(0.25), steps in kafka_steps()) {
        let mut pair = if is_old { Pair::of_previous_release() } else { Pair::default() };
        for step in &steps {
            pair.step(step);
        }
        pair.finish();
    }
}

proptest! {
    #![proptest_config(config(CASES / 10))]

    /// If a damaged snapshot can be decoded, the result is a valid state, and further commands do
    /// not panic.
    #[test]
    fn a_damaged_snapshot_is_refused_or_sound(
        steps in steps(),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
        more in steps(),
    ) {
        let mut pair = Pair::default();
        for step in &steps {
            pair.step(step);
        }
        let mut bytes = pair.state.encode();
        for (at, byte) in damage {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        if let Ok(mut state) = Metadata::decode(&bytes) {
            prop_assert!(state.encode() == bytes);
            for step in &more {
                if let Step::Apply(plan) = step {
                    state.apply(&plan.command(&pair.model).proposal(u32::MAX).unwrap()).unwrap();
                    state.check_invariants().unwrap();
                }
            }
        }
    }

    #[test]
    fn decoding_arbitrary_bytes_does_not_panic(mut bytes: Vec<u8>) {
        let _ = Metadata::decode(&bytes);
        bytes.insert(0, yakt_base::codec::FORMAT_VERSION);
        let _ = Metadata::decode(&bytes);
        let _ = decode_versioned::<Command>(&bytes);
        let _ = decode_versioned::<Proposal>(&bytes);
        let _ = decode_versioned::<Applied>(&bytes);
    }
}
