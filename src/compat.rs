//! Each module has its own items of release 0.1.0.
