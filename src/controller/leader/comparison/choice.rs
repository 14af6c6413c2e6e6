//! Chooses a partition's leader from the answers of its replicas.

use std::cmp::Reverse;

use yakt_metadata::{BrokerId, ChosenLeader, LogEnd, Vacancy};

use super::Gap;

/// Largest number of logs in a choice. 500 choices then fit into one command.
const RECORDED_MAX: usize = 6;

type Answers = [(BrokerId, Result<LogEnd, Gap>)];

/// The logs of one offline partition.
#[derive(Clone, Debug)]
pub(crate) struct Comparison {
    pub(crate) vacancy: Vacancy,
    /// In the order of the candidates. Empty outside Kafka mode.
    pub(super) logs: Vec<(BrokerId, Result<LogEnd, Gap>)>,
    /// A replica for which the election should wait.
    pub(crate) starting: Option<BrokerId>,
    /// The logs of a disputed partition with messages that the [`leader`](Self::leader) may lack.
    pub(super) forks: Vec<(BrokerId, LogEnd)>,
}

impl Comparison {
    pub(super) const fn unasked(vacancy: Vacancy) -> Self {
        Self { vacancy, logs: Vec::new(), starting: None, forks: Vec::new() }
    }

    pub(super) fn is_answered(&self) -> bool {
        !self.logs.is_empty() && self.logs.iter().all(|(_, answer)| answer.is_ok())
    }

    /// Whether a broker needs another round, because it had too many logs to read.
    pub(super) fn is_unread(&self) -> bool {
        self.logs.len() > 1 && self.logs.iter().any(|(_, answer)| *answer == Err(Gap::Unread))
    }

    fn end_of(&self, broker: Option<BrokerId>) -> Option<LogEnd> {
        self.logs.iter().find(|it| Some(it.0) == broker)?.1.clone().ok()
    }

    /// The logs whose last batch has another epoch than that of the [`leader`](Self::leader). Within
    /// one epoch, a shorter log is a part of a longer one.
    pub(super) fn unconfirmed_logs(&self) -> Vec<(BrokerId, LogEnd)> {
        let Some(best) = self.end_of(self.leader()) else { return Vec::new() };
        let known = self.logs.iter().filter_map(|(id, answer)| Some((*id, answer.clone().ok()?)));
        known.filter(|(_, end)| end.epoch.is_some() && end.epoch != best.epoch).collect()
    }

    /// Whether the log of `broker` is known to be older than that of the [`leader`](Self::leader).
    pub(crate) fn is_outdated(&self, broker: BrokerId) -> bool {
        self.end_of(Some(broker))
            .zip(self.end_of(self.leader()))
            .is_some_and(|(own, best)| own != best)
    }

    /// Whether another candidate than the [`leader`](Self::leader) may have the newest log.
    pub(crate) fn is_guess(&self) -> bool {
        self.vacancy.candidates.len() > 1 && !self.is_answered()
    }

    /// `None` without candidates.
    pub(crate) fn leader(&self) -> Option<BrokerId> {
        newest(&self.logs, &self.vacancy.claimants).or(self.vacancy.candidates.first().copied())
    }

    /// The election of the [`leader`](Self::leader), unless it should wait.
    pub(crate) fn choice(&self) -> Option<ChosenLeader> {
        self.leader()
            .filter(|_| self.starting.or(self.vacancy.rival).is_none())
            .map(|id| self.naming(id))
    }

    /// The election of `leader`, whatever its log.
    pub(crate) fn naming(&self, leader: BrokerId) -> ChosenLeader {
        let mut logs: Vec<_> =
            self.logs.iter().map(|(id, answer)| (*id, answer.clone().ok())).collect();
        logs.sort_by_key(|(id, end)| (*id != leader, Reverse(end.map(|it| (it.epoch, it.offset)))));
        logs.truncate(RECORDED_MAX);
        let is_proven = self.is_answered()
            && self.vacancy.absent.is_empty()
            && self.leader() == Some(leader)
            && logs[0].1.is_some_and(|end| end.offset > 0);
        ChosenLeader { repair: self.vacancy.led_by(leader), logs, is_proven }
    }

    /// The answer of each candidate, for people.
    pub(crate) fn answers(&self) -> String {
        if self.logs.is_empty() {
            return "only Kafka's brokers show their logs".to_owned();
        }
        let texts = self.logs.iter().map(|(id, answer)| match answer {
            Ok(end) => format!("broker {id} has {end}"),
            Err(Gap::Late | Gap::Unread) => format!("broker {id} has not answered in time"),
            Err(Gap::Failed(reason)) => format!("broker {id} cannot be asked: {reason}"),
        });
        let forks = self.forks.iter().map(|(id, _)| {
            format!("the newest log may LACK messages of broker {id}, so copy the partition's folders first")
        });
        texts.chain(forks).collect::<Vec<_>>().join("; ")
    }
}

/// The replica with the newest log. `logs` begins with the best guess, which only a proof replaces.
fn newest(logs: &Answers, claimants: &[BrokerId]) -> Option<BrokerId> {
    // Any log may be better than an empty one, even an unknown log.
    let used =
        || logs.iter().filter(|(_, answer)| !answer.as_ref().is_ok_and(|end| end.offset == 0));
    let (guess, answer) = used().next()?;
    if answer.is_err() {
        return Some(*guess);
    }
    let best = |has_batch: bool| {
        let known = used().filter_map(|(id, answer)| Some((*id, *answer.as_ref().ok()?)));
        let alike = known.filter(|(_, end)| end.epoch.is_some() == has_batch);
        alike.min_by_key(|(id, end)| Reverse((end.epoch, end.offset, claimants.contains(id))))
    };
    // A log that retention has emptied has no epoch, but all of its offsets were committed. So a shorter
    // log is older, unless an unclean election has since cut the partition for that replica.
    match (best(true), best(false)) {
        (Some((filled, own)), Some((emptied, other))) => {
            let key = |id, end: LogEnd| (claimants.contains(&id), end.offset);
            let is_newer = own.offset > other.offset || key(filled, own) >= key(emptied, other);
            Some(if is_newer { filled } else { emptied })
        }
        (filled, emptied) => filled.or(emptied).map(|(id, _)| id),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The winner among brokers 1, 2 and so on. A log is `EPOCH:OFFSET`, `:OFFSET` or `?`.
    fn winner(logs: &str, claimants: &[u32]) -> Option<u32> {
        let id = |id: u32| BrokerId::try_from(id).unwrap();
        let parsed = |log: &str| {
            let (epoch, offset) = log.split_once(':').ok_or(Gap::Late)?;
            Ok(LogEnd { epoch: epoch.parse().ok(), offset: offset.parse().unwrap() })
        };
        let logs: Vec<_> = (1..).map(id).zip(logs.split(' ').map(parsed)).collect();
        newest(&logs, &claimants.iter().copied().map(id).collect::<Vec<_>>()).map(BrokerId::get)
    }

    #[test]
    fn the_epoch_decides_before_the_offset_and_a_claim_only_breaks_ties() {
        assert_eq!(winner("0:111 1:21 1:20", &[1]), Some(2));
        assert_eq!(winner("1:5 1:5", &[]), Some(1));
        assert_eq!(winner("1:5 1:5", &[2]), Some(2));
    }

    #[test]
    fn an_unknown_log_keeps_its_place_and_beats_an_empty_one() {
        assert_eq!(winner("? 9:99", &[]), Some(1));
        assert_eq!(winner(":0 ?", &[1]), Some(2));
        assert_eq!(winner("0:5 ? 1:5", &[]), Some(3));
        assert_eq!(winner(":0 :0", &[]), None);
    }

    #[test]
    fn a_log_that_retention_has_emptied_is_no_empty_disk() {
        assert_eq!(winner(":0 :50", &[]), Some(2));
        assert_eq!(winner("3:40 :50", &[]), Some(2));
        assert_eq!(winner("3:50 :50", &[2]), Some(2));
        assert_eq!(winner(":50 3:51", &[1]), Some(2));
        assert_eq!(winner(":50 3:40", &[2]), Some(2));
    }
}
