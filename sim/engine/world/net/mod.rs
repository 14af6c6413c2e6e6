//! A model of TCP between named hosts, with the failures of real networks.
//!
//! Promises:
//!
//! - The bytes of a stream arrive in order and unchanged, or not at all. In each direction, at most
//!   [`NetConfig::window_bytes`] bytes are unread or in flight. Further writes wait.
//! - A directed link either carries packets, with a random latency for each write, or **drops**
//!   them. New connections hang while either direction drops packets.
//! - Dropped bytes are not lost: TCP sends them again after pauses that double each time
//!   (`next_retransmission`). If both ends are still alive, the bytes arrive in order after the
//!   link heals. This takes up to two minutes after a long block.
//! - A link can **drop large writes** ([`Network::drop_larger`]). Later data on the same connection
//!   waits behind such a write. Handshakes pass, and so do small writes on other connections.
//! - A host can **refuse** the connections that another host opens ([`Network::refuse`]). The
//!   refusing host can still open connections to the other one.
//! - A host that **loses power** ([`Network::crash_host`]) sends nothing. Its peers detect this
//!   only when their data reaches the rebooted host, which answers with a reset. Until then, their
//!   reads hang. New connections hang until the host is back.
//! - The kernel closes the connections of a **killed process** ([`Network::kill_process`]). Peers
//!   see an end of file as soon as the link carries it. If the process had unread data, they see a
//!   reset instead.
//! - A name resolves to itself immediately. During an outage of a host's name service
//!   ([`Network::fail_names`]), names do not resolve on that host.
//! - Dropping a stream sends an end of file after the data already written. A peer that sends data
//!   afterwards gets a reset.
//! - A running host refuses connections to a port without a listener, after one round trip.
//! - Handles of a dead process are **fenced**: they fail or hang, and change nothing. This is
//!   necessary because madsim runs `Drop` code after a kill. Without the fence, this code could
//!   close connections cleanly.
//!
//! The network needs no tasks. Everything in flight has a time of arrival, and its receiver sleeps
//! until then (see `conn`).
//!
//! Not simulated:
//!
//! - bandwidth, congestion and keep-alive
//! - acknowledgements: a one-way block does not stall the open direction
//! - the end of retransmission: real systems give up after some minutes
//! - the round-trip time as a part of the first retransmission timeout
//! - the reset that a kernel sends when a live process closes a stream with unread data
//!
//! When a process is killed, its resets arrive after any data that it had already sent.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::task::Waker;
use std::time::{Duration, Instant};

use madsim::time::TimeHandle;
use parking_lot::Mutex;

use crate::world::rng::{SeededRng, SimRng};
use crate::world::runtime::SimSleep;
use crate::world::trace::Trace;

mod conn;
mod faults;
mod listener;
mod stream;
#[cfg(test)]
mod tests;
mod topology;

pub(crate) use self::listener::Interface;
pub(crate) use self::topology::HostName;
pub use self::{listener::SimListener, stream::SimStream};

use self::conn::{Arrival, Conn, Happened, Payload, Reset};
use self::listener::Backlog;
use self::topology::Topology;

/// The settings of a network without faults.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NetConfig {
    /// Default one-way latency between two hosts. It can be overridden per link.
    pub latency: Range<Duration>,
    /// Latency of a host's connections to itself.
    pub latency_loopback: Range<Duration>,
    /// Maximum number of unread and in-flight bytes in one direction of a stream.
    pub window_bytes: usize,
}

impl Default for NetConfig {
    /// A local network: 1 to 4 ms, 64 KiB windows.
    fn default() -> Self {
        Self {
            latency: Duration::from_millis(1)..Duration::from_millis(4),
            latency_loopback: Duration::from_micros(20)..Duration::from_micros(100),
            window_bytes: 64 * 1024,
        }
    }
}

/// A cheap-to-clone handle to the network of one simulation.
#[derive(Clone)]
pub struct Network {
    time: TimeHandle,
    state: Arc<Mutex<NetState>>,
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Network").finish_non_exhaustive()
    }
}

/// An outage of the name service on one host.
#[derive(Clone, Copy, Debug)]
struct NameOutage {
    /// The number of [`Network::fail_names`] calls that are still in force.
    count: u64,
    /// Whether lookups hang. Otherwise they fail immediately.
    hangs: bool,
}

struct NetState {
    config: NetConfig,
    rng: SeededRng,
    trace: Trace,
    topology: Topology,
    conns: BTreeMap<u64, Conn>,
    listeners: BTreeMap<(HostName, u16), Backlog>,
    /// The hosts whose name service is down.
    name_outages: BTreeMap<HostName, NameOutage>,
    /// The end of the last outage on each host.
    names_restored: BTreeMap<HostName, Instant>,
    /// The number of connections that each host has requested since the start.
    connects: BTreeMap<HostName, u64>,
    /// Connection attempts that wait until the topology changes.
    waiters: BTreeMap<u64, Waker>,
    /// Tasks to wake after the lock is released.
    wake: Vec<Waker>,
    id_last: u64,
    stalled_writes: u64,
    /// Whether the hosts count as separate machines. Otherwise they need no security, as on loopback.
    has_strangers: bool,
}

impl Network {
    /// A network without hosts. Must be called inside a simulation. The network's random numbers
    /// derive from the simulation's seed.
    #[must_use]
    pub fn new(config: NetConfig, trace: Trace) -> Self {
        Self {
            time: TimeHandle::current(),
            state: Arc::new(Mutex::new(NetState {
                config,
                rng: SeededRng::fork(&mut SimRng),
                trace,
                topology: Topology::default(),
                conns: BTreeMap::new(),
                listeners: BTreeMap::new(),
                name_outages: BTreeMap::new(),
                names_restored: BTreeMap::new(),
                connects: BTreeMap::new(),
                waiters: BTreeMap::new(),
                wake: Vec::new(),
                id_last: 0,
                stalled_writes: 0,
                has_strangers: false,
            })),
        }
    }

    /// From now on, every address is beyond loopback, so a node without security does not start.
    #[doc(hidden)]
    pub fn admit_strangers(&self) {
        self.state.lock().has_strangers = true;
    }

    /// Runs `act` on the state at the present time, then wakes the affected tasks.
    fn with<R>(&self, act: impl FnOnce(&mut NetState, Instant) -> R) -> R {
        let now = self.time.now_instant();
        let (result, wake) = {
            let mut state = self.state.lock();
            let result = act(&mut state, now);
            (result, std::mem::take(&mut state.wake))
        };
        for waker in wake {
            waker.wake();
        }
        result
    }

    fn time(&self) -> &TimeHandle {
        &self.time
    }

    async fn sleep(&self, duration: Duration) {
        SimSleep::until_exactly(&self.time, self.time.now_instant() + duration).await;
    }

    /// Waits for the latency of one packet.
    async fn travel(&self, from: &HostName, to: &HostName) {
        let latency = self.with(|state, _| state.draw_latency(from, to));
        self.sleep(latency).await;
    }
}

/// The pause before TCP's first retransmission (Linux's `TCP_RTO_MIN`).
const RETRANSMIT_FIRST: Duration = Duration::from_millis(200);

/// The longest pause between two retransmissions (Linux's `TCP_RTO_MAX`).
const RETRANSMIT_INTERVAL_MAX: Duration = Duration::from_mins(2);

/// The time of the first retransmission at or after `now`, for data originally sent at `since`. The
/// first pause is `first`, and each pause is twice as long as the one before (RFC 6298 §5.5).
fn next_retransmission(since: Instant, now: Instant, first: Duration) -> Instant {
    let (mut at, mut pause) = (since + first, first);
    while at < now {
        pause = (2 * pause).min(RETRANSMIT_INTERVAL_MAX);
        at += pause;
    }
    at
}

/// The packets that a directed link carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Passing {
    /// Whether the link carries any packets.
    any: bool,
    /// The size in bytes of the largest write that passes. `None` for any size.
    size_max: Option<usize>,
}

impl NetState {
    fn next_id(&mut self) -> u64 {
        self.id_last += 1;
        self.id_last
    }

    fn draw_latency(&mut self, from: &HostName, to: &HostName) -> Duration {
        self.topology.draw_latency(&mut self.rng, &self.config, from, to)
    }

    /// The arrival time of a packet that is sent now.
    fn arrival(&mut self, from: &HostName, to: &HostName, now: Instant) -> Arrival {
        if self.topology.carries(from, to) {
            Arrival::At(now + self.draw_latency(from, to))
        } else {
            Arrival::Held
        }
    }

    /// Processes every event of connection `id` that is due by `now`.
    fn settle(&mut self, id: u64, now: Instant) {
        let Self { conns, topology, rng, config, trace, wake, .. } = self;
        let Some(conn) = conns.get_mut(&id) else {
            return;
        };
        conn.settle(
            now,
            |conn, side| {
                let (from, to) = (&conn.ends[side].host, &conn.ends[1 - side].host);
                topology.carries(from, to).then(|| topology.draw_latency(rng, config, from, to))
            },
            |conn, happened| match happened {
                Happened::Data { side, bytes } => {
                    trace.record(format_args!(
                        "net deliver #{id} {bytes}B to {}",
                        conn.ends[side].host
                    ));
                }
                Happened::Eof { side } => {
                    trace.record(format_args!("net eof #{id} to {}", conn.ends[side].host));
                }
                Happened::Reset { side } => {
                    trace.record(format_args!("net reset #{id} to {}", conn.ends[side].host));
                }
            },
        );
        // A reset must wake both the reader and the writer of that end.
        for end in conn.ends.iter_mut().filter(|end| end.error.is_some()) {
            end.wake_into(wake);
        }
    }

    /// Queues `payload` from `side` to its peer, and wakes the affected tasks.
    fn send(&mut self, id: u64, side: usize, now: Instant, payload: Payload) {
        let Some(conn) = self.conns.get(&id) else {
            return;
        };
        let (from, to) = (conn.ends[side].host.clone(), conn.ends[1 - side].host.clone());
        let size_max = self.topology.size_max(&from, &to);
        let arrival = if size_max.is_some_and(|size_max| payload.bytes() > size_max) {
            Arrival::Held
        } else {
            self.arrival(&from, &to, now)
        };
        let Some(conn) = self.conns.get_mut(&id) else {
            return;
        };
        conn.ends[1 - side].push(now, arrival, payload);
        self.wake.extend(conn.ends[1 - side].reader.take());
        if !conn.ends[1 - side].open {
            // The closed end will answer with a reset. Wake the sender's reader, so that it sets a
            // timer for the reset.
            self.wake.extend(conn.ends[side].reader.take());
        }
    }

    /// Sends the end of the stream from `side`, unless it was sent before.
    fn send_fin(&mut self, id: u64, side: usize, now: Instant) {
        let Some(end) = self.conns.get_mut(&id).map(|conn| &mut conn.ends[side]) else {
            return;
        };
        if end.open && !end.fin_sent && end.error.is_none() {
            end.fin_sent = true;
            self.send(id, side, now, Payload::Fin);
        }
    }

    /// Closes `side` for its process, and sends an end of file to the peer. Does nothing if `side`
    /// is already closed.
    fn close(&mut self, id: u64, side: usize, now: Instant) {
        self.settle(id, now);
        if !self.conns.get(&id).is_some_and(|conn| conn.ends[side].open) {
            return;
        }
        self.send_fin(id, side, now);
        self.let_go(id, side);
    }

    /// Marks `side` as closed, and deletes the connection once both sides are closed.
    fn let_go(&mut self, id: u64, side: usize) {
        let Some(conn) = self.conns.get_mut(&id) else {
            return;
        };
        conn.ends[side].let_go();
        for end in &mut conn.ends {
            end.wake_into(&mut self.wake);
        }
        if conn.is_over() {
            self.conns.remove(&id);
        }
    }

    /// Sends a reset from `side` to its peer, behind the data in flight.
    fn send_reset(&mut self, id: u64, side: usize, now: Instant) {
        let Some(conn) = self.conns.get(&id) else {
            return;
        };
        let (from, to) = (conn.ends[side].host.clone(), conn.ends[1 - side].host.clone());
        let mut arrival = self.arrival(&from, &to, now);
        let Some(conn) = self.conns.get_mut(&id) else {
            return;
        };
        let peer = &mut conn.ends[1 - side];
        if let (Arrival::At(at), Some(last)) = (&mut arrival, peer.last_arrival()) {
            *at = last.max(*at);
        }
        if peer.open && peer.error.is_none() && peer.reset.is_none() {
            if arrival == Arrival::Held {
                peer.held_since.get_or_insert(now);
            }
            peer.reset = Some(Reset { arrival, answers_data: false });
        }
    }

    /// Changes the topology. Links that stop carrying packets hold the data in flight. Links that
    /// carry packets again deliver the held data after TCP's next retransmission. All waiting
    /// connection attempts check the topology again.
    fn retopology(&mut self, now: Instant, change: impl FnOnce(&mut Topology)) {
        let ids: Vec<u64> = self.conns.keys().copied().collect();
        for id in &ids {
            self.settle(*id, now);
        }
        let before: Vec<_> = self.conns.values().map(|conn| self.passes_to(conn)).collect();
        change(&mut self.topology);
        for (id, before) in ids.into_iter().zip(before) {
            let Some(conn) = self.conns.get(&id) else {
                continue;
            };
            let after = self.passes_to(conn);
            for side in [0, 1] {
                if before[side] != after[side] {
                    self.switch(id, side, after[side], now);
                }
            }
        }
        self.wake.extend(std::mem::take(&mut self.waiters).into_values());
    }

    /// Which packets arrive at each end of `conn`.
    fn passes_to(&self, conn: &Conn) -> [Passing; 2] {
        [0, 1].map(|side: usize| {
            let (from, to) = (&conn.ends[1 - side].host, &conn.ends[side].host);
            let size_max = self.topology.size_max(from, to);
            Passing { any: self.topology.carries(from, to), size_max }
        })
    }

    /// Updates connection `id` after the link towards `side` has changed. `passing` describes which
    /// packets the link now carries.
    fn switch(&mut self, id: u64, side: usize, passing: Passing, now: Instant) {
        let Some(conn) = self.conns.get(&id) else {
            return;
        };
        let (from, to) = (conn.ends[1 - side].host.clone(), conn.ends[side].host.clone());
        let latency = self.draw_latency(&from, &to);
        let Some(conn) = self.conns.get_mut(&id) else {
            return;
        };
        if passing.any {
            let since = conn.ends[side].held_since.unwrap_or(now);
            let again = next_retransmission(since, now, RETRANSMIT_FIRST);
            conn.ends[side].release(again + latency, passing.size_max);
        } else {
            conn.ends[side].hold(now);
        }
        for end in &mut conn.ends {
            end.wake_into(&mut self.wake);
        }
    }
}
