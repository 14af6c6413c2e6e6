//! The choices that all requests share.

use std::ops::RangeInclusive;

use rand::RngExt;
use rand::seq::SliceRandom;
use yakt_controller::kafka::protocol::records::PartitionRecord;
use yakt_controller::kafka::protocol::{Request, encode_request};
use yakt_metadata::Uuid;
use yakt_sim_engine::world::rng::SeededRng;

use super::super::check::protocol::KafkaJudge;
use super::super::image::Image;

/// The topics of the tools. Two of them collide, and some begin like others.
pub(super) const TOPICS: [&str; 6] = ["kafka-1", "kafka.2", "kafka_2", "open", "open-1", "open-12"];

/// The random numbers of one operation, and the metadata at its start.
pub(super) struct Draw {
    rng: SeededRng,
    pub(super) image: Image,
    /// The first offset since the last restore, the next offset, and the leader's epoch.
    pub(super) start: i64,
    pub(super) end: i64,
    pub(super) epoch: i32,
    /// The user whom the request suits, such as the owner of its token.
    pub(super) suited: Option<String>,
}

impl Draw {
    pub(super) fn new(number: u64, judge: &KafkaJudge) -> Self {
        let (image, (start, end)) = (judge.image().cloned().unwrap_or_default(), judge.offsets());
        Self { rng: SeededRng::new(number), image, start, end, epoch: judge.epoch(), suited: None }
    }

    pub(super) fn one_in(&mut self, count: u32) -> bool {
        self.rng.random_ratio(1, count)
    }

    /// Whether to make a mistake here. A request has several such places.
    pub(super) fn slips(&mut self) -> bool {
        self.one_in(14)
    }

    pub(super) fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.rng.random_range(0..all.len())].clone()
    }

    /// `right`, or seldom one of the `wrong` values.
    pub(super) fn mostly<T: Clone>(&mut self, right: T, wrong: &[T]) -> T {
        if self.slips() { self.pick(wrong) } else { right }
    }

    /// One of the `right` values, or seldom one of the `wrong` ones.
    pub(super) fn among<T: Clone>(&mut self, right: &[T], wrong: &[T]) -> T {
        let all = if right.is_empty() || self.slips() { wrong } else { right };
        self.pick(all)
    }

    /// Some of `all`, each once, in random order.
    pub(super) fn some<T: Clone>(&mut self, all: &[T], count: RangeInclusive<usize>) -> Vec<T> {
        let mut all = all.to_vec();
        all.shuffle(&mut self.rng);
        all.truncate(self.rng.random_range(count));
        all
    }

    /// The items of a request: mostly one, seldom none, and seldom one of them twice.
    pub(super) fn items<T: Clone>(&mut self, mut item: impl FnMut(&mut Self) -> T) -> Vec<T> {
        let mut all: Vec<_> =
            (0..self.among(&[1, 1, 1, 2, 2, 3], &[0, 4, 4])).map(|_| item(self)).collect();
        all.extend(all.first().filter(|_| self.one_in(25)).cloned());
        all
    }

    pub(super) fn uuid(&mut self) -> Uuid {
        Uuid::from_u128(self.rng.random())
    }

    /// The frame of `request` in one of its versions, or seldom in one that is not served.
    pub(super) fn frame<R: Request>(&mut self, request: &R) -> Vec<u8> {
        let (oldest, newest) = R::API.versions.into_inner();
        let version = match self.rng.random_range(0..40) {
            0 => self.pick(&[oldest - 1, newest + 1]),
            1..16 => newest,
            _ => self.rng.random_range(oldest..=newest),
        };
        encode_request(request, version, self.rng.random())
    }

    /// The name of a topic that mostly exists.
    pub(super) fn topic(&mut self) -> String {
        let existing: Vec<_> =
            TOPICS.into_iter().filter(|name| !self.topic_id(name).is_max()).collect();
        self.among(&existing, &["kafka-1", "open-1", "open-gone", "no name", ""]).to_owned()
    }

    pub(super) fn topic_id(&self, name: &str) -> Uuid {
        self.image.topic_id(name).unwrap_or(Uuid::max())
    }

    /// A partition of the tools with its topic's name. It mostly exists, and `suits` the request.
    pub(super) fn partition(
        &mut self,
        suits: impl Fn(&PartitionRecord) -> bool,
    ) -> (String, PartitionRecord) {
        let named = self
            .image
            .partitions
            .values()
            .map(|it| (self.image.topics[&it.topic].clone(), it.clone()));
        let (suiting, mut others): (Vec<_>, Vec<_>) =
            named.filter(|it| TOPICS.contains(&it.0.as_str())).partition(|it| suits(&it.1));
        others.push((
            "open-gone".to_owned(),
            PartitionRecord { topic: Uuid::max(), ..Default::default() },
        ));
        let (name, mut it) = self.among(&suiting, &others);
        it.index = self.mostly(it.index, &[-1, 9]);
        (name, it)
    }
}
