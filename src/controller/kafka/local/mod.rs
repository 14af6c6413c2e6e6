//! This node as one of Kafka's controllers: its settings, its leadership, and its warnings.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use yakt_base::quote::quoted;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Consistency;
use yakt_cluster::quiet::{Quiet, Refusals};
use yakt_metadata::{Command, KafkaController, KafkaMode, Reply};

use self::leadership::Leadership;
use self::rebuffs::{Rebuffed, Rebuffs};
use super::fault::Fault;
use super::options::KafkaOptions;
use crate::service::{Node, Service, ServiceError, View, WriteOptions};

mod admission;
pub(super) mod leadership;
mod rebuffs;

/// Largest number of logged characters of a caller's name.
const CALLER_CHARS_MAX: usize = 256;

/// A cause of warnings. Each has its own rate limit, so that one cannot hide another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trouble {
    Accept,
    BrokerLink,
    Frame,
    Mode,
    Leader,
    Fetch,
    Registration,
    Heartbeat,
    Snapshot,
    Stray,
    Migration,
}

/// The part that all other parts of the Kafka port share.
pub(super) struct LocalController<E: Env> {
    service: Service<E>,
    options: KafkaOptions,
    own: KafkaController,
    rebuffs: Arc<Rebuffs<rt::Instant<E>>>,
    warnings: Mutex<BTreeMap<Trouble, Quiet<rt::Instant<E>>>>,
    refusals: Refusals<rt::Instant<E>>,
}

impl<E: Env> LocalController<E> {
    pub(super) fn new(service: Service<E>, options: KafkaOptions, own: KafkaController) -> Self {
        Self {
            service,
            options,
            own,
            rebuffs: Arc::default(),
            warnings: Mutex::default(),
            refusals: Refusals::default(),
        }
    }

    pub(super) const fn service(&self) -> &Service<E> {
        &self.service
    }

    pub(super) fn node(&self) -> &Node<E> {
        self.service.node()
    }

    pub(super) const fn options(&self) -> &KafkaOptions {
        &self.options
    }

    /// This node, as its options describe it.
    pub(super) const fn own(&self) -> &KafkaController {
        &self.own
    }

    pub(super) const fn rebuffs(&self) -> &Arc<Rebuffs<rt::Instant<E>>> {
        &self.rebuffs
    }

    /// Logs the refusal of `caller` at `address`. A repeated one is logged twice a minute.
    pub(super) fn log_refusal(&self, caller: &str, address: &str, reason: &str) {
        let caller: String = caller.chars().take(CALLER_CHARS_MAX).collect();
        let noted = self.refusals.note(rt::now::<E>(), format!("{address} {caller} {reason}"));
        if let Some(omitted_lines) = noted {
            tracing::warn!(target: "yakt::audit", caller, address, reason, omitted_lines, "refused a Kafka client");
        }
    }

    /// Like [`log_refusal`](Self::log_refusal), for a caller that could not sign in.
    pub(super) fn note_failed_handshake(&self, caller: &str, address: &str, reason: &str) {
        let host = address
            .parse::<SocketAddr>()
            .map_or_else(|_| address.to_owned(), |it| it.ip().to_string());
        self.rebuffs.note(Rebuffed::Handshake(host), reason, rt::now::<E>());
        self.log_refusal(caller, address, reason);
    }

    pub(super) fn note_refused_broker(&self, broker: i32, reason: &str) {
        self.rebuffs.note(Rebuffed::Broker(broker), reason, rt::now::<E>());
    }

    /// Logs a warning, unless `trouble` has had one recently.
    pub(super) fn warn(&self, trouble: Trouble, text: std::fmt::Arguments<'_>) {
        let noted = self.warnings.lock().entry(trouble).or_default().note(rt::now::<E>());
        if let Some(omitted_lines) = noted {
            tracing::warn!(omitted_lines, "{text}");
        }
    }

    /// See [`Leadership::of`].
    pub(super) fn leadership(&self) -> Option<Leadership<E>> {
        Leadership::of(self.node())
    }

    /// The state of this node, if it is the active controller.
    pub(super) fn lead(&self) -> Result<View<E>, Fault> {
        let own = self.leadership().filter(|leadership| leadership.is_own);
        own.map(|own| own.view).ok_or_else(Fault::not_controller)
    }

    /// Like [`lead`](Self::lead), with every change that was acknowledged before the call.
    pub(super) async fn read(&self) -> Result<View<E>, Fault> {
        self.lead()?;
        Ok(self.service.read(Consistency::Linearizable).await?)
    }

    /// Makes `change`, or only checks it.
    pub(super) async fn write(&self, change: Command, validate_only: bool) -> Result<Reply, Fault> {
        self.lead()?;
        Ok(self.service.write_trusted(change, validate_only).await?)
    }

    /// Makes `change`, even if this node is not the active controller.
    pub(super) async fn propose(&self, change: Command) -> Result<Reply, ServiceError> {
        self.service.write(change, WriteOptions::default()).await
    }

    /// Reads from this node's own state. `None` without a state, or while Kafka mode is off.
    pub(super) fn with_kafka<T>(&self, read: impl FnOnce(&KafkaMode) -> T) -> Option<T> {
        self.node().image()?.state.kafka().map(read)
    }

    pub(super) fn own_view(&self) -> Result<View<E>, String> {
        self.node().image().ok_or_else(|| "this node is stopping".to_owned())
    }

    /// Whether the cluster id of a request is known to be wrong.
    pub(super) fn is_foreign(&self, broker: i32, claimed: Option<&str>) -> bool {
        let view = self.node().image();
        let actual = view.as_ref().and_then(|it| it.state.kafka().map(KafkaMode::cluster_id_text));
        let Some((actual, claimed)) = actual.zip(claimed).filter(|(a, b)| a != b && !a.is_empty())
        else {
            return false;
        };
        let claimed = quoted(claimed);
        let text =
            format!("was formatted with the cluster id {claimed}, but this cluster has {actual}");
        self.warn(Trouble::Fetch, format_args!("broker {broker} {text}"));
        self.note_refused_broker(broker, &format!("it {text}"));
        true
    }
}
