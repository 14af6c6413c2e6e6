//! Automatic upgrades and the listener for Kafka's brokers, in `yakt node` and `yakt config`.

use std::time::Duration;

use yakt_cli::config::{Addr, Bind, ConfigError, Setting, Source, parse_duration};
use yakt_cli::node::Extension;
use yakt_cli::{Failure, owner, print};
use yakt_cluster::env::{Env, TokioEnv};
use yakt_cluster::node::{Node, NodeOptions, RunError};
use yakt_cluster::transport::Transport;
use yakt_controller::kafka::KafkaOptions;
use yakt_metadata::State;

use super::Yakt;
use super::kafka::effective;

#[derive(clap::Args)]
pub(crate) struct Flags {
    /// Keep the cluster at this machine version, such as 4 for release 0.5.0, so that its nodes can
    /// return to their old program
    #[arg(long, value_name = "VERSION", help_heading = "Upgrades")]
    hold_version: Option<u32>,
    /// The time for which this node runs, before the cluster activates a new version by itself
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = parse_duration,
        help_heading = "Upgrades")]
    upgrade_after: Duration,
    /// The address and port for Kafka's brokers, on every node of the cluster; with 0.0.0.0 or [::],
    /// the node advertises the host of -a
    #[arg(long, value_name = "HOST:PORT", help_heading = "Kafka")]
    kafka: Option<Bind>,
    /// The host and port at which brokers reach this node [default: --kafka]
    #[arg(long, value_name = "HOST:PORT", requires = "kafka", help_heading = "Kafka")]
    kafka_advertise: Option<Addr>,
    #[command(flatten)]
    kafka_flags: super::kafka::Flags,
    #[command(flatten)]
    kafka_security: super::kafka::Security,
}

impl Extension for Yakt {
    type NodeFlags = Flags;
    /// The address on which to listen, and the options.
    type Listener = Option<(String, KafkaOptions)>;

    fn configure(flags: &Flags, options: &mut NodeOptions) {
        (options.hold_version, options.upgrade_after) = (flags.hold_version, flags.upgrade_after);
    }

    fn listener(
        flags: &Flags,
        host: &str,
        options: &NodeOptions,
    ) -> Result<Self::Listener, Failure> {
        let Some(bind) = &flags.kafka else { return Ok(None) };
        let advertised = flags.kafka_advertise.clone().unwrap_or_else(|| bind.advertised(host));
        let kafka = flags.kafka_flags.options(advertised.to_string(), &flags.kafka_security)?;
        if options.tls.is_none() {
            flags.kafka_security.check_without_tls(&kafka).map_err(ConfigError::Usage)?;
        }
        // A member must start, also after an upgrade. `yakt health` then names the lines.
        if !kafka.malformed.is_empty() && !owner::is_claimed(&options.data) {
            return Err(
                ConfigError::Usage(kafka.malformed_lines().collect::<Vec<_>>().join("\n")).into()
            );
        }
        if let Some(security) = &kafka.security {
            let of_node = Transport::of_client(&TokioEnv, options.tls.clone());
            security.transport(&TokioEnv, &of_node, &kafka.addr).map_err(ConfigError::Usage)?;
        }
        Ok(Some((bind.to_string(), kafka)))
    }

    fn bound(listener: &Self::Listener) -> Option<&str> {
        listener.as_ref().map(|(bind, _)| bind.as_str())
    }

    fn connections(listener: &mut Self::Listener) -> Option<&mut usize> {
        listener.as_mut().map(|(_, kafka)| &mut kafka.connections)
    }

    fn explain(listener: Self::Listener, settings: &mut [Setting]) -> Option<String> {
        let Some((_, kafka)) = listener else {
            for setting in settings.iter_mut().filter(|it| it.key.starts_with("kafka-")) {
                setting.values.clear();
            }
            return None;
        };
        for (setting, reason) in &kafka.unhonoured {
            print::notice(format_args!(
                "warning: cannot honour {}: {reason}\n",
                print::line(setting)
            ));
        }
        for text in kafka.malformed_lines().chain(kafka.warnings.clone()) {
            print::notice(format_args!("warning: {}\n", print::line(&text)));
        }
        // With TLS, the cluster decides about the authorizer.
        let has_tls = settings.iter().any(|it| it.key == "tls-mode" && !it.values.is_empty());
        let properties = settings.iter().find(|it| it.key == "kafka-properties");
        let properties = properties.and_then(|it| Some(Source::File(it.values.first()?.into())));
        for setting in settings.iter_mut().filter(|it| it.values.is_empty()) {
            let value = effective(&kafka, &setting.key).filter(|_| {
                setting.key != "kafka-authorizer" || kafka.authorizes.is_some() || !has_tls
            });
            if let Some(file) = &properties
                && value != effective(&KafkaOptions::new(""), &setting.key)
            {
                setting.source = file.clone();
            }
            let advertised = (setting.key == "kafka-advertise").then(|| kafka.addr.clone());
            setting.values.extend(value.or(advertised));
        }
        kafka.security.is_none().then_some(kafka.addr)
    }

    async fn serve(
        node: Node<TokioEnv, State>,
        http: &str,
        further: Self::Listener,
        _: Vec<axum::Router>,
    ) -> Result<(), RunError> {
        let Some((kafka, options)) = further else {
            let router = yakt_controller::http::router(node.clone());
            return Box::pin(yakt_cluster::server::serve(node, http, router)).await;
        };
        let [http, kafka] = [http, &kafka].map(async |addr| {
            let listener = TokioEnv.listen(addr).await;
            listener.map_err(|source| RunError::Listen { addr: addr.to_owned(), source })
        });
        Box::pin(yakt_controller::kafka::run(node, http.await?, kafka.await?, options)).await
    }
}
