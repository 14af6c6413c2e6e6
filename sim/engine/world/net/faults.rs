//! Faults of the network, and of the hosts on it.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};

use super::conn::Conn;
use super::{HostName, Interface, NameOutage, NetState, Network};

impl Network {
    /// Starts `host` with a new process, and returns that process's network interface. Adds `host`
    /// if it is new. The sockets and interfaces of earlier processes on `host` stop working.
    #[must_use]
    pub fn boot(&self, host: &str) -> Interface {
        let host: HostName = host.into();
        let epoch = self.with(|state, now| {
            state.end_process(&host, now);
            let mut epoch = 0;
            state.retopology(now, |topology| epoch = topology.boot(&host));
            state.trace.record(format_args!("net boot {host}"));
            epoch
        });
        Interface::new(self.clone(), host, epoch)
    }

    /// Ends the process on `host`. The host keeps running, and its kernel closes the connections of
    /// the process.
    pub fn kill_process(&self, host: &str) {
        self.with(|state, now| {
            state.end_process(&host.into(), now);
            state.trace.record(format_args!("net kill {host}"));
        });
    }

    /// Cuts the power of `host`: it stops answering and forgets every connection. [`Self::boot`]
    /// starts it again.
    pub fn crash_host(&self, host: &str) {
        let host: HostName = host.into();
        self.with(|state, now| {
            state.retopology(now, |topology| {
                if let Some(host) = topology.hosts.get_mut(&host) {
                    host.up = false;
                    host.epoch += 1;
                }
            });
            state.listeners.retain(|(listening, _), _| *listening != host);
            for (id, side) in state.ends_on(&host) {
                if let Some(conn) = state.conns.get_mut(&id) {
                    vanish(conn, side);
                }
                state.let_go(id, side);
            }
            state.trace.record(format_args!("net crash {host}"));
        });
    }

    /// Drops packets from `from` to `to`. The other direction stays as it is. A link can have
    /// several blocks, and is open again when all of them have been removed.
    pub fn block(&self, from: &str, to: &str) {
        self.with(|state, now| {
            state.retopology(now, |topology| topology.block(from, to));
            state.trace.record(format_args!("net block {from}->{to}"));
        });
    }

    /// Removes one block from the link, whether [`Self::block`] or [`Self::partition`] added it.
    /// Does nothing if the link is open.
    pub fn unblock(&self, from: &str, to: &str) {
        self.with(|state, now| {
            state.retopology(now, |topology| topology.unblock(from, to));
            state.trace.record(format_args!("net unblock {from}->{to}"));
        });
    }

    /// Drops writes of more than `bytes` bytes from `from` to `to`. Later data on the same
    /// connection waits behind them. A real path does this if its MTU is too small and its routers
    /// send no error.
    pub fn drop_larger(&self, from: &str, to: &str, bytes: usize) {
        self.with(|state, now| {
            state.retopology(now, |topology| {
                topology.size_max.insert((from.into(), to.into()), bytes);
            });
            state.trace.record(format_args!("net drop {from}->{to} over {bytes}B"));
        });
    }

    /// Ends [`Self::drop_larger`].
    pub fn carry_large(&self, from: &str, to: &str) {
        self.with(|state, now| {
            state.retopology(now, |topology| {
                topology.size_max.remove(&(from.into(), to.into()));
            });
            state.trace.record(format_args!("net carry {from}->{to} any size"));
        });
    }

    /// Makes `to` refuse new connections from `from`, as a firewall does. Existing connections stay
    /// open. Calls are counted, so each one needs a matching `admit`.
    pub fn refuse(&self, from: &str, to: &str) {
        self.with(|state, _| {
            state.topology.refuse(from, to);
            state.trace.record(format_args!("net refuse all {from}->{to}"));
        });
    }

    /// Ends one [`Self::refuse`].
    pub fn admit(&self, from: &str, to: &str) {
        self.with(|state, _| {
            state.topology.admit(from, to);
            state.trace.record(format_args!("net admit {from}->{to}"));
        });
    }

    /// For each pair of listed hosts, blocks both directions unless some group contains both hosts.
    /// Unlisted hosts, such as clients, are unaffected. A host in two groups can reach both groups.
    pub fn partition(&self, groups: &[&[&str]]) {
        let hosts: BTreeSet<&str> = groups.iter().copied().flatten().copied().collect();
        let together = |a, b| groups.iter().any(|group| group.contains(&a) && group.contains(&b));
        self.with(|state, now| {
            state.retopology(now, |topology| {
                for from in &hosts {
                    for to in hosts.iter().filter(|to| !together(*from, **to)) {
                        topology.block(from, to);
                    }
                }
            });
            state.trace.record(format_args!("net partition {groups:?}"));
        });
    }

    /// Cuts `host` off from every other host, both ways, until [`Self::heal`].
    pub fn isolate(&self, host: &str) {
        self.with(|state, now| {
            state.retopology(now, |topology| {
                topology.isolated.insert(host.into());
            });
            state.trace.record(format_args!("net isolate {host}"));
        });
    }

    /// Makes name lookups on `host` hang, or fail immediately, until [`Self::restore_names`] or
    /// [`Self::heal`]. Existing connections stay open. Several outages can overlap, and the last
    /// one decides how lookups fail.
    pub fn fail_names(&self, host: &str, hangs: bool) {
        self.with(|state, _| {
            let none = NameOutage { count: 0, hangs };
            let outage = state.name_outages.entry(host.into()).or_insert(none);
            *outage = NameOutage { count: outage.count + 1, hangs };
            state.trace.record(format_args!("net names fail on {host}, hangs={hangs}"));
        });
    }

    /// Ends one [`Self::fail_names`]. Does nothing if there is no outage.
    pub fn restore_names(&self, host: &str) {
        self.with(|state, now| {
            if let Some(outage) = state.name_outages.get_mut(host) {
                outage.count -= 1;
                if outage.count == 0 {
                    state.name_outages.remove(host);
                    state.names_restored.insert(host.into(), now);
                }
            }
            state.trace.record(format_args!("net names restored on {host}"));
        });
    }

    /// The time since the last outage of name lookups on `host` ended, or [`Duration::MAX`] if
    /// there was none. `None` during an outage.
    #[must_use]
    pub fn names_resolve_for(&self, host: &str) -> Option<Duration> {
        self.with(|state, now| {
            let span =
                state.names_restored.get(host).map(|since| now.saturating_duration_since(*since));
            (!state.name_outages.contains_key(host)).then(|| span.unwrap_or(Duration::MAX))
        })
    }

    /// Whether every link between `hosts` carries packets of any size, accepts new connections, and
    /// has the default latency.
    #[must_use]
    pub fn is_whole_between(&self, hosts: &[&str]) -> bool {
        self.with(|state, _| {
            let topology = &state.topology;
            let concerned = |host: &HostName| hosts.contains(&&**host);
            let mut blocked = topology.blocked.keys();
            let mut slow = topology.latency.keys();
            let mut odd = topology.size_max.keys().chain(topology.refused.keys());
            !blocked.any(|(from, to)| concerned(from) && concerned(to))
                && !odd.any(|(from, to)| concerned(from) && concerned(to))
                && !slow.any(|(from, to)| concerned(from) && concerned(to))
                && !topology.isolated.iter().any(concerned)
        })
    }

    /// The number of connections that the processes on `host` have requested since the start.
    #[must_use]
    pub fn connects(&self, host: &str) -> u64 {
        self.with(|state, _| state.connects.get(host).copied().unwrap_or_default())
    }

    /// Ends every block, partition, isolation, refusal, size limit and name service outage. Does
    /// not undo custom latencies, redirects or file descriptor exhaustion.
    pub fn heal(&self) {
        self.with(|state, now| {
            state.retopology(now, |topology| {
                topology.blocked.clear();
                topology.isolated.clear();
                topology.size_max.clear();
                topology.refused.clear();
            });
            for host in std::mem::take(&mut state.name_outages).into_keys() {
                state.names_restored.insert(host, now);
            }
            state.trace.record(format_args!("net heal"));
        });
    }

    /// Routes the address `name`:`port` to `host`, and allows only `host` to listen on it. Existing
    /// connections stay open.
    pub fn redirect(&self, (name, port): (&str, u16), host: &str) {
        self.with(|state, _| {
            state.trace.record(format_args!("net redirect {name}:{port} to {host}"));
            state.topology.redirects.insert((name.into(), port), host.into());
        });
    }

    /// Whether both hosts are up, neither refuses the other, and packets of any size pass both ways
    /// at the default latency. Ignores file descriptor exhaustion and name service outages.
    #[must_use]
    pub fn is_plain_between(&self, a: &str, b: &str) -> bool {
        self.with(|state, _| state.topology.is_plain(&a.into(), &b.into()))
    }

    /// Whether packets pass both ways.
    pub(crate) fn carries_between(&self, a: &str, b: &str) -> bool {
        let (a, b) = (&a.into(), &b.into());
        self.with(|state, _| state.topology.carries(a, b) && state.topology.carries(b, a))
    }

    /// Sets the one-way latency of later writes. The bytes of a stream still stay in order.
    pub fn set_latency(&self, from: &str, to: &str, latency: Range<Duration>) {
        self.with(|state, _| {
            state.trace.record(format_args!("net latency {from}->{to} {latency:?}"));
            state.topology.latency.insert((from.into(), to.into()), latency);
        });
    }

    /// Resets the latency of one link to the default.
    pub fn reset_latency(&self, from: &str, to: &str) {
        self.with(|state, _| {
            state.trace.record(format_args!("net latency {from}->{to} default"));
            state.topology.latency.remove(&(from.into(), to.into()));
        });
    }

    /// Resets the latency of all links to the default.
    pub fn reset_latencies(&self) {
        self.with(|state, _| {
            state.topology.latency.clear();
            state.trace.record(format_args!("net latency default"));
        });
    }

    /// Makes `host` run out of file descriptors. Until [`Self::replenish`], the host cannot open or
    /// accept connections, although its kernel still completes handshakes. Existing connections
    /// keep working.
    pub fn exhaust(&self, host: &str) {
        self.with(|state, _| {
            state.topology.exhausted.insert(host.into());
            state.trace.record(format_args!("net exhaust {host}"));
        });
    }

    /// Ends [`Self::exhaust`].
    pub fn replenish(&self, host: &str) {
        self.with(|state, _| {
            state.topology.exhausted.remove(host);
            state.trace.record(format_args!("net replenish {host}"));
        });
    }

    /// Whether a connection between `a` and `b` has data that is in flight or unread.
    #[must_use]
    pub fn is_busy_between(&self, a: &str, b: &str) -> bool {
        self.with(|state, now| {
            let ids: Vec<u64> = state.conns.keys().copied().collect();
            ids.into_iter().any(|id| {
                state.settle(id, now);
                state.conns.get(&id).is_some_and(|conn| {
                    let hosts = [&*conn.ends[0].host, &*conn.ends[1].host];
                    let between = hosts == [a, b] || hosts == [b, a];
                    between && conn.ends.iter().any(|end| end.unread_bytes > 0)
                })
            })
        })
    }

    /// Resets both ends of every connection between `a` and `b` at the same time, as a firewall
    /// can. Returns whether any of these connections had in-flight or unread data.
    pub fn reset_connections(&self, a: &str, b: &str) -> bool {
        self.with(|state, now| {
            state.trace.record(format_args!("net reset {a}<->{b}"));
            let mut in_flight = false;
            let ids: Vec<u64> = state.conns.keys().copied().collect();
            for id in ids {
                state.settle(id, now);
                let Some(conn) = state.conns.get_mut(&id) else {
                    continue;
                };
                let hosts = [&*conn.ends[0].host, &*conn.ends[1].host];
                if hosts == [a, b] || hosts == [b, a] {
                    in_flight |= conn.ends.iter().any(|end| end.unread_bytes > 0);
                    for side in [0, 1] {
                        conn.reset(side);
                        conn.ends[side].wake_into(&mut state.wake);
                    }
                }
            }
            in_flight
        })
    }

    /// The number of writes that had to wait because their receiver did not read.
    #[must_use]
    pub fn stalled_writes(&self) -> u64 {
        self.with(|state, _| state.stalled_writes)
    }

    /// The number of connections that are still open on at least one side.
    #[must_use]
    pub fn connections(&self) -> usize {
        self.with(|state, _| state.conns.len())
    }
}

/// Simulates the power loss of `side`'s host. The host's kernel forgets the connection, so it does
/// not retransmit. Packets in flight still arrive.
fn vanish(conn: &mut Conn, side: usize) {
    conn.ends[side].vanished = true;
    conn.ends[1 - side].forget_held();
}

impl NetState {
    /// All ends of connections on `host`, as (connection, side).
    fn ends_on(&self, host: &HostName) -> Vec<(u64, usize)> {
        let ends = self.conns.iter().flat_map(|(id, conn)| [(*id, 0, conn), (*id, 1, conn)]);
        ends.filter(|(_, side, conn)| conn.ends[*side].host == *host)
            .map(|(id, side, _)| (id, side))
            .collect()
    }

    /// Ends the process on `host` and closes its listeners. As on Linux, the peer of an open
    /// connection gets a reset if the process left data unread, and an end of file otherwise.
    fn end_process(&mut self, host: &HostName, now: Instant) {
        self.listeners.retain(|(listening, _), _| listening != host);
        for (id, side) in self.ends_on(host) {
            self.settle(id, now);
            let unread = self.conns.get(&id).map(|conn| &conn.ends[side]);
            if unread.is_some_and(|end| end.open && !end.arrived.is_empty()) {
                self.send_reset(id, side, now);
                self.let_go(id, side);
            } else {
                self.close(id, side, now);
            }
        }
        if let Some(host) = self.topology.hosts.get_mut(host) {
            host.epoch += 1;
        }
    }
}
