//! `yakt up --kafka` and `yakt up --demo`.

use std::path::Path;

use tokio::time::{sleep, timeout};
use yakt_base::access::AccessRole;
use yakt_cli::Failure;
use yakt_cli::remote::Endpoints;
use yakt_cli::up::process::Process;
use yakt_cli::up::secure::{LOOPBACK, Secrets};
use yakt_cli::up::{ANSWER_LIMIT, Extension, WATCH_INTERVAL};
use yakt_controller::api::KafkaStatus;
use yakt_controller::http::kafka::DESCRIBE_KAFKA;

use super::demo::{self, BROKERS};

#[derive(clap::Args)]
#[command(mut_arg("data", |data| data.default_value_if("demo", "true", "yakt-data/demo")))]
pub(crate) struct Flags {
    /// Also start six brokers that store no records, and create topics; --data is then yakt-data/demo
    #[arg(long, conflicts_with = "kafka", display_order = 2)]
    demo: bool,
    #[arg(skip)]
    brokers: Vec<demo::Broker>,
    /// Serve Kafka's brokers, on each node's Raft port + 2
    #[arg(long, help_heading = "Kafka")]
    kafka: bool,
    #[command(flatten)]
    kafka_flags: super::kafka::Flags,
}

impl Extension for Flags {
    fn ports(&self) -> u32 {
        self.kafka.into()
    }

    fn node_flags(&self, port: u32, is_secure: bool) -> Vec<String> {
        let mut flags =
            Vec::from_iter(self.kafka.then(|| format!("--kafka=127.0.0.1:{}", port + 2)));
        flags.extend(self.kafka_flags.words());
        if is_secure && self.kafka && !self.kafka_flags.has_own_users() {
            let brokers =
                (1..=BROKERS).map(|id| format!(";User:CN=broker-{id},OU=yakt-broker-{id}"));
            let users =
                brokers.fold("User:CN=admin,OU=yakt-admin".to_owned(), |all, user| all + &user);
            flags.extend(["--kafka-authorizer".to_owned(), format!("--kafka-super-users={users}")]);
        }
        flags
    }

    fn certify(&self, secrets: &Secrets) -> Result<(), Failure> {
        (1..=BROKERS).filter(|_| self.kafka || self.demo).try_for_each(|id| {
            secrets.provide(
                &format!("broker-{id}"),
                &AccessRole::Broker(id.into()).unit(),
                &LOOPBACK,
            )
        })
    }

    /// Waits briefly until the running nodes are known as controllers. Returns the next step for the
    /// user, or `None` without `--kafka`.
    async fn next_step(&self, nodes: &[Process]) -> Option<String> {
        let running: Vec<_> = nodes.iter().filter(|it| self.kafka && it.child.is_some()).collect();
        let first = running.first()?;
        let announced = async {
            loop {
                let status = first.ask(DESCRIBE_KAFKA.path).await;
                let status =
                    status.and_then(|(_, it)| serde_json::from_slice::<KafkaStatus>(&it).ok());
                if status.is_some_and(|status| status.controllers.len() >= running.len()) {
                    return;
                }
                sleep(WATCH_INTERVAL).await;
            }
        };
        let (purpose, command) = match timeout(ANSWER_LIMIT, announced).await {
            Ok(()) => ("a Kafka broker's settings", "config"),
            Err(_) => ("Kafka's brokers are not served yet; see", "status"),
        };
        Some(format!("{purpose}: yakt kafka {command} --addr {}", first.http))
    }

    async fn start(
        &mut self,
        remote: &Endpoints,
        secrets: Option<&Secrets>,
        data: &Path,
    ) -> Result<(), Failure> {
        if self.demo {
            demo::start(remote, secrets, data.to_owned(), &mut self.brokers).await?;
        }
        Ok(())
    }

    fn experiment(&self) -> Option<&'static str> {
        self.demo.then_some("to see an outage, kill -9 a broker's pid, and run `yakt health`")
    }

    fn check(&mut self) -> Result<(), Failure> {
        self.brokers.iter_mut().try_for_each(demo::Broker::check)
    }

    fn stop(&mut self) {
        for child in self.brokers.iter_mut().filter_map(|it| it.child.as_mut()) {
            drop(child.stdin.take());
        }
    }
}
