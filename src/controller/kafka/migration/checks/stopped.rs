//! Looks for signs of life, before the nodes accept the operator's word that a process has ended.
//!
//! The nodes only connect, so they need no credentials. Silence proves nothing, and the operator's
//! word covers it.

use std::time::Duration;

use futures_util::future::{join, join_all};
use tokio::io::AsyncReadExt;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{BrokerId, KafkaMode, KafkaVoter, State};

use super::MigrationChecks;
use super::findings::{ASK_LIMIT, Culprit, Findings};
use crate::kafka::items::each;
use crate::kafka::migration::machine::CURRENT;
use crate::kafka::number::int;

/// Longest wait for a connection, and the time for which it must then stay open. A proxy closes it
/// when it finds no process. The last fetch of a dead process ends after 500 ms.
const WATCH: Duration = Duration::from_secs(1);

const _: () = assert!(2 * WATCH.as_millis() <= ASK_LIMIT.as_millis(), "a check has no more time");

/// A process that runs always has a fetch under way, apart from pauses below this time.
const FETCH_GAP: Duration = Duration::from_millis(250);

/// The addresses of the broker or former voter `id`. Another broker could answer at a shared one.
fn addresses(state: &State, kafka: &KafkaMode, id: BrokerId) -> Vec<String> {
    let of_brokers = |is_own: bool| {
        let brokers = state.brokers().filter(move |it| (it.fields.broker_id == id) == is_own);
        brokers.flat_map(|it| &it.fields.listeners).map(|it| it.host.with_port(it.port))
    };
    let voters = kafka.succession.voters.iter().chain(&kafka.succession.takeover.retired);
    let own = of_brokers(true).chain(voters.filter(|it| it.id == id).map(KafkaVoter::addr));
    own.filter(|addr| of_brokers(false).all(|other| other != *addr)).collect()
}

impl<E: Env> MigrationChecks<E> {
    pub(super) async fn check_stopped(
        &self,
        state: &State,
        kafka: &KafkaMode,
        ids: &[BrokerId],
        found: &mut Findings,
    ) {
        let calling = each(ids.to_vec(), |id: BrokerId| async move {
            let calls = addresses(state, kafka, id).into_iter().map(|addr| self.open_port(addr));
            (id, join(join_all(calls), self.keeps_fetching(id)).await)
        });
        for (id, (ports, fetches)) in calling.await {
            let sign = match ports.into_iter().flatten().next() {
                Some(addr) => format!("{addr} accepts connections"),
                None if fetches => "it fetches from the nodes".to_owned(),
                None => continue,
            };
            let (culprit, harm) = if state.broker(&id.into()).is_some() {
                (Culprit::Broker(id), "Fencing it would lose the messages with acks=1")
            } else {
                (Culprit::Controller(id), "It could become a second leader")
            };
            let text = format!(
                "it has not stopped, because {sign}. {harm}; let it and the nodes reach each \
                 other, or end its process"
            );
            found.lasting(culprit, [text]);
        }
    }

    /// Returns `addr` if a process holds that port. A paused process does too.
    async fn open_port(&self, addr: String) -> Option<String> {
        if self.quorum.is_taken(&addr) {
            return None;
        }
        let dialing = rt::dial(self.local.node().env(), &addr);
        let mut stream = rt::timeout::<E, _>(WATCH, dialing).await?.ok()?;
        let is_closed = matches!(rt::timeout::<E, _>(WATCH, stream.read_u8()).await, Some(Err(_)));
        (!is_closed).then_some(addr)
    }

    async fn keeps_fetching(&self, id: BrokerId) -> bool {
        if self.readers.observers.end_of(int(id), CURRENT).is_none() {
            return false;
        }
        rt::sleep::<E>(WATCH).await;
        self.readers.observers.end_of(int(id), FETCH_GAP).is_some()
    }
}
