//! A client that creates and deletes topics at the leader that one replica knows.

use std::collections::VecDeque;
use std::sync::Arc;

use yakt_controller::kafka::protocol::{Request, code};
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::load::Session;
use yakt_sim_engine::load::operation::Operation;
use yakt_sim_engine::world::env::SimEnv;

use super::super::kraft::{address, now};
use super::super::link::Link;
use super::super::requests;
use super::super::site::{Site, pause};
use super::plan::Write;

/// A writer with this many topics deletes its oldest. The judge's work grows with the metadata.
const TOPICS_MAX: usize = 4;

/// A rush ends after this number of changes, or after this time.
const RUSH_WRITES: usize = 20;
const RUSH_MILLIS: i64 = 1_000;

/// The replica with this number: see [`Victims::Replica`](super::plan::Victims::Replica).
pub(super) fn numbered(site: &Site, number: usize) -> i32 {
    site.ids()[number % (site.setup.controllers.len() + 2)]
}

pub(crate) struct Writer {
    link: Link,
    prefix: String,
    count: u32,
    topics: VecDeque<String>,
}

impl Writer {
    pub(crate) fn new(env: &SimEnv, site: &Arc<Site>) -> Self {
        let link = Link::new(env.clone(), Arc::clone(site));
        Self { link, prefix: env.host().to_owned(), count: 0, topics: VecDeque::new() }
    }

    async fn call<R: Request>(&mut self, via: i32, request: &R) -> Option<R::Response> {
        let leader = self.link.site.replica(via, |it| it.leader_endpoint.as_ref().map(address))?;
        self.link.call(&leader, request).await
    }

    /// Returns the name of the topic, if the leader of replica `via` has acknowledged it.
    pub(super) async fn create(&mut self, via: i32) -> Result<String, String> {
        self.count += 1;
        let name = format!("{}-{}", self.prefix, self.count);
        let answer = self.call(via, &requests::create(name.clone(), vec![vec![1, 2, 3]], [])).await;
        if answer.as_ref().is_none_or(|it| it.topics[0].error != code::NONE) {
            return Err(format!("a new topic gets {answer:?}"));
        }
        self.link.site.judge(|history| {
            history.present.insert(name.clone());
            history.check_promises()
        });
        Ok(name)
    }

    async fn delete(&mut self, via: i32, name: String) {
        self.link.site.history(|history| history.present.remove(&name));
        let answer = self.call(via, &requests::delete(name.clone())).await;
        match answer.map(|it| it.topics[0].error) {
            Some(code::NONE) => self.link.site.judge(|history| {
                history.absent.insert(name);
                history.check_promises()
            }),
            Some(code::UNKNOWN_TOPIC_OR_PARTITION) => {}
            _ => self.topics.push_front(name),
        }
    }

    async fn write(&mut self, via: usize) {
        let via = numbered(&self.link.site, via);
        if self.topics.len() >= TOPICS_MAX
            && let Some(oldest) = self.topics.pop_front()
        {
            self.delete(via, oldest).await;
        } else if let Ok(name) = self.create(via).await {
            self.topics.push_back(name);
        }
    }

    pub(super) async fn rush(mut self, via: usize, gap: u64) {
        let deadline = now() + RUSH_MILLIS;
        for _ in (0..RUSH_WRITES).take_while(|_| now() < deadline) {
            self.write(via).await;
            pause(gap).await;
        }
    }
}

impl Session for Writer {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        Box::pin(self.write(operation.request::<Write>().via))
    }
}
