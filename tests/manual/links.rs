//! Follows every link of the Markdown files, and every path of a document that any file names.
//! Links to other sites are not followed.
//!
//! This file uses only `std`, so it also runs without a build of the workspace:
//!
//! ```sh
//! rustc --edition 2024 --test tests/manual/links.rs --out-dir target && target/links
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// The tests in this file have broken links on purpose.
const THIS_FILE: &str = "tests/manual/links.rs";

/// Folders that tools create.
const GENERATED: [&str; 5] = [".git", "__pycache__", "node_modules", "target", "yakt-data"];

/// The text of each file, by its path from the root. Folders and binary files have an empty text.
struct Tree(BTreeMap<String, String>);

impl Tree {
    fn read(root: &Path) -> Self {
        let (mut files, mut folders) = (BTreeMap::new(), vec![String::new()]);
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(root.join(&folder)).expect(&folder) {
                let entry = entry.expect(&folder);
                let name = entry.file_name().to_string_lossy().into_owned();
                if GENERATED.contains(&name.as_str()) || entry.path().join("CACHEDIR.TAG").exists()
                {
                    continue;
                }
                let path = format!("{folder}{name}");
                let kind = entry.file_type().expect(&path);
                if kind.is_dir() {
                    folders.push(format!("{path}/"));
                }
                let bytes =
                    if kind.is_file() { fs::read(entry.path()).expect(&path) } else { Vec::new() };
                files.insert(path, String::from_utf8(bytes).unwrap_or_default());
            }
        }
        Self(files)
    }

    /// Each broken link, as `FILE: TARGET`.
    fn broken(&self) -> BTreeSet<String> {
        let mut broken = BTreeSet::new();
        for (file, text) in self.0.iter().filter(|(file, _)| *file != THIS_FILE) {
            let mut targets = if is_markdown(file) { links(text) } else { Vec::new() };
            targets.extend(named_documents(text).filter(|it| !self.has("", it)).map(str::to_owned));
            targets.retain(|target| !is_external(target) && !self.has(file, target));
            broken.extend(targets.iter().map(|target| format!("{file}: {target}")));
        }
        broken
    }

    /// Whether `target` exists, as seen from the file `from`.
    fn has(&self, from: &str, target: &str) -> bool {
        let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
        let mut parts: Vec<_> = from.split('/').collect();
        if !path.is_empty() {
            parts.pop();
        }
        for part in path.split('/').filter(|part| !matches!(*part, "" | ".")) {
            if part != ".." {
                parts.push(part);
            } else if parts.pop().is_none() {
                return false;
            }
        }
        let text = self.0.get(&parts.join("/"));
        text.is_some_and(|text| anchor.is_empty() || anchors(text).contains(anchor))
    }
}

fn is_markdown(path: &str) -> bool {
    Path::new(path).extension().is_some_and(|extension| extension == "md")
}

fn is_external(target: &str) -> bool {
    target.contains("://") || target.starts_with("mailto:")
}

/// The lines outside of code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    page.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    })
}

/// The anchors that GitHub gives to the headings.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for line in prose(page).filter(|line| line.starts_with('#')) {
        let mut name = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        name.retain(|it| it.is_alphanumeric() || "-_".contains(it));
        let (mut anchor, mut repeats) = (name.clone(), 0);
        while !anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{name}-{repeats}");
        }
    }
    anchors
}

/// The targets of all links and images. A reference without a definition has the target `[LABEL]`.
fn links(page: &str) -> Vec<String> {
    let text = prose(page).collect::<Vec<_>>().join("\n");
    // A code span ends with its paragraph, so a stray backtick cannot hide the rest of the page.
    let without_code =
        |paragraph: &str| paragraph.split('`').step_by(2).collect::<Vec<_>>().join("`");
    let text =
        text.split("\n\n").map(without_code).collect::<Vec<_>>().join("\n").replace("\\[", "");

    let first_word = |text: &str| text.split_whitespace().next().unwrap_or_default().to_owned();
    let (mut targets, mut open) = (Vec::new(), Vec::new());
    let (mut used, mut defined) = (BTreeSet::new(), BTreeSet::new());
    for (at, bracket) in text.match_indices(['[', ']']) {
        if bracket == "[" {
            open.push(at);
        } else if let Some(start) = open.pop() {
            let label =
                text[start..=at].split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase();
            let rest = &text[at + 1..];
            if let Some((target, _)) = rest.strip_prefix('(').and_then(|it| it.split_once(')')) {
                targets.push(first_word(target));
            } else if let Some(target) = rest.strip_prefix(':')
                && (text[..start].ends_with('\n') || start == 0)
            {
                targets.push(first_word(target));
                defined.insert(label);
            } else if label != "[]" && (!rest.starts_with('[') || rest.starts_with("[]")) {
                used.insert(label);
            }
        }
    }
    targets.extend(used.difference(&defined).cloned());
    targets
}

/// The words of `text` that are paths into `docs`, or paths of Markdown files.
fn named_documents(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .filter(|line| line.contains("docs/") || line.contains(".md"))
        .flat_map(|line| line.split(|it: char| !it.is_alphanumeric() && !"/._-#:$".contains(it)))
        .map(|word| word.trim_end_matches(['.', ':']))
        .filter(|word| !word.starts_with('/') && !word.contains('$'))
        .filter(|word| {
            word.starts_with("docs/")
                || word
                    .split('#')
                    .next()
                    .is_some_and(|path| path.contains('/') && is_markdown(path))
        })
}

#[test]
fn every_link_has_a_target() {
    let here = std::env::current_dir().expect("a working directory");
    let root = here.ancestors().find(|folder| folder.join(THIS_FILE).exists());
    let tree = Tree::read(root.expect("a working directory in the repository"));
    assert!(links(&tree.0["README.md"]).contains(&"CONTRIBUTING.md".to_owned()));
    let broken = tree.broken();
    assert!(broken.is_empty(), "these links lead nowhere: {broken:#?}");
}

/// The broken links of a tree in which `file` has this `text`.
fn broken_in(file: &str, text: &str) -> Vec<String> {
    let page = "# `yakt up`, again\n## Twice\n## Twice\n```sh\n# comment\n```";
    let files = [("docs/b.md", page), ("c.png", ""), (file, text)];
    let tree = Tree(files.map(|(path, text)| (path.to_owned(), text.to_owned())).into());
    tree.broken().into_iter().collect()
}

#[test]
fn each_kind_of_broken_link_is_found() {
    for (text, target) in [
        ("[two\nlines](gone.md)", "gone.md"),
        ("[`code`](B.md \"title\")", "B.md"),
        ("[![image](c.png)](b.md)", "c.png"),
        ("[outside](../../c.png)", "../../c.png"),
        ("[text](#twice)", "#twice"),
        ("[text](b.md#twice-2)", "b.md#twice-2"),
        ("[text](b.md#comment)", "b.md#comment"),
        ("[text][label]", "[label]"),
        ("[label][]", "[label]"),
        ("a stray `\n\nthe [label]: text", "[label]"),
        ("[label]\n\n[label]: gone.rs", "gone.rs"),
    ] {
        assert_eq!(broken_in("docs/a.md", text), [format!("docs/a.md: {target}")]);
    }
    for target in ["docs/gone", "docs/b.md#gone", "sim/README.md", "../docs/gone.md"] {
        let text = format!("// See {target}.");
        assert_eq!(broken_in("src/a.rs", &text), [format!("src/a.rs: {target}")]);
    }
}

#[test]
fn code_and_intact_links_pass() {
    let page = "# Own\n[a](#own) [b](b.md#yakt-up-again) [c][Two\nwords] ![d](../c.png) `[e](f)` \\[g]\n\
        [h](https://example.com/docs/x.md) docs/b.md\n```\n[i](j)\n```\n[two words]: b.md#twice-1";
    assert_eq!(broken_in("docs/a.md", page), [""; 0]);
}
