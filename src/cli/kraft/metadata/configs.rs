//! `yakt configs`.

use clap::Subcommand;
use serde_json::Value;

use super::{Args, Failure, counted, print};
use crate::config::{parse_duration, parse_size};
use crate::kraft::api::{AlterConfigsRequest, ConfigAlteration, ConfigOperationType};
use crate::kraft::metadata::{ConfigName, ConfigResource, ConfigValue, ResourceName, ResourceType};

/// Largest number of wrong letters in a name that gets a hint.
const TYPOS_MAX: usize = 2;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Show the effective values
    Describe {
        #[command(flatten)]
        owner: Owner,
        /// Also show configs that have their built-in defaults, or the values in the brokers' files
        #[arg(long)]
        all: bool,
    },
    /// Set configs
    Set {
        #[command(flatten)]
        owner: Owner,
        /// The new values. Durations and sizes may have units, such as 7d or 1GiB
        #[arg(value_name = "NAME=VALUE", required = true, value_parser = setting)]
        settings: Vec<(ConfigName, ConfigValue)>,
    },
    /// Reset configs to their defaults
    Reset {
        #[command(flatten)]
        owner: Owner,
        /// The configs
        #[arg(required = true)]
        names: Vec<ConfigName>,
    },
}

/// The topic or broker that has the configs.
#[derive(clap::Args)]
pub(crate) struct Owner {
    /// `topic:NAME`, `broker:ID`, or `brokers` for the defaults of all brokers
    #[arg(value_name = "OWNER", value_parser = owner)]
    owner: ConfigResource,
}

pub(super) fn owner(text: &str) -> Result<ConfigResource, String> {
    let (resource_type, name) = match text.split_once(':') {
        Some(("topic", name)) => (ResourceType::Topic, name),
        Some(("broker", id)) if !id.is_empty() => (ResourceType::Broker, id),
        None if text == "brokers" => (ResourceType::Broker, ""),
        _ => return Err("expected topic:NAME, broker:ID or brokers".to_owned()),
    };
    let name = ResourceName { resource_type, resource_name: name.to_owned() };
    ConfigResource::try_from(name).map_err(|error| error.to_string())
}

/// The milliseconds in one unit of the config `name`, if it is a duration.
fn unit_millis(name: &str) -> Option<u128> {
    let units = [("ms", 1), ("seconds", 1_000), ("minutes", 60_000), ("hours", 3_600_000)];
    units
        .into_iter()
        .find(|(unit, _)| name.rsplit('.').next() == Some(unit))
        .map(|(_, millis)| millis)
}

fn is_size(name: &str) -> bool {
    name.split('.').any(|word| word == "bytes") || name.ends_with("throttled.rate")
}

/// A value such as `7d` or `1GiB` as the number that Kafka expects.
fn in_own_unit(name: &str, value: &str) -> Option<String> {
    if let Some(unit) = unit_millis(name) {
        let millis = parse_duration(value).ok()?.as_millis();
        return millis.is_multiple_of(unit).then(|| (millis / unit).to_string());
    }
    let has_unit = is_size(name) && value.trim().ends_with(char::is_alphabetic);
    parse_size(value).ok().filter(|_| has_unit).map(|bytes| bytes.to_string())
}

/// A duration or a size in the largest unit that divides it.
fn readable(name: &str, value: &str) -> Option<String> {
    let number = value.parse::<u64>().ok().filter(|number| *number > 0).map(u128::from)?;
    let (number, units) = match unit_millis(name) {
        Some(unit) => {
            (number * unit, [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000)])
        }
        None if is_size(name) => {
            (number, [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)])
        }
        None => return None,
    };
    let (unit, size) = units.into_iter().find(|(_, size)| number.is_multiple_of(*size))?;
    Some(format!("{}{unit}", number / size))
}

/// The config that an unknown `name` may mean: with a typo, in another unit, or of another owner.
fn resembling<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let stem = |name: &str| {
        name.trim_start_matches("log.").replace(".hours", ".ms").replace(".minutes", ".ms")
    };
    let distances =
        known.iter().map(|it| (strsim::damerau_levenshtein(&stem(name), &stem(it)), *it));
    let (distance, nearest) = distances.min()?;
    (distance <= TYPOS_MAX && !known.contains(&name)).then_some(nearest)
}

/// Reads `NAME=VALUE`.
pub(super) fn setting(text: &str) -> Result<(ConfigName, ConfigValue), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    let name = name.parse::<ConfigName>().map_err(|error| error.to_string())?;
    let value = in_own_unit(name.as_str(), value).unwrap_or_else(|| value.to_owned());
    let value = value.parse::<ConfigValue>().map_err(|error| error.to_string())?;
    Ok((name, value))
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = common.client().await?;
    let (owner, alterations): (_, Vec<_>) = match command {
        Command::Describe { owner: Owner { owner }, all } => {
            let mut configs = client.describe_configs(owner).await?;
            configs.retain(|config| all || config["source"] != "BUILT_IN");
            if !common.json && configs.iter().any(|config| config["fileMayOverride"] == true) {
                print::notice(
                    "?: each broker uses the value in its own file, and otherwise the default. \
                     `kafka-configs.sh --describe --all` asks a broker.\n",
                );
            }
            let text = |value: &Value| value.as_str().unwrap_or("-").to_owned();
            return common.print_list(
                ["name", "value", "that is", "source", "type"],
                &configs,
                |config| {
                    let [name, value, source, kind] =
                        ["name", "value", "source", "type"].map(|key| text(&config[key]));
                    let short = readable(&name, &value).unwrap_or_default();
                    if config["fileMayOverride"] == true {
                        let default = if short.is_empty() { value } else { short };
                        let meaning = format!("default: {default}");
                        return [name, "?".to_owned(), meaning, "BROKER_FILE".to_owned(), kind];
                    }
                    [name, value, short, source, kind]
                },
            );
        }
        Command::Set { owner: Owner { owner }, settings } => {
            let operation = ConfigOperationType::Set;
            let set = |(name, value)| ConfigAlteration { name, operation, value: Some(value) };
            (owner, settings.into_iter().map(set).collect())
        }
        Command::Reset { owner: Owner { owner }, names } => {
            let operation = ConfigOperationType::Delete;
            let reset = |name| ConfigAlteration { name, operation, value: None };
            (owner, names.into_iter().map(reset).collect())
        }
    };
    let (shown, count) = (owner.to_string(), alterations.len());
    let names: Vec<_> = alterations.iter().map(|it| it.name.to_string()).collect();
    let changed = client.alter_configs(&AlterConfigsRequest::new(owner.clone(), alterations)).await;
    // If the list cannot be read, the refusal stands without a hint.
    if changed.as_ref().is_err_and(|error| error.code() == Some("invalid_config"))
        && let Ok(known) = client.describe_configs(owner).await
    {
        let known: Vec<_> = known.iter().filter_map(|it| it["name"].as_str()).collect();
        for (name, meant) in names.iter().filter_map(|it| Some((it, resembling(it, &known)?))) {
            print::notice(format_args!("{name} is not listed; did you mean {meant}?\n"));
        }
    }
    let record = changed?;
    common.print_change(&record, format_args!("changed {} of {shown}", counted(count, "config")))
}
