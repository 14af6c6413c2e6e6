//! Parses addresses and cluster members on the command line.
//!
//! An [`Addr`] names one host, and is passed on to other nodes and clients. A [`Bind`] may also be
//! the unspecified address, which is valid only for listening. Invalid text is refused here, before anything starts.

use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

use yakt_cluster::node::NodeId;

/// A `HOST:PORT` that reaches one host.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Addr {
    /// A name or an IP address. An IPv6 address has its brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl FromStr for Addr {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let addr = split(text)?;
        if addr.ip().is_some_and(|ip| ip.is_unspecified()) {
            return Err(format!(
                "{} stands for every address of this machine, and is not reachable from another \
                 machine: give an address or name at which the other nodes reach this one",
                addr.host
            ));
        }
        Ok(addr)
    }
}

impl std::fmt::Display for Addr {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl Addr {
    /// The IP address, if the host is one; `None` for a name.
    fn ip(&self) -> Option<IpAddr> {
        let host = self.host.trim_start_matches('[').trim_end_matches(']');
        // A link-local address may name its interface.
        let host = host.split_once('%').map_or(host, |(ip, _)| ip);
        host.parse::<IpAddr>().ok().map(|ip| ip.to_canonical())
    }
}

/// Parses a host name without a port, as a browser sends it.
pub(crate) fn host_name(text: &str) -> Result<String, String> {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    if text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.chars().all(is_legal) {
        return Ok(text.to_owned());
    }
    Err("expected one host name such as yakt.example.com, without scheme, port or wildcard".into())
}

/// A `HOST:PORT` to listen on: an [`Addr`], or the unspecified address with a port.
#[derive(Clone, Debug)]
pub struct Bind(pub(super) Addr);

impl FromStr for Bind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        split(text).map(Self)
    }
}

impl std::fmt::Display for Bind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl Bind {
    /// The address to advertise to other nodes and clients. An unspecified address such as
    /// `0.0.0.0` is replaced by `host`.
    pub fn advertised(&self, host: &str) -> Addr {
        match self.0.ip() {
            Some(ip) if ip.is_unspecified() => Addr { host: host.to_owned(), port: self.0.port },
            _ => self.0.clone(),
        }
    }
}

/// Parses `HOST:PORT`, and refuses hosts that neither a listener nor a caller can use.
fn split(text: &str) -> Result<Addr, String> {
    if text.contains("://") {
        return Err(format!("expected HOST:PORT, such as 10.0.0.1:5010, but {text} is a URL"));
    }
    if let Some(odd) = text.chars().find(|c| "@/?#,;\\".contains(*c) || c.is_whitespace()) {
        return Err(format!("expected HOST:PORT, but {text:?} contains {odd:?}"));
    }
    let missing = || format!("expected HOST:PORT, but {text:?} has no port");
    let (host, port) = text.rsplit_once(':').ok_or_else(missing)?;
    if host.is_empty() {
        return Err(format!("expected HOST:PORT, but {text:?} has no host"));
    }
    if text.ends_with(']') {
        return Err(missing());
    }
    let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let six = |host: &str| host.split('%').next().is_some_and(|ip| ip.parse::<Ipv6Addr>().is_ok());
    match bracketed {
        Some(inside) if !six(inside) => {
            return Err(format!("expected an IPv6 address in brackets, but got {host}"));
        }
        None if host.contains([':', '[', ']']) => {
            return Err(format!(
                "expected HOST:PORT: write an IPv6 address in brackets, such as [::1]:5010, not {text}"
            ));
        }
        _ => {}
    }
    let number = port.parse().ok().filter(|port| *port > 0);
    let port = number.ok_or_else(|| format!("{port:?} is not a port (1 to 65535)"))?;
    let addr = Addr { host: host.to_owned(), port };
    // The resolver would read "0" as 0.0.0.0 and "127.1" as 127.0.0.1. No host name consists only
    // of digits and dots.
    if addr.ip().is_none() && host.chars().all(|c| c.is_ascii_digit() || c == '.') {
        return Err(format!("{host} is neither an IPv4 address nor a name"));
    }
    match addr.ip() {
        Some(ip) if ip.is_multicast() => {
            Err(format!("{host} is a multicast address: give the address of one host"))
        }
        Some(IpAddr::V4(ip)) if ip.is_broadcast() => {
            Err(format!("{host} is the broadcast address: give the address of one host"))
        }
        _ => Ok(addr),
    }
}

/// An `ID/HOST:PORT`, or a `HOST:PORT` without the id. Only the address is used to find the member.
/// The id lets a node recognise itself in a list of members.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) id: Option<NodeId>,
    pub(super) addr: Addr,
}

impl FromStr for Member {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let expected = "expected ID/HOST:PORT, such as 2/10.0.0.2:5010";
        let named = |error: String| format!("{expected}: {error}");
        if text.contains("://") {
            return Err(format!("{expected}: {text} is a URL"));
        }
        let (id, addr) = match text.split_once('/') {
            Some((id, addr)) => {
                let number = id.parse::<NodeId>().ok().filter(|id| *id > 0);
                let wrong = || format!("{expected}: {id:?} is not a node id (1 or more)");
                (Some(number.ok_or_else(wrong)?), addr)
            }
            None => (None, text),
        };
        Ok(Self { id, addr: addr.parse().map_err(named)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_that_no_peer_can_reach_is_refused() {
        let cases = [
            ("0.0.0.0:5010", "not reachable"),
            ("[::]:5010", "not reachable"),
            ("[::ffff:0.0.0.0]:5010", "not reachable"),
            ("0:5010", "neither an IPv4 address"),
            ("127.1:5010", "neither an IPv4 address"),
            ("224.0.0.1:5010", "multicast"),
            ("[ff02::1]:5010", "multicast"),
            ("255.255.255.255:5010", "broadcast"),
            ("http://10.0.0.1:5010", "is a URL"),
            ("1@10.0.0.1:5010", "contains '@'"),
            ("10.0.0.1", "no port"),
            ("[::1]", "no port"),
            ("::1:5010", "in brackets"),
            ("[node]:5010", "in brackets"),
            ("10.0.0.1:0", "1 to 65535"),
        ];
        for (text, why) in cases {
            let error = text.parse::<Addr>().expect_err(text);
            assert!(error.contains(why), "{text}: {error}");
        }
        for text in ["10.0.0.1:5010", "[::1]:5010", "[fe80::1%2]:5010", "node-1.example:5010"] {
            assert_eq!(text.parse::<Addr>().expect(text).to_string(), text);
        }
    }

    #[test]
    fn a_socket_on_every_address_is_advertised_at_the_nodes_host() {
        for (bind, advertised) in [
            ("0.0.0.0:80", "node-1:80"),
            ("[::]:80", "node-1:80"),
            ("127.0.0.1:80", "127.0.0.1:80"),
            ("name:80", "name:80"),
        ] {
            let bind: Bind = bind.parse().expect(bind);
            assert_eq!(bind.advertised("node-1").to_string(), advertised);
        }
    }
}
