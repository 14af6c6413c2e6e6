//! The legal ACLs, and their verdict, as in Kafka's `StandardAuthorizer` (KIP-801).

use std::net::{IpAddr, Ipv4Addr};

use super::acl;
use crate::{Acl, State, level};

/// The reason why an ACL cannot be created.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum AclFault {
    #[error("the ACL has {0}")]
    Malformed(&'static str),
    #[error("a range of hosts needs level {} of metadata.version", level::ACL_RANGES)]
    TooNew,
}

/// The address and the length of the prefix of a CIDR range. Kafka reads leading zeros as decimal.
fn range(text: &str) -> Option<(IpAddr, u32)> {
    let number =
        |text: &str| text.parse::<u8>().ok().filter(|_| text.len() <= 3 && !text.starts_with('+'));
    let (address, bits) = text.split_once('/')?;
    let (address, max) = if address.contains(':') {
        (address.parse::<IpAddr>().ok().filter(|it| it.to_canonical().is_ipv6())?, 128)
    } else {
        let parts: Vec<u8> = address.split('.').map(number).collect::<Option<_>>()?;
        (Ipv4Addr::from(<[u8; 4]>::try_from(parts).ok().filter(|_| bits.len() <= 2)?).into(), 32)
    };
    Some((address, number(bits).filter(|bits| *bits <= max)?.into()))
}

fn is_in_range(host: &str, text: &str) -> bool {
    range(text).is_some_and(|(address, bits)| match (address, host.parse()) {
        (IpAddr::V4(a), Ok(IpAddr::V4(b))) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= bits,
        (IpAddr::V6(a), Ok(IpAddr::V6(b))) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= bits,
        _ => false,
    })
}

/// Whether `rule` is about `operation`. Only a permission implies others.
fn covers(rule: &Acl, operation: i8) -> bool {
    let implies = match operation {
        acl::DESCRIBE => {
            matches!(rule.operation, acl::READ | acl::WRITE | acl::DELETE | acl::ALTER)
        }
        acl::DESCRIBE_CONFIGS => rule.operation == acl::ALTER_CONFIGS,
        _ => false,
    };
    rule.operation == acl::ALL || rule.operation == operation || (rule.allows && implies)
}

/// Checks a new ACL.
pub fn check_acl(state: &State, rule: &Acl) -> Result<(), AclFault> {
    let Acl { resource_type, name, principal, host, operation, .. } = rule;
    let fault = match *resource_type {
        kind if !(acl::TOPIC..=acl::LAST_RESOURCE_TYPE).contains(&kind) => {
            "an illegal resource type"
        }
        _ if !(acl::ALL..=acl::LAST_OPERATION).contains(operation) => "an illegal operation",
        _ if name.is_empty() => "an empty resource name",
        acl::CLUSTER if name != acl::CLUSTER_NAME => "a cluster other than kafka-cluster",
        _ if !principal.contains(':') => "a principal without a type, such as User:",
        _ if host.is_empty() => "an empty host",
        _ if host.contains('/') && !state.has_level(level::ACL_RANGES) => {
            return Err(AclFault::TooNew);
        }
        _ if host.contains('/') && range(host).is_none() => {
            "a host that is no range, such as 10.0.0.0/8"
        }
        _ => return Ok(()),
    };
    Err(AclFault::Malformed(fault))
}

/// Whether the ACLs allow `operation` on a resource. A denial wins. `None` if the resource has
/// no ACL.
///
/// An earlier release stored ranges at any level. Such a denial counts, as it does at brokers of
/// Kafka 4.4.
pub fn acls_allow(
    state: &State,
    principal: &str,
    host: &str,
    operation: i8,
    (kind, name): (i8, &str),
) -> Option<bool> {
    let Some(kafka) = state.kafka() else { return Some(false) };
    let named =
        |name: &str| kafka.security.acls_named(kind, name).into_iter().flat_map(|it| it.keys());
    let starts = name.char_indices().map(|(at, c)| &name[..at + c.len_utf8()]);
    let rules = starts.flat_map(named).filter(|rule| rule.is_prefix || rule.name == name);
    let mut rules = rules.chain(named("*").filter(|rule| !rule.is_prefix)).peekable();
    rules.peek()?;
    let has_ranges = state.has_level(level::ACL_RANGES);
    let applies = |rule: &&Acl| {
        let is_in_range = || (has_ranges || !rule.allows) && is_in_range(host, &rule.host);
        (rule.principal == principal || rule.principal == "User:*")
            && (rule.host == host || rule.host == "*" || is_in_range())
            && covers(rule, operation)
    };
    Some(rules.filter(applies).map(|rule| rule.allows).min() == Some(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_contains_the_hosts_with_its_prefix() {
        for (text, inside, outside) in [
            ("127.0.0.0/8", "127.255.255.255", "128.0.0.0"),
            ("010.0.0.9/31", "10.0.0.8", "10.0.0.10"),
            ("10.0.0.1/32", "10.0.0.1", "10.0.0.0"),
            ("0.0.0.0/0", "255.1.1.1", "0:0:0:0:0:0:0:1"),
            ("fd00::/8", "fdff:0:0:0:0:0:0:1", "fe00:0:0:0:0:0:0:1"),
            ("::/0", "0:0:0:0:0:0:0:1", "127.0.0.1"),
        ] {
            assert!(is_in_range(inside, text) && !is_in_range(outside, text), "{text}");
        }
        for bad in
            ["10.0.0.0/33", "10.0.0/8", "10.0.0.256/8", "/8", "host/8", "::/129", "1.1.1.1/+8"]
        {
            assert_eq!(range(bad), None, "{bad}");
        }
    }
}
