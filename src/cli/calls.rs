//! `propose`, `query` and `events`: the calls of an [`App`], with JSON.

use std::io::Read;
use std::pin::pin;

use serde::de::DeserializeOwned;
use serde_json::Value;
use yakt_base::machine::IdempotencyKey;
use yakt_base::program_name::PROGRAM;
use yakt_base::quote::quoted;
use yakt_cluster::app::{App, EventPosition, Events};
use yakt_cluster::env::{TokioEnv, rt, text_file};
use yakt_cluster::http::body::json_in;
use yakt_cluster::http::fields::Reading;
use yakt_cluster::remote::{ClientError, Remote};

use super::signals::asked_to_stop;
use super::{Failure, print, remote};
use crate::config::ConfigError;

/// Largest input that is read. It is far above the largest request that a node accepts.
const INPUT_BYTES_MAX: u64 = 64 << 20;

const NO_EVENTS: &str = "the node has no route /events; its program must use `yakt::program!`";

#[derive(clap::Subcommand)]
pub(super) enum Command {
    /// Send a command, and print its output as JSON.
    ///
    /// The command takes effect at most once, also if it is sent to several nodes. The exit code is
    /// 0 if it was applied, whatever its output says.
    Propose {
        /// The command, or - for standard input. A string needs no quotes
        #[arg(allow_negative_numbers = true)]
        json: String,
        /// An idempotency key. A repetition with this key only prints the first output [default:
        /// random]
        #[arg(long, value_parser = key)]
        key: Option<String>,
        #[command(flatten)]
        remote: remote::Flags,
    },
    /// Send a query, and print its answer as JSON
    Query {
        /// The query, or - for standard input. A string needs no quotes [default: null]
        #[arg(allow_negative_numbers = true)]
        json: Option<String>,
        /// Print another line whenever the answer changes, until Ctrl-C
        #[arg(long)]
        follow: bool,
        /// Read the node's own copy, which works without a leader, but may be out of date
        #[arg(long)]
        stale: bool,
        #[command(flatten)]
        remote: remote::Flags,
    },
}

#[derive(clap::Subcommand)]
pub(super) enum EventCommand {
    /// Print each event as a line of JSON, with its position, until Ctrl-C
    Events {
        /// Begin after this position, or with the first event for 0-0 [default: now]
        #[arg(long, value_name = "POSITION")]
        after: Option<EventPosition>,
    },
}

fn key(text: &str) -> Result<String, Failure> {
    IdempotencyKey::new(text, 0)?;
    if !text.is_ascii() {
        return Err("an idempotency key must consist of ASCII characters".into());
    }
    Ok(text.to_owned())
}

/// A client that also finds the members that `flags` do not name.
pub(super) async fn open<A: App>(flags: &remote::Flags) -> Result<Remote<A>, Failure> {
    let endpoints = flags.open()?.verified().await?;
    Ok(Remote::new(endpoints.addrs).with_credentials(endpoints.credentials))
}

pub(super) async fn run<A: App>(command: Command) -> Result<(), Failure> {
    match command {
        Command::Propose { json, key, remote } => {
            let command = read("command", json)?;
            propose(&open::<A>(&remote).await?, &command, key).await
        }
        Command::Query { json, follow: follows, stale, remote } => {
            let missing = |_| usage("give a query as JSON, or - for standard input".to_owned());
            let query = match json {
                Some(json) => read("query", json)?,
                None => serde_json::from_str("null").map_err(missing)?,
            };
            let remote = open::<A>(&remote).await?;
            let remote = if stale { remote.with_stale_reads() } else { remote };
            if !follows {
                let answer = remote.query(&query).await.map_err(explain)?;
                return print::result(serde_json::to_string(&answer)?);
            }
            tokio::select! {
                followed = follow(&remote, &query) => followed,
                stopped = asked_to_stop() => Ok(stopped?),
            }
        }
    }
}

async fn propose<A: App>(
    remote: &Remote<A>,
    command: &A::Command,
    key: Option<String>,
) -> Result<(), Failure> {
    let key = key.unwrap_or_else(|| rt::random_uuid::<TokioEnv>().to_string());
    match remote.propose_with_key(command, &key).await {
        Ok(output) => print::result(serde_json::to_string(&output)?),
        Err(error @ ClientError::Unknown(_)) => {
            let key = print::word(&key);
            Err(format!("{error}\nRepeat it with --key={key}, so that it is applied once.").into())
        }
        Err(error) => Err(explain(error)),
    }
}

async fn follow<A: App>(remote: &Remote<A>, query: &A::Query) -> Result<(), Failure> {
    let mut answers = remote.clone().with_probes().follow(query);
    loop {
        let answer = answers.next().await.map_err(explain)?;
        if print::streamed(serde_json::to_string(&answer)?)?.is_break() {
            return Ok(());
        }
    }
}

pub(super) async fn events<A: Events>(
    EventCommand::Events { after }: EventCommand,
    remote: Remote<A>,
) -> Result<(), Failure> {
    let (mut events, mut stop) = (remote.with_probes().events(after), pin!(asked_to_stop()));
    loop {
        let (position, event) = tokio::select! {
            next = events.next() => next.map_err(|error| match error.code() {
                Some("unknown_endpoint") => NO_EVENTS.into(),
                _ => Failure::from(error),
            })?,
            stopped = &mut stop => return Ok(stopped?),
        };
        let event = serde_json::to_string(&event)?;
        if print::streamed(format!(r#"{{"position":"{position}","event":{event}}}"#))?.is_break() {
            return Ok(());
        }
    }
}

/// Names the likely cause if a node does not know the call. All services have the same default port.
fn explain(error: ClientError) -> Failure {
    if error.code() == Some("unknown_endpoint") {
        return format!("this cluster runs another service than {PROGRAM}; check --addr").into();
    }
    error.into()
}

fn usage(text: String) -> Failure {
    ConfigError::Usage(text).into()
}

/// Reads the command or the query in `argument`. `what` names it in messages.
fn read<T: DeserializeOwned>(what: &str, argument: String) -> Result<T, Failure> {
    let text = if argument == "-" { standard_input()? } else { argument };
    let mut reading = Reading::default();
    let value =
        parse(&text, &mut reading).map_err(|why| usage(format!("invalid {what}: {why}")))?;
    for name in reading.ignored() {
        print::notice(format_args!("warning: the unknown field {} is ignored\n", quoted(name)));
    }
    Ok(value)
}

fn standard_input() -> Result<String, Failure> {
    let mut bytes = Vec::new();
    let read = std::io::stdin().take(INPUT_BYTES_MAX + 1).read_to_end(&mut bytes);
    read.map_err(|error| format!("cannot read standard input: {error}"))?;
    let wrong = |why: &str| usage(format!("standard input {why}"));
    if bytes.len() as u64 > INPUT_BYTES_MAX {
        return Err(wrong("has more than 64 MiB"));
    }
    let text = text_file::decode(&bytes).ok_or_else(|| wrong("is not UTF-8 or UTF-16"))?;
    let text = text.trim();
    if text.is_empty() { Err(wrong("is empty")) } else { Ok(text.to_owned()) }
}

/// Reads `text` as a node reads a body. A bare word is a string, unless `T` takes it as JSON.
fn parse<T: DeserializeOwned>(text: &str, reading: &mut Reading) -> Result<T, String> {
    let value = if text.trim_start().starts_with(['{', '[', '"']) {
        json_in(text.as_bytes()).map_err(|problem| {
            // A shell removes the double quotes of JSON that is not quoted as a whole.
            let hint = if text.contains('"') { "" } else { "; put JSON in 'single quotes'" };
            format!("{}{hint}", problem.detail().trim_start_matches("the body is "))
        })?
    } else if let Ok(scalar) = serde_json::from_str(text) {
        return Ok(scalar);
    } else if text.contains('\n') {
        return Err("expected one value, but got several lines".to_owned());
    } else {
        Value::from(text)
    };
    reading.read(&value).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, serde::Deserialize)]
    enum Change {
        Clear,
        Add { amount: i32 },
    }

    fn parsed<T: DeserializeOwned>(text: &str) -> Result<T, String> {
        parse(text, &mut Reading::default())
    }

    #[test]
    fn a_bare_word_keeps_its_spelling() {
        for word in ["a", "a b", "007", "1.50", "1e3", "null", "true", "", "ä"] {
            assert_eq!(parsed::<String>(word).unwrap(), word);
        }
        assert_eq!(parsed::<String>(r#""a""#).unwrap(), "a");
        assert_eq!(parsed("Clear"), Ok(Change::Clear));
        assert_eq!(parsed("-7"), Ok(-7));
        assert_eq!(parsed("null"), Ok(None::<String>));
    }

    #[test]
    fn wrong_input_is_refused_with_its_cause() {
        for (text, cause) in [
            ("Claer", "Clear"),
            ("Clear\nClear", "several lines"),
            ("{Add:{amount:1}}", "single quotes"),
            (r#"{"Add":{"amount":"x"}}"#, "amount"),
            (r#"{"Add":{"amount":1,"amount":2}}"#, "twice"),
            (r#""Clear" "Clear""#, "trailing"),
        ] {
            let error = parsed::<Change>(text).unwrap_err();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }
}
