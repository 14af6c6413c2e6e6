//! The usual mistakes in a service, in the terms of its author.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::cell::Cell;
use std::fmt::{self, Display};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

/// The start of the library's panic for a value that postcard cannot write.
const UNWRITABLE: &str = "cannot encode a ";

thread_local! {
    /// Whether this thread is within [`guarded`].
    static IS_GUARDED: Cell<bool> = const { Cell::new(false) };
    /// The message and the place of the panic that `guarded` is about to catch.
    static CAUGHT: Cell<String> = const { Cell::new(String::new()) };
}

pub(super) type Checked<T = ()> = Result<T, Mistake>;

/// A mistake, and the observation that shows it.
#[derive(Clone, Debug)]
pub(super) struct Mistake {
    pub(super) cause: Cause,
    pub(super) evidence: String,
}

/// A kind of mistake. Texts name a function of the service, or a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    HashOrder,
    Clock(&'static str),
    LostField,
    Panic(&'static str),
    MissingSince,
    Postcard,
    Json,
    Rule(&'static str),
    /// A rule of the option `restored`.
    Restore(&'static str),
    /// A rule of the option `eventually` that does not become true.
    Never(&'static str),
    /// A rule of the option `eventually` that the passing of time makes false.
    Late(&'static str),
    Invariant,
    StaysDue,
    LostEffect,
    ResultTwice,
    StaysPending,
}

impl Cause {
    pub(super) fn shown_by(self, evidence: impl Display) -> Mistake {
        Mistake { cause: self, evidence: evidence.to_string() }
    }

    /// Whether a node may panic at this mistake.
    pub(super) const fn is_fatal(self) -> bool {
        matches!(self, Self::Panic(_) | Self::Postcard)
    }

    fn remedy(self) -> &'static str {
        match self {
            Self::HashOrder => {
                "Use `BTreeMap` and `BTreeSet`, whose order is the same on all nodes. Random numbers and\n\
                 global variables have the same effect: put such values into the command."
            }
            Self::Clock(_) => {
                "Nodes run this code at different times. Use the argument `now` of `apply` in place of\n\
                 `SystemTime::now` or `Instant::now`, and `App::due` for things that expire."
            }
            Self::LostField => {
                "A restarted node begins with a snapshot. Remove `#[serde(skip)]` from the field, or\n\
                 compute the field again in `Snapshot::read`."
            }
            Self::Panic("`apply`") => {
                "This halts every node, also after a restart. Return the refusal in the output instead."
            }
            Self::MissingSince => {
                "Until its version is active, the new program must behave like the previous one. Raise\n\
                 `Machine::VERSION` to N, and mark new fields with `#[serde(default, with = \"Since::<N>\")]`.\n\
                 Append new commands, and name them in `version_of`. Turn new rules on in `upgrade_to`."
            }
            Self::Postcard => {
                "States, commands and outputs are stored with postcard. Remove the attributes `flatten`,\n\
                 `untagged`, `tag` and `skip_serializing_if`, and fields of the type `serde_json::Value`.\n\
                 Or keep them, and see `yakt::machine::SelfDescribing`."
            }
            Self::Json => {
                "Clients use JSON. It has no map keys but strings and numbers, no `Some(None)` or `Some(())`,\n\
                 no NaN, no integers beyond 64 bits, and no fixed order for a `HashSet`. Use another type."
            }
            Self::StaysDue => {
                "The leader proposes this command for ever. `apply` must remove the reason for it."
            }
            Self::LostEffect => {
                "This effect may never run. Remove an effect only with `finish` in its own result, or\n\
                 with `cancel`."
            }
            Self::ResultTwice => {
                "A result can come again, for example after a change of leaders. Use it only if\n\
                 `Outbox::finish` returns `Some`."
            }
            Self::StaysPending => "`apply` must call `Outbox::finish` for the command of `result`.",
            Self::Restore(_) => {
                "Clients may have seen the outputs of the lost commands. In `Machine::resume_after_loss`,\n\
                 skip ahead in each counter whose values must not be used twice."
            }
            Self::Never(_) => {
                "The faults have ended, and clients send nothing more. Check that `App::due` names the\n\
                 remaining work, and that `apply` completes it."
            }
            Self::Late(_) => {
                "`App::due` must return the earliest time at which the state needs a command. If the\n\
                 service may be late, add that delay to the times in the rule."
            }
            Self::Panic(_) | Self::Rule(_) | Self::Invariant => "",
        }
    }
}

impl Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rule = |text: &str| {
            format!("the rule `{}`", text.split_whitespace().collect::<Vec<_>>().join(" "))
        };
        match self {
            Self::HashOrder => f.write_str("the order of a `HashMap` or `HashSet`"),
            Self::Clock(function) => write!(f, "a clock in {function}"),
            Self::LostField => f.write_str("a field that a snapshot loses"),
            Self::Panic(function) => write!(f, "a panic in {function}"),
            Self::MissingSince => f.write_str("a missing `Since`, `version_of` or `upgrade_to`"),
            Self::Postcard => f.write_str("a serde attribute that postcard cannot read"),
            Self::Json => f.write_str("a value that does not survive JSON"),
            Self::Rule(text) => write!(f, "{} is broken", rule(text)),
            Self::Restore(text) => write!(f, "{} is broken by a restore", rule(text)),
            Self::Never(text) => write!(f, "{} never holds", rule(text)),
            Self::Late(text) => write!(f, "{} is broken as time passes", rule(text)),
            Self::Invariant => f.write_str("an invariant is broken"),
            Self::StaysDue => f.write_str("a command stays due"),
            Self::LostEffect => f.write_str("a lost effect"),
            Self::ResultTwice => f.write_str("a result that is applied twice"),
            Self::StaysPending => f.write_str("an effect stays pending after its result"),
        }
    }
}

impl Mistake {
    /// Ends the run with this mistake, where no violation can be returned.
    pub(super) fn raise<T>(self) -> T {
        panic!("{self}")
    }

    /// The message, which names the `command` that shows the mistake.
    ///
    /// Runs with one mistake must have one signature. That of a violation ends at its first colon,
    /// and that of a panic at the end of its first line.
    pub(super) fn at(&self, command: &str) -> String {
        let separator = if self.cause.is_fatal() { "\n  " } else { " " };
        self.to_string().replacen(
            &format!("{}:", self.cause),
            &format!("{}:{separator}at {command}", self.cause),
            1,
        )
    }
}

/// The first line contains no values, so that runs with one mistake have one signature.
impl Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", self.cause)?;
        self.evidence.lines().try_for_each(|line| write!(f, "\n  {line}"))?;
        self.cause.remedy().lines().try_for_each(|line| write!(f, "\n{line}"))
    }
}

/// Runs `work`, which calls `function` of the service. A panic becomes a mistake, and is not printed.
pub(super) fn guarded<T>(function: &'static str, work: impl FnOnce() -> T) -> Checked<T> {
    install_hook();
    let outer = IS_GUARDED.replace(true);
    // The service's code changes only copies of states, which the caller drops after a panic.
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    IS_GUARDED.set(outer);
    result.map_err(|_| match CAUGHT.take() {
        caught if caught.starts_with(UNWRITABLE) => {
            Cause::Postcard.shown_by(caught.lines().next().unwrap_or_default())
        }
        caught => Cause::Panic(function).shown_by(caught),
    })
}

fn install_hook() {
    static HOOK: Once = Once::new();
    static FIRST_PANIC: Once = Once::new();
    HOOK.call_once(|| {
        let outer = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !IS_GUARDED.get() {
                return outer(info);
            }
            FIRST_PANIC.call_once(|| {
                let backtrace = Backtrace::capture();
                if backtrace.status() == BacktraceStatus::Captured {
                    eprintln!("{info}\n{backtrace}");
                }
            });
            let message = info.payload_as_str().unwrap_or("(no message)");
            let place = info.location().map(|place| format!("\nat {place}"));
            CAUGHT.set(format!("{message}{}", place.unwrap_or_default()));
        }));
    });
}
