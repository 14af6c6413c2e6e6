//! Runs the commands of a script, and plays the driver of the machine.

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_metadata::{BrokerId, Command, Position, Switch};

use super::answers::{Fault, answer_text, request_text};
use super::world::{FIRST_BROKER, HEIR, Server, World, address, controller, id, log, name, names};
use crate::kafka::migration::machine::{
    Action, Admission, Answer, CopyNews, Duty, Event, Fetch, Part, RETRY_PAUSE, Request, TICK,
    TakeoverMachine, Time,
};
use crate::kafka::migration::{Fit, fit};
use crate::kafka::number::{int, long};
use crate::kafka::protocol::quorum::{FetchPartition, Leader};

pub(super) struct Runner {
    world: World,
    machine: TakeoverMachine,
    duty: Option<Duty>,
    idle_until: Time,
    /// The requests under way, with their texts.
    open: Vec<(String, Part, Request)>,
    /// The faults, by the first words of their requests.
    faults: BTreeMap<String, Fault>,
    polling: Vec<BrokerId>,
    /// No fetch goes beyond this offset.
    cap: u64,
    /// The transcript of the present command.
    pub(super) lines: Vec<String>,
    /// The first words of the lines that the transcript omits.
    hidden: Vec<String>,
    /// The last line of each kind. The first two words make the kind.
    last_lines: BTreeMap<String, String>,
    shown_time: Option<Time>,
}

impl Runner {
    pub(super) fn new(members: &[&str]) -> Self {
        Self {
            world: World::new(members),
            machine: TakeoverMachine::new(controller(1), address(1)),
            duty: None,
            idle_until: Time::ZERO,
            open: Vec::new(),
            faults: BTreeMap::new(),
            polling: Vec::new(),
            cap: u64::MAX,
            lines: Vec::new(),
            hidden: Vec::new(),
            last_lines: BTreeMap::new(),
            shown_time: None,
        }
    }

    pub(super) fn run(&mut self, words: &[&str]) {
        let ids = || words[1..].iter().copied().map(id);
        let voters = self.world.voters();
        match words {
            ["cluster", members @ ..] => *self = Self::new(members),
            ["wait", span] => self.wait(span),
            ["stand"] => self.operate(Switch::Stand),
            ["handback"] => self.operate(Switch::Yield { voters, node: self.world.node }),
            ["freeze"] => self.operate(Switch::Freeze(voters)),
            ["retire", ..] => self.operate(Switch::Forget(ids().collect())),
            ["restore"] => self.world.restore(),
            ["reelect"] => self.world.term += 1,
            ["heir"] => {
                self.world.apply(Command::Announce(controller(HEIR))).unwrap();
                self.begin_term(HEIR);
            }
            ["restart"] => self.begin_term(self.world.node),
            ["successor"] => self.begin_term(3 - self.world.node),
            [verb @ ("lapse" | "regain")] => self.world.lacks_majority = *verb == "lapse",
            ["fetch", ..] => ids().for_each(|reader| self.fetch(reader, Self::say)),
            ["download", reader] => self.machine.note_download(int(id(reader))),
            ["poll", ..] => self.polling = ids().collect(),
            ["heartbeat", ..] => ids().for_each(|sender| self.heartbeat(sender)),
            ["stray", server] => self.world.stray = Some(id(server)),
            ["stop" | "start" | "format" | "wipe" | "candidate" | "compact", ..] => {
                ids().for_each(|id| alter(self.world.server(id), int(id), words[0]));
            }
            ["deafen", server, end] => {
                self.world.server(id(server)).deaf_until = end.parse().unwrap();
            }
            ["elect", _, ..] => self.world.elect(&ids().collect::<Vec<_>>()),
            ["commit", leader] => self.world.write(id(leader), 0),
            ["write", leader, count] => self.world.write(id(leader), count.parse().unwrap()),
            ["busy"] => self.world.is_busy = true,
            ["voters", _, ..] => {
                self.world.next_voters = Some(ids().map(|id| self.world.voter(id)).collect());
            }
            ["hang", start @ ..] => _ = self.faults.insert(start.join(" "), Fault::Hang),
            ["fail", start @ ..] => _ = self.faults.insert(start.join(" "), Fault::Fail),
            ["unfit", start @ ..] => _ = self.faults.insert(start.join(" "), Fault::Unfit),
            ["resume"] => self.faults.clear(),
            ["resume", start @ ..] => _ = self.faults.remove(&start.join(" ")),
            ["cap", end] => self.cap = end.parse().unwrap(),
            ["status"] => self.status(),
            ["hide", starts @ ..] => self.hidden = starts.iter().copied().map(Into::into).collect(),
            ["quietly", command @ ..] => {
                self.run(command);
                self.lines.clear();
                self.shown_time = None;
            }
            _ => panic!("unknown command {words:?}"),
        }
        self.settle();
    }

    fn wait(&mut self, span: &str) {
        let span = match span.strip_suffix("ms") {
            Some(millis) => Duration::from_millis(millis.parse().unwrap()),
            None => Duration::from_secs(span.trim_end_matches('s').parse().unwrap()),
        };
        let end = self.world.now + span;
        while self.world.now < end {
            self.world.now += TICK;
            if self.duty.is_some() {
                self.handle(Event::Tick);
            } else if self.world.now >= self.idle_until {
                self.begin_turn();
            }
            self.settle();
            if self.world.now.subsec_millis().is_multiple_of(100) {
                for reader in self.polling.clone() {
                    self.fetch(reader, Self::say_once);
                }
            }
        }
    }

    fn begin_term(&mut self, node: u64) {
        self.world.node = node;
        self.world.term += 1;
        self.world.term_start = self.world.now;
        self.world.heard.clear();
        self.world.servers.values_mut().for_each(|server| server.fetched = None);
        self.machine = TakeoverMachine::new(controller(node), address(node));
        self.begin_turn();
    }

    fn begin_turn(&mut self) {
        self.open.clear();
        self.idle_until = self.world.now + RETRY_PAUSE;
        self.duty = self.machine.begin_turn(Some(&self.world.facts()));
        if self.duty.is_some() {
            self.handle(Event::Tick);
        }
    }

    fn handle(&mut self, event: Event) {
        for action in self.machine.handle(event, &self.world.facts()) {
            match action {
                Action::Ask(part, request) => {
                    self.open.push((request_text(&request), part, request));
                }
                Action::Abandon | Action::Disconnect => self.open.clear(),
                Action::Warn(text) => self.say_once(format!("warn: {text}")),
                Action::EndTurn => self.begin_turn(),
            }
        }
    }

    /// Answers the open requests in the order of their texts, so that the transcript does not
    /// depend on the order of the machine's actions.
    fn settle(&mut self) {
        while let Some(duty) = self.duty {
            self.open.sort_by_cached_key(|(text, part, _)| format!("{text} {part:?}"));
            let next = self.open.iter().position(|(text, _, request)| !self.waits(text, request));
            let Some(next) = next else { break };
            let (text, part, request) = self.open.remove(next);
            let is_step = matches!(request, Request::Store(_) | Request::Seal { .. });
            let fault = self.fault(&text);
            let answer = self.world.answer(request, duty.turn, fault);
            let line = format!("{text}: {}", answer_text(&answer));
            let is_event = matches!(
                answer,
                Answer::CaughtUp(Ok(_))
                    | Answer::Drained(_)
                    | Answer::Voted(..)
                    | Answer::Probed(..)
            );
            if is_step || is_event {
                self.say(line);
            } else {
                self.say_once(line);
            }
            if matches!(answer, Answer::CaughtUp(Ok(_))) {
                self.machine.note_copy(CopyNews::Stored(Some(self.world.now)));
            }
            self.handle(Event::Answer(part, answer));
        }
        let waiting = self.open.iter().map(|(text, ..)| format!("{text}: under way"));
        for line in waiting.collect::<Vec<_>>() {
            self.say_once(line);
        }
    }

    fn fault(&self, text: &str) -> Option<Fault> {
        self.faults.iter().find(|(start, _)| text.starts_with(*start)).map(|(_, fault)| *fault)
    }

    fn waits(&self, text: &str, request: &Request) -> bool {
        match (self.fault(text), request) {
            (Some(fault), _) => fault == Fault::Hang,
            (None, Request::Follow) => self.world.kafka_leader().is_some(),
            (None, Request::Store(_) | Request::Seal { .. }) => self.world.lacks_majority,
            (None, _) => false,
        }
    }

    fn operate(&mut self, step: Switch) {
        if let Err(refusal) = self.world.step(step) {
            self.say(format!("refused: {refusal}"));
        }
    }

    fn heartbeat(&mut self, sender: BrokerId) {
        self.world.heard.insert(sender);
        self.machine.note_sealed(&self.world.state, int(sender));
        if self.world.state.is_absent(sender) {
            self.operate(Switch::Arrive(sender));
        }
    }

    /// A voter fetches only after it has heard of the node. A broker always finds the node.
    fn fetch(&mut self, reader: BrokerId, say: fn(&mut Self, String)) {
        let Some(epoch) = self.world.facts().served_epoch else { return };
        let own = int(controller(self.world.node).id);
        let server = self.world.server(reader);
        let knows_node = server.leader.id == own || int(reader) >= FIRST_BROKER;
        if server.is_stopped || !knows_node || server.obey(own, epoch).epoch != epoch {
            return;
        }
        let outcome = (0..4).find_map(|_| self.fetch_once(reader, epoch)).unwrap_or("diverges");
        let end = log(self.world.server(reader).log);
        say(self, format!("fetch {} at {end}: {outcome}", name(int(reader))));
    }

    /// Returns the reason why the log of `reader` stays as it is.
    fn fetch_once(&mut self, reader: BrokerId, epoch: i32) -> Option<&'static str> {
        let directory = self.world.voter(reader).directory;
        let World { now, state, servers, .. } = &mut self.world;
        let server = servers.get_mut(&reader).unwrap();
        let Position { epoch: last_epoch, end } = server.log;
        let asked = FetchPartition {
            offset: long(end),
            last_epoch,
            directory,
            ..FetchPartition::default()
        };
        let fit = fit(state, &asked);
        if fit == Fit::Continues {
            server.fetched = Some((*now, end));
        }
        let fetch = Fetch { state, epoch, reader: int(reader), asked: &asked, fit: &fit };
        let Admission::UpTo(limit) = self.machine.admit(&fetch, *now) else {
            return Some("refused");
        };
        let last = limit.unwrap_or(u64::MAX).min(state.sealed_position().end);
        server.log = match fit {
            Fit::Diverges(shared) => {
                server.deaf_until = server.deaf_until.max(end);
                Position { end: shared.end.min(end), ..shared }
            }
            Fit::Snapshot(_) if last < state.kafka_position().end => {
                self.machine.note_needs_seal(int(reader), *now);
                return Some("needs a seal");
            }
            Fit::Snapshot(_) => state.kafka_position(),
            _ if end >= last => {
                return Some(limit.map_or("has every record", |_| "held at the seal"));
            }
            _ if end >= self.cap => return Some("capped"),
            _ => {
                let last = last.min(self.cap);
                let kafka = state.kafka().unwrap();
                let epochs =
                    kafka.succession.tail.as_ref().map_or(&kafka.epochs, |tail| &tail.epochs);
                Position { epoch: epochs.at(last - 1).unwrap(), end: last }
            }
        };
        None
    }

    fn status(&mut self) {
        let observed = self.machine.observed(self.world.now);
        let phase = observed.phase.map_or("no work".to_owned(), |phase| format!("{phase:?}"));
        let running = names(observed.running);
        let unproven = names(observed.unproven.into_keys());
        let trouble = observed.trouble.map_or("", |_| ", in trouble");
        let stranded =
            observed.stranded.map(|why| format!(", stranded: {why}")).unwrap_or_default();
        self.say(format!(
            "{phase}, running {running}, awaiting a probe {unproven}{trouble}{stranded}"
        ));
    }

    fn say_once(&mut self, line: String) {
        if self.last_lines.get(&kind(&line)) != Some(&line) {
            self.say(line);
        }
    }

    fn say(&mut self, line: String) {
        let now = self.world.now;
        if !self.hidden.iter().any(|start| line.starts_with(start)) {
            let is_later = self.shown_time.replace(now) != Some(now);
            let time = if is_later { format!("{:.3}s", now.as_secs_f64()) } else { String::new() };
            self.lines.push(format!("{time:>7} {line}"));
        }
        self.last_lines.insert(kind(&line), line);
    }
}

/// The first two words of `line`, up to a colon.
fn kind(line: &str) -> String {
    line.split(':').take(1).flat_map(str::split_whitespace).take(2).collect()
}

/// Applies the command `verb` to the `server` with this `id`.
fn alter(server: &mut Server, id: i32, verb: &str) {
    match verb {
        "stop" => server.is_stopped = true,
        "start" => {
            server.is_stopped = false;
            server.deaf_until = 0;
        }
        "compact" => server.snapshot_end = Some(server.log.end),
        "candidate" => {
            server.leader = Leader { id: -1, epoch: server.leader.epoch + 1 };
            server.vote = (server.leader.epoch, id);
        }
        _ => *server = Server { disk: server.disk + 1, ..Server::default() },
    }
    if verb == "format" {
        server.leader = Leader { id, epoch: 1 };
        server.log = Position { epoch: 1, end: 3 };
        server.is_alone = true;
    }
}
