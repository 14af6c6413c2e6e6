//! The eligible leader replicas of partitions. The released record has no field for them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use yakt_cli::Failure;
use yakt_cluster::env::TokioEnv;
use yakt_controller::api::PartitionName;
use yakt_controller::client::Client;
use yakt_metadata::BrokerId;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Eligible {
    #[serde(rename = "eligibleLeaderReplicas")]
    pub(crate) replicas: Vec<BrokerId>,
    pub(crate) last_known_leader: Option<BrokerId>,
}

/// Reads those of the topics whose names begin with `prefix`. `None` if the cluster cannot have any.
pub(super) async fn read(
    client: &Client<TokioEnv>,
    prefix: &str,
) -> Result<Option<BTreeMap<PartitionName, Eligible>>, Failure> {
    if client.features().await?.iter().all(|it| it.name != "eligible.leader.replicas.version") {
        return Ok(None);
    }
    let mut found = BTreeMap::new();
    for health in ["leaderless", "underReplicated"] {
        let mut next = Some(String::new());
        while let Some(after) = next {
            let page: Value = client
                .get(&format!("/get_partitions?prefix={prefix}&health={health}{after}"))
                .await?;
            for record in page["records"]["PartitionRecord"].as_array().into_iter().flatten() {
                let eligible = Eligible::deserialize(&record["fields"])?;
                if eligible != Eligible::default() {
                    found.insert(PartitionName::deserialize(&record["fields"])?, eligible);
                }
            }
            next = page["next"].as_str().map(|next| format!("&after={next}"));
        }
    }
    Ok(Some(found))
}
