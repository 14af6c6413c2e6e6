//! Writes the crates of the manual, `first`, `counter`, `locks` and `sums`, into `OUT_DIR`.

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "blocks.rs"]
mod blocks;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{env, fs, io};

/// The documents, and the crate to which their files belong. Later pages change the files of
/// earlier ones, so the order matters.
const DOCUMENTS: [(&str, &str); 9] = [
    ("README.md", "first"),
    ("sim/README.md", "counter"),
    ("docs/embedding.md", "locks"),
    ("docs/service/http.md", "locks"),
    ("docs/service/versions.md", "locks"),
    ("docs/service/routes.md", "locks"),
    ("docs/service/lower-level.md", "locks"),
    ("docs/service/models.md", "locks"),
    ("docs/service/openapi.md", "sums"),
];

/// The line of the counter that the manual's bug replaces.
const ADDITION: &str = "self.0 += number;";

/// Pieces of `examples/ledger`, each with a variant that the variable `BUG` turns on.
const LEDGER_BUGS: [(&str, &str, &str); 9] = [
    ("trusting", "return None", "return self.apply(now, command)"),
    (
        "lost",
        "self.outbox.push(now, payment);",
        "self.outbox = Outbox::default(); self.outbox.push(now, payment);",
    ),
    (
        "unsent",
        "self.events.push(now, payment.clone());",
        "self.events.push(now, payment.clone()); if payment.amount % 7 == 3 { continue; }",
    ),
    (
        "twice",
        "u64::from(self.outbox.finish(*id).is_some())",
        "self.outbox.finish(*id).map_or(1, |_| 1)",
    ),
    (
        "late",
        "self.planned.iter().map(|(time, _)| *time).min()?",
        "self.planned.iter().map(|(time, _)| *time + Duration::from_secs(60)).min()?",
    ),
    ("forgetful", "self.last_id = self.last_id.max(now.micros());", ""),
    ("thief", "self.owns(by, from)", "true"),
    ("nosy", "self.owns(caller, *account)", "true"),
    ("richer", "(by.name().to_owned(), 100)", "(by.name().to_owned(), 101)"),
];

/// The files of `examples/ledger`, as modules of one program.
fn ledger() -> io::Result<[(String, String); 3]> {
    let read = |file| {
        let path = format!("../../examples/ledger/src/{file}");
        println!("cargo::rerun-if-changed={path}");
        fs::read_to_string(path)
    };
    let mut service = read("lib.rs")?;
    for (bug, right, wrong) in LEDGER_BUGS {
        assert!(service.contains(right), "the bug `{bug}` does not fit examples/ledger");
        let switch = format!("if has({bug:?}) {{ {wrong} }} else {{ {right} }}");
        service = service.replacen(
            right,
            &if right.ends_with(';') { switch } else { format!("({switch})") },
            1,
        );
    }
    // No test can wait for the default.
    let stuck = "const STUCK_AFTER: Duration = Duration::from_secs(2); type Reply";
    let main = read("main.rs")?.replace("use ledger::", "use crate::payment_service::");
    let (program, simulation) = main.split_once("#[cfg(test)]").expect("a simulation");
    let files = [
        ("lib", &service.replace("type Reply", stuck)[..]),
        ("program", program),
        ("simulation", simulation),
    ];
    Ok(files.map(|(name, text)| (format!("ledger/{name}.rs"), text.to_owned())))
}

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

    files.extend(ledger()?);

    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));
    for (file, text) in files {
        let path = out.join(file);
        fs::create_dir_all(path.parent().expect("a folder"))?;
        fs::write(path, text)?;
    }
    Ok(())
}
