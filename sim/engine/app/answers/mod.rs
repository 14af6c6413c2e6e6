//! Judges the answers to clients against the replayed log.
//!
//! A command takes effect when the first node applies it. All times are virtual nanoseconds.
//!
//! - An acknowledged command took effect once, between its call and its answer, with that output.
//! - A refused command never took effect, and one with an unknown outcome at most once.
//! - A retry with a key has the output of the first attempt. The replay decides whether the cluster
//!   may have forgotten the key, after ten minutes or a restore.
//! - A command with a caller belongs to the calls of that caller, and so does its key.
//! - A request gets 403 exactly if its caller lacks the role that it needs.
//! - A query has the answer of a state between its call and its answer. A stale query may have that
//!   of any earlier state.
//! - Followed answers begin like a query, never go back, and differ from their predecessors.

use std::collections::BTreeMap;
use std::time::Duration;

use hyper::StatusCode;
use serde_json::Value;

use super::callers::ANONYMOUS;
use super::difference;
use super::program::{PROPOSE, Program};
use super::values::with_key;
use crate::check::exemptions::OLD_PROGRAM;
use crate::check::linear::brief;
use crate::record::Violation;
use crate::record::exchanges::{Effect, Exchange};

#[cfg(test)]
mod tests;

pub(super) const QUERY: &str = "/query";
pub(super) const STALE_QUERY: &str = "/query?consistency=stale";
/// Each answer to a follower is one exchange.
pub(super) const FOLLOW: &str = "/follow";

/// The address in the exchange for a call of `Remote`, which may ask several nodes.
const REMOTE: &str = "remote";

/// The status in the exchange for an answer that `Remote` cannot read.
pub(super) const UNREADABLE: StatusCode = StatusCode::NOT_ACCEPTABLE;

/// [`REMOTE`] for a caller with this name.
pub(super) fn remote_as(name: &str) -> String {
    if name == ANONYMOUS { REMOTE.to_owned() } else { format!("{REMOTE} as {name}") }
}

/// The states of a run, in the order in which they were in force.
pub(super) trait Timeline {
    /// The number of the state at this time.
    fn at(&self, nanos: u64) -> usize;

    /// The answers of the programs to `query`, in the state with this number.
    fn answers(&self, moment: usize, caller: &str, query: &Value) -> Vec<Value>;
}

/// A command of a client that has taken effect.
pub(super) struct Execution {
    pub(super) at: u64,
    pub(super) key: String,
    /// `None` unless the service reads callers, and that version was active.
    pub(super) caller: Option<String>,
    pub(super) command: Value,
    pub(super) output: Value,
}

#[derive(Clone)]
pub(super) struct Call<'a> {
    number: usize,
    client: &'a str,
    caller: &'a str,
    path: &'a str,
    /// `None` if `Remote` has chosen the key.
    key: Option<&'a str>,
    body: Value,
    begun: u64,
    ended: u64,
    result: Told,
}

#[derive(Clone, PartialEq)]
enum Told {
    Answer(Value),
    KeyReused,
    Refused,
    Unknown,
}

impl Call<'_> {
    fn blame(&self, rule: &str, why: &str) -> Violation {
        let Self { client, path, body, .. } = self;
        let got = if let Told::Answer(it) = &self.result { brief(it) } else { "an error".into() };
        let (body, begun, ended) = (brief(body), seconds(self.begun), seconds(self.ended));
        let caller = if self.caller == ANONYMOUS { "" } else { &format!(" as {}", self.caller) };
        let request = format!("{body}{} to {path}{caller}", with_key(self.key));
        let what = format!("{client} sent {request} at {begun}, and got {got} at {ended}");
        Violation::blaming(rule, (self.number, format!("{what},\nbut {why}")))
    }

    /// Whether `execution` has the caller of this call, or none.
    fn may_own(&self, execution: &Execution) -> bool {
        execution.caller.as_ref().is_none_or(|caller| caller == self.caller)
    }

    /// The caller lacks the role. So the call must have no effect, even if its answer was lost.
    fn refuse(&mut self) -> Result<(), Violation> {
        if matches!(self.result, Told::Answer(_) | Told::KeyReused) {
            return Err(self.blame("roles", "its caller lacks the role that it needs"));
        }
        self.result = Told::Refused;
        Ok(())
    }

    fn got(&self, output: &Value) -> bool {
        matches!(&self.result, Told::Answer(answer) if answer == output)
    }
}

fn seconds(nanos: u64) -> String {
    format!("{:.3} s", Duration::from_nanos(nanos).as_secs_f64())
}

/// The calls of the service among `exchanges`. Some nodes may have had the `previous` program,
/// which does not know every request.
pub(super) fn calls<'a>(
    exchanges: &'a [Exchange],
    program: &Program,
    previous: Option<&Program>,
) -> Result<Vec<Call<'a>>, Violation> {
    let (mut calls, is_mixed) = (Vec::new(), previous.is_some());
    for (number, exchange) in exchanges.iter().enumerate() {
        let Exchange { client, request, begun, ended, .. } = exchange;
        let read = match request.path.as_str() {
            PROPOSE => program.read_output,
            QUERY | STALE_QUERY | FOLLOW => program.read_answer,
            _ => continue,
        };
        let mut call = Call {
            number,
            client,
            caller: exchange.addr.split_once(" as ").map_or(ANONYMOUS, |(_, name)| name),
            path: &request.path,
            key: request.key.as_deref(),
            body: request.body.clone().unwrap_or_default(),
            begun: *begun,
            ended: ended.unwrap_or(u64::MAX),
            result: Told::Unknown,
        };
        let allows = |program: &Program| program.allows(call.caller, call.path, &call.body);
        let is_allowed = allows(program);
        let is_disputed = OLD_PROGRAM.excuses(previous.is_some_and(|it| allows(it) != is_allowed));
        call.result = match exchange.effect() {
            Effect::None => Told::Refused,
            Effect::Unknown => Told::Unknown,
            Effect::Decided(answer) => match answer.status {
                StatusCode::OK if exchange.addr.starts_with(REMOTE) => {
                    Told::Answer(answer.body.clone())
                }
                StatusCode::OK if let Ok(body) = read(&answer.body) => Told::Answer(body),
                StatusCode::OK | UNREADABLE if OLD_PROGRAM.excuses(is_mixed) => Told::Unknown,
                StatusCode::BAD_REQUEST if OLD_PROGRAM.excuses(is_mixed) => Told::Refused,
                StatusCode::PAYLOAD_TOO_LARGE => Told::Refused,
                StatusCode::FORBIDDEN if !is_allowed || is_disputed => Told::Refused,
                // Only an admin may send that, and a strategy may generate it for any caller.
                StatusCode::FORBIDDEN
                    if answer.body["detail"]
                        .as_str()
                        .unwrap_or_default()
                        .ends_with("result of an effect") =>
                {
                    Told::Refused
                }
                _ if answer.body["code"] == "idempotency_key_reused" => Told::KeyReused,
                _ => {
                    let why = format!("the request is valid: {}", brief(&answer.body));
                    return Err(call.blame("refusals", &why));
                }
            },
        };
        if !is_allowed && !is_disputed {
            call.refuse()?;
        }
        calls.push(call);
    }
    Ok(calls)
}

/// Checks all calls of a run. Returns how many commands took effect with an unknown outcome.
pub(super) fn check(
    calls: &[Call<'_>],
    executions: &[Execution],
    timeline: &dyn Timeline,
) -> Result<usize, Violation> {
    let mut keys: BTreeMap<&str, (Vec<&Call<'_>>, Vec<&Execution>)> = BTreeMap::new();
    let (proposals, reads): (Vec<_>, Vec<_>) = calls.iter().partition(|call| call.path == PROPOSE);
    let (mut open, mut requests) = (Vec::new(), Vec::new());
    for call in proposals {
        call.key.map_or(&mut open, |key| &mut keys.entry(key).or_default().0).push(call);
    }
    for execution in executions {
        keys.entry(&execution.key).or_default().1.push(execution);
    }
    for (calls, executions) in keys.into_values() {
        if calls.is_empty() {
            requests.push(executions);
        } else {
            check_key(&calls, &executions)?;
        }
    }
    let unknown = pair(&open, &requests)?;
    check_reads(&reads, timeline)?;
    Ok(unknown)
}

/// Checks the calls and the executions with one key that clients have chosen.
fn check_key(calls: &[&Call<'_>], executions: &[&Execution]) -> Result<(), Violation> {
    for call in calls {
        let own: Vec<_> = executions.iter().filter(|it| call.may_own(it)).collect();
        let until = |nanos| own.partition_point(|it| it.at <= nanos);
        let mut known = own[until(call.begun).saturating_sub(1)..until(call.ended)].iter();
        let is_explained = match &call.result {
            Told::Answer(output) => known.any(|it| it.command == call.body && it.output == *output),
            Told::KeyReused => known.any(|it| it.command != call.body),
            Told::Refused | Told::Unknown => true,
        };
        if !is_explained {
            return Err(call.blame("keys", "the log has another result for its key"));
        }
    }
    let is_asked = |execution: &Execution| {
        let mut sent = calls.iter().filter(|call| call.result != Told::Refused);
        sent.any(|call| {
            call.body == execution.command && call.begun <= execution.at && call.may_own(execution)
        })
    };
    executions.iter().find(|it| !is_asked(it)).map_or(Ok(()), |it| Err(unasked(it)))
}

/// Pairs the calls whose keys only `Remote` knows with `requests`, the executions of each such key.
///
/// Every acknowledged call needs a request, and every request needs a call. If each of the two is
/// possible, one pairing achieves both (Mendelsohn and Dulmage, 1958).
fn pair(calls: &[&Call<'_>], requests: &[Vec<&Execution>]) -> Result<usize, Violation> {
    let fits = |call: &Call<'_>, executions: &[&Execution]| {
        call.begun <= executions[0].at
            && (call.result == Told::Unknown
                || executions.iter().any(|it| it.at <= call.ended && call.got(&it.output)))
            && call.body == executions[0].command
            && call.may_own(executions[0])
    };
    let mut answered = calls.to_vec();
    answered.retain(|call| matches!(call.result, Told::Answer(_) | Told::KeyReused));
    if let Some(call) =
        unpaired(answered.len(), requests.len(), &|call, it| fits(answered[call], &requests[it]))
    {
        return Err(answered[call].blame("commands", "the log has no such command and result then"));
    }
    match unpaired(requests.len(), calls.len(), &|it, call| fits(calls[call], &requests[it])) {
        Some(request) => Err(unasked(requests[request][0])),
        None => Ok(requests.len() - answered.len()),
    }
}

/// The first of `count` items that cannot have one of the `partners` for itself (Kuhn's algorithm).
fn unpaired(count: usize, partners: usize, fits: &dyn Fn(usize, usize) -> bool) -> Option<usize> {
    fn place(
        item: usize,
        choices: &[Vec<usize>],
        owners: &mut [Option<usize>],
        tried: &mut [bool],
    ) -> bool {
        for &partner in &choices[item] {
            let owner = owners[partner];
            if !std::mem::replace(&mut tried[partner], true)
                && owner.is_none_or(|owner| place(owner, choices, owners, tried))
            {
                owners[partner] = Some(item);
                return true;
            }
        }
        false
    }
    let choices: Vec<Vec<usize>> =
        (0..count).map(|item| (0..partners).filter(|it| fits(item, *it)).collect()).collect();
    let mut owners = vec![None; partners];
    (0..count).find(|item| !place(*item, &choices, &mut owners, &mut vec![false; partners]))
}

fn unasked(Execution { at, command, key, caller, .. }: &Execution) -> Violation {
    let caller = caller.as_ref().map(|name| format!(" from {name}")).unwrap_or_default();
    Violation::safety(format!(
        "unasked commands: {}{caller}{} took effect at {},\nbut it was never sent, was refused, or had taken \
         effect before",
        brief(command),
        with_key(Some(key)),
        seconds(*at)
    ))
}

fn check_reads(calls: &[&Call<'_>], timeline: &dyn Timeline) -> Result<(), Violation> {
    // The last answer of each follower, and the earliest state that explains it.
    let mut followers: BTreeMap<&str, (&Value, usize)> = BTreeMap::new();
    for call in calls {
        let Told::Answer(answer) = &call.result else { continue };
        let (begun, ended) = (timeline.at(call.begun), timeline.at(call.ended));
        let fits =
            |moment: &usize| timeline.answers(*moment, call.caller, &call.body).contains(answer);
        let (rule, span, found) = match (call.path, followers.get(call.client)) {
            (STALE_QUERY, _) => ("stale queries", "until then", (0..=ended).rfind(fits)),
            (FOLLOW, Some((last, _))) if *last == answer => {
                return Err(call.blame("followers", "its last answer was the same"));
            }
            (FOLLOW, Some(&(_, last))) => {
                ("followers", "since its last answer", (last..=ended).find(fits))
            }
            _ => ("queries", "in between", (begun..=ended).find(fits)),
        };
        let Some(found) = found else {
            let right = timeline.answers(ended, call.caller, &call.body).into_iter().next();
            let right = right.map(|it| it.to_string()).unwrap_or_default();
            let [right, got] = difference::of_texts(&right, &answer.to_string());
            let why = format!("no state {span} has {got}; the last one has {right}");
            return Err(call.blame(rule, &why));
        };
        if call.path == FOLLOW {
            followers.insert(call.client, (answer, found));
        }
    }
    Ok(())
}
