//! A service with its own name and commands, for the tests in `operations.rs`.

use std::collections::BTreeMap;
use std::error::Error;
use std::process::ExitCode;

use serde::{Deserialize, Serialize};
use yakt::machine::{Machine, Timestamp};
use yakt::{App, Program, Remote};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Tally(BTreeMap<String, i64>);

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Change {
    Add { name: String, amount: i64 },
    Clear,
}

impl Machine for Tally {
    type Command = Change;
    type Output = i64;

    fn apply(&mut self, _: Timestamp, change: &Change) -> i64 {
        let Change::Add { name, amount } = change else {
            self.0.clear();
            return 0;
        };
        let sum = self.0.entry(name.clone()).or_default();
        *sum = sum.saturating_add(*amount);
        *sum
    }
}

impl App for Tally {
    type Query = String;
    type Answer = Option<i64>;

    fn query(&self, name: &String) -> Option<i64> {
        self.0.get(name).copied()
    }
}

// The names of these commands and fields are also those of general commands and flags.
#[derive(clap::Subcommand)]
enum Own {
    /// Count a token
    Count {
        #[arg(long)]
        token: String,
    },
    /// Print the sum of an address
    Config { addr: String },
}

async fn own(command: Own, remote: Remote<Tally>) -> Result<(), Box<dyn Error>> {
    let sum = match command {
        Own::Count { token } => remote.propose(&Change::Add { name: token, amount: 1 }).await?,
        Own::Config { addr } => remote.query(&addr).await?.ok_or("it was never counted")?,
    };
    println!("{sum}");
    Ok(())
}

pub(crate) fn plain() -> ExitCode {
    yakt::main::<Tally>()
}

pub(crate) fn extended() -> ExitCode {
    Program::new().name("abacus").version("1.2.3").about("Sums by name").commands(own).run()
}
