//! Keeps a node closed to strangers, unless its operator has asked for an open one.
//!
//! - A node with an open port beyond loopback does not start. Nor does one whose directory was secured.
//! - A cluster that is founded with TLS enforces [`Checks`] from its first moment. Any other cluster
//!   keeps the rights that it gave, until an operator enforces them.
//!
//! | file | subject |
//! |---|---|
//! | `posture` | the rules |
//! | `rehearsal` | the callers that the checks would refuse |

use std::sync::OnceLock;

use parking_lot::Mutex;
use yakt_base::machine::tokens::Checks;
use yakt_base::program_name::PROGRAM;

use super::error::RunError;
use super::options::NodeOptions;
use crate::env::Env;
use crate::raft::storage::{OpenError, SafeguardStore, Safeguards, Store};
use crate::transport::Transport;

mod posture;
#[cfg(feature = "http")]
mod rehearsal;

pub use self::posture::KafkaPort;
use self::posture::Opening;
pub(crate) use self::posture::Posture;
#[cfg(feature = "http")]
pub(crate) use self::rehearsal::UncheckedCaller;

/// The security of one node.
#[derive(Default)]
pub struct Protection {
    posture: Mutex<Posture>,
    /// The row in the directory, and the way to change it. It is locked while the log gets its facts.
    pub(super) stored: tokio::sync::Mutex<Option<(Safeguards, SafeguardStore)>>,
    #[cfg(feature = "http")]
    pub rehearsal: rehearsal::Rehearsal,
    /// The warnings of the Kafka port.
    pub further_warnings: OnceLock<Box<dyn Fn() -> Vec<String> + Send + Sync>>,
}

/// Whether an HTTP client must sign in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignIn {
    Required,
    /// The node has not learned yet whether its cluster enforces the checks.
    Undecided,
    /// Not yet, but the node notes the callers that could not.
    Rehearsed,
    Off,
}

impl Protection {
    pub(super) fn new(options: &NodeOptions, transport: &Transport) -> Self {
        let posture = Posture {
            raft_tls: transport.mode(),
            http_tls: transport.http_mode(),
            has_key: transport.has_key(),
            auth: options.authenticates.then_some(true).or(options.declines_auth.then_some(false)),
            is_insecure: options.insecure,
            ..Posture::default()
        };
        Self { posture: Mutex::new(posture), ..Self::default() }
    }

    /// Describes a port. Call this before the node runs.
    pub fn describe(&self, change: impl FnOnce(&mut Posture)) {
        change(&mut self.posture.lock());
    }

    pub(super) fn safeguards(&self) -> Safeguards {
        self.posture.lock().remembered
    }

    /// Whether a port is bound beyond loopback.
    pub(super) fn is_exposed(&self) -> bool {
        self.posture.lock().is_exposed()
    }

    /// The posture in a cluster whose state has these `checks`.
    pub(super) fn with(&self, checks: Checks) -> Posture {
        let mut posture = *self.posture.lock();
        posture.remembered.checks = posture.remembered.checks.max(checks);
        posture
    }

    /// The security of the data in a cluster whose state has these `checks`.
    pub(super) fn in_force(&self, checks: Checks) -> Safeguards {
        self.with(checks).to_remember()
    }

    /// Takes the memory of `store`, and refuses a start that would let strangers in.
    pub(super) async fn open<E: Env>(&self, store: &Store<E>) -> Result<(), RunError> {
        let (found, saver) = store.safeguards();
        *self.stored.lock().await = Some((found, saver));
        let mut posture = self.posture.lock();
        posture.remembered = if store.is_unused() { posture.of_new_directory() } else { found };
        posture.opening(store.is_unused()).map_or(Ok(()), |it| Err(refusal(&it, &posture)))
    }

    /// Gives a cluster that this node is founding its checks.
    pub(super) fn found(&self) {
        self.describe(|posture| posture.remembered.checks = posture.founding_checks());
    }

    /// Writes the security in force to the directory, if that has changed.
    pub(super) async fn remember<E: Env>(&self, env: &E, checks: Checks) -> Result<(), OpenError> {
        let Some((saved, saver)) = &mut *self.stored.lock().await else { return Ok(()) };
        let new = self.in_force(checks);
        if new != *saved {
            saver.save(env, new).await?;
            *saved = new;
            self.describe(|posture| posture.remembered = new);
        }
        Ok(())
    }
}

fn refusal(opening: &Opening, posture: &Posture) -> RunError {
    let cause = match opening {
        Opening::Ports(ports) => {
            format!(
                "every machine that reaches {} could read and change everything",
                ports.join(" or ")
            )
        }
        Opening::Directory(lack) => format!("its data was secured, but this start has no {lack}"),
    };
    let key = "give it the cluster's key with --cluster-key FILE, or in YAKT_NODE_CLUSTER_KEY";
    let remedy = match opening {
        Opening::Directory(_) => format!("{key}. Leave --tls-mode and --auth=false out"),
        Opening::Ports(_) if posture.raft_tls.is_some() => {
            format!("{key}, or give --auth. Leave --tls-mode and --auth=false out")
        }
        Opening::Ports(_) => format!(
            "{key}. If the cluster has none yet, `{PROGRAM} key create FILE` makes one; a running \
             cluster needs the steps of \"Secure a running cluster\" in docs/operations/secure.md"
        ),
    };
    RunError::Insecure(format!(
        "{cause}.\n- To secure the node, {remedy}.\n- To run it open, give --insecure, or set \
         YAKT_NODE_INSECURE=true."
    ))
}
