//! Prints a plan of moves.

use bytesize::ByteSize;
use yakt_controller::api::{MovePlan, PLANNED_MAX, PlannedLoad};

use super::{Common, Failure, counted, ids, print, table};

/// Rows that a plan lists, except in a dry run.
const SHOWN_MAX: usize = 20;

/// A size such as `512 B` or `1.5 GiB`.
pub(super) fn bytes(count: u64) -> String {
    ByteSize(count).to_string()
}

/// A table with the first of `total` rows, and a line about the others.
pub(super) fn excerpt<const N: usize>(
    common: &Common,
    columns: [&str; N],
    rows: impl ExactSizeIterator<Item = [String; N]>,
    total: usize,
) -> String {
    let shown = rows.len().min(if common.dry_run { PLANNED_MAX } else { SHOWN_MAX });
    let table = table::table(columns, rows.take(shown));
    match total.saturating_sub(shown) {
        0 => table,
        rest if common.dry_run => format!("{table}\nand {rest} more"),
        rest => format!("{table}\nand {rest} more; --dry-run lists up to {PLANNED_MAX}"),
    }
}

pub(super) fn show(common: &Common, plan: &MovePlan) -> Result<(), Failure> {
    if common.json {
        return common.print_answer(plan, "");
    }
    let note = plan.sizes_note.as_deref().map(|it| format!("\n{}", print::line(it)));
    if plan.moves.is_empty() {
        let note = note.filter(|_| !plan.silent_brokers.is_empty()).unwrap_or_default();
        return print::result(format_args!("no new move is planned{note}"));
    }
    print::result(format_args!(
        "{}\n\n{}\n{} will copy {}{}{}",
        moves(common, plan),
        loads(plan),
        counted(plan.total.moves, "move"),
        counted(plan.total.copies, "replica"),
        plan.total.bytes.map(|it| format!(" with {}", bytes(it))).unwrap_or_default(),
        note.unwrap_or_default(),
    ))?;
    if plan.total.fewer_racks > 0 {
        let awaited = plan.moves.iter().find_map(|it| it.awaited_broker).map(|id| {
            format!(", because broker {id} is down or out of sync; the job first waits for it as long as --replan-after says")
        });
        print::notice(format_args!(
            "{} would use fewer racks{}\n",
            counted(plan.total.fewer_racks, "partition"),
            awaited.unwrap_or_default()
        ));
    }
    if plan.total.below_min_isr > 0 {
        print::notice(format_args!(
            "{} will refuse writes with acks=all during the copy; to avoid that, first lower \
             min.insync.replicas to the present number of replicas\n",
            counted(plan.total.below_min_isr, "partition")
        ));
    }
    Ok(())
}

fn moves(common: &Common, plan: &MovePlan) -> String {
    let rows = plan.moves.iter().map(|it| {
        let size = it.bytes.map(bytes).unwrap_or_default();
        [
            it.topic.to_string(),
            it.partition_id.to_string(),
            ids(&it.replicas),
            ids(&it.target),
            size,
        ]
    });
    if plan.total.bytes.is_some() {
        return excerpt(
            common,
            ["topic", "partition", "from", "to", "copies"],
            rows,
            plan.total.moves,
        );
    }
    let rows = rows.map(|[counts @ .., _]| counts);
    excerpt(common, ["topic", "partition", "from", "to"], rows, plan.total.moves)
}

fn loads(plan: &MovePlan) -> String {
    let change = |[now, after]: [usize; 2]| format!("{now}->{after}");
    let rows = plan.brokers.iter().map(|it: &PlannedLoad| {
        [
            it.broker_id.to_string(),
            it.rack_id.to_string(),
            change(it.replicas),
            change(it.leaders),
            it.bytes.unwrap_or_default().map(bytes).join("->"),
            it.room_bytes.map_or_else(|| "-".to_owned(), bytes),
        ]
    });
    if plan.total.bytes.is_some() {
        return table::table(["broker", "rack", "replicas", "leaders", "size", "room"], rows);
    }
    table::table(["broker", "rack", "replicas", "leaders"], rows.map(|[counts @ .., _, _]| counts))
}

/// Fails if some partitions cannot reach the plan's goal.
pub(super) fn stuck(plan: &MovePlan) -> Result<(), Failure> {
    for it in &plan.stuck {
        print::notice(format_args!("{}/{} stays: {}\n", it.topic, it.partition_id, it.reason));
    }
    match plan.total.stuck {
        0 => Ok(()),
        count => {
            Err(format!("{} cannot leave or join a broker", counted(count, "partition")).into())
        }
    }
}
