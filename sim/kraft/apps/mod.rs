//! Small services, with which `cargo sim` tests what the library does for an `App`.

pub(crate) mod bank;
pub(crate) mod leases;
pub(crate) mod notices;
