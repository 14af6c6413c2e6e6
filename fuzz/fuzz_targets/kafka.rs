//! See [`yakt_fuzz::kafka`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| yakt_fuzz::kafka::run(data));
