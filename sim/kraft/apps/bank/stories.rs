//! The orders of events in which a faulty machine could mislead a client. Node 1 leads at first.

use std::pin::Pin;

use yakt_cluster::recovery::Survivor;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::host;
use yakt_sim_engine::world::disk::{CrashMode, FaultKind};
use yakt_sim_engine::world::env::SimEnv;

use super::ledger::{Ledger, Trigger};
use super::{Bank, Checked, View, sleep};

type Story<'a> = Pin<Box<dyn Future<Output = Checked> + 'a>>;

/// Consecutive seeds play one story after the other. `.ci/run` and the manual have their number.
pub(super) fn play(bank: &Bank) -> Story<'_> {
    let mut all: Vec<Story<'_>> = vec![
        Box::pin(a_leader_that_differs_is_found_and_stays_silent(bank, Trigger::Fee)),
        Box::pin(a_leader_that_differs_is_found_and_stays_silent(bank, Trigger::Output)),
        Box::pin(a_node_that_differs_runs_no_effect_and_only_a_leader_is_named(bank, 1)),
        Box::pin(a_node_that_differs_runs_no_effect_and_only_a_leader_is_named(bank, 3)),
        Box::pin(a_restarted_node_shows_no_result_of_a_changed_rule(bank, 1)),
        Box::pin(a_restarted_node_shows_no_result_of_a_changed_rule(bank, 3)),
        Box::pin(a_restart_from_a_snapshot_does_not_excuse_other_outputs(bank)),
        Box::pin(a_state_that_no_replay_repeats_survives_a_power_loss(bank)),
        Box::pin(a_node_that_differs_needs_a_snapshot_but_is_not_overwritten(bank)),
        Box::pin(a_leader_that_differs_sends_no_snapshot(bank)),
        Box::pin(a_faulty_node_with_damaged_files_misleads_no_client(bank, Trigger::Fee)),
        Box::pin(a_faulty_node_with_damaged_files_misleads_no_client(bank, Trigger::Panic)),
        Box::pin(a_changed_rule_is_refused_after_a_crash_of_all_nodes(bank)),
        Box::pin(sound_nodes_go_on_after_a_panic_and_no_operator_can_skip_their_entry(bank)),
        Box::pin(no_operator_can_skip_an_entry_while_a_member_is_silent(bank)),
        Box::pin(a_panic_on_all_nodes_ends_with_a_correction_or_with_skips(bank, false)),
        Box::pin(a_panic_on_all_nodes_ends_with_a_correction_or_with_skips(bank, true)),
        Box::pin(an_unreadable_state_fills_the_log_only_to_its_limit(bank)),
        Box::pin(no_version_activates_itself_while_a_node_differs(bank)),
    ];
    let place = madsim::runtime::Handle::current().seed() % all.len() as u64;
    all.swap_remove(usize::try_from(place).expect("it is below a length"))
}

fn has_panicked(view: &View) -> bool {
    view.problems.contains("planted")
}

/// Runs `work` with the directory of node `id`, which is down.
async fn with_survivor<T: Send + 'static, F: Future<Output = Option<T>> + Send + 'static>(
    bank: &Bank,
    id: u64,
    work: fn(Survivor, SimEnv) -> F,
) -> Result<T, Violation> {
    let tool = bank.world.start(&host(id), move |env| async move {
        work(Survivor::read(&env, "/data".as_ref()).await.ok()?, env).await
    });
    let refused =
        || Violation::safety(format!("faulty machine: the directory of node {id} is of no use"));
    tool.await.ok().flatten().ok_or_else(refused)
}

async fn a_leader_that_differs_is_found_and_stays_silent(bank: &Bank, trigger: Trigger) -> Checked {
    const PROMISE: &str = "only the former leader stops serving";
    let is_contained = |id, view: &View| match id {
        1 => view.problems.contains("differs from a majority"),
        _ => view.writes > 1 && view.served == Some((0, false)),
    };
    bank.open([true, false, false]).await?;
    bank.trigger(trigger);
    bank.until(PROMISE, is_contained).await?;
    sleep(1_000).await;
    bank.seen.lock().silenced.insert(1);
    bank.suffer(10).await;
    bank.until(PROMISE, is_contained).await
}

async fn a_node_that_differs_runs_no_effect_and_only_a_leader_is_named(
    bank: &Bank,
    wrong: u64,
) -> Checked {
    bank.open([wrong == 1, false, wrong == 3]).await?;
    bank.trigger(Trigger::Mail);
    sleep(2_000).await;
    bank.trigger(Trigger::Fee);
    bank.until_outvoted(wrong).await?;
    sleep(5_000).await;
    let (problems, mails) = (bank.view(2).problems, bank.seen.lock().mails);
    bank.demand(problems.contains("dismiss --node") == (wrong == 1), || {
        format!("node {wrong} differs, but the problems are {problems:?}")
    });
    bank.suffer(3).await;
    let goes_on = |id, view: &View| id == wrong || view.writes > 3;
    bank.until("the sound nodes go on", goes_on).await?;
    let has_new_mails = bank.seen.lock().mails > mails;
    bank.demand(has_new_mails, || "the sound nodes run no effect".to_owned());
    Ok(())
}

async fn a_restarted_node_shows_no_result_of_a_changed_rule(bank: &Bank, id: u64) -> Checked {
    bank.open([false; 3]).await?;
    // Its journal has no result that the changed rule would contradict.
    bank.world.kill(&host(id));
    bank.trigger(Trigger::Fee);
    sleep(3_000 + bank.world.draw() % 10_000).await;
    bank.seen.lock().watched.insert(id);
    bank.start(id, true);
    bank.until_outvoted(id).await
}

async fn a_restart_from_a_snapshot_does_not_excuse_other_outputs(bank: &Bank) -> Checked {
    bank.open([false, false, true]).await?;
    bank.trigger(Trigger::Output);
    bank.until_outvoted(3).await?;
    bank.seen.lock().snapshots = true;
    sleep(3_000).await;
    bank.seen.lock().silenced.insert(3);
    bank.start(3, true);
    sleep(30_000).await;

    // The correct program must wait until no retry can get a wrong output.
    bank.world.net().isolate(&host(3));
    sleep(3_000).await;
    bank.start(3, false);
    bank.world.net().heal();
    bank.seen.lock().snapshots = false;
    sleep(590_000).await;
    bank.seen.lock().silenced.clear();
    bank.until_all("all nodes serve again", |view| view.served.is_some()).await
}

async fn a_state_that_no_replay_repeats_survives_a_power_loss(bank: &Bank) -> Checked {
    bank.open([false; 3]).await?;
    bank.trigger(Trigger::Raffle);
    bank.until_all("all nodes differ", |view| view.problems.contains("differs from")).await?;
    sleep(1_000 + bank.world.draw() % 10_000).await;
    let ticket = bank.view(2).ticket;
    (1..=3).for_each(|id| _ = bank.world.crash(&host(id), CrashMode::Any));
    with_survivor(bank, 2, |mut survivor, env| async move {
        survivor.prepare_recovery::<Ledger<false>>().ok()?;
        survivor.recover(&env).await.ok()
    })
    .await?;
    bank.start(2, false);
    let is_back = |id, view: &View| id != 2 || (view.writes > 0 && view.ticket == ticket);
    bank.until("the recovered node has its former state", is_back).await
}

async fn a_node_that_differs_needs_a_snapshot_but_is_not_overwritten(bank: &Bank) -> Checked {
    bank.open([false, false, true]).await?;
    bank.trigger(Trigger::Fee);
    bank.until_outvoted(3).await?;
    bank.world.net().isolate(&host(3));
    sleep(100_000).await;
    bank.world.net().heal();
    sleep(10_000).await;
    bank.world.kill(&host(3));
    let last = with_survivor(bank, 3, |it, _| async move { Some(it.summary().last.index) }).await?;
    let is_behind = last + 300 < bank.seen.lock().acknowledged.len() as u64;
    bank.demand(is_behind, || "a snapshot has replaced the state that differs".to_owned());
    Ok(())
}

async fn a_leader_that_differs_sends_no_snapshot(bank: &Bank) -> Checked {
    bank.open([true, false, false]).await?;
    bank.trigger(Trigger::Fee);
    bank.until_outvoted(1).await?;
    bank.world.kill(&host(3));
    sleep(200_000).await;
    bank.world.kill(&host(2));
    bank.start(3, false);
    sleep(20_000).await;
    bank.demand(bank.view(3).writes == 0, || "node 3 goes on from a state that differs".to_owned());
    bank.start(2, false);
    let is_sound = |id, view: &View| id == 1 || view.served == Some((0, false));
    bank.until("the sound nodes go on", is_sound).await
}

async fn a_faulty_node_with_damaged_files_misleads_no_client(
    bank: &Bank,
    trigger: Trigger,
) -> Checked {
    bank.open([false, false, true]).await?;
    let (disk, old) = (bank.world.disk(&host(3)), bank.world.disk("old"));
    let right = Some((0, trigger == Trigger::Panic));
    old.copy_from(&disk);
    bank.trigger(trigger);
    bank.until("node 3 has a problem", |id, view| id < 3 || !view.problems.is_empty()).await?;
    bank.suffer(3).await;
    bank.world.kill(&host(3));
    bank.seen.lock().doomed = Some(3);
    match bank.world.draw() % 5 {
        0 => disk.copy_from(&old),
        1 => _ = disk.rot(&mut bank.world.fork_rng(), 4),
        2 => _ = disk.rot_tail("yakt.log.", &mut bank.world.fork_rng()),
        3 => disk.fail_after(bank.world.draw() % 100, FaultKind::ReadError),
        _ => disk.inject(FaultKind::NoDescriptors),
    }
    bank.start(3, true);
    sleep(60_000).await;
    // A snapshot may take the node past its panic.
    let served = bank.view(3).served;
    bank.demand(served.is_none() || served == right, || format!("node 3 serves {served:?}"));
    let is_sound = |id, view: &View| id == 3 || (view.writes > 1 && view.served == right);
    bank.until("the sound nodes go on", is_sound).await?;
    bank.discard_third().await;
    bank.cure(trigger == Trigger::Panic).await
}

async fn a_changed_rule_is_refused_after_a_crash_of_all_nodes(bank: &Bank) -> Checked {
    bank.open([false; 3]).await?;
    bank.trigger(if bank.world.draw().is_multiple_of(2) { Trigger::Fee } else { Trigger::Output });
    sleep(4_000).await;
    bank.suffer(2).await;
    for id in 1..=3 {
        bank.start(id, true);
        bank.seen.lock().silenced.insert(id);
    }
    bank.until_all("all nodes refuse the changed program", |view| view.is_refused).await?;
    bank.seen.lock().silenced.clear();
    bank.cure(false).await
}

async fn sound_nodes_go_on_after_a_panic_and_no_operator_can_skip_their_entry(
    bank: &Bank,
) -> Checked {
    bank.open([true, true, false]).await?;
    bank.seen.lock().skips = true;
    bank.trigger(Trigger::Panic);
    bank.until("two nodes name the panic", |id, view| id == 3 || has_panicked(view)).await?;
    bank.suffer(10).await;
    bank.until("the sound node goes on", |id, view| id < 3 || view.writes > 1).await?;
    bank.discard_third().await;
    (1..=2).for_each(|id| bank.start(id, true));
    sleep(20_000).await;
    bank.cure(true).await
}

/// The others cannot know whether the silent node has applied the entry.
async fn no_operator_can_skip_an_entry_while_a_member_is_silent(bank: &Bank) -> Checked {
    bank.open([true, true, false]).await?;
    bank.world.net().isolate(&host(3));
    bank.trigger(Trigger::Panic);
    let are_halted = |id, view: &View| id == 3 || has_panicked(view);
    bank.until("two nodes name the panic", are_halted).await?;
    bank.seen.lock().skips = true;
    sleep(20_000).await;
    bank.until("no skip succeeds", are_halted).await?;
    bank.world.net().heal();
    bank.until("the sound node goes on", |id, view| id < 3 || view.writes > 1).await?;
    bank.cure(true).await
}

async fn a_panic_on_all_nodes_ends_with_a_correction_or_with_skips(
    bank: &Bank,
    skips: bool,
) -> Checked {
    bank.open([true; 3]).await?;
    bank.trigger(Trigger::Panic);
    bank.until_all("all nodes name the panic", has_panicked).await?;
    bank.seen.lock().skips = skips;
    for _ in 0..8 {
        bank.trigger(Trigger::Panic);
        bank.suffer(1).await;
    }
    let is_right = |view: &View| if skips { view.writes > 3 } else { has_panicked(view) };
    bank.until_all("the nodes go on only after skips", is_right).await?;
    bank.cure(!skips).await
}

async fn no_version_activates_itself_while_a_node_differs(bank: &Bank) -> Checked {
    bank.seen.lock().is_previous = true;
    bank.open([false, false, true]).await?;
    bank.trigger(Trigger::Fee);
    bank.until_outvoted(3).await?;
    bank.seen.lock().is_previous = false;
    (1..=3).for_each(|id| bank.start(id, id == 3));
    sleep(40_000).await;
    bank.demand(!bank.view(1).is_upgraded, || {
        "an upgrade closes the way back from a faulty node".to_owned()
    });
    bank.discard_third().await;
    bank.until("the sound nodes upgrade", |id, view| id == 3 || view.is_upgraded).await
}

async fn an_unreadable_state_fills_the_log_only_to_its_limit(bank: &Bank) -> Checked {
    bank.open([true; 3]).await?;
    sleep(30_000).await;
    bank.trigger(Trigger::Json);
    bank.until_all("all nodes name the field", |it| it.problems.contains("`Ledger.notes")).await?;
    bank.suffer(10).await;
    bank.until_all("only reads go on", |view| view.is_log_full && view.served.is_some()).await?;
    bank.cure(false).await
}
