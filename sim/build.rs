//! Embeds the toolchain and the target, which reports show. Neither is available at run time.

#![expect(clippy::disallowed_methods, reason = "it runs the compiler")]

use std::env;
use std::process::Command;

fn main() {
    // This script need not watch the toolchain or target: cargo rebuilds everything if they change.
    println!("cargo::rerun-if-changed=build.rs");
    let rustc = env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let version = Command::new(rustc).arg("--version").output().ok();
    let version = version.and_then(|output| String::from_utf8(output.stdout).ok());
    let version = version.as_deref().map_or("an unknown rustc", str::trim);
    println!("cargo::rustc-env=YAKT_SIM_TOOLCHAIN={version}");
    println!("cargo::rustc-env=YAKT_SIM_TARGET={}", env::var("TARGET").unwrap_or_default());
}
