//! The links between hosts, and their latencies. Connections are in [`super::conn`].

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::NetConfig;
use crate::world::rng::{SeededRng, draw_duration};

/// A host's name, which is also its address.
pub(crate) type HostName = Arc<str>;

/// The first port that `listen` assigns for port 0: the start of Linux's ephemeral range.
const PORT_EPHEMERAL_MIN: u16 = 32768;

#[derive(Debug)]
pub(super) struct Host {
    /// Whether the machine is powered on. A machine that is off sends nothing, not even a reset.
    pub(super) up: bool,
    /// Identifies the host's current process. Handles from an earlier epoch no longer work.
    pub(super) epoch: u64,
    pub(super) port_next: u16,
}

#[derive(Debug, Default)]
pub(super) struct Topology {
    pub(super) hosts: BTreeMap<HostName, Host>,
    /// Directed links (from, to) that drop packets, with the number of blocks on each. A link
    /// without blocks has no entry.
    pub(super) blocked: BTreeMap<(HostName, HostName), u64>,
    /// Hosts that are cut off from all others. The set may contain hosts that do not exist yet.
    pub(super) isolated: BTreeSet<HostName>,
    /// Addresses (name, port) that are routed to a different host, as after a DNS change.
    pub(super) redirects: BTreeMap<(HostName, u16), HostName>,
    /// Directed links that drop every write of more than this many bytes, like an MTU black hole.
    pub(super) size_max: BTreeMap<(HostName, HostName), usize>,
    /// Directed links that refuse new connections, as a firewall does, with the number of refusals
    /// on each. Existing connections stay.
    pub(super) refused: BTreeMap<(HostName, HostName), u64>,
    /// Links with a custom latency. The others have the default.
    pub(super) latency: BTreeMap<(HostName, HostName), Range<Duration>>,
    /// Hosts without a free file descriptor.
    pub(super) exhausted: BTreeSet<HostName>,
}

impl Topology {
    /// Whether a packet sent now from `from` to `to` would arrive. A running host always reaches
    /// itself.
    pub(super) fn carries(&self, from: &HostName, to: &HostName) -> bool {
        if !self.hosts.get(to).is_some_and(|host| host.up) {
            return false;
        }
        from == to
            || !(self.isolated.contains(from)
                || self.isolated.contains(to)
                || self.blocked.contains_key(&(from.clone(), to.clone())))
    }

    /// The size in bytes of the largest write that passes from `from` to `to`. `None` for any size.
    pub(super) fn size_max(&self, from: &HostName, to: &HostName) -> Option<usize> {
        self.size_max.get(&(from.clone(), to.clone())).copied()
    }

    /// Whether `to` refuses connections that `from` opens.
    pub(super) fn refuses(&self, from: &HostName, to: &HostName) -> bool {
        self.refused.contains_key(&(from.clone(), to.clone()))
    }

    /// The host to which the address `name`:`port` leads.
    pub(super) fn resolve(&self, name: &str, port: u16) -> HostName {
        let name: HostName = name.into();
        self.redirects.get(&(name.clone(), port)).cloned().unwrap_or(name)
    }

    /// Whether `a` and `b` are up, do not refuse each other, and exchange packets of any size at
    /// the default latency.
    pub(super) fn is_plain(&self, a: &HostName, b: &HostName) -> bool {
        [(a, b), (b, a)].into_iter().all(|(from, to)| {
            self.carries(from, to)
                && self.size_max(from, to).is_none()
                && !self.refuses(from, to)
                && !self.latency.contains_key(&(from.clone(), to.clone()))
        })
    }

    /// Adds a block to the link from `from` to `to`.
    pub(super) fn block(&mut self, from: &str, to: &str) {
        increment(&mut self.blocked, from, to);
    }

    /// Removes a block from the link, if there is one.
    pub(super) fn unblock(&mut self, from: &str, to: &str) {
        decrement(&mut self.blocked, from, to);
    }

    /// Adds a refusal to the link from `from` to `to`.
    pub(super) fn refuse(&mut self, from: &str, to: &str) {
        increment(&mut self.refused, from, to);
    }

    /// Removes a refusal from the link, if there is one.
    pub(super) fn admit(&mut self, from: &str, to: &str) {
        decrement(&mut self.refused, from, to);
    }

    /// The latency of the next packet from `from` to `to`.
    pub(super) fn draw_latency(
        &self,
        rng: &mut SeededRng,
        config: &NetConfig,
        from: &HostName,
        to: &HostName,
    ) -> Duration {
        let set = self.latency.get(&(from.clone(), to.clone()));
        let default = if from == to { &config.latency_loopback } else { &config.latency };
        draw_duration(rng, set.unwrap_or(default))
    }

    /// Adds `host` if it is new, starts it, and returns its new epoch. Older handles stop working.
    pub(super) fn boot(&mut self, host: &HostName) -> u64 {
        let host = self.hosts.entry(host.clone()).or_insert(Host {
            up: false,
            epoch: 0,
            port_next: PORT_EPHEMERAL_MIN,
        });
        host.up = true;
        host.epoch += 1;
        host.epoch
    }

    /// The epoch of `host`'s current process, or `None` for an unknown host.
    pub(super) fn epoch(&self, host: &HostName) -> Option<u64> {
        self.hosts.get(host).map(|host| host.epoch)
    }

    /// The next port of `host`'s ephemeral range. After the last port, the range begins again.
    pub(super) fn draw_port(&mut self, host: &HostName) -> u16 {
        let Some(host) = self.hosts.get_mut(host) else {
            return PORT_EPHEMERAL_MIN;
        };
        let port = host.port_next;
        host.port_next = port.checked_add(1).unwrap_or(PORT_EPHEMERAL_MIN);
        port
    }
}

/// The number of blocks or refusals on each link. Entries are removed when they reach zero.
type Counts = BTreeMap<(HostName, HostName), u64>;

fn increment(counts: &mut Counts, from: &str, to: &str) {
    *counts.entry((from.into(), to.into())).or_default() += 1;
}

fn decrement(counts: &mut Counts, from: &str, to: &str) {
    if let Entry::Occupied(mut count) = counts.entry((from.into(), to.into())) {
        *count.get_mut() -= 1;
        if *count.get() == 0 {
            count.remove();
        }
    }
}
