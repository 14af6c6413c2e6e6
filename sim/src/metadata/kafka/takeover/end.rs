//! The checks after the faults. One of Kafka's voters may stay down.
//!
//! 1. A switch that has begun completes or falls back, without the operator.
//! 2. The leading side takes a change. The brokers are active, and they and the nodes show it.
//! 3. A handback and a takeover succeed, and fence no broker. Check 2 holds after each.
//! 4. The shadow between them refuses a change, and sends only reads.

use std::sync::Arc;
use std::time::Duration;

use super::super::kraft::{BROKERS, Key, now};
use super::estate::pause;
use super::operator::{ATTEMPT_INTERVAL, Operator};
use super::plan::Fault;
use super::saboteur::Saboteur;
use super::writer::Writer;
use crate::check::nanos;
use crate::record::Violation;
use crate::record::request::Request;
use crate::world::env::SimEnv;

/// Longest time for one check, in milliseconds. A takeover may stand for 30 s.
const LIMIT: i64 = 60_000;

/// The time for which the shadow's requests are watched, in milliseconds.
const WATCH_MILLIS: u64 = 1_500;

/// Repeats `$attempt` until it succeeds.
macro_rules! eventually {
    ($end:ident, $promise:literal, $attempt:expr) => {{
        let deadline = now() + LIMIT;
        loop {
            match $attempt {
                Ok(found) => break found,
                Err(lack) => $end.go_on(deadline, $promise, &lack).await?,
            }
        }
    }};
}

pub(super) async fn check(saboteur: Saboteur) -> Result<(), Violation> {
    let cluster = saboteur.estate.cluster.clone();
    let checking = cluster.world().start("last", |env| End::new(env, saboteur).check());
    let checked = checking.await.expect("no fault ends the last operator");
    // Nodes that have lost acknowledged entries owe Kafka nothing.
    if cluster.is_unrecoverable() { Ok(()) } else { checked }
}

struct End {
    saboteur: Saboteur,
    operator: Operator,
    writer: Writer,
}

impl End {
    fn new(env: SimEnv, saboteur: Saboteur) -> Self {
        let estate = || Arc::clone(&saboteur.estate);
        Self {
            writer: Writer::new(&env, estate()),
            operator: Operator::new(env, estate()),
            saboteur,
        }
    }

    async fn go_on(&mut self, deadline: i64, promise: &str, lack: &str) -> Result<(), Violation> {
        let estate = &self.saboteur.estate;
        estate.cluster.watch().violation().map_or(Ok(()), Err)?;
        if now() > deadline {
            return Err(Violation::liveness(format!(
                "{promise}: {lack}{}{}",
                estate.beliefs(),
                estate.cluster.beliefs()
            )));
        }
        // A handback under way may need the buried controller.
        self.saboteur.mend_all();
        pause(ATTEMPT_INTERVAL).await;
        Ok(())
    }

    async fn check(mut self) -> Result<(), Violation> {
        let estate = Arc::clone(&self.saboteur.estate);
        self.saboteur.mend_all();
        let mut phase = eventually!(self, "a switch ends", self.operator.phase().await);
        if phase == "frozen" {
            self.switch(phase, "leading").await?;
            phase = "leading";
        }
        self.check_service().await?;
        let buried = self.saboteur.mend_all();
        yakt::sometimes!("a controller of Kafka stays down", buried.is_some());
        // Each request to a host without power costs a replica 2 s, so sessions can expire.
        estate.history(|it| it.is_calm = buried.is_none());
        if phase == "leading" {
            self.switch(phase, "shadow").await?;
            self.check_service().await?;
            estate.history(|it| it.switching_until = Duration::from_nanos(nanos()));
            pause(WATCH_MILLIS).await;
        }
        let change = estate.cluster.service().write("shadowed");
        eventually!(
            self,
            "a shadow refuses changes",
            match self.operator.send(&change).await {
                Err(refusal) if refusal.contains("not_in_control") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        );
        self.switch("shadow", "leading").await?;
        self.check_service().await?;
        // The remaining checks of a run concern only the nodes.
        estate.history(|it| it.is_calm = false);
        estate.ids().into_iter().for_each(|id| self.saboteur.begin(id, Fault::Kill));
        Ok(())
    }

    async fn switch(&mut self, from: &str, to: &str) -> Result<(), Violation> {
        let (mut voters, buried) =
            (self.saboteur.estate.history(|it| it.voters().to_vec()), self.saboteur.mend_all());
        voters.retain(|id| Some(*id) != buried);
        eventually!(self, "a switch begins", self.operator.leave(from, &voters).await);
        let is_reached =
            |phase| if phase == to { Ok(()) } else { Err(format!("the phase is {phase}")) };
        eventually!(
            self,
            "a switch without faults succeeds",
            self.operator.phase().await.and_then(is_reached)
        );
        Ok(())
    }

    async fn check_service(&mut self) -> Result<(), Violation> {
        let name =
            eventually!(self, "a quorum takes changes", self.writer.create(BROKERS[0]).await);
        let since = now();
        eventually!(
            self,
            "brokers follow",
            BROKERS.into_iter().try_for_each(|id| self.check_broker(id, &name, since))
        );
        let read = Request::get(format!("/get_topic_by_name/{name}"));
        eventually!(self, "the nodes follow", self.operator.send(&read).await);
        Ok(())
    }

    fn check_broker(&self, id: i32, topic: &str, since: i64) -> Result<(), String> {
        let estate = &self.saboteur.estate;
        if estate.look(id, |it| it.committed().get(&Key::Topic(topic.into())).is_none()) {
            return Err(format!("broker {id} lacks the last topic"));
        }
        let is_active = estate.heartbeats.lock().get(&id) > Some(&since)
            && estate.history(|it| it.latest().broker(id).is_some_and(|it| !it.is_fenced));
        if is_active { Ok(()) } else { Err(format!("broker {id} has no session")) }
    }
}
