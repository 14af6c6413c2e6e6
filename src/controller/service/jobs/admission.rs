//! The check of manual moves before they begin. Kafka's protocol and HTTP share it.
//!
//! Only evidence refuses a move. If a size or a disk is unknown, the move begins, and the leader
//! [watches](super::drive) it. The leader also catches the requests to different nodes that overlap.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Consistency;
use yakt_metadata::{
    BrokerId, Command, JobChange, PartitionKey, ReassignPartition, Record, Rejection,
    RejectionCode, Reply, State,
};

use crate::service::deadline::Deadline;
use crate::service::plans::{BRIEF_PATIENCE, Room};
use crate::service::{Service, ServiceError};

/// The number of moves that are examined before other tasks run.
const EXAMINED_AT_ONCE: usize = 500;

/// The commands of one request, after the check. Keep it until they are applied, because other
/// requests count its moves meanwhile.
pub(crate) struct Admission {
    asked: Arc<[Command]>,
    /// For each command, the one that takes its place.
    replaced: Vec<Option<Result<Command, Rejection>>>,
}

impl Admission {
    /// The command to write for the one at `place` in the request.
    pub(crate) fn command(&self, place: usize) -> Result<Command, Rejection> {
        self.replaced[place].clone().unwrap_or_else(|| Ok(self.asked[place].clone()))
    }
}

/// A move, as it would begin.
struct Beginning {
    key: PartitionKey,
    added: Vec<BrokerId>,
    /// Whether it removes a replica immediately, although the partition has no leader.
    is_blind_removal: bool,
}

const fn move_in(command: &Command) -> Option<&ReassignPartition> {
    match command {
        Command::ReassignPartition(it) | Command::ReassignEqually(it) if it.replicas.is_some() => {
            Some(it)
        }
        _ => None,
    }
}

impl Beginning {
    /// `None` for a cancel, a forced move, and a move that the machine refuses.
    fn of(state: &State, command: &Command) -> Option<Self> {
        let key = move_in(command).map(|it| (it.topic, it.partition_id))?;
        let before = state.partition(&key.0, key.1)?.fields.replicas;
        let Ok(Reply::Record(Record::Partition(after))) =
            state.preview(state.last_change(), &command.clone().into())
        else {
            return None;
        };
        let after = &after.fields;
        Some(Self {
            key,
            added: after.replicas.iter().copied().filter(|id| !before.contains(id)).collect(),
            is_blind_removal: after.leader.is_none()
                && before.iter().any(|id| !after.replicas.contains(id)),
        })
    }

    /// The reason why it must not begin. Otherwise `room` counts it.
    fn obstacle(&self, state: &State, room: Option<&mut Room>) -> Option<String> {
        let name = || state.partition_name(&self.key);
        if self.is_blind_removal {
            return Some(format!(
                "{} has no leader, and the replicas that this move deletes may be the only readable \
                 ones; start its brokers, or use `yakt partitions move --force`",
                name()
            ));
        }
        let shortage = room?.admit_manual(state, self.key, &self.added).err()?;
        Some(format!(
            "{} cannot move, because {shortage}; free some space, choose another broker, or use \
             `yakt partitions move --force`",
            name()
        ))
    }

    /// The log gets the refusal. Otherwise a retry could be refused, although its first attempt has
    /// succeeded.
    fn refusal(&self, state: &State, reason: String) -> Result<Command, Rejection> {
        let refusal = JobChange::RefuseMove { topic: self.key.0, reason: reason.clone() };
        let known = Some(Command::Job(refusal)).filter(|it| state.knows(it));
        known.ok_or_else(|| Rejection::new(RejectionCode::InvalidAssignment, reason))
    }
}

/// Adds `request` to the requests `under_way`. Returns the commands of the earlier ones.
fn enqueue(under_way: &Mutex<Vec<Weak<[Command]>>>, request: &Arc<[Command]>) -> Vec<Command> {
    let mut all = under_way.lock();
    all.retain(|it| it.strong_count() > 0);
    let earlier = all.iter().filter_map(Weak::upgrade).flat_map(|it| it.to_vec()).collect();
    all.push(Arc::downgrade(request));
    earlier
}

impl<E: Env> Service<E> {
    /// Checks the reassignments of one request, in their order.
    pub(crate) async fn admit_moves(&self, all: Vec<Command>) -> Result<Admission, ServiceError> {
        self.admit_moves_by(&Deadline::from_now(), all, false).await
    }

    pub(in crate::service) async fn admit_moves_by(
        &self,
        deadline: &Deadline<E>,
        all: Vec<Command>,
        validate_only: bool,
    ) -> Result<Admission, ServiceError> {
        let (node, planner) = (self.node(), self.planner());
        let mut admission = Admission { replaced: vec![None; all.len()], asked: all.into() };
        let is_kafka = node.image().is_some_and(|it| it.state.kafka().is_some());
        if !is_kafka || admission.asked.iter().all(|it| move_in(it).is_none()) {
            return Ok(admission);
        }
        // An earlier request is either still under way, or in the state that is read afterwards.
        let counted = if validate_only { Arc::default() } else { Arc::clone(&admission.asked) };
        let earlier = enqueue(&planner.requests, &counted);
        let state = &node.read(Consistency::Linearizable, deadline.left()).await?.state;
        let mut room = None;
        for (place, command) in earlier.iter().chain(admission.asked.iter()).enumerate() {
            if (place + 1) % EXAMINED_AT_ONCE == 0 {
                rt::yield_now().await;
            }
            let Some(one) = Beginning::of(state, command) else { continue };
            if room.is_none() && !one.added.is_empty() {
                room = Some(planner.room(node, BRIEF_PATIENCE.min(deadline.left() / 2)).await?);
            }
            let obstacle = one.obstacle(state, room.as_mut());
            if let Some(own) = place.checked_sub(earlier.len()) {
                admission.replaced[own] = obstacle.map(|reason| one.refusal(state, reason));
            }
        }
        Ok(admission)
    }
}
