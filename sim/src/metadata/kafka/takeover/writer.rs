//! A client that creates and deletes topics at the leader that one replica knows.

use std::collections::VecDeque;
use std::sync::Arc;

use yakt::kraft::kafka::protocol::admin::{CreateTopicsRequest, DeleteTopicsRequest, NewTopic};
use yakt::kraft::kafka::protocol::quorum::Endpoint;
use yakt::kraft::kafka::protocol::{Request, code};

use super::super::kraft::{Key, now};
use super::estate::{Estate, pause};
use super::line::Line;
use super::plan::Write;
use crate::cluster::service::Pinned;
use crate::load::Session;
use crate::load::operation::Operation;
use crate::record::hosts::node_of;
use crate::world::env::SimEnv;

/// A writer with this many topics deletes its oldest. The judge's work grows with the metadata.
const TOPICS_MAX: usize = 4;

/// A rush ends after this number of changes, or after this time.
const RUSH_WRITES: usize = 20;
const RUSH_MILLIS: i64 = 1_000;

pub(super) struct Writer {
    estate: Arc<Estate>,
    line: Line,
    prefix: String,
    count: u32,
    topics: VecDeque<String>,
}

impl Writer {
    pub(super) fn new(env: &SimEnv, estate: Arc<Estate>) -> Self {
        Self {
            estate,
            line: Line::new(env),
            prefix: env.host().to_owned(),
            count: 0,
            topics: VecDeque::new(),
        }
    }

    async fn call<R: Request>(&mut self, via: i32, request: &R) -> Option<R::Response> {
        let leader: Endpoint = self.estate.look(via, |it| it.leader_endpoint.clone())?;
        if let Some(node) = node_of(&leader.host) {
            self.estate.cluster.watch().expect_audit(node);
        }
        self.line.call(&leader, request, 5).await
    }

    /// Returns the name of the topic, if the leader of replica `via` has acknowledged it.
    pub(super) async fn create(&mut self, via: i32) -> Result<String, String> {
        self.count += 1;
        let name = format!("{}-{}", self.prefix, self.count);
        let topic = NewTopic {
            name: name.clone(),
            partitions: 1,
            replication_factor: 1,
            ..Default::default()
        };
        let answer = self
            .call(via, &CreateTopicsRequest { topics: vec![topic], ..Default::default() })
            .await;
        if answer.as_ref().is_none_or(|it| it.topics[0].error != code::NONE) {
            return Err(format!("a new topic gets {answer:?}"));
        }
        self.estate.judge(|history| {
            history.present.insert(Key::Topic(name.as_str().into()));
            history.check_promises()
        });
        Ok(name)
    }

    async fn delete(&mut self, via: i32, name: String) {
        let key = Key::Topic(name.as_str().into());
        self.estate.history(|history| history.present.remove(&key));
        let answer = self
            .call(via, &DeleteTopicsRequest { names: vec![name.clone()], ..Default::default() })
            .await;
        match answer.map(|it| it.topics[0].error) {
            Some(code::NONE) => self.estate.judge(|history| {
                history.absent.insert(key);
                history.check_promises()
            }),
            Some(code::UNKNOWN_TOPIC_OR_PARTITION) => {}
            _ => self.topics.push_front(name),
        }
    }

    async fn write(&mut self, via: usize) {
        let ids = self.estate.ids();
        let via = ids[via % ids.len()];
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
