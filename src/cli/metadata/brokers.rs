//! `yakt brokers`.

use clap::Subcommand;
use yakt::metadata::BrokerRef;

use super::{Args, Failure};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List all brokers except unregistered ones
    List,
    /// Unregister a broker permanently. The partitions that it leads get new leaders where possible
    Remove {
        /// The broker's id
        broker: BrokerRef,
    },
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = common.client();
    match command {
        Command::List => {
            let brokers = client.brokers().await?;
            let columns = ["id", "status", "address", "rack", "broker epoch", "session"];
            common.print_list(columns, &brokers, |broker| {
                let broker = &broker.fields;
                let session =
                    broker.session_timeout_ms.map(|timeout| format!("{:?}", timeout.get()));
                [
                    broker.broker_id.to_string(),
                    broker.broker_status.to_string(),
                    format!("{}:{}", broker.broker_host, broker.broker_port),
                    broker.rack_id.to_string(),
                    broker.broker_epoch.to_string(),
                    session.unwrap_or_else(|| "none".to_owned()),
                ]
            })
        }
        Command::Remove { broker } => {
            let record = client.unregister_broker(broker).await?;
            common.print_change(&record, format_args!("broker {broker} is closed"))
        }
    }
}
