//! See [`yakt_fuzz::folder`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| yakt_fuzz::folder::run(data));
