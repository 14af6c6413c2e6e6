//! `yakt configs`.

use clap::Subcommand;
use serde_json::Value;
use yakt::api::{AlterConfigsRequest, ConfigAlteration, ConfigOperationType};
use yakt::metadata::{ConfigName, ConfigResource, ConfigValue, ResourceName, ResourceType};

use super::{Args, Failure};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Show the effective values
    Describe {
        #[command(flatten)]
        owner: Owner,
        /// Also show configs that have their built-in defaults
        #[arg(long)]
        all: bool,
    },
    /// Set configs
    Set {
        #[command(flatten)]
        owner: Owner,
        /// The new values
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

/// Reads `NAME=VALUE`.
pub(super) fn setting(text: &str) -> Result<(ConfigName, ConfigValue), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    let name = name.parse::<ConfigName>().map_err(|error| error.to_string())?;
    let value = value.parse::<ConfigValue>().map_err(|error| error.to_string())?;
    Ok((name, value))
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = common.client();
    let (owner, alterations): (_, Vec<_>) = match command {
        Command::Describe { owner: Owner { owner }, all } => {
            let mut configs = client.describe_configs(owner).await?;
            configs.retain(|config| all || config["source"] != "BUILT_IN");
            let text = |value: &Value| value.as_str().unwrap_or("-").to_owned();
            return common.print_list(["name", "value", "source", "type"], &configs, |config| {
                [&config["name"], &config["value"], &config["source"], &config["type"]].map(text)
            });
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
    let record = client.alter_configs(&AlterConfigsRequest::new(owner, alterations)).await?;
    common.print_change(&record, format_args!("{count} configs of {shown} are changed"))
}
