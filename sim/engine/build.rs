//! Demands `--cfg madsim`. Embeds the toolchain and the target, which reports show. Neither is
//! available at run time.

#![expect(clippy::disallowed_methods, reason = "it runs the compiler")]

use std::env;
use std::process::Command;

const NO_FLAG: &str = r#"yakt-sim needs `--cfg madsim`. Put this line into `.cargo/config.toml`, next to your `Cargo.toml`:
    build.rustflags = ["--cfg", "madsim"]
The variable RUSTFLAGS replaces that setting: unset it, or add `--cfg madsim` to it."#;

fn main() {
    // This script need not watch the toolchain or target: cargo rebuilds everything if they change.
    println!("cargo::rerun-if-changed=build.rs");
    if env::var_os("CARGO_CFG_MADSIM").is_none() {
        for line in NO_FLAG.lines() {
            println!("cargo::error={line}");
        }
    }
    let rustc = env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let version = Command::new(rustc).arg("--version").output().ok();
    let version = version.and_then(|output| String::from_utf8(output.stdout).ok());
    let version = version.as_deref().map_or("an unknown rustc", str::trim);
    println!("cargo::rustc-env=YAKT_SIM_TOOLCHAIN={version}");
    println!("cargo::rustc-env=YAKT_SIM_TARGET={}", env::var("TARGET").unwrap_or_default());
}
