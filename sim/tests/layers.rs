//! Checks that modules depend on each other in one direction only.
//!
//! The compiler checks the imports between crates. Some crates also have a map: a table of modules,
//! the upper layers first. A module may import only modules that are below it in the map. It must
//! not import items that `lib.rs` itself contains or re-exports.
//!
//! Within a folder, imports between modules must not form a cycle. A module and its submodules
//! count as one unit, so they may import each other. Tests may import everything.

#![expect(clippy::disallowed_methods, reason = "it reads the source code")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The heading of the map in a `lib.rs`.
const MAP: &str = "//! # A map of the code";

/// The folders of the crates with a map, and of the other crates.
const MAPPED: [&str; 4] = ["src/base", "src/cluster", "src/controller", "sim/engine"];
const OTHERS: [&str; 4] = ["src/cli", "src/metadata", "sim/kraft", "sim/model"];

/// The module with the old rules of the metadata. Its parts belong to several layers, so each counts
/// as a module of `metadata` itself.
const MIGRATE: &str = "migrate";

/// The files of the metadata's service that may name a version of the machine: the export of a
/// stopped node's state, and the simulator's encoder of commands.
const VERSIONED: [&str; 2] = ["kafka::inspect", "kafka::migration::folder::source"];

/// A module, identified by its path from the crate's root.
type Module = Vec<String>;

/// The modules of a crate, and the paths that each module refers to.
struct Code {
    lib: String,
    modules: BTreeMap<Module, BTreeSet<Module>>,
    /// The text of each module, without comments and tests.
    texts: BTreeMap<String, String>,
}

impl Code {
    /// Reads the crate in the folder `source`, which is relative to the workspace.
    fn read(source: &str) -> Self {
        Self::with_root(source, "lib.rs")
    }

    fn with_root(source: &str, file: &str) -> Self {
        let package = Path::new(env!("CARGO_MANIFEST_DIR"));
        let root = package.parent().expect("the package is in the workspace").join(source);
        let lib = fs::read_to_string(root.join(file)).expect("the crate's root can be read");
        let mut code = Self { lib, modules: BTreeMap::new(), texts: BTreeMap::new() };
        for name in declared_in(&without_tests(&code.lib)) {
            code.add(&root, &[name]);
        }
        assert!(code.modules.len() > 20, "{source} has modules");
        code
    }

    /// Adds `module` and its submodules.
    fn add(&mut self, root: &Path, module: &[String]) {
        let folder: PathBuf = root.join(module.join("/"));
        let files = [folder.with_extension("rs"), folder.join("mod.rs")];
        let Some(text) = files.iter().find_map(|file| fs::read_to_string(file).ok()) else {
            panic!("{module:?} has no file");
        };
        let text = without_tests(&text);
        for name in declared_in(&text) {
            self.add(root, &[module, &[name]].concat());
        }
        let paths = paths_in(&text);
        let layers = declared_in(&without_tests(&self.lib));
        for path in paths.iter().filter(|path| path[0] == "crate" && self.lib.contains(MAP)) {
            // An item that `lib.rs` re-exports could come from any layer.
            assert!(
                layers.contains(&path[1]),
                "{module:?} names {path:?}, which does not begin with a module of the crate"
            );
        }
        let flat = |mut path: Module| {
            path.retain(|name| name != MIGRATE);
            path
        };
        let paths = paths.iter().filter_map(|path| absolute(module, path)).map(flat);
        self.modules.entry(flat(module.to_vec())).or_default().extend(paths);
        self.texts.insert(module.join("::"), text);
    }

    /// For each folder: the imports between its modules.
    fn imports(&self) -> BTreeMap<&[String], BTreeMap<&String, BTreeSet<&String>>> {
        let mut folders: BTreeMap<_, BTreeMap<_, BTreeSet<_>>> = BTreeMap::new();
        for (module, paths) in &self.modules {
            for path in paths {
                let common = module.iter().zip(path).take_while(|(a, b)| a == b).count();
                let (Some(from), Some(to)) = (module.get(common), path.get(common)) else {
                    continue;
                };
                // Skip paths that refer to an item of the parent module rather than to a sibling.
                if self.modules.contains_key(&path[..=common]) {
                    let folder = folders.entry(&module[..common]).or_default();
                    folder.entry(from).or_default().insert(to);
                }
            }
        }
        folders
    }

    /// The modules in the map of `lib.rs`, from the top.
    fn layers(&self) -> Vec<&str> {
        let (_, map) = self.lib.split_once(MAP).expect("lib.rs has a map");
        let rows = map.lines().skip_while(|line| !line.starts_with("//! |"));
        let rows = rows.take_while(|line| line.starts_with("//! |"));
        rows.filter_map(|line| {
            // A private module has no link.
            let name = line.strip_prefix("//! | ")?.trim_start_matches('[');
            name.strip_prefix('`')?.split('`').next()
        })
        .collect()
    }
}

/// `text` without comments and tests. Tests are at the end of a file, or in separate files.
fn without_tests(text: &str) -> String {
    let mut lines = text.lines().map(|line| line.split("//").next().unwrap_or_default());
    let mut kept = String::new();
    while let Some(line) = lines.next() {
        if line == "#[cfg(test)]" {
            let next = lines.next().unwrap_or_default();
            if next.starts_with("mod ") && next.ends_with('{') {
                break;
            }
            continue;
        }
        kept.push_str(line);
        kept.push('\n');
    }
    kept
}

/// The names of the modules that `text` declares and that have their own files.
fn declared_in(text: &str) -> Vec<String> {
    let name = |line: &str| Some(line.split_once("mod ")?.1.strip_suffix(';')?.to_owned());
    text.lines().filter_map(name).collect()
}

/// All paths in `text` that begin with `crate` or `super`, including paths in braces.
fn paths_in(text: &str) -> Vec<Module> {
    let mut paths = Vec::new();
    for start in ["crate::", "super::"] {
        for (at, _) in text.match_indices(start) {
            // `$crate` is in a macro for other crates.
            let is_inside =
                text[..at].ends_with(|before: char| matches!(before, ':' | '$') || is_word(before));
            if !is_inside {
                read_tree(&text[at..], &[], &mut paths);
            }
        }
    }
    paths
}

fn is_word(char: char) -> bool {
    char.is_alphanumeric() || char == '_'
}

/// Reads one path, or a group in braces, from the start of `text`. Returns the rest.
fn read_tree<'a>(text: &'a str, before: &[String], paths: &mut Vec<Module>) -> &'a str {
    let text = text.trim_start();
    if let Some(mut rest) = text.strip_prefix('{') {
        while !rest.trim_start().starts_with('}') && !rest.is_empty() {
            rest = read_tree(rest, before, paths);
            rest = rest.trim_start().trim_start_matches(',');
        }
        return rest.trim_start().trim_start_matches('}');
    }
    let end = text.find(|char| !is_word(char)).unwrap_or(text.len());
    let (word, rest) = text.split_at(end);
    let path = [before, &[word.to_owned()]].concat();
    if let Some(rest) = rest.strip_prefix("::") {
        return read_tree(rest, &path, paths);
    }
    paths.push(path);
    // Skip a trailing `*` or `as Name`.
    rest.trim_start_matches(|char| !matches!(char, ',' | '}' | ';'))
}

/// Converts `path`, as `module` writes it, to a path from the crate's root.
fn absolute(module: &[String], path: &[String]) -> Option<Module> {
    if let Some((first, rest)) = path.split_first()
        && first == "crate"
    {
        return Some(rest.to_vec());
    }
    let up = path.iter().take_while(|name| *name == "super").count();
    let folder = &module[..module.len().checked_sub(up)?];
    Some([folder, &path[up..]].concat())
}

/// The modules of one folder that are part of an import cycle, or depend on such a cycle.
fn circle(imports: &BTreeMap<&String, BTreeSet<&String>>) -> Vec<String> {
    let mut left = imports.clone();
    loop {
        let names: BTreeSet<_> = left.keys().copied().collect();
        // A module that imports none of the remaining modules cannot be part of a cycle.
        left.retain(|_, imported| !imported.is_disjoint(&names));
        if left.len() == names.len() {
            return left.into_keys().cloned().collect();
        }
    }
}

/// The signatures in `text` that tell callers outside the metadata whether a rule is in force.
fn exported_rules(text: &str) -> Vec<&str> {
    let starts = ["pub fn ", "pub const fn "];
    let functions = starts.into_iter().flat_map(|start| text.match_indices(start));
    functions
        .filter_map(|(at, _)| {
            let (signature, rest) = text[at..].split_once(" {\n")?;
            let (body, _) = rest.split_once("\n    }\n")?;
            (signature.ends_with("-> bool") && body.contains("Rule::")).then_some(signature)
        })
        .collect()
}

#[test]
fn only_the_metadata_asks_for_its_rules() {
    let metadata = Code::read("src/metadata");
    assert!(metadata.lib.contains("\nmod migrate;"), "the old rules are private");
    for (module, text) in &metadata.texts {
        let exported = exported_rules(text);
        assert!(exported.is_empty(), "{module} exports a rule: {exported:?}");
    }
    for (module, text) in &Code::read("src/controller").texts {
        for question in ["active_version(", "State::VERSION"] {
            let is_allowed = VERSIONED.contains(&module.as_str());
            assert!(
                is_allowed || !text.contains(question),
                "{module} asks for a version: {question}"
            );
        }
    }
}

#[test]
fn an_exported_rule_is_found() {
    let text = "pub const fn heals(&self) -> bool {\n self.rules.has(Rule::Healing)\n    }\n";
    assert_eq!(exported_rules(text), ["pub const fn heals(&self) -> bool"]);
    assert!(exported_rules(&text.replace("pub", "pub(crate)")).is_empty());
}

/// A report hides the log lines of some modules. It would show them after a move of the module.
#[test]
fn the_targets_that_a_report_names_are_modules() {
    let cli = Code::read("src/cli");
    let texts = cli.texts.values().flat_map(|text| text.split("\"yakt_").skip(1));
    let targets: Vec<_> =
        texts.filter_map(|rest| rest.split('"').next()?.split_once("::")).collect();
    assert!(targets.len() >= 12, "{targets:?}");
    for (folder, module) in targets {
        let modules = Code::read(&format!("src/{folder}")).texts;
        assert!(modules.contains_key(module), "src/{folder} has no module {module}");
    }
}

#[test]
fn layers_import_only_those_below_them() {
    for source in MAPPED {
        let code = Code::read(source);
        let layers = code.layers();
        let place = |name: &str| {
            let place = layers.iter().position(|layer| *layer == name);
            place.unwrap_or_else(|| panic!("the map in {source}/lib.rs lacks {name}"))
        };
        for module in code.modules.keys() {
            place(&module[0]);
        }
        for (from, imported) in code.imports().remove(&[][..]).unwrap_or_default() {
            for to in imported {
                assert!(
                    place(from) < place(to),
                    "{source}: {from} imports {to}, which is above it"
                );
            }
        }
    }
}

#[test]
fn no_modules_import_each_other_in_a_circle() {
    let mut circles = BTreeMap::new();
    let libraries = MAPPED.into_iter().chain(OTHERS).map(|source| (source, Code::read(source)));
    for (source, code) in libraries.chain([("src", Code::with_root("src", "main.rs"))]) {
        for (folder, imports) in code.imports() {
            circles.insert(format!("{source}/{}", folder.join("/")), circle(&imports));
        }
    }
    circles.retain(|_, circle| !circle.is_empty());
    assert!(circles.is_empty(), "{circles:#?}");
}

#[test]
fn a_circle_and_every_form_of_an_import_are_found() {
    let text = "use crate::{a::{self, B}, c::D as E};\nfn f() { super::g::h(1); }\n// crate::x\n\
                #[cfg(test)]\nmod tests {\nuse crate::y::Z;";
    let found: BTreeSet<_> =
        paths_in(&without_tests(text)).iter().map(|path| path.join("::")).collect();
    let expected = ["crate::a::B", "crate::a::self", "crate::c::D", "super::g::h"];
    assert_eq!(found, expected.map(str::to_owned).into());

    let [a, b, c] = ["a", "b", "c"].map(str::to_owned);
    let mut imports = BTreeMap::from([(&a, BTreeSet::from([&b])), (&b, BTreeSet::from([&c]))]);
    assert!(circle(&imports).is_empty());
    imports.insert(&c, BTreeSet::from([&b]));
    assert!(circle(&imports).contains(&b) && circle(&imports).contains(&c));
}
