//! `yakt features`.

use clap::Subcommand;
use yakt_controller::api::UpdateFeatureRequest;
use yakt_controller::client::Client;
use yakt_metadata::{ConfigResource, FeatureName};

use super::{Args, Failure, print};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the features and their levels
    List,
    /// Set the level at which the cluster uses a feature
    Set {
        /// The feature's name
        feature: FeatureName,
        /// The new level. 0 turns the feature off
        level: u16,
        /// Allow a lower level than the present one
        #[arg(long)]
        allow_downgrade: bool,
    },
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = Client::of(common.open().await?);
    match command {
        Command::List => {
            let features = client.features().await?;
            common.print_list(["feature", "level", "min", "max"], &features, |feature| {
                let levels = [feature.feature_level, feature.min, feature.max];
                let [level, min, max] = levels.map(|level| level.to_string());
                [feature.name.clone(), level, min, max]
            })
        }
        Command::Set { feature, level, allow_downgrade } => {
            let mut request = UpdateFeatureRequest::new(feature.clone(), level);
            request.allow_downgrade = Some(allow_downgrade);
            let mut minimum = None;
            if feature.as_str() == "eligible.leader.replicas.version" && level > 0 {
                minimum = (client
                    .describe_configs(ConfigResource::Broker(None))
                    .await?
                    .into_iter())
                .find(|it| it["name"] == "min.insync.replicas" && it["source"] == "BUILT_IN");
            }
            let record = client.update_feature(&request).await?;
            if let Some(n) = minimum.as_ref().and_then(|it| it["value"].as_str()) {
                print::notice(format_args!(
                    "This also sets min.insync.replicas={n}, which overrides the brokers' files. Set \
                     their value with `yakt configs set brokers min.insync.replicas=N`.\n"
                ));
            }
            common.print_change(&record, format_args!("{feature} is at level {level}"))
        }
    }
}
