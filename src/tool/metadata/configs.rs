//! `yakt configs`.

use std::time::Duration;

use clap::Subcommand;
use jiff::fmt::friendly::{Spacing, SpanPrinter};
use jiff::{Span, SpanRound, Unit};
use serde_json::Value;
use yakt_cli::config::{parse_duration, parse_size};
use yakt_controller::api::{AlterConfigsRequest, ConfigAlteration, ConfigOperationType};
use yakt_controller::client::Client;
use yakt_metadata::{ConfigName, ConfigResource, ConfigValue, ResourceName, ResourceType};

use super::plan::bytes;
use super::{Args, Failure, counted, print};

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

fn owner(text: &str) -> Result<ConfigResource, String> {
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
fn unit_millis(name: &str) -> Option<u32> {
    let units = [("ms", 1), ("seconds", 1_000), ("minutes", 60_000), ("hours", 3_600_000)];
    units
        .into_iter()
        .find(|(unit, _)| name.rsplit('.').next() == Some(unit))
        .map(|(_, millis)| millis)
}

fn is_size(name: &str) -> bool {
    name.split('.').any(|word| word == "bytes") || name.ends_with("throttled.rate")
}

/// A value such as `7d` or `1GiB` as the number that Kafka expects. Other values stay as they are.
fn in_own_unit(name: &str, value: &str) -> Result<String, String> {
    let has_unit = value.trim().ends_with(char::is_alphabetic) && value.contains(char::is_numeric);
    match unit_millis(name) {
        Some(unit) if has_unit => {
            let unit = Duration::from_millis(unit.into());
            let nanos = parse_duration(value)?.as_nanos();
            if !nanos.is_multiple_of(unit.as_nanos()) {
                return Err(format!("{name} must be a multiple of {unit:?}"));
            }
            Ok((nanos / unit.as_nanos()).to_string())
        }
        None if has_unit && is_size(name) => Ok(parse_size(value)?.to_string()),
        _ => Ok(value.to_owned()),
    }
}

/// A duration such as `7d` or `1h30m`. `None` beyond about 20,000 years.
pub(super) fn duration(millis: i64) -> Option<String> {
    let in_days = SpanRound::new().largest(Unit::Day).days_are_24_hours();
    let span = Span::new().try_milliseconds(millis).ok()?.round(in_days).ok()?;
    Some(SpanPrinter::new().spacing(Spacing::None).span_to_string(&span))
}

/// The value of a duration or a size, with units.
fn readable(name: &str, value: &str) -> Option<String> {
    let number = value.parse::<i64>().ok().filter(|number| *number > 0)?;
    match unit_millis(name) {
        Some(unit) => duration(number.checked_mul(unit.into())?),
        None => is_size(name).then(|| bytes(number.unsigned_abs())),
    }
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
    let value = in_own_unit(name.as_str(), value)?;
    let value = value.parse::<ConfigValue>().map_err(|error| error.to_string())?;
    Ok((name, value))
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = Client::of(common.open().await?);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_with_a_unit_becomes_the_number_that_kafka_expects() {
        for (name, value, number) in [
            ("retention.ms", "7d", "604800000"),
            ("retention.ms", "-1", "-1"),
            ("log.retention.hours", "1w", "168"),
            ("segment.bytes", "64M", "67108864"),
            ("retention.bytes", "0", "0"),
            ("leader.replication.throttled.rate", "50MB", "50000000"),
            ("cleanup.policy", "7d", "7d"),
        ] {
            assert_eq!(in_own_unit(name, value).as_deref(), Ok(number), "{name}={value}");
        }
    }

    #[test]
    fn a_unit_that_cannot_be_converted_is_not_sent() {
        for (name, value, cause) in [
            ("retention.ms", "1.5d", "must be whole"),
            ("retention.ms", "1M", "lower case"),
            ("retention.ms", "500us", "a multiple of 1ms"),
            ("log.retention.hours", "90m", "a multiple of 3600s"),
            ("segment.bytes", "5X", "expected a size"),
        ] {
            assert!(in_own_unit(name, value).is_err_and(|why| why.contains(cause)), "{value}");
        }
    }

    #[test]
    fn values_are_shown_with_units() {
        for (name, value, shown) in [
            ("retention.ms", "604800000", Some("7d")),
            ("retention.ms", "5400000", Some("1h30m")),
            ("log.retention.hours", "24", Some("1d")),
            ("flush.ms", "9223372036854775807", None),
            ("retention.ms", "-1", None),
            ("segment.bytes", "1073741824", Some("1.0 GiB")),
            ("num.partitions", "1024", None),
        ] {
            assert_eq!(readable(name, value).as_deref(), shown, "{name}={value}");
        }
    }
}
