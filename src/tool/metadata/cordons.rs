//! The brokers that get no new replicas.

use yakt_cluster::env::TokioEnv;
use yakt_controller::client::Client;
use yakt_metadata::{BrokerId, RegisterBrokerRecord, Stamped};

use super::{Failure, print};

pub(super) fn has_only_cordoned_directories(broker: &RegisterBrokerRecord) -> bool {
    let cordoned = &broker.cordoned_log_dirs;
    !cordoned.is_empty() && broker.log_dirs.iter().all(|it| cordoned.contains(it))
}

/// Names the brokers that take no part in a rebalance, because its plan looks complete without them.
pub(super) async fn note_left_out(
    client: &Client<TokioEnv>,
    cordons: &[BrokerId],
) -> Result<(), Failure> {
    for Stamped { fields: broker, .. } in client.brokers().await? {
        let id = broker.broker_id;
        let why = if cordons.contains(&id) {
            format!("it is cordoned until you run `yakt brokers uncordon {id}`")
        } else if has_only_cordoned_directories(&broker) {
            "all its log directories are cordoned".to_owned()
        } else if !broker.is_active() {
            "it is fenced or shutting down".to_owned()
        } else {
            continue;
        };
        print::notice(format_args!("broker {id} is left out: {why}\n"));
    }
    Ok(())
}
