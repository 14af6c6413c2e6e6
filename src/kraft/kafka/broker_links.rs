//! Connections to brokers.
//!
//! A broker chooses the addresses that it registers. So the node shows its certificate and its
//! password only to a listener that the operator has named, and never with less protection than its
//! own port has.

use futures_util::future::select_ok;

use super::SecurityProtocol;
use super::front::Front;
use super::migration::link::Link;
use crate::env::Env;
use crate::kraft::metadata::{BrokerId, Listener, State};

/// Largest number of a broker's listeners that are tried. The first connection is used.
const TRIED_MAX: usize = 4;

impl<E: Env> Front<E> {
    /// The addresses at which the node may ask a broker with these listeners, and their protocol.
    fn doors(&self, all: &[Listener]) -> Result<(Vec<String>, SecurityProtocol), String> {
        use SecurityProtocol::{Plaintext, Ssl};
        let addr = |it: &Listener| it.host.with_port(it.port);
        let Some(name) = &self.options.broker_listener else {
            let open =
                all.iter().filter(|it| it.security_protocol.as_str().parse() == Ok(Plaintext));
            let addrs: Vec<_> = open.take(TRIED_MAX).map(addr).collect();
            let lack = "it has no PLAINTEXT listener; name another with --kafka-broker-listener";
            return if addrs.is_empty() { Err(lack.to_owned()) } else { Ok((addrs, Plaintext)) };
        };
        let named = all.iter().find(|it| it.name.as_str().eq_ignore_ascii_case(name.as_str()));
        let named = named
            .ok_or_else(|| format!("it has no listener {name}; see --kafka-broker-listener"))?;
        let (theirs, own) = (named.security_protocol.as_str().parse()?, self.calling_protocol());
        if theirs == Plaintext || theirs == own || (theirs == Ssl && own.has_tls()) {
            return Ok((vec![addr(named)], theirs));
        }
        Err(format!("its listener {name} needs {theirs}, but this node calls with {own}"))
    }

    /// Connects to `broker`, and signs in.
    pub(super) async fn link_to_broker(
        &self,
        state: &State,
        broker: BrokerId,
    ) -> Result<Link<E>, String> {
        let broker = state.broker(&broker.into()).ok_or("it is not registered")?;
        let (addrs, protocol) = self.doors(&broker.fields.listeners)?;
        let attempts: Vec<_> =
            addrs.iter().map(|it| Box::pin(self.connect_by(it, protocol))).collect();
        Ok(select_ok(attempts).await?.0)
    }
}
