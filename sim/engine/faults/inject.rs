//! Starts each fault at its time.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::stage::Stage;
use super::{Fault, Planned, Step, Target};
use crate::cluster::service::Pinned;
use crate::record::coverage::Site;
use crate::record::hosts::{client_host, host};
use crate::record::probes;
use crate::world::env::SimEnv;
use crate::world::runtime::spawn;

/// The task of a fault, with the fault's time.
pub(super) type Playing = (u64, madsim::task::JoinHandle<()>);

impl Stage {
    /// Starts a task for each fault at its time.
    ///
    /// The scheduler draws a random number whenever it runs a task. If a fault's task existed
    /// earlier, the removal of this fault would change the run from its start, and `shrink` would
    /// lose every failure that depends on a race.
    pub(super) async fn start_faults(
        self,
        mut begun: rt::Instant<SimEnv>,
        mut faults: Vec<Planned>,
    ) -> Vec<Playing> {
        faults.sort_by_key(|planned| planned.at);
        let restores = faults.iter().filter(|planned| planned.fault.replaces_cluster());
        let mut restores: Vec<_> =
            restores.rev().map(|planned| Duration::from_millis(planned.at)).collect();
        let mut playing = Vec::new();
        for Planned { at, fault } in faults {
            let time = begun + Duration::from_millis(at);
            if time >= self.over {
                break;
            }
            if time > rt::now::<SimEnv>() {
                rt::sleep::<SimEnv>(time - rt::now::<SimEnv>()).await;
            }
            if fault.replaces_cluster() {
                restores.pop();
                let import = match &fault {
                    Fault::Import { without } => Some(&without[..]),
                    _ => None,
                };
                self.restore_backup(import, || {
                    playing.iter().all(|(_, task): &Playing| task.is_finished())
                })
                .await;
                begun += rt::now::<SimEnv>() - time;
            } else {
                let over = restores.last().map_or(self.over, |at| self.over.min(begun + *at));
                playing.push((at, spawn(Self { over, ..self.clone() }.act(fault))));
            }
        }
        playing
    }

    /// Injects `fault`. Returns when all damage is repaired.
    async fn act(self, fault: Fault) {
        if self.is_over() {
            return;
        }
        let stage = Self { background: Arc::default(), ..self };
        stage.inject(fault).await;
        loop {
            let injected = stage.background.lock().pop();
            let Some(injected) = injected else { break };
            drop(injected.await);
        }
    }

    #[expect(clippy::too_many_lines, reason = "a table of the faults and their functions")]
    pub(super) async fn inject(&self, fault: Fault) {
        let node = |target| self.resolve(target);
        match fault {
            Fault::Kill { target, down } => self.kill(node(target), down).await,
            Fault::Stop { target, down } => self.stop(node(target), down).await,
            Fault::RollingRestart { down } => self.rolling_restart(down).await,
            Fault::Crash { target, loss, down } => self.crash(&[node(target)], loss, down).await,
            Fault::CrashInWrite { target, writes, loss, down } => {
                self.crash_in_write(node(target), writes, loss, down).await;
            }
            Fault::CrashMany { first, count, loss, down } => {
                let size = self.cluster.size();
                let nth = |step| (first - 1 + step) % size + 1;
                let nodes: Vec<NodeId> = (0..count.min(size)).map(nth).collect();
                self.crash(&nodes, loss, down).await;
            }
            Fault::CrashLoop { target, loss, times, up, down } => {
                let id = node(target);
                for _ in 0..times {
                    self.crash(&[id], loss, down).await;
                    self.wait(up).await;
                }
            }
            Fault::Pause { target, length } => self.pause(node(target), length).await,
            Fault::PauseClient { client, length } => {
                let client = client_host(client);
                self.world().pause(&client);
                self.wait(length).await;
                self.world().resume(&client);
            }
            Fault::CutClient { client, target, deaf, length } => {
                self.cut_client(client, node(target), deaf, length).await;
            }
            Fault::ResetClient { client, target } => {
                self.reset_client(client, node(target)).await;
            }
            Fault::Cut { target, cut, length } => self.cut(node(target), cut, length).await,
            Fault::Flap { from, to, times, on, off } => {
                self.flap((node(from), node(to)), times, on, off).await;
            }
            Fault::SlowLink { from, to, latency, length } => {
                let (from, to) = (host(node(from)), host(node(to)));
                self.slow(&[(from.clone(), to.clone()), (to, from)], latency, length).await;
            }
            Fault::SlowNode { target, latency, length } => {
                self.slow_node(node(target), latency, length).await;
            }
            Fault::Reset { a, b } => self.reset(node(a), node(b)).await,
            Fault::Disk { target, fault, length } => {
                self.fail_disk(node(target), fault, length).await;
            }
            Fault::Descriptors { target, length } => self.exhaust(node(target), length).await,
            Fault::SlowDisk { target, latency, length } => {
                self.slow_disk(node(target), latency, length).await;
            }
            Fault::Rot { target, bits, down } => self.rot(node(target), bits, down).await,
            Fault::Restore { first, count, age, down, alone, elects } => {
                self.restore((first, count), (age, elects), down, alone).await;
            }
            Fault::DamageTail { target, down } => self.damage_tail(node(target), down).await,
            Fault::WrongClock { target, seconds, length, leads } => {
                self.wrong_clock(node(target), seconds, length, leads).await;
            }
            Fault::Jump { target, millis } => self.jump_clock(node(target), millis),
            Fault::Lose { target, down } => self.lose(node(target), down).await,
            Fault::Remove { target, away, wiped } => self.remove(node(target), away, wiped).await,
            Fault::Move { target, down } => self.relocate(node(target), down).await,
            Fault::Swap { a, b, down } => self.swap(node(a), node(b), down).await,
            Fault::Misplace { target, length, lost } => {
                self.misplace(node(target), lost, length).await;
            }
            Fault::Copy { target, unseen } => self.copy(node(target), unseen).await,
            Fault::FailNames { hangs, kill, gap, length } => {
                self.fail_names(hangs, kill, gap, length).await;
            }
            Fault::BlackHole { target, bytes, length } => {
                self.black_hole(node(target), bytes, length).await;
            }
            Fault::Refuse { target, by_all, length } => {
                self.refuse(node(target), by_all, length).await;
            }
            Fault::Transfer { to } => self.operator.transfer(node(to)).await,
            Fault::Snapshot { target } => self.operator.snapshot(node(target)).await,
            Fault::RotLive { target, bits } => self.rot_live(node(target), bits),
            Fault::AtStep { of, step, fault } => {
                self.at_step(of.map(node), step, *fault).await;
            }
            Fault::AtSite { site, within, fault } => self.at_site(site, within, *fault).await,
            Fault::Force { point, length } => {
                self.note("note", None, || format!("forces the fault point {point:?}"));
                probes::force(&point, self.wait(length)).await;
            }
            Fault::Sequence { of, steps } => self.play_sequence(node(of), steps).await,
            Fault::Meanwhile(fault) => self.inject_meanwhile(*fault),
            Fault::Wait(length) => self.wait(length).await,
            // `play_sequence` handles `UntilStep` itself. Outside a sequence, no fault depends on
            // this wait.
            Fault::UntilStep { of, step } => _ = self.reaches(of.map(node), step).await,
            Fault::Write { target, count, gap, reader } => {
                drop(self.write(node(target), (count, gap), reader.map(node)).await);
            }
            Fault::Read { target, count } => self.read(target.map(node), count).await,
            Fault::ReadPending { target } => {
                self.read_pending(node(Target::Leader), node(target)).await;
            }
            Fault::ReadMetrics { target, length } => self.read_metrics(node(target), length).await,
            Fault::AskRemoval { target, at } => self.ask_removal(node(target), node(at)).await,
            Fault::DelayInbound { target, latency, length } => {
                self.delay_inbound(node(target), latency, length).await;
            }
            Fault::SlowStorage { first, count, latency, length, kill } => {
                self.slow_storage((first, count), latency, length, kill).await;
            }
            Fault::NonVoter { node: id, length } => {
                self.replace_by_non_voter(node(Target::Node(id)), length).await;
            }
            Fault::Steps(steps) => self.clone().take_steps_boxed(steps).await,
            Fault::RestoreBackup | Fault::Import { .. } => {
                unreachable!("`start_faults` restores, and `Schedule::parse` refuses it as a step")
            }
        }
    }

    /// Takes one step after the other, until the faults are over.
    pub(super) async fn take_steps(self, steps: Vec<Step>) {
        let id = |node| self.resolve(Target::Node(node));
        for step in steps {
            match step {
                _ if self.is_over() => return,
                Step::Wait(length) => self.wait(length).await,
                Step::Nodes(fault) => Box::pin(self.inject(fault)).await,
                Step::Service(step) => {
                    self.note("operator", None, || step.to_string());
                    if let Some(dependents) = self.cluster.dependents() {
                        dependents.take_step(step).await;
                    }
                }
                Step::Recorded { index, at } => self.propose_recorded(index, at).await,
                Step::Backup => self.back_up().await,
                Step::Install { node, is_previous, restart, lags } => {
                    self.install(id(node), is_previous, restart, lags).await;
                }
                Step::HoldVersion { node, holds } => self.cluster.hold_version(id(node), holds),
                Step::AskEarly { node, at } => self.ask_early(id(node), id(at)).await,
                Step::Activate { first, meanwhile } => self.activate(first, meanwhile).await,
            }
        }
    }

    /// Returns a boxed future, because faults may contain steps, and steps contain faults.
    fn take_steps_boxed(self, steps: Vec<Step>) -> Pinned<'static, ()> {
        Box::pin(self.take_steps(steps))
    }

    async fn slow_storage(
        &self,
        (first, count): (NodeId, u64),
        latency: u64,
        length: u64,
        kill: Option<u64>,
    ) {
        let nodes = (first..).take(usize::try_from(count.min(self.cluster.size())).unwrap_or(0));
        let nodes = nodes.map(|id| self.resolve(Target::Node(id)));
        let slow = join_all(nodes.map(|id| self.slow_disk(id, latency, length)));
        let dying = async {
            let Some(after) = kill else { return };
            self.wait(after).await;
            if self.is_over() {
                return;
            }
            let watch = self.cluster.watch();
            let leaders = watch.leaders();
            self.kill(self.resolve(Target::Leader), length.saturating_sub(after)).await;
            watch.coverage().reach(Site::SlowElection, watch.leaders() > leaders);
        };
        join(slow, dying).await;
    }
}
