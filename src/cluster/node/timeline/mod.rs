//! The timeline: a bounded record of a node's rare events, which outlives its process.
//!
//! Most events come from one look at the node every [`PERIODIC_PAUSE`], so a write or a message
//! pays nothing for them. The same loop saves them to the [file]. Only a start and a stop are
//! synced. So a killed process loses the events of its last moment, and a power loss may lose more.
//! Either shows as a start without a stop before it.
//!
//! No decision depends on the timeline. If its file fails, the node warns and continues.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use yakt_base::machine::{Machine, Timestamp};

use self::file::TimelineFile;
use super::Node;
use super::clock::wall;
use super::error::RunError;
use super::member::Member;
use super::rare_events::{NodeEvent, millis_of};
use super::status::ClusterView;
use super::timing::PERIODIC_PAUSE;
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::quiet::Quiet;
use crate::raft::storage::OpenFile;
use crate::raft::{NodeId, Term};

mod file;

/// A longer sync is an event. It takes a third of the default election timeout.
const SLOW_SYNC: Duration = Duration::from_millis(100);

/// A timer that is this late is a stall, and a wall clock that moves by this much has jumped.
const DELAY_MIN: Duration = Duration::from_millis(250);

/// Longest time for which a stopping node waits for the file.
const LAST_SAVE_LIMIT: Duration = Duration::from_millis(500);

fn before(time: Timestamp, by: Duration) -> Timestamp {
    Timestamp::from_micros(time.micros().saturating_sub(millis_of(by).saturating_mul(1_000)))
}

impl<E: Env, M: Machine> Node<E, M> {
    /// Adds an event that happens now.
    #[doc(hidden)]
    pub fn note_event(&self, event: NodeEvent) {
        self.parts.setup.timeline.note(wall(self.env()), event);
    }

    /// Notes that a request to the pattern `route` has got the error `status`.
    pub(crate) fn note_refusal(&self, route: &str, status: u16) {
        let route =
            route[..route.floor_char_boundary(super::rare_events::TEXT_BYTES_MAX)].to_owned();
        self.note_event(NodeEvent::Refusal { route, status, count: 1 });
    }
}

/// The facts of the last look at the node.
struct LastLook<I> {
    at: I,
    wall: Timestamp,
    /// The last term with a vote, and the last term with a winner.
    terms: (Term, Term),
    /// The beginning of the last outage of each peer.
    outages: BTreeMap<NodeId, Timestamp>,
    /// The end of the snapshot, and the other members. Raft shows them only after its start.
    stored: Option<(u64, BTreeSet<NodeId>)>,
}

type SharedFile<E> = Arc<TimelineFile<OpenFile<<E as Env>::Disk>>>;

subject! {
    /// Finds the events of a started node, and saves them.
    struct TimelineKeeper(member: Member, view: ClusterView) {}
}

impl<E: Env> TimelineKeeper<E> {
    /// Awaits `running`, which is the node's whole run, and keeps the timeline meanwhile.
    pub(super) async fn with_timeline(
        &self,
        running: impl Future<Output = Result<(), RunError>> + Send,
    ) -> Result<(), RunError> {
        let (env, timeline) = (&self.member.setup.env, &self.member.setup.timeline);
        let release = env!("CARGO_PKG_VERSION").to_owned();
        timeline.note(wall(env), NodeEvent::Start { release });
        let mut last = LastLook {
            at: rt::now::<E>(),
            wall: wall(env),
            terms: (0, 0),
            outages: BTreeMap::new(),
            stored: None,
        };
        let mut file = None;
        let Select2::First(result) =
            rt::race::<E, _, _>(running, self.keep(&mut file, &mut last)).await;
        self.look(&mut last);
        let failure = result.as_ref().err().map(|error| kind_of(error).to_owned());
        timeline.note(wall(env), NodeEvent::Stop { failure });
        if let Some(file) = file {
            let saved = rt::timeout::<E, _>(LAST_SAVE_LIMIT, self.save(&file, true)).await;
            if let Some(Err(error)) = saved {
                tracing::warn!(%error, "cannot save the last events of this node");
            }
        }
        result
    }

    async fn keep(
        &self,
        file: &mut Option<SharedFile<E>>,
        last: &mut LastLook<rt::Instant<E>>,
    ) -> Infallible {
        let looking = async {
            loop {
                rt::sleep::<E>(PERIODIC_PAUSE).await;
                self.look(last);
            }
        };
        // A disk that hangs must not look like a stall of the process.
        let saving = async {
            let mut failures = Quiet::default();
            loop {
                let saved = match file {
                    Some(open) => self.save(open, false).await,
                    None => match self.open_timeline().await {
                        Ok(open) => self.save(file.insert(open), true).await,
                        Err(error) => Err(error),
                    },
                };
                if let Err(error) = saved
                    && let Some(omitted_lines) = failures.note(rt::now::<E>())
                {
                    tracing::warn!(%error, omitted_lines, "cannot save the events of this node");
                }
                rt::sleep::<E>(PERIODIC_PAUSE).await;
            }
        };
        match rt::race::<E, _, _>(looking, saving).await {
            Select2::First(never) | Select2::Second(never) => never,
        }
    }

    async fn open_timeline(&self) -> std::io::Result<SharedFile<E>> {
        let (env, dir) = (self.member.setup.env.clone(), self.member.setup.options.data.clone());
        let open = self.member.setup.files.adding(move |name| env.open_disk(&dir, name));
        let opened = self.member.setup.env.blocking(move || TimelineFile::open(open(file::NAME)?));
        let (file, earlier) = opened.await??;
        self.member.setup.timeline.inherit(earlier);
        Ok(Arc::new(file))
    }

    /// Writes the unsaved events. After an error, they are only in memory.
    async fn save(&self, file: &SharedFile<E>, syncs: bool) -> std::io::Result<()> {
        let (events, file) = (self.member.setup.timeline.take_unsaved(), Arc::clone(file));
        if events.is_empty() {
            return Ok(());
        }
        self.member.setup.env.blocking(move || file.write(&events, syncs)).await?
    }

    /// Notes everything that has happened since the `last` look.
    fn look(&self, last: &mut LastLook<rt::Instant<E>>) {
        let (at, now) = (rt::now::<E>(), wall(&self.member.setup.env));
        let note = |time, event| self.member.setup.timeline.note(time, event);

        let late = (at - last.at).saturating_sub(PERIODIC_PAUSE);
        if late >= DELAY_MIN {
            note(before(now, late), NodeEvent::Stall { millis: millis_of(late) });
        }
        let moved =
            (now.micros() / 1_000).cast_signed() - (last.wall.micros() / 1_000).cast_signed();
        let millis = moved - millis_of(at - last.at).cast_signed();
        if millis.unsigned_abs() >= millis_of(DELAY_MIN) {
            note(now, NodeEvent::ClockJump { millis });
        }
        (last.at, last.wall) = (at, now);

        for seen in self.member.setup.elections.since(last.terms.1) {
            let term = seen.term;
            if let Some(candidate) = seen.voted_for.filter(|_| term > last.terms.0) {
                note(seen.began, NodeEvent::Vote { term, candidate });
                last.terms.0 = term;
            }
            if let Some((leader, time)) = seen.leader.zip(seen.ended) {
                note(time, NodeEvent::Election { term, leader });
                last.terms.1 = term;
            }
        }
        for (peer, since, lasted) in self.member.network.health().take_outages() {
            if last.outages.insert(peer, since) != Some(since) {
                note(since, NodeEvent::LinkLost { peer });
            }
            if let Some(lasted) = lasted {
                let end = since.micros().saturating_add(millis_of(lasted).saturating_mul(1_000));
                note(Timestamp::from_micros(end), NodeEvent::LinkBack { peer });
            }
        }
        if let Some((begun, took)) =
            self.member.log.writer().take_slowest().filter(|it| it.1 >= SLOW_SYNC)
        {
            let millis = millis_of(took);
            note(before(now, at - begun.min(at)), NodeEvent::SlowSync { millis, lasted: millis });
        }

        let index = self.view.log_status().snapshot;
        let members: BTreeSet<_> =
            self.member.other_members().into_iter().map(|(id, _)| id).collect();
        let Some((earlier, former)) = last.stored.replace((index, members.clone())) else { return };
        if earlier < index {
            note(now, NodeEvent::Snapshot { index });
        }
        for &member in members.symmetric_difference(&former) {
            let is_new = members.contains(&member);
            note(
                now,
                if is_new { NodeEvent::Joined { member } } else { NodeEvent::Left { member } },
            );
        }
    }
}

/// The kind of `error`. Its text may quote the service's data.
const fn kind_of(error: &RunError) -> &'static str {
    match error {
        RunError::Removed(_) => "removed from the cluster",
        RunError::Breach(_) => "its data contradicts the cluster's",
        RunError::Incompatible(_) => "the program cannot read or repeat the data",
        RunError::Fatal(_) | RunError::StoppedLate | RunError::Open(_) => "storage or Raft failed",
        RunError::Task(_) => "a task panicked",
        _ => "its identity or its options were refused",
    }
}
