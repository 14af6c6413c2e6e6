//! Counts the votes of Kafka's voters, and chooses the length of the seal that follows them.

use yakt_metadata::{BrokerId, Claim, KafkaVoter, Position};

use super::context::Context;
use super::exchange::{Failure, Part, Request, Vote};

/// The margin of a first seal in a cluster without partitions. Kafka's largest request writes
/// 10,000 records.
const MARGIN_MIN: u64 = 11_000;

/// The largest margin. A wider seal could be stored too late for the won election.
pub(super) const MARGIN_MAX: u64 = 1 << 16;

/// The records of a seal, at most. They take 5 MiB, and a batch holds 8.
const SEAL_RECORDS_MAX: u64 = 1 << 18;

/// The nodes stop lengthening after this many records, and ask for the restart of a deaf voter.
/// They take 20 MiB.
pub(super) const LENGTH_MAX: u64 = 1 << 20;

/// One round of votes in `epoch`, for a log that ends at `end`.
pub(super) struct Ballot {
    pub(super) epoch: i32,
    pub(super) end: Position,
    /// The number of all voters, also of those that were not asked.
    voters: usize,
    awaited: usize,
    granting: Vec<BrokerId>,
}

impl Ballot {
    /// Asks those voters that are `chosen`.
    pub(super) fn open(
        epoch: i32,
        end: Position,
        chosen: impl Fn(&KafkaVoter) -> bool,
        cx: &mut Context<'_>,
    ) -> Self {
        let mut awaited = 0;
        for voter in cx.voters().iter().filter(|voter| chosen(voter)) {
            cx.ask(Part::Main, Request::Vote { voter: voter.clone(), epoch, end });
            awaited += 1;
        }
        Self { epoch, end, voters: cx.voters().len(), awaited, granting: Vec::new() }
    }

    pub(super) fn count(&mut self, voter: BrokerId, vote: Result<Vote, Failure>) {
        self.awaited -= 1;
        match vote {
            Ok(vote) if vote.is_granted && vote.epoch == self.epoch => self.granting.push(voter),
            Ok(_) => {}
            Err(error) => tracing::info!(%error, "one of Kafka's voters has not voted"),
        }
    }

    /// The won claim, or the reason for the loss. `None` while further votes can matter.
    pub(super) fn result(&self, cx: &Context<'_>) -> Option<Result<Claim, String>> {
        let (votes, voters) = (self.granting.len(), self.voters);
        if 2 * votes > voters {
            return Some(Ok(Claim { epoch: self.epoch, node: cx.own.node }));
        }
        (self.awaited == 0)
            .then(|| Err(format!("only {votes} of Kafka's {voters} voters voted for YAKt")))
    }

    /// The seal of the `claim` that this ballot has won. It ends after every log that may be cut
    /// back.
    ///
    /// A first seal also outreaches the usual cuts, so a deaf voter seldom holds a seal. A deposed
    /// leader may have fenced a broker, which changes each partition.
    pub(super) fn seal(&self, claim: Claim, cx: &mut Context<'_>) -> Request {
        let succession = &cx.kafka.succession;
        let margin = match succession.tail {
            None => (MARGIN_MIN + cx.state.partition_count() as u64).min(MARGIN_MAX),
            Some(_) => 0,
        };
        let reach = (cx.news.reach.max(self.end.end) + margin).max(succession.reach);
        let fillers = (reach - self.end.end).min(SEAL_RECORDS_MAX);
        cx.news.note_win(claim.epoch);
        Request::Seal { claim, granting: self.granting.clone(), end: self.end, fillers }
    }
}
