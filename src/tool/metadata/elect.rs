//! `yakt partitions elect`.

use std::collections::{BTreeMap, BTreeSet};

use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{ELECTIONS_MAX, ElectLeadersRequest, ElectionType, PartitionName};
use yakt_controller::client::{Client, ClientError};
use yakt_metadata::{BrokerId, PartitionId, PartitionRecord, Stamped, TopicName};

use super::listing::{Condition, Listing, Row, Troubled, complete_replicas};
use super::plan::excerpt;
use super::unclean::Choices;
use super::{Common, Failure, counted, ids, print, table};

#[derive(clap::Args)]
#[group(id = "election")]
pub(crate) struct Args {
    /// The topic's name
    #[arg(required_unless_present = "all")]
    topic: Option<TopicName>,
    /// The numbers of the partitions [default: all]
    #[arg(value_name = "PARTITION", value_delimiter = ',')]
    partitions: Vec<u32>,
    /// The partitions of all topics
    #[arg(long, conflicts_with = "topic")]
    all: bool,
    /// If a partition has no leader, elect the active replica with the newest log. Records may be lost
    #[arg(long)]
    unclean: bool,
    /// Elect this broker, whatever its log
    #[arg(long, value_name = "ID", requires = "unclean")]
    leader: Option<u32>,
}

pub(super) const fn name_of(partition: &PartitionRecord) -> PartitionName {
    PartitionName { topic: partition.topic, partition_id: partition.partition_id }
}

/// Asks for the elections of `partitions`. Returns the first record that changed.
async fn request(
    client: &Client<TokioEnv>,
    election_type: ElectionType,
    partitions: &[PartitionName],
) -> Result<Option<Stamped<PartitionRecord>>, ClientError> {
    let mut first = None;
    for partitions in partitions.chunks(ELECTIONS_MAX) {
        match client
            .elect_leaders(&ElectLeadersRequest { election_type, partitions: partitions.to_vec() })
            .await
        {
            Ok(record) => first = first.or(Some(record)),
            // No partition of this request could change. The caller looks at each.
            Err(ClientError::Refused { status: 409, .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(first)
}

/// The broker that an election would choose, or the reason why there is none.
fn candidate(listing: &Listing, it: &PartitionRecord, unclean: bool) -> Result<BrokerId, String> {
    let active = it.replicas.iter().copied().find(|id| listing.is_active(*id));
    match (active, it.replicas.first()) {
        (Some(id), _) if unclean => Ok(id),
        (None, _) | (_, None) => Err(format!(
            "no replica is active; start the brokers {}, or run `yakt brokers repair` for those that are lost",
            ids(&it.replicas)
        )),
        (Some(id), Some(first)) if id == *first && it.isr.contains(first) => Ok(id),
        _ if complete_replicas(it).is_empty() => Err(format!(
            "no replica is known to have all records; {}accept a loss with --unclean",
            it.last_known_leader
                .map(|id| format!("start its last leader {id}, or "))
                .unwrap_or_default()
        )),
        _ if it.leader.is_none() => Err(format!(
            "no in-sync replica is active; start broker {}, or accept a loss with --unclean",
            ids(&complete_replicas(it))
        )),
        (Some(id), Some(first)) => Err(format!(
            "its first replica {first} is not {}",
            if id == *first { "in sync" } else { "active" }
        )),
    }
}

pub(super) async fn run(
    common: &Common,
    client: &Client<TokioEnv>,
    args: Args,
) -> Result<(), Failure> {
    let mut troubled = Troubled::default();
    troubled.unavailable = args.unclean && args.all;
    let mut before = Listing::select(client, args.topic.as_ref(), troubled).await?;
    let chosen = args
        .partitions
        .iter()
        .map(|id| PartitionId::try_from(*id))
        .collect::<Result<Vec<_>, _>>()?;
    if let Some(id) =
        chosen.iter().find(|id| before.rows.iter().all(|(_, it)| it.fields.partition_id != **id))
    {
        return Err(format!("the topic has no partition {id}").into());
    }
    let is_needed = |listing: &Listing, it: &PartitionRecord| {
        if args.unclean {
            Condition::of(it) == Condition::Offline
        } else {
            listing.leader(it) != it.replicas.first().copied()
        }
    };
    let mut needed = std::mem::take(&mut before.rows);
    needed.retain(|(_, it)| {
        is_needed(&before, &it.fields)
            && (chosen.is_empty() || chosen.contains(&it.fields.partition_id))
    });
    if needed.is_empty() {
        let goal = if args.unclean { "has a leader" } else { "is led by its first replica" };
        return common
            .print_answer(&(), format_args!("no election is needed: every partition {goal}"));
    }
    let possible = needed
        .iter()
        .map(|(_, it)| &it.fields)
        .filter(|it| candidate(&before, it, args.unclean).is_ok());
    let possible: Vec<_> = possible.map(name_of).collect();
    let mut choices = None;
    if args.unclean && !possible.is_empty() {
        let leader = args.leader.map(BrokerId::try_from).transpose()?;
        let planned = Choices::plan(client, &possible, leader).await?;
        let count = show_choices(common, &needed, &planned, leader.is_some());
        confirm_loss(common, &before, &needed, count)?;
        choices = Some(planned);
    }
    let kind = if args.unclean { ElectionType::Unclean } else { ElectionType::Preferred };
    let first = match &choices {
        Some(choices) if !common.dry_run => choices.elect(client).await.map(|()| None)?,
        Some(_) if !common.json || args.leader.is_some() => None,
        _ => request(client, kind, &possible).await?,
    };
    let planned = choices.as_ref().map(Choices::by_partition).unwrap_or_default();
    let after = Listing::select(client, args.topic.as_ref(), Troubled::default()).await?;
    let now: BTreeMap<_, _> =
        after.rows.iter().map(|(_, it)| (name_of(&it.fields), &it.fields)).collect();
    let outcome = |name: PartitionName| match now.get(&name) {
        None => Ok("it is deleted".to_owned()),
        Some(it) if !is_needed(&after, it) => {
            Ok(format!("broker {} leads", ids(after.leader(it).as_slice())))
        }
        Some(_) if let Some(plan) = planned.get(&name) => match plan.leader {
            Some(id) if common.dry_run => Ok(format!("broker {id} would lead")),
            Some(_) => Err("it or one of its brokers has just changed; try again".to_owned()),
            None => Err(plan.detail.clone()),
        },
        Some(it) => match candidate(&after, it, args.unclean)? {
            id if common.dry_run => Ok(format!("broker {id} would lead")),
            id => Err(format!("broker {id} was not elected; its log directory may be offline")),
        },
    };
    let outcomes: Vec<_> = needed
        .iter()
        .map(|(topic, it)| (topic, it.fields.partition_id, outcome(name_of(&it.fields))))
        .collect();
    let mut elected = after.rows.iter().map(|(_, it)| it).filter(|it| it.fields.leader.is_some());
    let first =
        first.as_ref().or_else(|| elected.find(|it| planned.contains_key(&name_of(&it.fields))));
    report(common, first, &outcomes)
}

/// Prints the planned leaders, and returns their number.
fn show_choices(common: &Common, needed: &[Row], choices: &Choices, is_named: bool) -> usize {
    let planned = choices.by_partition();
    let all =
        needed.iter().filter_map(|(topic, it)| Some((topic, *planned.get(&name_of(&it.fields))?)));
    let all: Vec<_> = all.filter(|(_, it)| it.leader.is_some()).collect();
    let rows = all.iter().map(|(topic, it)| {
        [
            topic.to_string(),
            it.partition_id.to_string(),
            ids(it.leader.as_slice()),
            it.detail.clone(),
        ]
    });
    if !all.is_empty() {
        print::notice(
            excerpt(common, ["topic", "partition", "new leader", "logs"], rows, all.len()) + "\n",
        );
    }
    let guessed = all.iter().filter(|(_, it)| it.guessed).count();
    if guessed > 0 && !is_named {
        print::notice(format_args!(
            "The logs of {} could not be compared, so the leader is a GUESS. --leader ID names one.\n",
            counted(guessed, "partition")
        ));
    }
    all.len()
}

fn confirm_loss(
    common: &Common,
    listing: &Listing,
    needed: &[Row],
    count: usize,
) -> Result<(), Failure> {
    if count == 0 {
        return Ok(());
    }
    let complete: BTreeSet<_> =
        needed.iter().flat_map(|(_, it)| complete_replicas(&it.fields)).collect();
    let absent: Vec<_> = complete.into_iter().filter(|id| !listing.is_active(*id)).collect();
    if !absent.is_empty() {
        print::notice(format_args!(
            "The last complete replicas are on broker {}. After this election, they drop every \
             record that the new leader lacks.\n",
            ids(&absent)
        ));
    }
    common.confirm_loss(format_args!("{} may lose records. Elect?", counted(count, "partition")))
}

fn report(
    common: &Common,
    first: Option<&Stamped<PartitionRecord>>,
    outcomes: &[(&TopicName, PartitionId, Result<String, String>)],
) -> Result<(), Failure> {
    let rows = outcomes.iter().map(|(topic, id, outcome)| {
        let (Ok(text) | Err(text)) = outcome;
        [
            topic.to_string(),
            id.to_string(),
            if outcome.is_ok() { "ok" } else { "FAILED" }.to_owned(),
            text.clone(),
        ]
    });
    common.print_answer(&first, table::table(["topic", "partition", "result", "detail"], rows))?;
    let left: Vec<_> = outcomes
        .iter()
        .filter_map(|(topic, id, outcome)| Some((topic, id, outcome.as_ref().err()?)))
        .collect();
    for (topic, id, why) in left.iter().filter(|_| common.json) {
        print::notice(format_args!("{topic}/{id}: {why}\n"));
    }
    match left.len() {
        0 => Ok(()),
        count => Err(format!("{count} of {} failed", counted(outcomes.len(), "election")).into()),
    }
}
