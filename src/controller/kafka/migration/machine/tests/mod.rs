//! Runs the scripts in `scripts/`, which are the tests and the worked examples of the machine.
//!
//! A line with `#` tells the story, a line with `> ` is a command, and the lines after a command
//! are its transcript. A line names the time if that has changed. A routine request, a poll or a
//! warning appears only if it differs from the last one of its kind. `UPDATE_SCRIPTS=1` rewrites
//! the transcripts.
//!
//! A script begins with YAKt as a shadow. Kafka has the voters A, B and C, whose ids are 1 to 3. A
//! leads in epoch 7. Every log is (7, 500): its last epoch is 7, and it ends at offset 500.
//!
//! | command | effect |
//! |---|---|
//! | `cluster A B C X` | begins again with these voters (A to E) and brokers (X is 6, Y is 7) |
//! | `wait 2s`, `wait 25ms` | lets time pass |
//! | `stand`, `handback`, `freeze` | stores a step of the operator |
//! | `retire A`, `restore` | retires a signpost; continues as after a restore from a backup |
//! | `reelect`, `heir` | begins a term with the same process; with a new node that has A's id |
//! | `restart`, `successor` | begins a term with a new process of this node, or of the other one |
//! | `lapse`, `regain` | takes the majority from the leading node, and returns it |
//! | `fetch A B` | lets these servers fetch until they get nothing more |
//! | `poll A B` | the same every 100 ms from now on, for these servers only |
//! | `download B` | lets B fetch one chunk of a snapshot |
//! | `cap 600` | lets no fetch go beyond this offset |
//! | `heartbeat X`, `stray X` | X sends a heartbeat; the next search for strays finds X |
//! | `stop C`, `start C` | stops a server; starts it again, which cures its deafness |
//! | `deafen C 21000` | makes a server miss each seal that ends at or before this offset |
//! | `format C`, `wipe C` | gives C a new disk with a quorum of its own, or with no log |
//! | `candidate C` | lets C stand for election |
//! | `elect B C`, `commit B` | B leads a new epoch, which C follows; its followers copy its log |
//! | `write A 5` | the leader A appends five records, and its followers copy its log |
//! | `compact A` | replaces the log of A by a snapshot |
//! | `busy` | lets Kafka's leader write five records after each drain |
//! | `voters A B C D` | lets Kafka's leader write a record with these voters |
//! | `hang probe C` | holds back the answers to the requests that begin with these words |
//! | `fail drain`, `unfit drain` | fails those requests; `unfit` means that no retry helps |
//! | `resume`, `resume drain` | ends every `hang`, `fail` and `unfit`; ends that of these words |
//! | `status` | shows the machine's observations |
//! | `hide ask announce` | omits the lines that begin with one of these words, from now on |
//! | `quietly COMMAND` | omits the transcript of one command |

use std::collections::BTreeSet;
use std::fs;

use self::runner::Runner;

mod answers;
mod runner;
mod world;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/kafka/migration/machine/tests/scripts");

/// The comments and the commands of `script`, with the transcript after each command.
fn transcript(script: &str) -> String {
    let mut runner = Runner::new(&["A", "B", "C"]);
    let mut lines = Vec::new();
    for line in script.lines() {
        if let Some(command) = line.strip_prefix("> ") {
            lines.push(line.to_owned());
            runner.run(&command.split_whitespace().collect::<Vec<_>>());
            lines.append(&mut runner.lines);
        } else if line.is_empty() || line.starts_with('#') {
            lines.push(line.to_owned());
        }
    }
    lines.join("\n") + "\n"
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the scripts are files")]
fn every_script_yields_its_transcript() {
    let files = fs::read_dir(SCRIPTS).unwrap();
    let paths: BTreeSet<_> = files.map(|file| file.unwrap().path()).collect();
    assert!(!paths.is_empty(), "{SCRIPTS} has no script");
    for path in paths {
        let script = fs::read_to_string(&path).unwrap();
        let actual = transcript(&script);
        if std::env::var_os("UPDATE_SCRIPTS").is_some() {
            fs::write(path, actual).unwrap();
        } else {
            let pairs = actual.lines().zip(script.lines());
            let line = 1 + pairs.take_while(|(got, expected)| got == expected).count();
            assert!(actual == script, "{}:{line} differs. It yields:\n{actual}", path.display());
        }
    }
}
