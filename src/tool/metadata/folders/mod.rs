//! `yakt kafka import` and `yakt kafka export`.

pub(super) mod export;
pub(super) mod import;
mod sources;
mod target;
