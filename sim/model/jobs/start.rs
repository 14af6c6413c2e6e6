//! The jobs in the state from which the model starts.

use yakt_metadata::{Bookkeeping, KeptJob};

use super::super::Model;
use super::healing::Healing;
use super::throttles::{Throttles, of_broker};
use super::{Job, Jobs, LISTS, Move, Promises, RATES};

impl Model {
    pub(in super::super) fn start_jobs(&mut self, kept: Bookkeeping) {
        let Bookkeeping { jobs, cordons, listed, rates, forced, healing, .. } = kept;
        let throttles = Throttles {
            items: listed
                .into_iter()
                .map(|((topic, side), it)| ((topic, LISTS[side]), it))
                .collect(),
            rates: rates.into_iter().map(|((id, side), it)| ((id, RATES[side]), it)).collect(),
        };
        let healing = Healing {
            is_on: healing.is_on,
            is_suspended: healing.is_suspended,
            after_ms: healing.after_ms,
            throttle: healing.throttle,
            max_moves: healing.max_moves,
            max_down: healing.max_down.unwrap_or(0),
            maintenance: healing.maintenance,
            cancelled: healing
                .cancelled
                .iter()
                .map(|(scope, id)| (*scope, id.map(yakt_metadata::BrokerId::get)))
                .collect(),
        };
        let all = jobs.into_iter().map(|(id, job)| (id, job_of(job))).collect();
        self.jobs = Jobs { all, cordons, throttles, healing, forced };
        self.promises = self.jobs.all.values().any(Job::is_open).then(|| self.open_promises());
    }

    /// The promises of the jobs that are under way.
    fn open_promises(&self) -> Promises {
        let mut promises = Promises::new(self);
        for (id, job) in &self.jobs.all {
            promises.moves.extend(job.moves.iter().map(|(key, it)| (*key, (*id, it.origin.len()))));
        }
        for ((topic, name), items) in &self.jobs.throttles.items {
            let Some(topic) = self.topic_resource(*topic) else { continue };
            promises
                .of_jobs
                .extend(items.iter().map(|it| (topic.clone(), (*name).into(), it.clone())));
        }
        for ((id, name), (set, before)) in &self.jobs.throttles.rates {
            let setting = |value: &String| (of_broker(*id), (*name).to_owned(), value.clone());
            promises.of_jobs.insert(setting(set));
            promises.of_operators.extend(before.as_ref().map(setting));
            promises.shared.extend(before.as_ref().filter(|it| *it == set).map(setting));
        }
        promises.of_operators = &promises.of_operators - &(&promises.of_jobs - &promises.shared);
        promises
    }
}

fn job_of(job: KeptJob) -> Job {
    let moves = job.flights.into_iter();
    Job {
        goal: job.goal,
        topic: job.topic,
        state: job.state.as_str(),
        since: job.since,
        max_moves: job.max_moves,
        throttle: job.throttle,
        replan_after_ms: job.replan_after_ms,
        moves: moves
            .map(|(key, (origin, target, is_restored))| (key, Move { origin, target, is_restored }))
            .collect(),
        watched: job.watched,
        done: job.done,
        outlook: job.outlook,
    }
}
