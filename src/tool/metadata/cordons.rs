//! Brokers with their cordoned log directories, and those that get no new replicas.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use yakt_cluster::env::TokioEnv;
use yakt_controller::client::Client;
use yakt_metadata::{BrokerId, RegisterBrokerRecord, Stamped, Uuid};

use super::{Failure, print};

/// A broker with the fields that its released record lacks.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Listed {
    Plain(Stamped<RegisterBrokerRecord>),
    Cordoned {
        #[serde(skip)]
        record: Stamped<RegisterBrokerRecord>,
        #[serde(skip)]
        directories: Vec<Uuid>,
        #[serde(flatten)]
        envelope: Value,
    },
}

impl Listed {
    pub(super) fn read(envelope: Value) -> Result<Self, Failure> {
        let record = Stamped::deserialize(&envelope)?;
        Ok(match Option::deserialize(&envelope["fields"]["cordonedLogDirs"])? {
            Some(directories) => Self::Cordoned { record, directories, envelope },
            None => Self::Plain(record),
        })
    }

    pub(super) fn parts(&self) -> (&RegisterBrokerRecord, &[Uuid]) {
        match self {
            Self::Plain(record) => (&record.fields, &[]),
            Self::Cordoned { record, directories, .. } => (&record.fields, directories),
        }
    }

    pub(super) async fn all(client: &Client<TokioEnv>) -> Result<Vec<Self>, Failure> {
        let mut page: Value = client.get("/get_brokers").await?;
        let all: Vec<Value> =
            serde_json::from_value(page["records"]["RegisterBrokerRecord"].take())?;
        all.into_iter().map(Self::read).collect()
    }

    pub(super) fn has_only_cordoned_directories(&self) -> bool {
        let (broker, cordoned) = self.parts();
        !cordoned.is_empty() && broker.log_dirs.iter().all(|it| cordoned.contains(it))
    }
}

/// Names the brokers that take no part in a rebalance, because its plan looks complete without them.
pub(super) async fn note_left_out(
    client: &Client<TokioEnv>,
    cordons: &[BrokerId],
) -> Result<(), Failure> {
    for listed in Listed::all(client).await? {
        let broker = listed.parts().0;
        let id = broker.broker_id;
        let why = if cordons.contains(&id) {
            format!("it is cordoned until you run `yakt brokers uncordon {id}`")
        } else if listed.has_only_cordoned_directories() {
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
