//! The final checks of a run with generated faults: the healed cluster must work without faults,
//! and with a single fault.
//!
//! The checks begin after the faults, when the cluster has recovered:
//!
//! 1. **Quiet.** For some seconds, no client sends a request. The leader stays the same, and
//!    cluster time advances like real time. Then every node answers a write, a read and a poll at
//!    the first attempt and within the deadline.
//! 2. **A returning follower.** In one run of three, a follower is cut off for several election
//!    timeouts, or for minutes. After its return, the leader stays the same (pre-vote, Raft
//!    dissertation §9.6), and the follower catches up soon.
//! 3. **A black hole.** In one run of six, large packets from the leader are lost. Another node
//!    takes over, and the cluster accepts writes again.
//! 4. **A lost majority.** In one run of four, the leader and other nodes are killed or lose power,
//!    so that no majority is left. The remaining nodes refuse writes and linearizable reads within
//!    the deadline. They know no leader, so they cannot have forwarded the write. They must
//!    therefore answer that nothing was changed (503), not that the outcome is unknown (504). They
//!    still answer stale reads, and end their streams, so that the clients go elsewhere.
//! 5. **Slow disks.** In one run of three, syncs take up to 500 ms, and the leader dies. A successor
//!    commits an entry within 10 s: see `slow_disks`.
//! 6. **Members.** An operator follows one procedure of the manual: see `drills`.
//! 7. **Absences.** In two runs of three, a node is cut off or moves: see `absences`.

use std::time::Duration;

use futures_util::future::join_all;
use hyper::StatusCode;
use madsim::task::JoinHandle;
use rand::RngExt;
use yakt_cluster::env::rt;
use yakt_cluster::node::{CLOCK_LEAD_MAX, NodeId, REQUEST_DEADLINE};

use super::Run;
use crate::check::exemptions::LATE_CLOCK;
use crate::faults::black_hole_limit;
use crate::load::client::Client;
use crate::record::Violation;
use crate::record::coverage::Site;
use crate::record::hosts::{host, http};
use crate::record::request::{Answer, NoAnswer, Request};
use crate::world::disk::CrashMode;
use crate::world::env::SimEnv;

/// Time without requests.
const QUIET: Duration = Duration::from_secs(3);

/// Tolerance beyond a node's deadline. It covers a round trip on the slowest link, including time
/// queued behind other messages.
pub(super) const ANSWER_SLACK: Duration = Duration::from_millis(500);

/// Tolerance between cluster time and real time, in thousandths. Clocks drift by up to 0.3
/// thousandths. If cluster time is ahead of the clocks, it runs slower by 0.5 thousandths.
const TIME_ERROR_PER_MILLE: u32 = 10;

/// Fixed tolerance between cluster time and real time. It covers the documented resolution of 1 s,
/// plus the time to commit the entry that advances cluster time. The constant in the code under
/// test is not used here, because it may be wrong.
const TIME_SLACK: Duration = Duration::from_millis(1_200);

/// Time after the faults in which a leader may not yet know every voter's clock. An attempt to
/// connect must first time out, and the next survey of the clocks follows within 5.5 s.
const CLOCKS_UNHEARD: Duration = Duration::from_secs(7);

/// How long a follower is cut off, in election timeouts. This is enough for several elections that
/// the follower cannot win.
const AWAY_TIMEOUTS: u32 = 8;

/// One absence in this many lasts minutes. TCP backs off exponentially between retransmissions. If
/// a node kept its old connections, it would therefore stay unreachable for minutes after the
/// network heals.
const LONG_AWAY_EVERY: u64 = 4;

/// The length of a long absence, in seconds.
const LONG_AWAY_SECONDS: std::ops::Range<u64> = 60..180;

/// The size of the largest packet that passes a black hole, in bytes. Heartbeats are smaller.
const BLACK_HOLE_BYTES: usize = 200;

/// The length of the names that are written during a black hole. An append with such a name is
/// lost.
const LONG_NAME_BYTES: usize = 240;

const _: () = assert!(LONG_NAME_BYTES > BLACK_HOLE_BYTES);

/// Pause between two attempts to write.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(500);

/// Time after the return of a follower, in election timeouts. Within this time, a follower without
/// pre-vote would depose the leader.
const BACK_TIMEOUTS: u32 = 4;

/// Time after the loss of a majority, in election timeouts. By then, the remaining nodes know no
/// leader.
const LOST_MAJORITY_TIMEOUTS: u32 = 8;

/// Longest life of a stream whose node loses its majority. The node notices that with a read, which it
/// begins every 3 s.
const STREAM_LIMIT: Duration = Duration::from_secs(10);

/// A request, its answer, and the times of both.
#[derive(Debug)]
pub(super) struct Asked {
    node: NodeId,
    request: Request,
    pub(super) answer: Result<Answer, NoAnswer>,
    begun: rt::Instant<SimEnv>,
    ended: rt::Instant<SimEnv>,
}

/// The expected answer to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// Any success.
    Success,
    /// 503: nothing was changed.
    Refusal,
}

impl Asked {
    /// Checks that the answer is as expected and came in time.
    fn check_answer(&self, promise: &str, expected: Expected) -> Result<(), Violation> {
        let took = self.ended - self.begun;
        let (node, method, path) = (self.node, &self.request.method, &self.request.path);
        let is_expected = self.answer.as_ref().is_ok_and(|answer| match expected {
            Expected::Success => answer.status.is_success(),
            Expected::Refusal => answer.status == StatusCode::SERVICE_UNAVAILABLE,
        });
        if !is_expected {
            return Err(Violation::liveness(format!(
                "{promise}: node {node} answers {method} {path} with {:?} after {took:?}, but should answer with {expected:?}",
                self.answer
            )));
        }
        if took > REQUEST_DEADLINE + ANSWER_SLACK {
            return Err(Violation::liveness(format!(
                "deadline: node {node} answers {method} {path} only after {took:?}"
            )));
        }
        Ok(())
    }
}

impl Run {
    /// Runs the checks listed in the module documentation. The first and the sixth always run, and
    /// the others are chosen at random.
    pub(super) async fn check_quiet_end(&mut self) -> Result<(), Violation> {
        self.check_idle().await?;
        // In a smaller cluster, the loss of one node is the loss of the majority.
        let has_spare_node = self.cluster.size() > 2;
        if self.one_in(3) && has_spare_node {
            self.check_returning_follower().await?;
        }
        if self.one_in(6) && has_spare_node {
            self.check_black_hole().await?;
        }
        if self.one_in(4) && self.cluster.size() > 1 {
            self.check_lost_majority().await?;
        }
        if self.one_in(3) && has_spare_node {
            self.check_slow_disks().await?;
        }
        self.drill_members().await
    }

    pub(super) async fn ask(&self, requests: Vec<(NodeId, Request)>) -> Vec<Asked> {
        let exchanges = self.cluster.exchanges().clone();
        let asked = self.cluster.world().start("quiet", move |env| async move {
            let ask = |(node, request): (NodeId, Request)| {
                let mut client = Client::new(env.clone()).noting(exchanges.clone());
                async move {
                    let begun = rt::now::<SimEnv>();
                    let answer = client.send(&http(node), &request).await;
                    Asked { node, request, answer, begun, ended: rt::now::<SimEnv>() }
                }
            };
            join_all(requests.into_iter().map(ask)).await
        });
        // An error means that the client was killed. No scenario and no test does that.
        asked.await.unwrap_or_default()
    }

    /// Asks a random node for the cluster time. Returns the exchange and the time, or `None` if the
    /// service has no such request.
    async fn cluster_time(&mut self) -> Result<Option<(Asked, Duration)>, Violation> {
        let Some(request) = self.cluster.service().cluster_time() else { return Ok(None) };
        let node = self.rng.random_range(1..=self.cluster.size());
        let mut asked = self.ask(vec![(node, request)]).await;
        let poll = asked.pop().ok_or_else(|| Violation::liveness("service: a poll was lost"))?;
        poll.check_answer("availability", Expected::Success)?;
        let offset = poll.answer.as_ref().ok().and_then(|answer| answer.body["offset"].as_f64());
        let offset = offset.unwrap_or_default();
        Ok(Some((poll, Duration::try_from_secs_f64(offset).unwrap_or_default())))
    }

    /// Polls twice, with a pause between. Returns both exchanges, and by how much cluster time
    /// advanced. `None` if the service has no such request.
    async fn time_advance(&mut self) -> Result<Option<(Asked, Asked, Duration)>, Violation> {
        let earlier = self.cluster_time().await?;
        rt::sleep::<SimEnv>(QUIET).await;
        let polls = earlier.zip(self.cluster_time().await?);
        Ok(polls.map(|((first, from), (second, to))| (first, second, to.saturating_sub(from))))
    }

    /// Whether the leader may have lacked a clock that changes the majority's time, when `poll`
    /// began. If all clocks are close to its own, the leader follows its own.
    fn may_lack_a_clock(&self, poll: &Asked) -> bool {
        let clock = |id: NodeId| self.cluster.world().clock(&host(id)).now();
        let clocks: Vec<Duration> = (1..=self.cluster.size()).map(clock).collect();
        let extremes = clocks.iter().min().zip(clocks.iter().max());
        extremes.is_some_and(|(earliest, latest)| *latest > *earliest + CLOCK_LEAD_MAX)
            && self.healed.is_some_and(|healed| poll.begun < healed + CLOCKS_UNHEARD)
    }

    fn check_same_leader(&self, leaders: u64, promise: &str) -> Result<(), Violation> {
        if self.cluster.watch().leaders() == leaders {
            return Ok(());
        }
        Err(Violation::liveness(format!("stability: {promise}{}", self.cluster.beliefs())))
    }

    /// Checks that an idle cluster keeps its leader and its time, and then answers every request.
    pub async fn check_idle(&mut self) -> Result<(), Violation> {
        let leaders = self.cluster.watch().leaders();
        let mut advance = self.time_advance().await?;
        let is_late_clock = advance.as_ref().is_some_and(|(first, second, gained)| {
            has_jumped(first, second, *gained) && self.may_lack_a_clock(first)
        });
        if LATE_CLOCK.excuses(is_late_clock) {
            rt::sleep::<SimEnv>(CLOCKS_UNHEARD).await;
            advance = self.time_advance().await?;
        }
        if let Some((first, second, gained)) = advance {
            check_time_advance(&first, &second, gained)?;
        }
        let service = self.cluster.service();
        let ask = |node: NodeId| {
            let write = service.write(&format!("quiet-{node}"));
            let requests = [write, service.probe()].into_iter().chain(service.second_probe());
            requests.map(move |request| (node, request))
        };
        for asked in self.ask((1..=self.cluster.size()).flat_map(ask).collect()).await {
            asked.check_answer("availability", Expected::Success)?;
        }
        self.check_same_leader(leaders, "a healthy cluster elected a new leader")
    }

    /// Checks that a follower that was cut off catches up, and deposes no leader.
    pub async fn check_returning_follower(&mut self) -> Result<(), Violation> {
        let leaders = self.cluster.watch().leaders();
        let leader = self.cluster.wait_for_leader().await?;
        let follower =
            (leader + self.rng.random_range(1..self.cluster.size()) - 1) % self.cluster.size() + 1;
        let others: Vec<_> =
            (1..=self.cluster.size()).filter(|other| *other != follower).map(host).collect();
        let timeout = self.cluster.raft_options().election_timeout_max;
        let net = self.cluster.world().net().clone();
        for other in &others {
            net.block(other, &host(follower));
            net.block(&host(follower), other);
        }
        let away = if self.one_in(LONG_AWAY_EVERY) {
            Duration::from_secs(self.rng.random_range(LONG_AWAY_SECONDS))
        } else {
            timeout * AWAY_TIMEOUTS
        };
        rt::sleep::<SimEnv>(away).await;
        for other in &others {
            net.unblock(other, &host(follower));
            net.unblock(&host(follower), other);
        }
        rt::sleep::<SimEnv>(timeout * BACK_TIMEOUTS).await;
        self.cluster.watch().coverage().fire(Site::FollowerBack);
        self.check_same_leader(leaders, "a follower that was away deposed the leader")?;
        self.cluster.settle(self.cluster.size()).await
    }

    /// Checks that the cluster accepts writes again if the leader's large packets are lost.
    pub async fn check_black_hole(&mut self) -> Result<(), Violation> {
        let leader = self.cluster.wait_for_leader().await?;
        let others: Vec<_> = (1..=self.cluster.size()).filter(|other| *other != leader).collect();
        let net = self.cluster.world().net().clone();
        for other in &others {
            net.drop_larger(&host(leader), &host(*other), BLACK_HOLE_BYTES);
        }
        let limit = black_hole_limit(self.cluster.raft_options().heartbeat_interval);
        let deadline = rt::now::<SimEnv>() + limit;
        for (attempt, at) in others.iter().cycle().enumerate() {
            let name = format!("{:-<LONG_NAME_BYTES$}", format!("hole-{attempt}"));
            let asked = self.ask(vec![(*at, self.cluster.service().write(&name))]).await;
            let succeeded = |asked: &Asked| {
                asked.answer.as_ref().is_ok_and(|answer| answer.status.is_success())
            };
            if asked.iter().any(succeeded) {
                break;
            }
            if rt::now::<SimEnv>() >= deadline {
                return Err(Violation::liveness(format!(
                    "availability: large packets from node {leader}, the leader, are lost, and no write succeeds within \
                     {limit:?}{}",
                    self.cluster.beliefs()
                )));
            }
            rt::sleep::<SimEnv>(ATTEMPT_INTERVAL).await;
        }
        let was_replaced = self.cluster.leader().is_some_and(|now| now != leader);
        self.cluster.watch().coverage().reach(Site::BlackHole, was_replaced);
        for other in &others {
            net.carry_large(&host(leader), &host(*other));
        }
        self.cluster.settle(self.cluster.size()).await
    }

    /// Opens the service's stream at `nodes`, which are about to lose their majority. The task fails
    /// if a stream does not end in time.
    async fn open_streams(&self, nodes: &[NodeId]) -> Option<JoinHandle<Result<(), Violation>>> {
        let (request, nodes) = (self.cluster.service().stream()?, nodes.to_vec());
        let reading = self.cluster.world().start("streams", move |env| async move {
            let read = async |node: &NodeId| {
                let mut client = Client::new(env.clone()).with_patience(STREAM_LIMIT);
                let what = format!("without a majority: a stream of node {node} stays open");
                client
                    .send(&http(*node), &request)
                    .await
                    .map(drop)
                    .or(Err(Violation::liveness(what)))
            };
            join_all(nodes.iter().map(read).collect::<Vec<_>>()).await.into_iter().collect()
        });
        rt::sleep::<SimEnv>(ANSWER_SLACK).await;
        Some(reading)
    }

    /// Checks that a minority refuses writes and linearizable reads, and answers stale reads.
    pub async fn check_lost_majority(&mut self) -> Result<(), Violation> {
        let leader = self.cluster.wait_for_leader().await?;
        let size = self.cluster.size();
        let first = self.rng.random_range(1..size);
        // Together with the leader, these are at least half of the nodes.
        let followers = (0..size.div_ceil(2) - 1).map(|step| (first - 1 + step) % (size - 1) + 1);
        let mut terminated = vec![leader];
        terminated.extend(followers.map(|step| (leader + step - 1) % size + 1));
        let left: Vec<_> = (1..=size).filter(|node| !terminated.contains(node)).collect();
        let by_power = self.one_in(2);
        let streams = self.open_streams(&left).await;
        for id in &terminated {
            if by_power {
                self.cluster.crash(*id, CrashMode::LoseUnsynced);
            } else {
                self.cluster.kill(*id);
            }
        }
        let timeout = self.cluster.raft_options().election_timeout_max;
        rt::sleep::<SimEnv>(timeout * LOST_MAJORITY_TIMEOUTS).await;
        let service = self.cluster.service();
        let requests = |node: &NodeId| {
            let refused = [service.write(&format!("dark-{node}")), service.probe()];
            let refused = refused.into_iter().map(|request| (request, Expected::Refusal));
            let served = service.stale_read().map(|request| (request, Expected::Success));
            let node = *node;
            refused.chain(served).map(move |(request, expected)| ((node, request), expected))
        };
        let (requests, expected): (Vec<_>, Vec<_>) = left.iter().flat_map(requests).unzip();
        for (asked, expected) in self.ask(requests).await.iter().zip(expected) {
            asked.check_answer("without a majority", expected)?;
        }
        if let Some(streams) = streams {
            streams.await.unwrap_or(Ok(()))?;
        }
        self.cluster.watch().coverage().fire(Site::Darkness);
        for id in terminated {
            self.cluster.start(id);
        }
        self.cluster.settle(self.cluster.size()).await
    }
}

/// By how much cluster time may differ from real time after `span`.
fn time_error(span: Duration) -> Duration {
    span * TIME_ERROR_PER_MILLE / 1_000 + TIME_SLACK
}

/// Whether cluster time advanced faster than real time between two polls.
fn has_jumped(first: &Asked, second: &Asked, gained: Duration) -> bool {
    let most = second.ended - first.begun;
    gained > most + time_error(most)
}

/// Checks that cluster time advanced like real time between two polls.
fn check_time_advance(first: &Asked, second: &Asked, gained: Duration) -> Result<(), Violation> {
    let (least, most) = (second.begun - first.ended, second.ended - first.begun);
    if gained + time_error(least) < least {
        let what =
            format!("cluster time: it advanced by only {gained:?} in {least:?} of an idle cluster");
        return Err(Violation::liveness(what));
    }
    if has_jumped(first, second, gained) {
        let what =
            format!("cluster time: it advanced by {gained:?} in {most:?} of an idle cluster");
        return Err(Violation::safety(what));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::runtime::simulate;

    #[test]
    fn cluster_time_that_is_too_slow_or_too_fast_is_caught() {
        let asked = |begun: u64| {
            let (node, request) = (1, Request::get("/client_mgmt/0"));
            let answer = Err(NoAnswer::Lost);
            let begun = rt::now::<SimEnv>() + Duration::from_secs(begun);
            Asked { node, request, answer, begun, ended: begun }
        };
        let gained = |seconds| {
            simulate(1, move || async move {
                check_time_advance(&asked(0), &asked(10), Duration::from_secs(seconds))
            })
        };
        assert_eq!(gained(10), Ok(()));
        assert!(gained(0).is_err() && gained(8).is_err() && gained(12).is_err());
    }
}
