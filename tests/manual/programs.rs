//! All programs of the manual in one, so that they compile Raft's code together. The environment
//! variable `PROGRAM` selects one. A simulator's child processes inherit it.

mod ledger;
mod payment_program;
mod payment_service;
mod tally;

mod sums_library {
    include!(concat!(env!("OUT_DIR"), "/sums/src/lib.rs"));
}

use std::process::{ExitCode, Termination};

macro_rules! programs {
    ($($name:ident = $file:literal $(with $item:item)?,)*) => {
        $(mod $name {
            $($item)?
            include!(concat!(env!("OUT_DIR"), $file));

            pub(crate) fn start() -> std::process::ExitCode {
                crate::Termination::report(main())
            }
        })*

        fn main() -> ExitCode {
            match std::env::var("PROGRAM").as_deref() {
                $(Ok(stringify!($name)) => $name::start(),)*
                Ok("payments") => payment_program::start(),
                Ok("payment_server") => payment_program::own_server(),
                Ok("ledger") => ledger::start(),
                Ok("tally") => tally::plain(),
                Ok("extended") => tally::extended(),
                _ => Err::<(), _>(concat!("set PROGRAM to one of:", $(" ", stringify!($name)),*)).report(),
            }
        }
    };
}

programs! {
    counter = "/counter/src/switched.rs",
    app = "/locks/src/program.rs",
    example = "/example/src/program.rs" with mod locks {
        include!("../../examples/app/src/lib.rs");
    },
    client = "/locks/examples/client.rs",
    server = "/locks/examples/server.rs",
    alone = "/locks/examples/alone.rs",
    simulate = "/locks/examples/simulate.rs",
    sums = "/sums/src/main.rs" with use crate::sums_library as sums;,
    sums_server = "/sums/examples/server.rs" with use crate::sums_library as sums;,
}
