//! Writes the crates of the manual, `first`, `counter`, `locks` and `sums`, into `OUT_DIR`.

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "blocks.rs"]
mod blocks;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{env, fs, io};

/// The documents, and the crate to which their files belong.
const DOCUMENTS: [(&str, &str); 4] = [
    ("README.md", "first"),
    ("sim/README.md", "counter"),
    ("docs/embedding.md", "locks"),
    ("docs/service/openapi.md", "sums"),
];

/// The line of the counter that the manual's bug replaces.
const ADDITION: &str = "self.0 += number;";

/// A program of release 0.1.0.
const RELEASED: &str = "../released/0.1.0/own_service.rs";

/// Applies one hunk of a diff to `text`.
fn change(text: &mut String, hunk: &str) {
    let without = |sign: char| {
        let kept = hunk.split_inclusive('\n').filter(|line| !line.starts_with(sign));
        kept.map(|line| &line[1..]).collect::<String>()
    };
    let (before, after) = (without('+'), without('-'));
    assert_eq!(text.matches(&before).count(), 1, "this change does not fit:\n{hunk}");
    *text = text.replace(&before, &after);
}

fn main() -> io::Result<()> {
    let (mut files, mut bug) = (BTreeMap::<String, String>::new(), String::new());
    for (document, package) in DOCUMENTS {
        println!("cargo::rerun-if-changed=../../{document}");
        for block in blocks::of(&fs::read_to_string(format!("../../{document}"))?) {
            if let Some(file) = block.mark.strip_prefix("file: ") {
                let text = files.entry(format!("{package}/{file}")).or_default();
                text.extend([if text.is_empty() { "" } else { "\n" }, &block.text]);
            } else if let Some(file) = block.mark.strip_prefix("change: ") {
                let text = files.get_mut(&format!("{package}/{file}")).expect("an earlier block");
                let before = text.clone();
                block.text.split("@@\n").for_each(|hunk| change(text, hunk));
                files.entry(format!("example/{file}")).or_insert(before);
            } else if block.mark == "test: bug" {
                bug = block.text;
            }
        }
    }
    for file in ["src/lib.rs", "src/main.rs"] {
        let path = format!("../../examples/app/{file}");
        println!("cargo::rerun-if-changed={path}");
        assert!(
            fs::read_to_string(&path)? == files[&format!("example/{file}")],
            "{path} differs from docs/embedding.md"
        );
    }
    files.insert("locks/src/previous.rs".to_owned(), files["example/src/lib.rs"].clone());
    // Only `tests.rs` compiles the simulations.
    for package in ["example", "locks"] {
        let (program, _) = files[&format!("{package}/src/main.rs")]
            .split_once("#[cfg(test)]")
            .expect("a simulation");
        files.insert(format!("{package}/src/program.rs"), program.to_owned());
    }

    // A switch for the bug spares a second build of the counter.
    let counter = &files["counter/src/main.rs"];
    assert!(
        counter.contains(ADDITION) && !bug.is_empty(),
        "the manual's bug does not fit its counter"
    );
    let switch = format!(
        "match std::env::var_os(\"BUG\") {{ Some(_) => {{ {bug} }} None => {{ {ADDITION} }} }}"
    );
    // `.ci/release` checks the generated tests with the bug, too.
    let switched = counter.replace(ADDITION, &switch) + "yakt_sim::tests!(Counting);";
    files.insert("counter/src/switched.rs".to_owned(), switched);

    // An included file cannot begin with an inner comment.
    println!("cargo::rerun-if-changed={RELEASED}");
    files.insert("own_service.rs".to_owned(), fs::read_to_string(RELEASED)?.replace("//!", "//"));

    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));
    for (file, text) in files {
        let path = out.join(file);
        fs::create_dir_all(path.parent().expect("a folder"))?;
        fs::write(path, text)?;
    }
    Ok(())
}
