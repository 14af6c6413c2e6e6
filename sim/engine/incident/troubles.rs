//! Concludes from the events of all nodes what has happened to each of them.
//!
//! A node cannot record its own crash, and its peers record only that their calls fail. So a crash
//! is a start without a stop before it, and its time is that at which a peer missed the node. A lost
//! link or an election counts as a trouble of its own only if no other trouble explains it.

use std::collections::BTreeMap;

use yakt_cluster::node::{NodeEvent, NodeId, TimedEvent};

use super::Incident;

/// A peer notices a trouble within this many milliseconds, before or after its recorded time.
const NOTICE_MILLIS: u64 = 1_500;

/// The followers elect a new leader about this many milliseconds after the death of theirs.
const ELECTION_MILLIS: u64 = 400;

/// A crash that no peer has noticed took place this many milliseconds before the next start.
const UNSEEN_MILLIS: u64 = 1_000;

/// Something that has happened to a simulated `node`, from one time `until` another, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Trouble {
    pub(crate) from: u64,
    pub(crate) until: u64,
    pub(crate) node: NodeId,
    pub(crate) cause: Cause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Stop,
    /// A kill, a power loss, or an error that has ended the process.
    Crash,
    Stall,
    /// Syncs took this many milliseconds.
    SlowDisk(u64),
    ClockJump(i64),
    /// The node could not reach this one.
    Link(NodeId),
    Snapshot,
    /// The node was no member.
    Removal,
    /// The node won an election, which another trouble may explain.
    Election {
        is_explained: bool,
    },
}

impl Trouble {
    /// Whether it keeps its node from answering at `time`.
    fn silences(&self, node: NodeId, time: u64) -> bool {
        matches!(
            self.cause,
            Cause::Stop | Cause::Crash | Cause::Stall | Cause::Removal | Cause::SlowDisk(_)
        ) && self.node == node
            && self.is_near(time)
    }

    fn is_near(&self, time: u64) -> bool {
        (self.from.saturating_sub(NOTICE_MILLIS)..=self.until.saturating_add(NOTICE_MILLIS))
            .contains(&time)
    }
}

fn millis(event: &TimedEvent) -> u64 {
    event.time.micros() / 1_000
}

impl Incident {
    /// The events of all nodes, with their simulated nodes and their times.
    fn events(&self) -> impl Iterator<Item = (NodeId, u64, &NodeEvent)> {
        (1..).zip(&self.members).flat_map(|(node, member)| {
            member.events.iter().flatten().map(move |it| (node, millis(it), &it.event))
        })
    }

    /// The time and the winner of each election, by time.
    pub(crate) fn leaders(&self) -> Vec<(u64, NodeId)> {
        let mut terms = BTreeMap::new();
        for (_, time, event) in self.events() {
            if let NodeEvent::Election { term, leader } = event
                && let Some(leader) = self.node_of(*leader)
            {
                let first = terms.entry(*term).or_insert((time, leader));
                *first = (*first).min((time, leader));
            }
        }
        let mut all: Vec<_> = terms.into_values().collect();
        all.sort_unstable();
        all
    }

    /// All troubles, by the time of their beginning.
    pub(crate) fn troubles(&self) -> Vec<Trouble> {
        let leaders = self.leaders();
        let mut all = Vec::new();
        for node in 1..=self.size() {
            self.add_own(node, &leaders, &mut all);
        }
        self.add_removals(&mut all);
        self.add_links(&mut all);
        let elections = leaders.windows(2).map(|pair| {
            let ((_, former), (time, node)) = (pair[0], pair[1]);
            let is_cause = |it: &Trouble| match it.cause {
                Cause::Link(other) => [it.node, other].contains(&former) && it.is_near(time),
                // A leader without a majority is deposed too.
                _ => it.silences(former, time) || (former == node && it.silences(it.node, time)),
            };
            let cause = Cause::Election { is_explained: all.iter().any(is_cause) };
            Trouble { from: time, until: time, node, cause }
        });
        let elections: Vec<_> = elections.collect();
        all.extend(elections);
        all.sort_by_key(|it| (it.from, it.node));
        all
    }

    fn add_own(&self, node: NodeId, leaders: &[(u64, NodeId)], all: &mut Vec<Trouble>) {
        let mut add = |from, until: u64, cause| {
            all.push(Trouble { from, until: until.max(from), node, cause });
        };
        // The time of the last sign of life, and the stop that has followed it.
        let (mut alive, mut stop) = (None, None);
        for (_, time, event) in self.events().filter(|it| it.0 == node) {
            match *event {
                NodeEvent::Start { .. } => match (stop.take(), alive) {
                    (Some((since, cause)), _) => add(since, time, cause),
                    (None, Some(alive)) => {
                        let unseen = time.saturating_sub(UNSEEN_MILLIS).max(alive);
                        let missed = self.missed(node, (alive, time), leaders);
                        add(missed.unwrap_or(unseen), time, Cause::Crash);
                    }
                    (None, None) => {}
                },
                NodeEvent::Stop { ref failure } => {
                    stop = Some((time, if failure.is_some() { Cause::Crash } else { Cause::Stop }));
                }
                NodeEvent::Stall { millis } => add(time, time.saturating_add(millis), Cause::Stall),
                NodeEvent::SlowSync { millis, lasted } => {
                    add(time, time.saturating_add(lasted), Cause::SlowDisk(millis));
                }
                NodeEvent::ClockJump { millis } => add(time, time, Cause::ClockJump(millis)),
                NodeEvent::Snapshot { .. } => add(time, time, Cause::Snapshot),
                _ => {}
            }
            alive = Some(time);
        }
        if !self.members[usize::try_from(node - 1).unwrap_or_default()].has_answered {
            let missed = self.missed(node, (0, self.end), leaders);
            add(missed.unwrap_or(self.end.saturating_sub(UNSEEN_MILLIS)), self.end, Cause::Crash);
        }
    }

    /// The time within `span` from which the others have missed `node` until the span's end.
    fn missed(&self, node: NodeId, span: (u64, u64), leaders: &[(u64, NodeId)]) -> Option<u64> {
        let within = |time: &u64| (span.0..=span.1).contains(time);
        let mut lost = BTreeMap::new();
        for (other, time, event) in self.events().filter(|it| within(&it.1)) {
            match event {
                NodeEvent::LinkLost { peer } if self.node_of(*peer) == Some(node) => {
                    lost.entry(other).or_insert(time);
                }
                NodeEvent::LinkBack { peer } if self.node_of(*peer) == Some(node) => {
                    lost.remove(&other);
                }
                _ => {}
            }
        }
        let first_lost = lost.into_values().min();
        // Followers seldom call their leader, so its successor is the earlier sign.
        let deposed = leaders.windows(2).filter(|it| it[0].1 == node && it[1].1 != node);
        let deposed = deposed.map(|it| it[1].0).rfind(within);
        let deposed = deposed.filter(|time| first_lost.is_none_or(|it| it <= time + NOTICE_MILLIS));
        let died = deposed.map(|time| time.saturating_sub(ELECTION_MILLIS).max(span.0));
        first_lost.into_iter().chain(died).min()
    }

    fn add_removals(&self, all: &mut Vec<Trouble>) {
        for (observer, from, event) in self.events() {
            let NodeEvent::Left { member } = *event else { continue };
            let Some(node) = self.node_of(member) else { continue };
            let is_return = |it: &(_, u64, &NodeEvent)| {
                it.0 == observer && it.1 >= from && *it.2 == NodeEvent::Joined { member }
            };
            let until = self.events().find(is_return).map_or(self.end, |it| it.1).max(from);
            let removal = Trouble { from, until, node, cause: Cause::Removal };
            let is_known =
                |it: &Trouble| it.node == node && it.cause == Cause::Removal && it.is_near(from);
            if !all.iter().any(is_known) {
                // A removed node stops by itself.
                all.retain(|it| it.node != node || !removal.is_near(it.from));
                all.push(removal);
            }
        }
    }

    fn add_links(&self, all: &mut Vec<Trouble>) {
        let mut links = Vec::new();
        for (node, from, event) in self.events() {
            let NodeEvent::LinkLost { peer } = *event else { continue };
            let Some(other) = self.node_of(peer) else { continue };
            let first_start = self.events().find(|it| it.0 == other).map_or(0, |it| it.1);
            if from <= first_start
                || all.iter().any(|it| it.silences(other, from) || it.silences(node, from))
            {
                continue;
            }
            let is_end = |it: &(_, u64, &NodeEvent)| {
                let ends = *it.2 == NodeEvent::LinkBack { peer }
                    || matches!(it.2, NodeEvent::Start { .. });
                it.0 == node && it.1 >= from && ends
            };
            let until = self.events().find(is_end).map_or(self.end, |it| it.1).max(from);
            links.push(Trouble { from, until, node, cause: Cause::Link(other) });
        }
        all.extend(links);
    }
}

#[cfg(test)]
mod tests {
    use yakt_base::machine::Timestamp;

    use super::super::Member;
    use super::*;

    /// A cluster of the nodes 10, 20 and 30. A node without events has not answered.
    fn incident(events: [Vec<(u64, NodeEvent)>; 3]) -> Incident {
        let timed =
            |(ms, event): (u64, _)| TimedEvent { time: Timestamp::from_micros(ms * 1_000), event };
        let members = [10, 20, 30].into_iter().zip(events).map(|(id, events)| Member {
            id,
            is_voter: true,
            has_answered: !events.is_empty(),
            events: Some(events.into_iter().map(timed).collect()),
            clock_ahead_millis: 0,
        });
        let (file, settings, state, commands) = Default::default();
        Incident {
            file,
            members: members.collect(),
            settings,
            state,
            state_bytes: 0,
            commands,
            end: 90_000,
        }
    }

    fn start() -> NodeEvent {
        NodeEvent::Start { release: String::new() }
    }

    fn trouble(from: u64, until: u64, node: NodeId, cause: Cause) -> Trouble {
        Trouble { from, until, node, cause }
    }

    #[test]
    fn a_crash_explains_the_election_and_the_lost_link_that_follow_it() {
        let elected = |term, leader| NodeEvent::Election { term, leader };
        let leader = vec![(0, start()), (100, elected(1, 10)), (30_000, start())];
        let successor = vec![
            (0, start()),
            (10_400, elected(2, 20)),
            (10_410, NodeEvent::LinkLost { peer: 10 }),
            (30_100, NodeEvent::LinkBack { peer: 10 }),
            (50_000, NodeEvent::LinkLost { peer: 30 }),
            (53_000, NodeEvent::LinkBack { peer: 30 }),
        ];
        let third = vec![(0, start()), (70_000, elected(3, 30))];
        assert_eq!(
            incident([leader, successor, third]).troubles(),
            [
                trouble(10_000, 30_000, 1, Cause::Crash),
                trouble(10_400, 10_400, 2, Cause::Election { is_explained: true }),
                trouble(50_000, 53_000, 2, Cause::Link(3)),
                trouble(70_000, 70_000, 3, Cause::Election { is_explained: false }),
            ]
        );
    }

    #[test]
    fn a_silent_node_is_down_since_its_peer_last_lost_it() {
        let link = [NodeEvent::LinkLost { peer: 30 }, NodeEvent::LinkBack { peer: 30 }];
        let leader = vec![
            (0, start()),
            (5_000, link[0].clone()),
            (6_000, link[1].clone()),
            (60_000, link[0].clone()),
        ];
        let stopped =
            vec![(0, start()), (20_000, NodeEvent::Stop { failure: None }), (25_000, start())];
        assert_eq!(
            incident([leader, stopped, Vec::new()]).troubles(),
            [
                trouble(5_000, 6_000, 1, Cause::Link(3)),
                trouble(20_000, 25_000, 2, Cause::Stop),
                trouble(60_000, 90_000, 3, Cause::Crash),
            ]
        );
    }
}
