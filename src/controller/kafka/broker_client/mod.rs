//! The calls of a node to brokers.
//!
//! A broker chooses the addresses and the protocols that it registers. So the node shows a
//! password only to the listener that the operator's flag or file names, and never with less
//! protection than the file states.
//!
//! | the listener is named by | the node uses | otherwise |
//! |---|---|---|
//! | the flag | the file's credentials for it | those of its own port, if the file has no usable ones |
//! | only the file | the same | a `PLAINTEXT` listener, after any failure |
//! | neither | its own certificate at an `SSL` listener, if brokers share its authority | a `PLAINTEXT` listener |

use std::sync::Arc;

use futures_util::future::select_ok;
use yakt_cluster::env::Env;
use yakt_cluster::transport::Transport;
use yakt_metadata::{BrokerId, Listener, ListenerName, State};

use super::SecurityProtocol::{self, Plaintext, Ssl};
use super::link::{Dialer, Link};
use super::local::{LocalController, Trouble};
use super::{BrokerAccess, SaslLogin};

mod disks;
mod log_ends;
mod rounds;

/// Largest number of a broker's listeners that are tried. The first connection is used.
const TRIED_MAX: usize = 4;

/// The address and the protocol of the listener `name`.
fn find(all: &[Listener], name: &ListenerName) -> Result<(String, SecurityProtocol), String> {
    let named = all.iter().find(|it| it.name.as_str().eq_ignore_ascii_case(name.as_str()));
    let named =
        named.ok_or_else(|| format!("it has no listener {name}; see --kafka-broker-listener"))?;
    Ok((named.host.with_port(named.port), named.security_protocol.as_str().parse()?))
}

/// Connects to brokers, and asks them about their disks, their logs and their files.
pub(super) struct BrokerClient<E: Env> {
    local: Arc<LocalController<E>>,
    dialer: Dialer<E>,
}

impl<E: Env> BrokerClient<E> {
    pub(super) fn new(local: &Arc<LocalController<E>>) -> Self {
        Self { local: Arc::clone(local), dialer: Dialer::new(local) }
    }

    /// Connects to `broker`, and signs in.
    async fn link_to_broker(&self, state: &State, broker: BrokerId) -> Result<Link<E>, String> {
        let all = &state.broker(&broker.into()).ok_or("it is not registered")?.fields.listeners;
        if let Some(name) = &self.local.options().broker_listener {
            return self.link_by_flag(all, name).await;
        }
        let Some(access) = &self.local.options().broker_access else {
            return self.link_by_default(all).await;
        };
        let why = match self.link_by_file(all, access).await {
            Ok(link) => return Ok(link),
            Err(why) => why,
        };
        let Some(Ok(link)) = self.link_to_any(all, Plaintext).await else { return Err(why) };
        self.local.warn(
            Trouble::BrokerLink,
            format_args!("broker {broker} is asked at a PLAINTEXT listener: {why}"),
        );
        Ok(link)
    }

    /// Tries first the kind of listener at which this node probably has rights.
    async fn link_by_default(&self, all: &[Listener]) -> Result<Link<E>, String> {
        let protocols =
            match (self.local.shares_certificates(), self.local.node().posture().has_super_units())
            {
                (false, _) => &[Plaintext][..],
                (true, false) => &[Plaintext, Ssl],
                (true, true) => &[Ssl, Plaintext],
            };
        let mut failure = None;
        for protocol in protocols {
            match self.link_to_any(all, *protocol).await {
                Some(Ok(link)) => return Ok(link),
                failed => failure = failure.or(failed),
            }
        }
        failure.unwrap_or_else(|| {
            Err("it has no PLAINTEXT listener; give the settings of another with \
                 --kafka-properties, or name it with --kafka-broker-listener"
                .into())
        })
    }

    /// `None` if no listener has `protocol`.
    async fn link_to_any(
        &self,
        all: &[Listener],
        protocol: SecurityProtocol,
    ) -> Option<Result<Link<E>, String>> {
        let fitting = all.iter().filter(|it| it.security_protocol.as_str().parse() == Ok(protocol));
        let addrs: Vec<_> = fitting.take(TRIED_MAX).map(|it| it.host.with_port(it.port)).collect();
        let attempts: Vec<_> =
            addrs.iter().map(|it| Box::pin(self.dialer.connect_by(it, protocol))).collect();
        if attempts.is_empty() {
            None
        } else {
            Some(select_ok(attempts).await.map(|(link, _)| link))
        }
    }

    async fn link_by_file(
        &self,
        all: &[Listener],
        access: &BrokerAccess,
    ) -> Result<Link<E>, String> {
        let (addr, theirs) = find(all, &access.listener)?;
        let (transport, login) = self.credentials_in_file(access, theirs).await?;
        self.dialer.connect_with(&addr, &transport, login.as_ref()).await
    }

    async fn link_by_flag(&self, all: &[Listener], name: &ListenerName) -> Result<Link<E>, String> {
        let ((addr, theirs), own) = (find(all, name)?, self.dialer.calling_protocol());
        let fits_own = theirs == Plaintext || theirs == own || (theirs == Ssl && own.has_tls());
        if let Some(access) =
            self.local.options().broker_access.as_ref().filter(|_| theirs != Plaintext)
        {
            let is_weaker = access.protocol.has_tls() && !theirs.has_tls();
            match self.credentials_in_file(access, theirs).await {
                Ok((transport, login)) => {
                    return self.dialer.connect_with(&addr, &transport, login.as_ref()).await;
                }
                Err(why) if is_weaker || !fits_own => return Err(why),
                Err(why) => tracing::debug!(why, "a broker gets the credentials of the Kafka port"),
            }
        }
        if !fits_own {
            return Err(format!(
                "its listener {name} needs {theirs}, but this node calls with {own}"
            ));
        }
        self.dialer.connect_by(&addr, theirs).await
    }

    /// The stores and the login for a listener with the protocol `theirs`. Each connection reads the
    /// stores again, so it has the current certificates.
    async fn credentials_in_file(
        &self,
        access: &BrokerAccess,
        theirs: SecurityProtocol,
    ) -> Result<(Transport, Option<SaslLogin>), String> {
        let BrokerAccess { listener, protocol, security } = access;
        if theirs != *protocol {
            return Err(format!(
                "its listener {listener} has {theirs}, but --kafka-properties states {protocol}"
            ));
        }
        let (env, security) = (self.local.node().env(), security.clone());
        let clock = env.clone();
        let reading = env
            .blocking(move || security.and_then(|it| Ok((it.client_transport(&clock)?, it.login))));
        let read = reading.await.map_err(|error| error.to_string())?;
        read.map_err(|why| format!("this node cannot call its listener {listener}: {why}"))
    }
}
