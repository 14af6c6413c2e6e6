//! Warns before the certificate of a broker expires. Brokers cannot renew theirs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_cluster::env::{Env, rt};

use super::BrokerRequests;
use crate::kafka::session::Call;

/// A warning ends this long after the last heartbeat with that certificate.
const MEMORY: Duration = Duration::from_secs(30);

/// For each broker whose certificate ends soon: that end, and the time of its last heartbeat.
pub(super) type Expiries<E> = Arc<Mutex<BTreeMap<i32, (String, rt::Instant<E>)>>>;

impl<E: Env> BrokerRequests<E> {
    /// Looks at the certificate with which `broker` has sent an accepted heartbeat.
    pub(super) fn note_certificate(&self, broker: i32, call: &Call<'_>) {
        let now = || self.local.node().env().wall_clock();
        let ending =
            call.session.caller.certificate().ok().flatten().filter(|it| it.ends_soon(now()));
        let mut expiries = self.expiries.lock();
        match ending {
            Some(it) => expiries.insert(broker, (it.expiry(), rt::now::<E>())),
            None => expiries.remove(&broker),
        };
    }

    /// Adds the warnings about certificates and refused callers to those of the node.
    pub(in crate::kafka) fn report_callers(&self) {
        let (expiries, rebuffs) = (Arc::clone(&self.expiries), Arc::clone(self.local.rebuffs()));
        let counted = Arc::clone(&rebuffs);
        self.local.node().add_metrics(move |scrape, _| counted.add_metrics(scrape));
        self.local.node().protection().further_warnings.get_or_init(|| {
            Box::new(move || {
                let mut expiries = expiries.lock();
                expiries.retain(|_, (_, seen)| rt::now::<E>() - *seen < MEMORY);
                let describe = |(id, (end, _)): (&i32, &(String, _))| {
                    format!(
                        "the certificate of broker {id} expires at {end}, and the broker is then \
                         fenced; see \"Renew a certificate\" in docs/operations/secure.md"
                    )
                };
                let refused = rebuffs.recent(rt::now::<E>()).into_iter().map(|it| it.0);
                expiries.iter().map(describe).chain(refused).collect()
            })
        });
    }
}
