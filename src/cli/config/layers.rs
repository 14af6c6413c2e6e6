//! Fills the options that the flags leave open from the environment, and then from a file.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::builder::Resettable;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, Command};

use super::{ConfigError, file};

/// The option that names the file.
const CONFIG: &str = "config";

/// An unknown variable with at most this many wrong letters is taken for a typo.
const TYPO_DISTANCE_MAX: usize = 2;

/// The origin of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Source {
    /// The command line.
    Flag,
    /// The environment variable with this name.
    Variable(String),
    /// The file at this path.
    File(PathBuf),
    /// The program.
    Default,
}

impl std::fmt::Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Flag => f.write_str("flag"),
            Self::Variable(name) => write!(f, "environment {name}"),
            Self::File(path) => write!(f, "file {}", path.display()),
            Self::Default => f.write_str("default"),
        }
    }
}

/// The effective value of one option.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Setting {
    /// The name of its flag, without `--`.
    pub key: String,
    /// Its values. Empty if it has none, or if the program derives one.
    pub values: Vec<String>,
    /// Whether it takes several values.
    pub is_list: bool,
    /// The origin of the values.
    pub source: Source,
}

/// The result of [`Layers::read`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Layered {
    /// The flags that stand for the variables and the file. Parse them with the command line.
    pub flags: Vec<String>,
    /// Every option that is not hidden.
    pub settings: Vec<Setting>,
}

/// The environment of a program.
#[derive(Clone, Debug)]
pub struct Layers {
    prefix: String,
    variables: BTreeMap<String, String>,
}

fn key(arg: &Arg) -> &str {
    arg.get_long().unwrap_or_default()
}

fn is_list(arg: &Arg) -> bool {
    matches!(arg.get_action(), ArgAction::Append)
}

fn nearest<'a>(options: &[&'a Arg], unknown: &str) -> Option<(usize, &'a str)> {
    // `heartbeat` is nearer to `heartbeat-interval` than to `http`.
    let distance = |known: &str| match strsim::damerau_levenshtein(unknown, known) {
        far if known.contains(unknown) => far.min(TYPO_DISTANCE_MAX + 1),
        distance => distance,
    };
    options.iter().map(|arg| (distance(key(arg)), key(arg))).min_by_key(|(distance, _)| *distance)
}

/// The flags that give `arg` these values, if clap accepts them.
fn flags(arg: &Arg, values: &[String], source: &Source) -> Result<Vec<String>, ConfigError> {
    let wrong =
        |why: &dyn std::fmt::Display| ConfigError::Usage(format!("{source}: {}: {why}", key(arg)));
    if values.len() != 1 && !is_list(arg) {
        return Err(wrong(&"expected one value, not a list"));
    }
    if !arg.get_action().takes_values() {
        let is_set: bool = values[0].parse().map_err(|_| wrong(&"expected true or false"))?;
        return Ok(Vec::from_iter(is_set.then(|| format!("--{}", key(arg)))));
    }
    let flags: Vec<_> = values.iter().map(|value| format!("--{}={value}", key(arg))).collect();
    let alone = arg
        .clone()
        .required(false)
        .requires(Resettable::<clap::Id>::Reset)
        .group(Resettable::<clap::Id>::Reset);
    let parsed = Command::new("").no_binary_name(true).arg(alone).try_get_matches_from(&flags);
    parsed.map(|_| flags).map_err(|error| match std::error::Error::source(&error) {
        Some(why) => wrong(why),
        None => {
            let choices = arg.get_possible_values();
            let choices: Vec<_> =
                choices.iter().map(clap::builder::PossibleValue::get_name).collect();
            wrong(&format_args!(
                "expected {}",
                if choices.is_empty() { "a value".into() } else { choices.join(" or ") }
            ))
        }
    })
}

impl Layers {
    /// The variables of this process whose names begin with `prefix`. Empty ones count as unset.
    pub fn new(prefix: &str) -> Self {
        let all = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.to_string_lossy().trim().to_owned()))
        });
        let own = all.filter(|(name, value)| name.starts_with(prefix) && !value.is_empty());
        Self { prefix: prefix.to_owned(), variables: own.collect() }
    }

    /// Parses the command line of this process with all layers. Ends the process after an error, as
    /// clap does.
    pub fn parse<P: clap::Parser>(&self) -> P {
        let mut words: Vec<_> = std::env::args_os().collect();
        match self.read(&P::command(), &words) {
            Ok(layered) => words.extend(layered.flags.into_iter().map(OsString::from)),
            Err(error) => P::command().error(ErrorKind::InvalidValue, error).exit(),
        }
        P::parse_from(words)
    }

    /// Reads the layers below the command line `words`, whose first word is the name of `command`.
    /// A relative path in the file starts at the file's folder.
    ///
    /// # Errors
    ///
    /// When the file cannot be read, or a key or a value is illegal.
    pub fn read(&self, command: &Command, words: &[OsString]) -> Result<Layered, ConfigError> {
        // The caller's own parse reports a wrong flag, or prints the help.
        let Ok(given) = command.clone().ignore_errors(true).try_get_matches_from(words) else {
            return Ok(Layered::default());
        };
        let options =
            command.get_arguments().filter(|arg| arg.get_long().is_some() && !arg.is_hide_set());
        let options: Vec<_> = options.collect();
        self.check_variables(&options)?;
        let above_file = |arg: &Arg| {
            let id = arg.get_id().as_str();
            if given.value_source(id) == Some(ValueSource::CommandLine) {
                let values = given.get_raw(id).into_iter().flatten();
                return Some((
                    values.map(|it| it.to_string_lossy().into()).collect(),
                    Source::Flag,
                ));
            }
            let name = self.variable(key(arg));
            let value = self.variables.get(&name)?;
            let values: Vec<String> =
                value.split(|c| c == ',' && is_list(arg)).map(|it| it.trim().into()).collect();
            Some((values, Source::Variable(name)))
        };
        let named = options.iter().find(|arg| key(arg) == CONFIG).and_then(|arg| above_file(arg));
        let path = named.and_then(|(paths, _)| paths.first().map(PathBuf::from));
        let mut in_file =
            path.as_ref().map(|path| read_file(path, &options)).transpose()?.unwrap_or_default();
        let mut layered = Layered::default();
        for arg in &options {
            let found = above_file(arg)
                .or_else(|| Some((in_file.remove(key(arg))?, Source::File(path.clone()?))));
            if let Some((values, source)) =
                found.as_ref().filter(|(_, source)| *source != Source::Flag)
            {
                layered.flags.extend(flags(arg, values, source)?);
            }
            let defaults = arg.get_default_values().iter().map(|it| it.to_string_lossy().into());
            let (values, source) = found.unwrap_or((defaults.collect(), Source::Default));
            layered.settings.push(Setting {
                key: key(arg).to_owned(),
                values,
                is_list: is_list(arg),
                source,
            });
        }
        Ok(layered)
    }

    fn variable(&self, key: &str) -> String {
        format!("{}{}", self.prefix, key.replace('-', "_").to_ascii_uppercase())
    }

    /// Refuses typos. Other unknown variables are ignored, because Kubernetes and scripts set some
    /// with the same prefix.
    fn check_variables(&self, options: &[&Arg]) -> Result<(), ConfigError> {
        for name in self.variables.keys() {
            let unknown = name[self.prefix.len()..].replace('_', "-").to_ascii_lowercase();
            let is_typo = |(distance, known): &(usize, &str)| {
                *name != self.variable(known) && *distance <= TYPO_DISTANCE_MAX.min(known.len() / 5)
            };
            if let Some((_, known)) = nearest(options, &unknown).filter(is_typo) {
                let known = self.variable(known);
                return Err(ConfigError::Usage(format!(
                    "unknown variable {name}; did you mean {known}?"
                )));
            }
        }
        Ok(())
    }
}

fn read_file(path: &Path, options: &[&Arg]) -> Result<BTreeMap<String, Vec<String>>, ConfigError> {
    let options: Vec<_> = options.iter().copied().filter(|arg| key(arg) != CONFIG).collect();
    let keys =
        file::read(path).map_err(ConfigError::Usage)?.into_iter().map(|(name, mut values)| {
            let Some(arg) = options.iter().find(|arg| key(arg) == name) else {
                let known = nearest(&options, &name).map_or("", |(_, known)| known);
                let path = path.display();
                return Err(ConfigError::Usage(format!(
                    "{path}: unknown key {name:?}; did you mean {known:?}?"
                )));
            };
            if arg.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
                let folder = path.parent().unwrap_or(Path::new(""));
                for value in values.iter_mut().filter(|value| !value.is_empty()) {
                    *value = folder.join(&value).to_string_lossy().into_owned();
                }
            }
            Ok((name, values))
        });
    keys.collect()
}
