//! Keeps one backup from giving several clusters.
//!
//! Each restore and each recovery founds a cluster. Two of them are *rivals* if they have the same
//! permanent id, and neither has its data from the other. Of two rivals, only one serves:
//!
//! 1. The new directory has an [`Origin`], which names the former cluster and its addresses. Nodes
//!    that join receive it. A node without an origin only answers, and never gives way.
//! 2. A node with an origin regularly sends its [`Card`](card::Card) to those addresses and to its
//!    ensemble, and receives theirs. Both sides apply the rules of `card`, so it is enough that one
//!    side knows the other.
//! 3. An only voter asks and answers for [`ASK_WINDOW`] before it serves, or lets a node join.
//! 4. A loser records the winner, so that it does not serve while the winner restarts. It asks and
//!    answers for one more window. So its members stop too, and other rivals find the winner.
//!
//! Limit: rivals that cannot reach each other both serve. When they meet, the loser's writes remain
//! only in its directories.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join};
use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

use self::card::Stage;
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::node::clock::wall;
use crate::node::error::RunError;
use crate::node::member::Member;
use crate::node::timing::IDENTIFY_LIMIT;
use crate::raft::storage::{Origin, OriginStore};

mod card;
mod exchange;

/// Pause between two rounds of questions.
const ASK_PAUSE: Duration = Duration::from_millis(400);

/// Time in which a node hears of every rival that it asks, or that asks it.
const ASK_WINDOW: Duration = Duration::from_millis(1_200);

/// A member of a grown cluster asks less often after this time. The restore is over by then, and the
/// former addresses may be in other use.
const SETTLED_AFTER: Duration = Duration::from_hours(1);

/// Pause between two rounds after [`SETTLED_AFTER`].
const SETTLED_PAUSE: Duration = Duration::from_secs(5);

/// Another serving cluster is reported for this long after its last card.
const REPORT_MEMORY: Duration = SETTLED_PAUSE.saturating_add(ASK_WINDOW);

const _: () = assert!(
    ASK_WINDOW.as_millis() > IDENTIFY_LIMIT.as_millis()
        && ASK_WINDOW.as_millis() > 2 * ASK_PAUSE.as_millis(),
    "a window must cover the slowest answer, and two rounds of a rival"
);

/// A cluster, and the Raft address of one of its nodes.
type Rival = (Uuid, String);

/// A node's knowledge of other clusters with its data.
pub(in crate::node) struct Rivals<E: Env> {
    member: Arc<Member<E>>,
    store: OriginStore,
    knowledge: Mutex<Knowledge<E>>,
    changed: Notify,
}

struct Knowledge<E: Env> {
    origin: Option<Origin>,
    /// The origin on the disk.
    saved: Option<Origin>,
    /// Whether this node has finished the questions of its start.
    has_asked: bool,
    has_seen_leader: bool,
    /// The directories of the members that have the origin.
    informed: BTreeSet<Uuid>,
    /// The addresses of the winners that losers have named.
    referred: BTreeSet<String>,
    /// A cluster that serves beside this one, and the time of its last card.
    beside: Option<(Rival, rt::Instant<E>)>,
    /// The cluster because of which this node stops.
    end: Option<Rival>,
}

impl<E: Env> Knowledge<E> {
    fn lose(&mut self, winner: Rival) {
        if let Some(origin) = &mut self.origin {
            origin.lost_to = Some(winner.clone());
        }
        self.end = Some(winner);
    }
}

impl<E: Env> Rivals<E> {
    pub(in crate::node) fn new(member: &Arc<Member<E>>, store: OriginStore) -> Self {
        let knowledge = Knowledge {
            origin: store.found.clone(),
            saved: store.found.clone(),
            has_asked: false,
            has_seen_leader: false,
            informed: BTreeSet::new(),
            referred: BTreeSet::new(),
            beside: None,
            end: store.found.as_ref().and_then(|origin| origin.lost_to.clone()),
        };
        Self {
            member: member.clone(),
            store,
            knowledge: Mutex::new(knowledge),
            changed: Notify::new(),
        }
    }

    /// Waits until `is_met`. Only one task may wait at a time.
    async fn until(&self, is_met: fn(&Knowledge<E>) -> bool) {
        while !is_met(&self.knowledge.lock()) {
            self.changed.notified().await;
        }
    }

    /// See [`Node::problems`](crate::node::Node::problems).
    pub(in crate::node) fn problem(&self) -> Option<String> {
        let ((cluster, addr), at) = self.knowledge.lock().beside.clone()?;
        (rt::now::<E>() - at < REPORT_MEMORY).then(|| {
            format!(
                "cluster {cluster} at {addr} also takes writes under this permanent id, after a \
                 restore or a recovery; stop all nodes of one of the two clusters"
            )
        })
    }

    /// Looks for rivals, if this node is the only voter of a restored or recovered cluster.
    ///
    /// # Errors
    ///
    /// [`RunError::Rival`] when this node must not serve.
    pub(in crate::node) async fn ask_before_serving(
        self: &Arc<Self>,
        listener: &E::Listener,
    ) -> Result<(), RunError> {
        self.infer_origin();
        let (own, window) = (self.card(), self.member.stretch(ASK_WINDOW));
        if own.origin.is_some() && matches!(own.stage, Stage::Fresh | Stage::Returning) {
            let deciding = async {
                let lost = self.until(|known| known.end.is_some());
                if rt::timeout::<E, _>(window, lost).await.is_none()
                    && let Some(origin) = &mut self.knowledge.lock().origin
                {
                    origin.served_since.get_or_insert(wall(&self.member.setup.env));
                }
                self.save_origin().await
            };
            let Select2::First(saved) =
                rt::race::<E, _, _>(deciding, self.exchange_cards(listener)).await;
            saved?;
        }
        {
            let mut known = self.knowledge.lock();
            if known.end.is_none() {
                known.has_asked = true;
                return Ok(());
            }
        }
        rt::timeout::<E, _>(window, Box::pin(self.exchange_cards(listener))).await;
        self.save_origin().await?;
        self.check_rivals()
    }

    /// Gives an origin to an only voter that release 0.3.0 has restored or recovered. Its former
    /// cluster is unknown, so it counts as having served: former members then cannot stop it.
    fn infer_origin(&self) {
        let own = self.card();
        let is_resumed = !self.member.identity.founder && own.permanent_id != own.cluster;
        if own.origin.is_none() && own.stage == Stage::Fresh && is_resumed {
            let served_since = Some(wall(&self.member.setup.env));
            let origin = Origin { cluster: own.cluster, served_since, ..Origin::default() };
            self.knowledge.lock().origin = Some(origin);
        }
    }

    /// Awaits `running`, which is the node's run, and stops the node because of a rival.
    pub(in crate::node) async fn run_unrivalled(
        self: &Arc<Self>,
        mut running: BoxFuture<'_, Result<(), RunError>>,
    ) -> Result<(), RunError> {
        let watched = match rt::race::<E, _, _>(running.as_mut(), self.watch_rivals()).await {
            Select2::First(result) => return result,
            Select2::Second(watched) => watched,
        };
        self.member.setup.stop();
        // The save is polled first, while the database is still open.
        let stopping = join(self.save_origin(), running);
        let Select2::First((saved, stopped)) =
            rt::race::<E, _, _>(stopping, self.keep_asking()).await;
        watched.and(saved).and(stopped)?;
        match self.member.setup.listen().await {
            Ok(listener) => {
                let telling = Box::pin(self.exchange_cards(&listener));
                self.member.timeout(ASK_WINDOW, telling).await;
            }
            Err(error) => tracing::warn!(%error, "cannot tell other nodes why this one stops"),
        }
        self.check_rivals()
    }

    /// Returns when this node must stop.
    async fn watch_rivals(&self) -> Result<(), RunError> {
        self.until(|known| known.origin.is_some()).await;
        // A stopping node may have closed its database.
        if !self.member.setup.is_stopping() {
            self.save_origin().await?;
        }
        let lost = self.until(|known| known.end.is_some());
        rt::race::<E, _, _>(lost, self.keep_asking()).await;
        Ok(())
    }

    async fn save_origin(&self) -> Result<(), RunError> {
        let changed = {
            let known = self.knowledge.lock();
            known.origin.clone().filter(|_| known.origin != known.saved)
        };
        if let Some(origin) = changed {
            self.store.save(&self.member.setup.env, origin.clone()).await?;
            self.knowledge.lock().saved = Some(origin);
        }
        Ok(())
    }
}
