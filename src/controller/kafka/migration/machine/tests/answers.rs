//! Describes the requests of the machine, and answers them.

use yakt_metadata::{BrokerId, Command, Fact, KafkaVoter, Position, Switch};

use super::world::{Server, World, controller, log, name, names, records, transfer};
use crate::kafka::migration::machine::{
    Answer, CaughtUp, Drained, Failure, Halt, Reading, Request, Survey, Vote,
};
use crate::kafka::number::{checked, int, long};
use crate::kafka::protocol::quorum::{FetchedPartition, Leader, Quorum};

const INJECTED: &str = "an injected failure";

/// The effect of a script's command on some requests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Hang,
    Fail,
    Unfit,
}

pub(super) fn request_text(request: &Request) -> String {
    let of = |voter: &KafkaVoter| name(int(voter.id));
    match request {
        Request::Store(step) => format!("store {}", step_text(step)),
        Request::Seal { claim, granting, end, fillers } => format!(
            "seal epoch {} after {} with {fillers} fillers, elected by {}",
            claim.epoch,
            log(*end),
            names(granting.iter().copied())
        ),
        Request::Follow => "follow Kafka".to_owned(),
        Request::CatchUp => "catch up".to_owned(),
        Request::Drain => "drain".to_owned(),
        Request::Vote { voter, epoch, end } => {
            format!("vote {} in epoch {epoch} for {}", of(voter), log(*end))
        }
        Request::AskLeader(voter) => format!("ask {}", of(voter)),
        Request::Announce { voter, epoch } => format!("announce {} epoch {epoch}", of(voter)),
        Request::Probe { voter, epoch } => format!("probe {} in epoch {epoch}", of(voter)),
        Request::Survey => "survey".to_owned(),
        Request::Describe { id, addr } => format!("describe {} at {addr}", name(*id)),
        Request::Compare { id, epoch, seal, .. } => {
            format!("compare {} in epoch {epoch} with {}", name(*id), log(*seal))
        }
        Request::FindStray { replicas, urgent, .. } => format!(
            "find strays among {}, urgently {}",
            names(replicas.iter().copied()),
            names(urgent.iter().copied())
        ),
        Request::MeasureSilences => "measure silences".to_owned(),
        Request::CheckRetreat => "check retreat".to_owned(),
    }
}

fn step_text(step: &Switch) -> String {
    let all = |voters: &[KafkaVoter]| names(voters.iter().map(|voter| voter.id));
    match step {
        Switch::Prove(ids) => format!("Prove {}", names(ids.iter().copied())),
        Switch::Reseal { fillers, .. } => format!("Reseal with {fillers} fillers"),
        Switch::Retreat { voters, node } => format!("Retreat to {} by node {node}", all(voters)),
        Switch::Reclaim(claim) => format!("Reclaim epoch {} by node {}", claim.epoch, claim.node),
        Switch::Release { setback: None } => "Release".to_owned(),
        Switch::Release { setback: Some(setback) } => format!("Release \"{setback}\""),
        Switch::Meet { voters, .. } => {
            let is_foreign = voters.iter().any(|voter| voter.directory == KafkaVoter::FOREIGN);
            format!(
                "Meet {} with a {} disk",
                all(voters),
                if is_foreign { "foreign" } else { "new" }
            )
        }
        other => format!("{other:?}"),
    }
}

pub(super) fn answer_text(answer: &Answer) -> String {
    fn text<T, E: ToString>(result: &Result<T, E>, show: impl Fn(&T) -> String) -> String {
        result.as_ref().map_or_else(ToString::to_string, show)
    }
    let led = |leader: &Leader| format!("{} in epoch {}", name(leader.id), leader.epoch);
    match answer {
        Answer::Done(result) => text(result, |()| "done".to_owned()),
        Answer::CaughtUp(result) => text(result, |CaughtUp { leader, .. }| {
            format!("with {} in epoch {}", name(int(leader.0)), leader.1)
        }),
        Answer::Drained(Drained { result, end, changes_voters }) => text(result, |()| {
            format!("up to {}{}", log(*end), if *changes_voters { ", other voters" } else { "" })
        }),
        Answer::Voted(_, result) => {
            text(result, |vote| if vote.is_granted { "granted" } else { "refused" }.to_owned())
        }
        Answer::Named(result) => text(result, |leader| format!("follows {}", led(leader))),
        Answer::Probed(_, reading) => format!("{reading:?}"),
        Answer::Surveyed(Survey { answers, epoch, leader, .. }) => {
            let leader = leader
                .as_ref()
                .map_or("no leader".to_owned(), |(named, _)| format!("led by {}", led(named)));
            format!("{answers} answered, highest epoch {epoch}, {leader}")
        }
        Answer::Described(result) => {
            text(result, |(quorum, _)| format!("high watermark {}", quorum.high_watermark))
        }
        Answer::Compared(result) => text(result, |partition| {
            match (partition.snapshot.end_offset, partition.diverging.epoch) {
                (..0, ..0) => "continues".to_owned(),
                (..0, _) => "diverges".to_owned(),
                (end, _) => format!("a snapshot up to {end}"),
            }
        }),
        Answer::Stray(stray) => names(*stray),
        Answer::Silences(silences) => if silences.is_some() { "done" } else { "none" }.to_owned(),
        Answer::RetreatChecked(result) => text(result, |_| "no obstacle".to_owned()),
    }
}

impl World {
    /// Carries out a `request` of this `turn`.
    pub(super) fn answer(&mut self, request: Request, turn: u64, fault: Option<Fault>) -> Answer {
        let halt = match fault {
            Some(Fault::Unfit) => Err(Halt::Unfit(INJECTED.to_owned())),
            Some(_) => Err(Halt::Passing(INJECTED.to_owned())),
            None => Ok(()),
        };
        let own = int(controller(self.node).id);
        match request {
            Request::Store(step) => Answer::Done(halt.and_then(|()| self.store(turn, step))),
            Request::Seal { claim, end, fillers, .. } => {
                let from = self.state.sealed_position();
                let mut all = records(Vec::new(), from.end, end);
                // The other records are a leader change, the version, the voters and the cover.
                all.extend(records(
                    Vec::new(),
                    0,
                    Position { epoch: claim.epoch, end: fillers + 4 },
                ));
                let step = Switch::Seal { from, claim, transfer: transfer(&all) };
                Answer::Done(halt.and_then(|()| self.store(turn, step)))
            }
            Request::Follow => Answer::Done(halt.and(Err(leaderless()))),
            Request::CatchUp => Answer::CaughtUp(halt.and_then(|()| self.catch_up())),
            Request::Drain => Answer::Drained(self.drain(halt)),
            Request::Vote { voter, epoch, end } => {
                let server = self.call(int(voter.id), fault);
                Answer::Voted(voter.id, server.map(|server| server.vote(own, epoch, end)))
            }
            Request::AskLeader(voter) => {
                Answer::Named(self.call(int(voter.id), fault).map(|server| server.leader.clone()))
            }
            Request::Announce { voter, epoch } => {
                Answer::Named(self.call(int(voter.id), fault).map(|server| server.obey(own, epoch)))
            }
            Request::Probe { voter, epoch } => {
                let server = self.call(int(voter.id), fault);
                let reading = server.map_or(Reading::Unknown, |server| server.probe(own, epoch));
                Answer::Probed(voter.id, reading)
            }
            Request::Survey => Answer::Surveyed(self.survey(fault)),
            Request::Describe { id, .. } => Answer::Described(self.describe(id, fault)),
            Request::Compare { id, seal, .. } => {
                Answer::Compared(self.call(id, fault).map(|server| server.compare(seal)))
            }
            Request::FindStray { replicas, .. } => {
                Answer::Stray(self.stray.take_if(|stray| replicas.contains(stray)))
            }
            Request::MeasureSilences => {
                let silence = self.now.saturating_sub(self.taken_at);
                let silences = self.state.absent_brokers().map(|broker| (broker, silence));
                Answer::Silences(halt.ok().map(|()| silences.collect()))
            }
            Request::CheckRetreat => {
                let voters = self.voters();
                let calls =
                    voters.iter().try_for_each(|voter| self.call(int(voter.id), fault).map(drop));
                Answer::RetreatChecked(calls.map(|()| voters).map_err(|error| error.to_string()))
            }
        }
    }

    fn store(&mut self, turn: u64, step: Switch) -> Result<(), Halt> {
        if step == Switch::Lead {
            self.taken_at = self.now;
        }
        Ok(self.apply(Command::Switch { turn, step })?)
    }

    fn call(&mut self, id: i32, fault: Option<Fault>) -> Result<&mut Server, Failure> {
        let server = checked(id).and_then(|id: BrokerId| self.servers.get_mut(&id));
        match server.filter(|server| !server.is_stopped) {
            None => Err(Failure::Silent(format!("{} is silent", name(id)))),
            Some(_) if fault.is_some() => Err(Failure::Refused(INJECTED.to_owned())),
            Some(server) => Ok(server),
        }
    }

    fn catch_up(&mut self) -> Result<CaughtUp, Halt> {
        let leader = self.kafka_leader().ok_or_else(leaderless)?;
        let voters = self.voters();
        let change = self.next_voters.take().map(Fact::Voters);
        self.write(leader, change.is_some().into());
        self.inherit(change.into_iter().collect(), self.servers[&leader].log)?;
        self.source = Some(leader);
        let ids = voters.iter().map(|voter| voter.id);
        let connected = ids.filter(|id| !self.servers[id].is_stopped).collect();
        Ok(CaughtUp { leader: (leader, self.servers[&leader].leader.epoch), voters, connected })
    }

    /// A failure drops the records that are not stored, but still reports other voters.
    fn drain(&mut self, halt: Result<(), Halt>) -> Drained {
        let source = self.source.filter(|leader| self.leads(*leader));
        match halt.and(source.ok_or_else(leaderless)) {
            Ok(leader) => {
                let end = self.servers[&leader].log;
                self.write(leader, if self.is_busy { 5 } else { 0 });
                Drained { result: Ok(()), end, changes_voters: self.next_voters.is_some() }
            }
            Err(halt) => Drained {
                result: Err(halt),
                end: self.state.kafka_position(),
                changes_voters: self.next_voters.is_some(),
            },
        }
    }

    fn survey(&mut self, fault: Option<Fault>) -> Survey {
        let mut survey = Survey::default();
        for voter in self.voters() {
            match self.call(int(voter.id), fault).map(|server| server.leader.clone()) {
                Err(failure) => survey.error = Some(failure.to_string()),
                Ok(leader) => {
                    survey.answers += 1;
                    survey.epoch = survey.epoch.max(leader.epoch);
                    let best = survey.leader.as_ref().map_or(-1, |(best, _)| best.epoch);
                    if leader.id >= 0 && leader.epoch > best {
                        let addr = format!("{}:9093", name(leader.id).to_lowercase());
                        survey.leader = Some((leader, addr));
                    }
                }
            }
        }
        survey
    }

    fn describe(
        &mut self,
        id: i32,
        fault: Option<Fault>,
    ) -> Result<(Quorum, Vec<KafkaVoter>), Failure> {
        let server = self.call(id, fault)?;
        if server.leader.id != id {
            return Err(Failure::Refused(format!("{} does not lead", name(id))));
        }
        let high_watermark = if server.has_committed { long(server.log.end) } else { -1 };
        let leader_epoch = server.leader.epoch;
        let quorum = Quorum { leader_id: id, leader_epoch, high_watermark, ..Quorum::default() };
        let voters =
            if server.is_alone { vec![self.voter(checked(id).unwrap())] } else { self.voters() };
        Ok((quorum, voters))
    }
}

impl Server {
    fn vote(&mut self, candidate: i32, epoch: i32, end: Position) -> Vote {
        if epoch > self.leader.epoch {
            self.leader = Leader { id: -1, epoch };
        }
        if self.leader == (Leader { id: -1, epoch }) && self.vote.0 < epoch && end >= self.log {
            self.vote = (epoch, candidate);
        }
        Vote { is_granted: self.vote == (epoch, candidate), epoch: self.leader.epoch }
    }

    /// Hears that `id` leads in `epoch`. Returns the leader that it then follows.
    pub(super) fn obey(&mut self, id: i32, epoch: i32) -> Leader {
        if epoch > self.leader.epoch || self.leader == (Leader { id: -1, epoch }) {
            self.leader = Leader { id, epoch };
        }
        self.leader.clone()
    }

    fn probe(&mut self, id: i32, epoch: i32) -> Reading {
        if self.obey(id, epoch) != (Leader { id, epoch }) {
            Reading::Unknown
        } else if self.log.end > self.deaf_until {
            Reading::Read
        } else {
            Reading::Missed
        }
    }

    fn compare(&self, seal: Position) -> FetchedPartition {
        let mut answer =
            FetchedPartition { high_watermark: long(self.log.end), ..FetchedPartition::default() };
        if let Some(end) = self.snapshot_end {
            answer.snapshot.end_offset = long(end);
        } else if self.elected_with < seal {
            answer.diverging.epoch = self.elected_with.epoch;
        }
        answer
    }
}

fn leaderless() -> Halt {
    Halt::Passing("Kafka has no leader".to_owned())
}
