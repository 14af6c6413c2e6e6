//! A toy broker: it joins a cluster, sends heartbeats, and prints the partitions that it leads. It
//! stores no records.
//!
//! ```text
//! yakt up &
//! cargo run --example toy_broker -- 1 &
//! cargo run --example toy_broker -- 2 &
//! cargo run --example toy_broker -- 3 &
//! yakt topics create orders --partitions 6 --replication-factor 3
//! ```
//!
//! Kill one of the three. After its session timeout of 3 s, the other two lead its partitions.
//! Ctrl-C begins a controlled shutdown: the broker hands over its partitions before it exits.
//!
//! A real broker also changes the ISRs of the partitions that it leads: see
//! [`Client::alter_partition`].

use std::collections::BTreeSet;
use std::error::Error;

use yakt::api::RegisterBrokerRequest;
use yakt::client::{BrokerSession, Client, Event, SessionState};
use yakt::env::TokioEnv;
use yakt::metadata::{Record, RecordOffset, TopicName, Uuid};

/// The HTTP addresses of `yakt up`.
const NODES: [&str; 3] = ["127.0.0.1:5011", "127.0.0.1:5021", "127.0.0.1:5031"];

/// The partitions that this broker leads, and the names of all topics.
#[derive(Default)]
struct Partitions {
    led: BTreeSet<(Uuid, u32)>,
    topics: Vec<(Uuid, TopicName)>,
}

impl Partitions {
    /// Applies a record of the metadata. Prints the change, if it concerns the broker `own`.
    fn apply(&mut self, own: Uuid, record: &Record) {
        match record {
            Record::Topic(topic) => {
                self.topics.push((topic.fields.uuid, topic.fields.name.clone()));
            }
            Record::Partition(partition) => {
                let partition = &partition.fields;
                let key = (partition.topic, partition.partition_id.get());
                let name = self.topics.iter().find(|(uuid, _)| *uuid == partition.topic);
                let name = name.map_or_else(|| key.0.to_string(), |(_, name)| name.to_string());
                if partition.leader == Some(own) {
                    if self.led.insert(key) {
                        println!("leads {name}-{} in epoch {}", key.1, partition.leader_epoch);
                    }
                } else if self.led.remove(&key) {
                    println!("no longer leads {name}-{}", key.1);
                }
            }
            Record::RemoveTopic(topic) => {
                self.led.retain(|(uuid, _)| *uuid != topic.fields.uuid);
                println!("topic {} is deleted", topic.fields.name);
            }
            _ => {}
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let id = std::env::args().nth(1).ok_or("usage: toy_broker ID")?.parse::<u32>()?;
    let port = (9_092 + id).to_string();
    let client = Client::new(TokioEnv, NODES);
    let mut request =
        RegisterBrokerRequest::new(id.try_into()?, "127.0.0.1".parse()?, port.parse()?);
    request.session_timeout_ms = Some(3_000.try_into()?);
    let mut session =
        BrokerSession::begin(client.clone(), request, Some(RecordOffset::ZERO)).await?;
    let own = session.record().fields.uuid;
    println!("broker {id} has the broker epoch {}", session.incarnation().broker_epoch);

    let mut partitions = Partitions::default();
    let mut watch =
        client.watch(RecordOffset::ZERO, "kinds=TopicRecord,PartitionRecord,RemoveTopicRecord");
    loop {
        let event = tokio::select! {
            event = watch.next() => event?,
            stopped = tokio::signal::ctrl_c() => {
                stopped?;
                break;
            }
        };
        match event {
            Event::Snapshot => partitions = Partitions::default(),
            Event::Batch { records, .. } | Event::Objects(records) => {
                for record in &records {
                    partitions.apply(own, record);
                }
            }
            _ => {}
        }
        session.report_applied(watch.offset());
        if session.state().is_over() {
            return Err("another broker with this id was registered".into());
        }
    }
    println!("moving {} partitions to other brokers", partitions.led.len());
    match session.shut_down().await {
        SessionState::ShutDown => Ok(()),
        state => Err(format!("the session ended as {state:?}").into()),
    }
}
