//! `yakt brokers repair`.

use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{RecordLoss, RepairPlan, RepairRequest};
use yakt_controller::client::Client;
use yakt_metadata::BrokerId;

use super::plan::excerpt;
use super::unclean::when_started;
use super::{Common, Failure, counted, ids, print};

pub(super) async fn run(
    common: &Common,
    client: &Client<TokioEnv>,
    lost: &[BrokerId],
) -> Result<(), Failure> {
    if common.stale {
        return Err("a repair needs current data, so --stale does not work".into());
    }
    let plan =
        when_started(client, async || client.plan_repair(lost).await, |plan| plan.waiting).await?;
    common.print_answer(&plan, summary(common, &plan, lost))?;
    let planned = plan.some_lost + plan.all_lost;
    if planned == 0 || common.dry_run {
        return still_offline(plan.left, "the plan names the reasons");
    }
    common.confirm_loss(format_args!(
        "Give up these records, and repair {}?",
        counted(planned, "partition")
    ))?;
    let (mut request, mut repaired, mut guessed) = (RepairRequest::new(lost, &plan), 0, 0);
    // The operator has confirmed a guess only if the plan has shown one.
    request.only_compared = plan.guessed == Some(0);
    loop {
        let step = client.repair_partitions(&request).await?;
        (repaired, guessed) = (repaired + step.repaired, guessed + step.guessed);
        if !step.more {
            break;
        }
        print::progress(&format!("{repaired} of {planned} repaired"));
    }
    print::progress("");
    if guessed > 0 {
        print::notice(format_args!(
            "the replicas of {} could not be compared, so the new leader may not have had the newest log\n",
            counted(guessed, "partition")
        ));
    }
    if !common.json {
        print::result(format_args!(
            "repaired {}. `yakt brokers drain {}` replaces the lost replicas",
            counted(repaired, "partition"),
            ids(lost)
        ))?;
    }
    still_offline(
        offline(&client.plan_repair(lost).await?),
        "run the command again to see a new plan",
    )
}

const fn offline(plan: &RepairPlan) -> usize {
    plan.some_lost + plan.all_lost + plan.left
}

fn still_offline(count: usize, advice: &str) -> Result<(), Failure> {
    match count {
        0 => Ok(()),
        _ => Err(format!("{} will stay offline; {advice}", counted(count, "partition")).into()),
    }
}

fn summary(common: &Common, plan: &RepairPlan, lost: &[BrokerId]) -> String {
    if offline(plan) == 0 {
        return format!("no partition of broker {} is offline", ids(lost));
    }
    let rows = plan.partitions.iter().map(|it| {
        let loss = match it.loss {
            None => "-",
            Some(RecordLoss::All) => "ALL",
            Some(RecordLoss::Some) => "some",
        };
        [
            it.topic.to_string(),
            it.partition_id.to_string(),
            ids(&it.replicas),
            loss.to_owned(),
            it.detail.clone(),
        ]
    });
    let columns = ["topic", "partition", "replicas", "loss", "detail"];
    let mut lines = vec![excerpt(common, columns, rows, offline(plan)), String::new()];
    let kinds = [
        (plan.all_lost, "will lose ALL records"),
        (plan.some_lost, "will lose the records that the new leader lacks"),
        (
            plan.internal,
            "of these will lose the offsets of consumers, or the state of transactions",
        ),
        (
            plan.guessed.unwrap_or(0),
            "will get a GUESSED leader; `yakt partitions elect --unclean --leader ID` names one",
        ),
        (plan.left, "will be left alone"),
    ];
    let kinds = kinds.into_iter().filter(|(count, _)| *count > 0);
    lines.extend(kinds.map(|(count, fate)| format!("{} {fate}", counted(count, "partition"))));
    if plan.left < offline(plan) {
        lines.push(
            "A lost broker that returns after the repair deletes these records too.".to_owned(),
        );
    }
    lines.join("\n")
}
