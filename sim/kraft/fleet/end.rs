//! The checks at the end of a fleet's run. No client is active, and all faults are over.
//!
//! 1. Every broker and every partition recovers, and no record is lost (`check_logs`).
//!    No two replicas have ever disagreed below their high watermarks (`check_agreement`).
//! 2. Every broker knows the present metadata (`check_views`).
//! 3. A broker completes a controlled shutdown (`check_departure`).
//! 4. The nodes' clocks jump, their leader dies, and no live broker is fenced (`check_succession`).
//! 5. A broker dies or is cut off, and its partitions get other leaders in time (`check_death`).
//!    In half of the runs, no leader of the nodes lasts for a session meanwhile.
//!    The answers about health and moves then fit the state (`overview`).
//! 6. In some runs: the broker returns, and leads its partitions again (`check_balance`).

use std::collections::BTreeSet;
use std::time::Duration;

use hyper::StatusCode;
use yakt_cluster::env::rt;
use yakt_controller::api::{ElectLeadersRequest, ElectionType, PartitionName};
use yakt_controller::client::Client;
use yakt_metadata::{
    BrokerStatus, ConfigResource, PartitionRecord, RegisterBrokerRecord, State, Uuid,
};
use yakt_sim_engine::check::judge::machine;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::record::hosts::{host, http};
use yakt_sim_engine::record::request::Answer;
use yakt_sim_engine::world::disk::CrashMode;
use yakt_sim_engine::world::env::SimEnv;

use super::broker::{self, SESSION_MILLIS};
use super::judge::FleetJudge;
use super::log::{Entry, Log};
use super::polls::partitions_of;
use super::session::{RETENTION, name};
use super::wire::Key;
use super::{BROKERS, Fleet, Seen};
use crate::check::with_judge;

/// Time limit for all brokers to become active and all replicas to catch up.
const RECOVERY: Duration = Duration::from_mins(1);

/// Longest time from the expiry of a broker's session until its partitions have new leaders. In
/// this time, the Raft leader detects the expiry, confirms its leadership and commits a write.
const FENCING_MAX: Duration = Duration::from_millis(500);

/// Largest time between the last heartbeat of a broker and its death. The session timeout counts
/// from that heartbeat.
const HEARTBEAT_MAX: Duration = Duration::from_millis(SESSION_MILLIS as u64 / 4 + 100);

/// Longest time that a controlled shutdown may take. It allows for two heartbeats from each
/// remaining broker, and a few writes.
const DEPARTURE_MAX: Duration = Duration::from_secs(3);

/// Longest time until a preferred leader leads again. The cluster checks every five minutes.
const BALANCE_MAX: Duration = Duration::from_secs(5 * 60 + 1);

const SESSION: Duration = Duration::from_millis(SESSION_MILLIS as u64);

type Checked = Result<(), Violation>;

/// Calls `see` with the latest metadata state of the cluster.
fn look<T>(fleet: &Fleet, see: impl FnOnce(&State) -> Result<T, String>) -> Result<T, String> {
    let state = fleet.cluster.latest_state().ok_or("no node has a state")?;
    see(machine::<State>(state.as_ref()))
}

pub(super) async fn check(fleet: &Fleet) -> Checked {
    let partitions = recover(fleet).await?;
    fleet.cluster.wait_for(RECOVERY, || in_sync(fleet, &partitions)).await?;
    check_logs(fleet)?;
    let committed = fleet.disks.iter().flat_map(|disk| disk.lock().committed.clone()).collect();
    let agreed = with_judge(&fleet.cluster, |judge: &mut FleetJudge| {
        check_agreement(&committed, |key, epoch| judge.promises.holds(key, epoch))
    });
    agreed.map_err(Violation::safety)?;
    fleet.cluster.wait_for(RECOVERY, || check_views(fleet)).await?;
    check_processes(fleet).map_err(Violation::safety)?;
    look(fleet, |state| check_topics(fleet, state)).map_err(Violation::safety)?;
    check_producer_ids(&fleet.cluster.exchanges().all()).map_err(Violation::safety)?;
    check_departure(fleet).await?;
    check_succession(fleet).await?;
    check_death(fleet).await?;
    super::overview::check(fleet).await
}

/// Waits until every partition has its preferred leader, although no operator asks for that.
pub(super) async fn check_balance(fleet: &Fleet) -> Checked {
    recover(fleet).await?;
    let is_balanced = |state: &State| {
        let leader =
            |it: &PartitionRecord| Some(state.broker(&it.leader?.into())?.fields.broker_id);
        let mut partitions = state.partitions().map(|partition| partition.fields);
        let wrong = partitions.find(|it| leader(it) != it.replicas.first().copied());
        wrong.map_or(Ok(()), |it| Err(format!("elections: {it:?} lacks its preferred leader")))
    };
    yakt_base::probe::sometimes!(
        "a preferred leader had to return",
        look(fleet, is_balanced).is_err()
    );
    fleet.cluster.wait_for(BALANCE_MAX, || look(fleet, is_balanced)).await
}

/// Starts all brokers, and waits until every replica is in sync. Returns the partitions.
async fn recover(fleet: &Fleet) -> Result<Vec<PartitionRecord>, Violation> {
    (1..=BROKERS).for_each(|id| fleet.start(id));
    fleet.cluster.wait_for(RECOVERY, || repair(fleet)).await
}

/// Does the next repair. Returns the partitions, if none needs one.
pub(super) fn repair(fleet: &Fleet) -> Result<Vec<PartitionRecord>, String> {
    look(fleet, |state| {
        force_elections(fleet, state);
        recovered(fleet, state)
    })
}

/// Asks for an unclean election in one partition whose last in-sync replica has lost its disk.
fn force_elections(fleet: &Fleet, state: &State) {
    const HOST: &str = "elector";
    let orphans = state.partitions().map(|it| it.fields).filter(|it| it.isr.is_empty()).take(1);
    let partitions: Vec<_> = orphans
        .map(|it| PartitionName { topic: it.topic, partition_id: it.partition_id })
        .collect();
    if partitions.is_empty() || fleet.cluster.world().is_running(HOST) {
        return;
    }
    let keys = partitions.iter().map(|it| (it.topic, it.partition_id.get()));
    with_judge(&fleet.cluster, |judge: &mut FleetJudge| judge.forced.extend(keys));
    let nodes = (1..=fleet.cluster.size()).map(http);
    let request = ElectLeadersRequest { election_type: ElectionType::Unclean, partitions };
    // After an error, the next look asks again.
    drop(fleet.cluster.world().start(HOST, move |env| async move {
        Client::new(env, nodes).elect_leaders(&request).await
    }));
}

/// The partitions, if every broker is active and every replica is in sync.
fn recovered(fleet: &Fleet, state: &State) -> Result<Vec<PartitionRecord>, String> {
    // An earlier process of a broker may still count as active.
    let is_current = |broker: &RegisterBrokerRecord| {
        let disk = fleet.disks.get(broker.broker_id.get() as usize - 1);
        disk.is_some_and(|disk| disk.lock().registration == Some(broker.uuid))
    };
    let active = state.brokers().filter(|it| it.fields.is_active() && is_current(&it.fields));
    let active = active.count();
    if active != BROKERS as usize {
        return Err(format!("{active} of {BROKERS} brokers are active"));
    }
    let partitions: Vec<_> = state.partitions().map(|partition| partition.fields).collect();
    for partition in &partitions {
        let isr: BTreeSet<_> = partition.isr.iter().collect();
        let replicas: BTreeSet<_> = partition.replicas.iter().collect();
        if partition.leader.is_none() || isr != replicas || !partition.adding.is_empty() {
            return Err(format!("the partition did not recover: {partition:?}"));
        }
    }
    Ok(partitions)
}

/// Whether all replicas of each partition have equal logs.
fn in_sync(fleet: &Fleet, partitions: &[PartitionRecord]) -> Result<(), String> {
    for partition in partitions {
        let key = (partition.topic, partition.partition_id.get());
        let log = |id: u32| fleet.disk(id).lock().logs.get(&key).cloned();
        let logs = partition.replicas.iter().map(|id| log(id.get()).unwrap_or_default());
        check_equal(key, &logs.collect::<Vec<_>>())?;
    }
    Ok(())
}

/// Checks that the replicas of the partition `key` have equal `logs`.
fn check_equal(key: Key, logs: &[Log]) -> Result<(), String> {
    if logs.iter().any(|log| *log != logs[0]) {
        let ends: Vec<_> = logs.iter().map(|log| (log.end(), log.last_epoch())).collect();
        return Err(format!("the logs of {key:?} differ, with the ends {ends:?}"));
    }
    Ok(())
}

/// Checks that every record seen by a producer or consumer is still at its offset. A record is
/// exempt if all in-sync replicas lost their disks (see the `promise` module).
fn check_logs(fleet: &Fleet) -> Checked {
    let topics: BTreeSet<Uuid> = fleet.topics.lock().values().map(|topic| topic.uuid).collect();
    let seen = fleet.seen.lock();
    let due: Vec<_> = with_judge(&fleet.cluster, |judge: &mut FleetJudge| {
        let promises = &judge.promises;
        if promises.any_lost() {
            yakt_base::probe::sometimes!(
                "every in-sync replica of a partition was lost",
                promises.any_lapsed()
            );
        }
        let is_due =
            |seen: &&Seen| topics.contains(&seen.key.0) && promises.holds(seen.key, seen.epoch);
        seen.iter().filter(is_due).collect()
    });
    for seen in due {
        let replica = replica(fleet, seen.key).map_err(Violation::safety)?;
        let disk = fleet.disk(replica).lock();
        check_record(seen, disk.logs.get(&seen.key)).map_err(Violation::safety)?;
    }
    Ok(())
}

/// Checks that a replica's `log` contains the record at the offset at which a client saw it.
fn check_record(Seen { key, offset, value, .. }: &Seen, log: Option<&Log>) -> Result<(), String> {
    let found = log.and_then(|log| log.get(*offset));
    if found.map(|entry| entry.value) != Some(*value) {
        return Err(format!(
            "durability of records: the record {value} was committed at offset {offset} of \
             {key:?}, which now contains {found:?}"
        ));
    }
    Ok(())
}

/// Checks that all replicas had the same record at each offset below their high watermarks. Skips
/// the leader epochs for which `holds` is false, because all in-sync disks were lost.
fn check_agreement(
    committed: &BTreeSet<(Key, usize, Entry)>,
    holds: impl Fn(Key, u32) -> bool,
) -> Result<(), String> {
    let due: Vec<_> = committed.iter().filter(|(key, _, entry)| holds(*key, entry.epoch)).collect();
    let differ = due.windows(2).find(|pair| (pair[0].0, pair[0].1) == (pair[1].0, pair[1].1));
    differ.map_or(Ok(()), |pair| {
        Err(format!("agreement of replicas: both of {pair:?} were below a high watermark"))
    })
}

/// A broker that holds the partition.
fn replica(fleet: &Fleet, (topic, number): Key) -> Result<u32, String> {
    look(fleet, |state| {
        let partition = number.try_into().ok().and_then(|id| state.partition(&topic, id));
        let partition = partition.ok_or("topics: a topic that no client deleted is gone")?;
        let first =
            partition.fields.replicas.first().ok_or("topics: a partition has no replica")?;
        Ok(first.get())
    })
}

/// Whether every broker knows the present partitions, and no others.
fn check_views(fleet: &Fleet) -> Result<(), String> {
    let present = look(fleet, |state| Ok(partitions_of(state)))?;
    let wrong = (1..=BROKERS).find(|id| fleet.disk(*id).lock().partitions != present);
    wrong.map_or(Ok(()), |id| Err(format!("broker {id} does not know the present partitions")))
}

/// Checks that no broker process reported a violation, that each poll gave the right partitions,
/// and that no controlled shutdown was granted too early.
fn check_processes(fleet: &Fleet) -> Result<(), String> {
    for disk in &fleet.disks {
        let disk = disk.lock();
        if let Some(complaint) = &disk.complaint {
            return Err(complaint.clone());
        }
        with_judge(&fleet.cluster, |judge: &mut FleetJudge| {
            disk.copies
                .iter()
                .try_for_each(|(offset, copy)| judge.versions.check(*offset, copy))?;
            disk.shut_down.iter().try_for_each(|uuid| judge.departures.granted(*uuid))
        })?;
    }
    Ok(())
}

/// Checks that deleted topics are gone, and that the others have the configs that were set.
fn check_topics(fleet: &Fleet, state: &State) -> Result<(), String> {
    check_deleted(&fleet.deleted.lock(), state)?;
    let unknown = fleet.unknown.lock();
    for (number, topic) in &*fleet.topics.lock() {
        let resource = ConfigResource::Topic(name(*number));
        let mut configs = state.configs_in_force().describe(&resource).into_iter().flatten();
        let Some(config) = configs.find(|config| config.name == RETENTION) else {
            return Err(format!("configs: {resource} has no {RETENTION}"));
        };
        let expected = topic.retention.as_deref().or(config.default);
        let is_unknown = config.value.is_some_and(|value| unknown.contains(value));
        if config.value != expected && !is_unknown {
            return Err(format!("configs: {resource} must have {expected:?}, and has {config:?}"));
        }
    }
    Ok(())
}

fn check_deleted(deleted: &BTreeSet<Uuid>, state: &State) -> Result<(), String> {
    let back = deleted.iter().find_map(|uuid| state.topic(uuid));
    back.map_or(Ok(()), |topic| Err(format!("topics: {topic:?} was deleted, and is back")))
}

/// Checks that every producer id was issued once.
fn check_producer_ids(exchanges: &[Exchange]) -> Result<(), String> {
    let mut issued: Vec<(u64, u64)> = Vec::new();
    for exchange in exchanges {
        // The answer to `validateOnly` is 200, and issues nothing.
        let Some(Ok(answer @ Answer { status: StatusCode::CREATED, .. })) = &exchange.answer else {
            continue;
        };
        let id = |name: &str| answer.body["fields"][name].as_u64();
        issued.extend(match exchange.path() {
            "/allocate_producer_ids" => id("firstProducerId").zip(id("nextProducerId")),
            "/register_producer" => id("producerId").map(|id| (id, id + 1)),
            _ => None,
        });
    }
    issued.sort_unstable();
    let twice = issued.windows(2).find(|pair| pair[0].1 > pair[1].0);
    twice.map_or(Ok(()), |pair| Err(format!("producer ids: {pair:?} overlap")))
}

/// Picks a random broker id.
fn draw(fleet: &Fleet) -> u32 {
    u32::try_from(fleet.cluster.world().draw() % u64::from(BROKERS)).unwrap_or_default() + 1
}

/// Starts the controlled shutdown of a broker, which must finish within `DEPARTURE_MAX`.
/// Afterwards, every partition with an active in-sync replica must have a leader.
async fn check_departure(fleet: &Fleet) -> Checked {
    let id = draw(fleet);
    fleet.stops[(id - 1) as usize].send_replace(true);
    let is_gone = || {
        let runs = fleet.cluster.world().is_running(&broker::host(id));
        if runs { Err(format!("shutdown: broker {id} has not stopped yet")) } else { Ok(()) }
    };
    fleet.cluster.wait_for(DEPARTURE_MAX, is_gone).await?;
    look(fleet, check_leaders).map_err(Violation::safety)?;
    check_processes(fleet).map_err(Violation::safety)?;
    recover(fleet).await.map(drop)
}

/// Every partition with an active in-sync replica has a leader.
fn check_leaders(state: &State) -> Result<(), String> {
    let is_active = |id: &yakt_metadata::BrokerId| {
        state.broker(&(*id).into()).is_some_and(|broker| broker.fields.is_active())
    };
    let mut leaderless = state.leaderless_partitions();
    let wrong = leaderless.find(|partition| partition.fields.isr.iter().any(is_active));
    wrong.map_or(Ok(()), |partition| {
        Err(format!("elections: {partition:?} has replicas in sync, but no leader"))
    })
}

fn fenced(state: &State) -> Vec<u32> {
    let fenced = state.brokers().filter(|b| b.fields.broker_status == BrokerStatus::Fenced);
    fenced.map(|broker| broker.fields.broker_id.get()).collect()
}

/// Sets the wall clocks of all nodes forward and back, and then kills their leader. Sessions must
/// not depend on these clocks. The next leader has not seen the earlier heartbeats, but must not
/// fence any live broker.
async fn check_succession(fleet: &Fleet) -> Checked {
    // A lagging follower could still show a recently restarted broker as fenced.
    fleet.cluster.settle(fleet.cluster.size()).await?;
    let clocks = (1..=fleet.cluster.size()).map(|id| fleet.cluster.world().clock(&host(id)));
    clocks.clone().for_each(|clock| clock.jump_forward(2 * SESSION));
    check_none_fenced(fleet, FENCING_MAX, "after a jump of the clocks").await?;
    clocks.for_each(|clock| clock.jump_back(2 * SESSION));
    let leader = fleet.cluster.wait_for_leader().await?;
    fleet.cluster.kill(leader);
    drop_delayed_messages(fleet);
    check_none_fenced(fleet, SESSION + FENCING_MAX, "by a new leader").await?;
    fleet.cluster.start(leader);
    fleet.cluster.settle_under_load(fleet.cluster.size()).await
}

/// Resets the connections between the nodes. After a long fault, TCP may deliver a forwarded
/// heartbeat a minute late. It would renew the session of the broker that [`check_death`] believes
/// to be silent. (Found by simulation: fleet, seed 122400000128.)
fn drop_delayed_messages(fleet: &Fleet) {
    for a in 1..=fleet.cluster.size() {
        for b in 1..a {
            fleet.cluster.world().net().reset_connections(&host(a), &host(b));
        }
    }
}

/// Checks that no broker is fenced during the next `time`.
async fn check_none_fenced(fleet: &Fleet, time: Duration, occasion: &str) -> Checked {
    let end = rt::now::<SimEnv>() + time;
    while rt::now::<SimEnv>() < end {
        let fenced = look(fleet, |state| Ok(fenced(state))).map_err(Violation::safety)?;
        if !fenced.is_empty() {
            let what = format!("sessions: the live brokers {fenced:?} were fenced {occasion}");
            return Err(Violation::safety(what));
        }
        rt::sleep::<SimEnv>(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Cuts the power of a broker, or its links to the nodes. The broker's partitions must get new
/// leaders in time, but not before its session expires. No other broker may be fenced. A plain kill
/// would not silence the broker, because its kernel could still deliver old heartbeats.
async fn check_death(fleet: &Fleet) -> Checked {
    let world = fleet.cluster.world();
    let (id, is_cut) = (draw(fleet), world.draw().is_multiple_of(2));
    let silent = rt::now::<SimEnv>();
    // The links are also cut before a loss of power. Otherwise, the network could still deliver a
    // heartbeat that it retransmits after an earlier fault.
    let nodes: Vec<_> = (1..=fleet.cluster.size()).map(host).collect();
    fleet.cut(id, &nodes, true);
    if !is_cut {
        world.crash(&broker::host(id), CrashMode::LoseUnsynced);
    }
    let is_fenced = || {
        let fenced = look(fleet, |state| Ok(fenced(state)))?;
        let none = || format!("broker {id} is silent, and not fenced");
        (!fenced.is_empty()).then_some(fenced).ok_or_else(none)
    };
    let is_restless = world.draw().is_multiple_of(2);
    let fenced = if is_restless {
        under_short_terms(fleet, is_fenced).await?
    } else {
        fleet.cluster.wait_for(SESSION + FENCING_MAX, is_fenced).await?
    };
    let took = rt::now::<SimEnv>() - silent;
    if fenced != [id] {
        let what =
            format!("sessions: broker {id} is silent, and the brokers {fenced:?} are fenced");
        return Err(Violation::safety(what));
    }
    if took + HEARTBEAT_MAX < SESSION {
        let what = format!("sessions: broker {id} was fenced after {took:?} of silence");
        return Err(Violation::safety(what));
    }
    look(fleet, check_leaders).map_err(Violation::safety)?;
    if is_cut {
        rt::sleep::<SimEnv>(FENCING_MAX).await;
        if fleet.disk(id).lock().is_active {
            let what =
                format!("sessions: broker {id} is fenced, but still believes that it is active");
            return Err(Violation::safety(what));
        }
    }
    fleet.cluster.world().net().heal();
    if is_restless {
        fleet.cluster.settle_under_load(fleet.cluster.size()).await?;
    }
    Ok(())
}

/// Waits for `look` during three terms. Each leader dies after two thirds of a session.
async fn under_short_terms<T>(
    fleet: &Fleet,
    look: impl Fn() -> Result<T, String>,
) -> Result<T, Violation> {
    let term = SESSION * 2 / 3;
    for _ in 0..2 {
        if let Ok(found) = fleet.cluster.wait_for(term, &look).await {
            return Ok(found);
        }
        let leader = fleet.cluster.wait_for_leader().await?;
        fleet.cluster.kill(leader);
        fleet.cluster.wait_for_leader().await?;
        fleet.cluster.start(leader);
    }
    fleet.cluster.wait_for(term, look).await
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use yakt_base::machine::Timestamp;
    use yakt_metadata::{Stamped, TopicRecord};
    use yakt_sim_engine::record::request::Request;

    use super::super::forged::{KEY, state};
    use super::*;

    fn log(values: &[u64]) -> Log {
        let mut log = Log::default();
        log.append(values.iter().map(|value| Entry { epoch: 0, value: *value }));
        log
    }

    #[test]
    fn a_record_that_was_lost_or_moved_is_caught() {
        let seen = Seen { key: KEY, offset: 1, value: 7, epoch: 0 };
        assert_eq!(check_record(&seen, Some(&log(&[6, 7, 8]))), Ok(()));
        for wrong in [None, Some(log(&[6])), Some(log(&[6, 8, 7]))] {
            let caught = check_record(&seen, wrong.as_ref()).unwrap_err();
            assert!(caught.starts_with("durability of records"), "{caught}");
        }
    }

    #[test]
    fn replicas_with_different_logs_are_caught() {
        assert_eq!(check_equal(KEY, &[log(&[6, 7]), log(&[6, 7])]), Ok(()));
        assert!(check_equal(KEY, &[log(&[6, 7]), log(&[6, 7]), log(&[5, 7])]).is_err());
        assert!(check_equal(KEY, &[log(&[6, 7]), log(&[6])]).is_err());
    }

    #[test]
    fn replicas_that_disagree_below_their_high_watermarks_are_caught() {
        let record = |offset, epoch, value| (KEY, offset, Entry { epoch, value });
        let mut committed = BTreeSet::from([record(0, 0, 6), record(1, 0, 7)]);
        assert_eq!(check_agreement(&committed, |_, _| true), Ok(()));
        committed.insert(record(1, 1, 8));
        assert!(check_agreement(&committed, |_, _| true).unwrap_err().starts_with("agreement"));
        // All in-sync replicas lost their disks in epoch 0.
        assert_eq!(check_agreement(&committed, |_, epoch| epoch > 0), Ok(()));
    }

    #[test]
    fn a_partition_with_an_active_replica_and_no_leader_is_caught() {
        assert_eq!(check_leaders(&state(BrokerStatus::Alive, Some(1))), Ok(()));
        assert_eq!(check_leaders(&state(BrokerStatus::Fenced, None)), Ok(()));
        assert!(
            check_leaders(&state(BrokerStatus::Alive, None)).unwrap_err().contains("no leader")
        );
    }

    #[test]
    fn a_deleted_topic_that_returns_is_caught() {
        let (deleted, mut state) = ([KEY.0].into(), State::new());
        assert_eq!(check_deleted(&deleted, &state), Ok(()));
        let fields = TopicRecord { uuid: KEY.0, name: name(1) };
        state.replay(&Stamped { timestamp: Timestamp::from_micros(1), fields }.into());
        assert!(check_deleted(&deleted, &state).unwrap_err().contains("is back"));
    }

    fn issued(path: &str, fields: &serde_json::Value) -> Exchange {
        let answered = Exchange::answered(1, "", 201, json!({ "fields": fields }));
        Exchange { request: Request::post(path, serde_json::Value::Null), ..answered }
    }

    #[test]
    fn a_producer_id_that_was_issued_twice_is_caught() {
        let block = |first: u64| {
            let fields = json!({ "firstProducerId": first, "nextProducerId": first + 1_000 });
            issued("/allocate_producer_ids", &fields)
        };
        let single = |id: u64| issued("/register_producer", &json!({ "producerId": id }));
        assert_eq!(check_producer_ids(&[block(1), single(0), block(1_001)]), Ok(()));
        assert!(check_producer_ids(&[block(1), block(1_000)]).is_err());
        assert!(check_producer_ids(&[block(1), single(9)]).unwrap_err().contains("overlap"));
    }
}
