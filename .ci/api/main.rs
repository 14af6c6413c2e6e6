//! `yakt-api JSON` reads a JSON file of rustdoc, and prints the public API in it, one item per
//! line.
//!
//! It omits blanket implementations, automatic ones such as `Send`, and derived ones. `traits.py`
//! lists the last two kinds in fewer lines.

use std::error::Error;

fn main() -> Result<(), Box<dyn Error>> {
    let json = std::env::args_os().nth(1).ok_or("usage: yakt-api JSON")?;
    let api = public_api::Builder::from_rustdoc_json(json)
        .omit_blanket_impls(true)
        .omit_auto_trait_impls(true)
        .omit_auto_derived_impls(true)
        .build()?;
    print!("{api}");
    Ok(())
}
