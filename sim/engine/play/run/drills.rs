//! An operator follows one procedure of the manual on a healthy cluster.
//!
//! Under faults, a refusal or a timeout is always allowed. Here each request has one right answer,
//! and each node must stop or join as the manual says. `check::members` judges the drills too.

use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;
use yakt_cluster::env::rt;
use yakt_cluster::node::{NodeId, REQUEST_DEADLINE};

use super::Run;
use super::quiet::ANSWER_SLACK;
use crate::check::backups::BACKUP_PATH;
use crate::check::exemptions::{CLOSED_DRILL, SLOW_DRILL};
use crate::check::members::Order::{Promotion, Removal, Transfer};
use crate::check::members::violation;
use crate::load::client::PATIENCE;
use crate::record::Violation;
use crate::record::coverage::Site;
use crate::record::request::{Answer, Request};
use crate::world::env::SimEnv;

/// Time for the last messages of an election or an admission.
const CALM: Duration = Duration::from_secs(1);

/// Pause before a request is sent again. The last answers of a dead node also arrive within it.
const PAUSE: Duration = Duration::from_millis(100);

/// A delayed request to join can undo a removal, but not this many in a row.
const REMOVALS_MAX: u32 = 3;

/// Stands for a success among error codes.
const SUCCESS: &str = "a success";

type Drilled = Result<(), Violation>;

impl Run {
    /// Runs one of the drills, and sometimes a check of `absences`.
    pub(super) async fn drill_members(&mut self) -> Drilled {
        if SLOW_DRILL.excuses(self.cluster.raft_options().stretch(CALM) > PATIENCE / 2) {
            return Ok(());
        }
        rt::sleep::<SimEnv>(CALM).await;
        let answer = self.ask_once(1, &Transfer.validation(1)).await?;
        let is_closed = answer.is_some_and(|it| {
            matches!(it.status.as_u16(), 401..=404) && it.body["code"] != "unknown_member"
        });
        self.cluster.watch().coverage().reach(Site::Drill, !is_closed);
        if CLOSED_DRILL.excuses(is_closed) {
            return Ok(());
        }
        let mut nodes: Vec<_> = (1..=self.cluster.size()).collect();
        nodes.shuffle(&mut self.rng);
        match self.rng.random_range(0..6) {
            0 if nodes.len() > 1 => self.drill_handovers(nodes[0], nodes[1]).await?,
            1 if nodes.len() > 1 => self.drill_leaders_removal(nodes[0]).await?,
            2 => self.drill_last_voter(nodes[0], &nodes[1..]).await?,
            3 if nodes.len() > 2 => self.drill_dead_minority(&nodes).await?,
            4 if nodes.len() > 2 && !self.cluster.starts_as_non_voter(nodes[1]) => {
                self.drill_replacement(nodes[1]).await?;
                self.drill_non_voter(nodes[0], nodes[1]).await?;
            }
            _ => self.drill_questions(nodes[0], nodes[nodes.len() - 1]).await?,
        }
        self.cluster.settle(self.cluster.size()).await?;
        match self.rng.random_range(0..3) {
            0 if nodes.len() > 2 => self.check_failover().await,
            1 if nodes.len() > 2 => self.check_doubt().await,
            _ => Ok(()),
        }
    }

    /// Checks, and requests about strangers, change nothing.
    async fn drill_questions(&self, at: NodeId, node: NodeId) -> Drilled {
        let (handovers, stranger) = (self.handovers(), self.cluster.size() + 1);
        for order in [Removal, Promotion, Transfer] {
            self.expect(at, &order.request(stranger), "unknown_member").await?;
            self.expect(at, &order.validation(stranger), "unknown_member").await?;
            let is_last = order == Removal && self.cluster.size() == 1;
            self.expect(at, &order.validation(node), if is_last { "last_voter" } else { SUCCESS })
                .await?;
        }
        self.expect(at, &Promotion.request(node), SUCCESS).await?;
        ensure(self.handovers() == handovers, "a leader hands over without a request")
    }

    /// Any voter can be made the leader, and a stopping leader hands over.
    async fn drill_handovers(&self, at: NodeId, node: NodeId) -> Drilled {
        self.expect(at, &Transfer.request(node), SUCCESS).await?;
        let leader = self.cluster.wait_for_leader().await?;
        let changes = || (self.handovers(), self.cluster.watch().leaders());
        rt::sleep::<SimEnv>(CALM).await;
        let (before, leads) = (changes(), self.cluster.leader() == Some(leader));
        self.cluster.stop_and_wait(leader).await?;
        ensure(!leads || changes() != before, "a leader stops without a handover")?;
        self.cluster.start(leader);
        Ok(())
    }

    async fn drill_leaders_removal(&self, at: NodeId) -> Drilled {
        let leader = self.cluster.wait_for_leader().await?;
        self.remove_running(at, leader).await?;
        self.cluster.release(leader);
        Ok(())
    }

    /// All voters but the `last` can be removed. They join again when they restart.
    async fn drill_last_voter(&self, last: NodeId, others: &[NodeId]) -> Drilled {
        for node in others {
            self.remove_running(last, *node).await?;
        }
        for request in [Removal.validation(last), Removal.request(last)] {
            self.expect(last, &request, "last_voter").await?;
        }
        for node in others {
            self.cluster.release(*node);
        }
        Ok(())
    }

    /// A dead voter cannot lead, but can be removed. A voter that the majority needs stays.
    async fn drill_dead_minority(&self, nodes: &[NodeId]) -> Drilled {
        let (dead, living) = nodes.split_at((nodes.len() - 1) / 2);
        let (at, handovers) = (living[0], self.handovers());
        for node in dead {
            self.cluster.kill(*node);
        }
        rt::sleep::<SimEnv>(PAUSE).await;
        self.expect(at, &Transfer.request(dead[0]), "not_now").await?;
        ensure(self.handovers() == handovers, "a leader hands over to a dead node")?;
        if living.len() == dead.len() + 1 {
            self.expect(at, &Removal.validation(living[1]), SUCCESS).await?;
            self.expect(at, &Removal.request(living[1]), "not_now").await?;
        }
        self.remove(at, dead[0]).await?;
        self.expect(at, &Removal.request(dead[0]), "unknown_member").await?;
        for node in dead {
            self.cluster.start(*node);
        }
        Ok(())
    }

    /// An empty directory is refused until the removal of its id. Then it joins, as a non-voter.
    async fn drill_replacement(&self, node: NodeId) -> Drilled {
        let cluster = &self.cluster;
        cluster.destroy(node);
        cluster.set_non_voter(node, true);
        cluster.start(node);
        // The operator of the run removes a refused node, and gives it another disk.
        let refused = cluster.generation(node);
        let is_replaced = || cluster.generation(node) > refused && self.runs(node);
        self.until("a second directory of a member is not refused", is_replaced).await
    }

    /// A non-voter serves, and keeps its role until its promotion, whatever its options are.
    async fn drill_non_voter(&self, at: NodeId, node: NodeId) -> Drilled {
        let (cluster, service) = (&self.cluster, self.cluster.service());
        for request in [Request::get("/readyz"), service.probe(), Request::get(BACKUP_PATH)] {
            self.expect(node, &request, SUCCESS).await?;
        }
        cluster.kill(node);
        rt::sleep::<SimEnv>(PAUSE).await;
        self.expect(at, &Promotion.request(node), "not_now").await?;
        self.drill_bare_majority(at, node).await?;
        cluster.set_non_voter(node, false);
        cluster.relocate(node);
        cluster.start(node);
        self.until("the new address of a non-voter is not committed", || cluster.is_found(node))
            .await?;
        self.expect(at, &Transfer.request(at), SUCCESS).await?;
        rt::sleep::<SimEnv>(CALM).await;
        let status = self.expect(node, &Promotion.validation(node), SUCCESS).await?.body;
        let mut shown = status["nodes"].as_array().into_iter().flatten();
        ensure(
            shown.any(|it| it["id"] == node && it["nonVoter"] == true),
            "a non-voter is not shown as one",
        )?;
        for request in [Transfer.validation(node), Transfer.request(node)] {
            self.expect(at, &request, "not_a_voter").await?;
        }
        self.expect(node, &Promotion.request(node), SUCCESS).await?;
        cluster.kill(node);
        cluster.set_non_voter(node, true);
        cluster.start(node);
        Ok(())
    }

    /// A dead non-voter counts in no majority. So a voter can go if a bare majority of the others runs.
    async fn drill_bare_majority(&self, at: NodeId, non_voter: NodeId) -> Drilled {
        let cluster = &self.cluster;
        let others: Vec<_> =
            (1..=cluster.size()).filter(|id| ![at, non_voter].contains(id)).collect();
        let (leaving, dead) = (others[0], &others[1..=(others.len() - 1) / 2]);
        for id in dead {
            cluster.kill(*id);
        }
        rt::sleep::<SimEnv>(PAUSE).await;
        self.remove_running(at, leaving).await?;
        for id in dead {
            cluster.start(*id);
        }
        cluster.release(leaving);
        let is_back = || cluster.voters(at).is_some_and(|it| it.contains(&leaving));
        self.until("a removed voter does not return", is_back).await
    }

    /// Removes `node`, which must then stop. It stays down until its release.
    async fn remove_running(&self, at: NodeId, node: NodeId) -> Drilled {
        let cluster = &self.cluster;
        let votes =
            || cluster.watch().voters_since(Duration::ZERO).iter().any(|it| it.contains(&node));
        cluster.hold(node);
        for _ in 0..REMOVALS_MAX {
            self.remove(at, node).await?;
            self.until("a removed node does not stop", || !self.runs(node) || votes()).await?;
            if !votes() {
                return Ok(());
            }
            rt::sleep::<SimEnv>(CALM).await;
        }
        Err(violation("a removed node joins again without a restart"))
    }

    async fn remove(&self, at: NodeId, node: NodeId) -> Drilled {
        self.cluster.expect_removal(node);
        let request = Removal.request(node);
        if self.ask_once(at, &request).await?.is_some_and(|answer| answer.status.is_success()) {
            return Ok(());
        }
        // The first request may have had its effect.
        let other = self.cluster.running().into_iter().find(|other| *other != node).unwrap_or(at);
        self.expect_any(other, &request, &[SUCCESS, "unknown_member"]).await.map(drop)
    }

    async fn expect(&self, at: NodeId, request: &Request, code: &str) -> Result<Answer, Violation> {
        self.expect_any(at, request, &[code]).await
    }

    /// Repeats `request` after other server errors, because a drill causes elections and restarts.
    async fn expect_any(
        &self,
        at: NodeId,
        request: &Request,
        codes: &[&str],
    ) -> Result<Answer, Violation> {
        let deadline = rt::now::<SimEnv>() + self.cluster.service().recovery_limit();
        let is_expected = |it: &mut Answer| {
            let code =
                if it.status.is_success() { Some(SUCCESS) } else { it.body["code"].as_str() };
            code.is_some_and(|code| codes.contains(&code))
        };
        loop {
            let mut answer = self.ask_once(at, request).await?;
            if let Some(answer) = answer.take_if(is_expected) {
                return Ok(answer);
            }
            self.cluster.watch().violation().map_or(Ok(()), Err)?;
            let is_final = answer.as_ref().is_some_and(|it| !it.status.is_server_error());
            if is_final || rt::now::<SimEnv>() > deadline {
                let (method, path, due) = (&request.method, &request.path, codes[0]);
                return Err(violation(&format!(
                    "node {at} must answer {method} {path} with {due}, not with {answer:?}"
                )));
            }
            rt::sleep::<SimEnv>(PAUSE).await;
        }
    }

    /// Sends `request`, and checks the deadline.
    async fn ask_once(&self, at: NodeId, request: &Request) -> Result<Option<Answer>, Violation> {
        let deadline = rt::now::<SimEnv>() + self.cluster.raft_options().stretch(REQUEST_DEADLINE);
        let asked = self.ask(vec![(at, request.clone())]).await.pop();
        let is_in_time = rt::now::<SimEnv>() <= deadline + ANSWER_SLACK;
        ensure(is_in_time, &format!("node {at} misses the deadline of {}", request.path))?;
        Ok(asked.and_then(|asked| asked.answer.ok()))
    }

    async fn until(&self, otherwise: &str, is_met: impl Fn() -> bool) -> Drilled {
        let look = || is_met().then_some(()).ok_or_else(|| otherwise.to_owned());
        self.cluster.wait_for(self.cluster.service().recovery_limit(), look).await
    }

    fn runs(&self, node: NodeId) -> bool {
        self.cluster.running().contains(&node)
    }

    fn handovers(&self) -> u64 {
        self.cluster.watch().with_members(|members| members.handovers)
    }
}

fn ensure(holds: bool, otherwise: &str) -> Drilled {
    if holds { Ok(()) } else { Err(violation(otherwise)) }
}
