//! Detects retry loops that never pause, by limiting each node's actions per virtual second.
//!
//! A loop without a pause breaks no other rule. But on a real machine, the loop occupies a
//! processor, fills the disk with log lines, and hides its own cause. For each node and virtual
//! second, this checker counts:
//!
//! | count | catches |
//! |---|---|
//! | requests to peers | a loop that calls peers |
//! | repetitions of one append to one peer | a leader that sends a refused append again and again |
//! | connections | a loop that reconnects or joins |
//! | log lines that pass the default log filter | a loop that logs an error |
//!
//! The limits are higher than all counts in successful sweeps. A loop without a pause exceeds them,
//! because it waits only for the network. It runs thousands of times per second on a fast network,
//! and hundreds of times on the slowest one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write};
use std::time::Duration;

use xxhash_rust::xxh3::Xxh3;
use yakt_cluster::node::{NodeId, Term};
use yakt_cluster::raft::config::RECONNECT_PAUSE;
use yakt_cluster::raft::observe::Message;

use crate::record::exchanges::Exchanges;

/// Maximum number of requests that a node sends to all its peers per second, beyond those that
/// clients cause.
pub(crate) const REQUESTS_MAX: u64 = 20_000;

/// Maximum number of times per second that a node sends the same append to one peer. A different
/// append to this peer resets the count.
pub(crate) const RESENT_MAX: u64 = 30;

/// Largest number of peers of a node. Simulated clusters have at most nine nodes.
const PEERS_MAX: u64 = 8;

/// The requests that one request of a client may cause: an append and a commit notice to each peer.
const REQUESTS_PER_CLIENT: u64 = 2 * PEERS_MAX;

/// Maximum number of connections that a node tries to open per second. A node has three channels to
/// each peer, and each channel makes up to 20 attempts. The rest of the limit is for nodes that
/// join or search for another node.
pub(crate) const CONNECTS_MAX: u64 = 3 * PEERS_MAX * 20 + 60;

const _: () = assert!(1_000 / RECONNECT_PAUSE.as_millis() <= 20);

/// Maximum number of log lines that a node writes per second.
pub const LINES_MAX: u64 = 40;

/// The audit log has a line for each change by a Kafka client, and for each refused item. The requests
/// of all simulated tools have fewer items than this at the same time.
const AUDITED_MAX: u64 = 64;

/// Largest number of audit lines per second about changes and unclean elections, beyond those that
/// recorded requests explain. A retry loop without a pause writes more.
const CHANGES_MAX: u64 = 500;

/// The seconds after its start in which a request may write its lines.
const REQUEST_SECONDS: u64 = 4;

/// The actions that are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Act {
    /// A request to a peer.
    Request,
    /// A connection.
    Connect,
    /// A line in the log.
    Line,
}

impl Act {
    const fn limit(self) -> u64 {
        match self {
            Self::Request => REQUESTS_MAX,
            Self::Connect => CONNECTS_MAX,
            Self::Line => LINES_MAX,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Request => "requests",
            Self::Connect => "connections",
            Self::Line => "log lines",
        }
    }
}

/// A count within one virtual second.
#[derive(Clone, Copy, Debug, Default)]
struct Window {
    second: u64,
    count: u64,
}

impl Window {
    /// Adds `count` at the time `now`, and returns the sum of that second.
    fn add(&mut self, now: Duration, count: u64) -> u64 {
        if self.second != now.as_secs() {
            *self = Self { second: now.as_secs(), count: 0 };
        }
        self.count += count;
        self.count
    }
}

/// The last append to a peer, and how often it was sent.
#[derive(Clone, Copy, Debug, Default)]
struct Last {
    hash: u64,
    sent: Window,
}

/// The lines about commands that one process has written as the leader of one term.
#[derive(Debug, Default)]
struct Reign {
    term: Term,
    /// The hashes of the lines, by the index of their command.
    lines: BTreeMap<u64, BTreeSet<u64>>,
}

/// Counts the actions of nodes.
#[derive(Debug, Default)]
pub(crate) struct SpinCheck {
    acts: BTreeMap<(NodeId, Act), Window>,
    appends: BTreeMap<(NodeId, NodeId), Last>,
    /// The audit lines that each node may still write for the requests of Kafka's clients.
    audits: BTreeMap<NodeId, u64>,
    changes: BTreeMap<NodeId, Window>,
    reigns: BTreeMap<NodeId, Reign>,
    /// The requests of the clients.
    pub(super) clients: Exchanges,
}

impl SpinCheck {
    /// A process of `node` was started.
    pub(super) fn started(&mut self, node: NodeId) {
        self.reigns.remove(&node);
    }

    /// `node` leads `term`.
    pub(super) fn leads(&mut self, node: NodeId, term: Term) {
        if self.reigns.get(&node).is_none_or(|it| it.term != term) {
            self.reigns.insert(node, Reign { term, lines: BTreeMap::new() });
        }
    }

    /// Whether `line`, which the command at `index` needs, continues the lines of that command. The
    /// first one does not, so a loop of commands still counts. Nor does a repeated one.
    pub(super) fn takes_as_sequel(&mut self, node: NodeId, index: u64, line: &str) -> bool {
        self.reigns.get_mut(&node).is_some_and(|reign| {
            let lines = reign.lines.entry(index).or_default();
            lines.insert(hash(&line)) && lines.len() > 1
        })
    }

    /// `node` gets a request in Kafka's protocol.
    pub(super) fn expect_audit(&mut self, node: NodeId) {
        self.audits.insert(node, AUDITED_MAX);
    }

    /// Whether a request explains `line`, so that it is no sign of a loop.
    pub(super) fn takes_as_audit(&mut self, node: NodeId, line: &str) -> bool {
        let is_audit = ["request of a Kafka client", "refused a Kafka client"]
            .iter()
            .any(|it| line.starts_with(it));
        self.audits
            .get_mut(&node)
            .filter(|left| is_audit && **left > 0)
            .map(|left| *left -= 1)
            .is_some()
    }

    /// Whether `line` is about a change, and `node` has not written too many of these.
    pub(super) fn takes_as_change(&mut self, node: NodeId, line: &str, now: Duration) -> bool {
        let starts = ["change caller=", "unclean election partition=", "request of a client"];
        if !starts.iter().any(|it| line.starts_with(it)) {
            return false;
        }
        let sum = self.changes.entry(node).or_default().add(now, 1);
        let since = now.as_secs().saturating_sub(REQUEST_SECONDS) * 1_000_000_000;
        sum <= CHANGES_MAX || sum <= CHANGES_MAX + self.clients.begun_since(since)
    }

    /// Counts `count` actions of the kind `act` by `node` at the virtual time `now`.
    ///
    /// # Errors
    ///
    /// If the node exceeds the limit of this second.
    pub(crate) fn act(
        &mut self,
        node: NodeId,
        act: Act,
        now: Duration,
        count: u64,
    ) -> Result<(), String> {
        let sum = self.acts.entry((node, act)).or_default().add(now, count);
        if sum <= act.limit() {
            return Ok(());
        }
        let (name, mut limit) = (act.name(), act.limit());
        if act == Act::Request {
            limit += REQUESTS_PER_CLIENT * self.clients.begun_since(now.as_secs() * 1_000_000_000);
        }
        if sum <= limit {
            return Ok(());
        }
        Err(format!("spin: node {node} made {sum} {name} in one second (limit {limit})"))
    }

    /// `node` sent `message` at the virtual time `now`.
    ///
    /// # Errors
    ///
    /// If the node sends too many requests, or the same append too often.
    pub(crate) fn sent(
        &mut self,
        node: NodeId,
        message: Message<'_>,
        now: Duration,
    ) -> Result<(), String> {
        self.act(node, Act::Request, now, 1)?;
        if message.kind != "append" {
            return Ok(());
        }
        let hash = hash(message.what);
        let last = self.appends.entry((node, message.peer)).or_default();
        if last.hash != hash {
            *last = Last { hash, sent: Window::default() };
        }
        let sent = last.sent.add(now, 1);
        if sent <= RESENT_MAX {
            return Ok(());
        }
        Err(format!(
            "spin: node {node} sent the same append to node {} {sent} times in one second: {}",
            message.peer, message.what
        ))
    }
}

/// Hashes the formatted `text` without allocating a string.
fn hash(text: &dyn fmt::Display) -> u64 {
    struct Hasher(Xxh3);
    impl Write for Hasher {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0.update(text.as_bytes());
            Ok(())
        }
    }
    let mut hasher = Hasher(Xxh3::new());
    // Writing to the hasher does not fail.
    let _ = write!(hasher, "{text}");
    hasher.0.digest()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append<'a>(peer: NodeId, what: &'a &'a str) -> Message<'a> {
        Message { number: 1, peer, kind: "append", what }
    }

    #[test]
    fn a_flood_of_changes_without_requests_is_a_loop() {
        let mut check = SpinCheck::default();
        let mut takes = |line| check.takes_as_change(1, line, Duration::ZERO);
        assert!(!takes("cannot accept"));
        assert!((0..CHANGES_MAX).all(|_| takes("change caller=a")));
        assert!(!takes("change caller=a"));
    }

    #[test]
    fn each_leader_may_write_the_further_lines_of_a_command_once() {
        let mut check = SpinCheck::default();
        let write = |check: &mut SpinCheck, node, index| {
            ["a", "b", "c"].map(|line| check.takes_as_sequel(node, index, line))
        };
        check.leads(1, 7);
        assert_eq!(write(&mut check, 1, 20), [false, true, true]);
        assert_eq!(write(&mut check, 1, 21), [false, true, true]);
        check.leads(1, 7);
        assert_eq!(write(&mut check, 1, 20), [false; 3], "a loop");
        assert_eq!(write(&mut check, 2, 20), [false; 3], "a follower");
        check.leads(1, 8);
        assert_eq!(write(&mut check, 1, 20), [false, true, true]);
        check.started(1);
        check.leads(1, 8);
        assert_eq!(write(&mut check, 1, 20), [false, true, true]);
    }

    #[test]
    fn a_request_explains_only_a_few_audit_lines() {
        let (mut check, line) = (SpinCheck::default(), "refused a Kafka client");
        check.expect_audit(1);
        assert!(!check.takes_as_audit(2, line) && !check.takes_as_audit(1, "cannot accept"));
        assert!((0..AUDITED_MAX).all(|_| check.takes_as_audit(1, line)));
        assert!(!check.takes_as_audit(1, line));
    }

    /// Regression test: a follower had lost acknowledged entries, and the leader sent it the same
    /// append 9,000 times per second.
    #[test]
    fn a_leader_that_resends_the_same_append_without_a_pause_is_caught() {
        let mut check = SpinCheck::default();
        let mut caught = None;
        for attempt in 0..9_000_u64 {
            let now = Duration::from_micros(attempt * 1_000_000 / 9_000);
            if let Err(what) = check.sent(1, append(2, &"prev 7, entries 8..9"), now) {
                caught.get_or_insert((attempt, what));
            }
        }
        let (attempt, what) = caught.expect("the loop is caught");
        assert_eq!(attempt, RESENT_MAX);
        assert!(what.starts_with("spin: node 1 sent the same append to node 2"), "{what}");
        assert!(what.ends_with("prev 7, entries 8..9"), "{what}");
    }

    #[test]
    fn different_appends_and_heartbeats_are_not_repetitions() {
        let mut check = SpinCheck::default();
        for index in 0..1_000_u64 {
            let text = format!("entries {index}..{}", index + 1);
            assert_eq!(check.sent(1, append(2, &text.as_str()), Duration::ZERO), Ok(()));
            let heartbeat = Message { kind: "heartbeat", ..append(2, &"entries none") };
            assert_eq!(check.sent(1, heartbeat, Duration::ZERO), Ok(()));
        }
        // The same append may go to several peers, and again in another second.
        let mut check = SpinCheck::default();
        for round in 0..RESENT_MAX {
            for peer in 2..=5 {
                let now = Duration::from_secs(round / 10);
                assert_eq!(check.sent(1, append(peer, &"entries 8..9"), now), Ok(()));
            }
        }
    }

    #[test]
    fn a_client_excuses_only_its_own_requests_and_only_in_its_second() {
        let (mut check, second) = (SpinCheck::default(), Duration::from_secs);
        check.clients.begin(
            "c1",
            "n1:5011",
            &crate::record::request::Request::get("/"),
            1_500_000_000,
        );
        let most = REQUESTS_MAX + REQUESTS_PER_CLIENT;
        assert_eq!(check.act(1, Act::Request, second(1), most), Ok(()));
        check.act(1, Act::Request, second(1), 1).unwrap_err();
        check.act(1, Act::Request, second(2), most).unwrap_err();
    }

    #[test]
    fn each_kind_of_action_has_a_limit_per_second_and_node() {
        for (act, name) in
            [(Act::Request, "requests"), (Act::Connect, "connections"), (Act::Line, "log lines")]
        {
            let mut check = SpinCheck::default();
            let second = Duration::from_secs;
            assert_eq!(check.act(1, act, second(1), act.limit()), Ok(()));
            assert_eq!(check.act(2, act, second(1), 1), Ok(()), "each node has its own limit");
            assert_eq!(check.act(1, act, second(2), 1), Ok(()), "each second has its own limit");
            assert_eq!(check.act(1, act, second(2), act.limit() - 1), Ok(()));
            let what = check.act(1, act, second(2), 1).unwrap_err();
            assert!(what.contains(name) && what.contains("node 1"), "{what}");
        }
    }
}
