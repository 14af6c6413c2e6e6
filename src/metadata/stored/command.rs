//! The bytes of a [`Submission`].
//!
//! A command is its number in one of two lists, and then its fields. The first list is that of
//! version 1, which had no labels and no authors.
//!
//! | submission | bytes |
//! |---|---|
//! | of the second list | `Label::Extension`, the command, its author if it has one |
//! | of the first list, trusted | the same, with the number 3 before the command |
//! | of the first list, with an author | the same, with the number 27 before the command |
//! | any other of the first list | only the command |
//!
//! The second list stores no trust, because none of its rules asks for it.

use bytes::Bytes;
use serde::{Serialize, Serializer};
use yakt_base::codec::{DecodeError, Parts};
use yakt_base::machine::command::{Label, Unfit, decode_with, encode_own};

use self::List::{First, Second};
use crate::{
    ClientResource, Command, KafkaClusterId, KafkaResource, ScramKeys, ScramMechanism, State,
    Submission,
};

/// In the second list: the form of `Found` in version 2, which is only read.
const ENABLE: u32 = 0;

/// In the second list: a trusted command of the first list follows. Version 2.
const TRUSTED: u32 = 3;

/// In the second list: another command of the first list follows. Version 3.
const PLAIN: u32 = 27;

/// The first version whose commands may have an author.
const AUTHORS_SINCE: u32 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum List {
    First,
    Second,
}

/// Writes the number and the fields of a command.
struct Numbered<'a>(&'a Command);

/// Each row has a command's list and number, its fields in their stored order, and the version that
/// introduced it. A new command or field does not compile before it is in a row.
macro_rules! numbers {
    ($($list:ident $number:literal $name:ident $(($($part:ident),*))? $({$($field:ident),*})?
        => $version:expr;)*) => {
        impl Command {
            /// The version of the machine that introduced this command.
            #[expect(unused_variables, reason = "few versions depend on a field")]
            pub fn version(&self) -> u32 {
                match self { $(Self::$name $(($($part),*))? $({$($field),*})? => $version,)* }
            }

            const fn list(&self) -> List {
                match self { $(Self::$name { .. } => $list,)* }
            }
        }

        impl Serialize for Numbered<'_> {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                match self.0 {
                    $(Command::$name $(($($part),*))? $({$($field),*})? => {
                        const NUMBER: u32 = $number;
                        (NUMBER, $($($part,)*)? $($($field,)*)?).serialize(to)
                    })*
                }
            }
        }

        fn read_fields(list: List, number: u32, parts: &mut Parts<'_>) -> Decoded<Command> {
            match (list, number) {
                $(($list, $number) => {
                    $($(let $part = parts.take()?;)*)?
                    $($(let $field = parts.take()?;)*)?
                    Ok(Command::$name $(($($part),*))? $({$($field),*})?)
                })*
                _ => Err(DecodeError::corrupt(format!("no command has the number {number}"))),
            }
        }
    };
}

numbers! {
    First 0 RegisterBroker(it) => 1;
    First 1 UpdateBroker(it) => 1;
    First 2 UnregisterBroker(it) => 1;
    First 3 CreateTopic(it) => 1;
    First 4 CreatePartition(it) => 1;
    First 5 RegisterProducer(it) => 1;
    First 6 FenceBroker(it) => 1;
    First 7 UnfenceBroker(it) => 1;
    First 8 BeginShutdown(it) => 1;
    First 9 AlterPartition(it) => 1;
    First 10 ElectLeaders(it) => 1;
    First 11 ReassignPartition(it) => 1;
    First 12 CreatePartitions(it) => 1;
    First 13 DeleteTopic(it) => 1;
    First 14 AlterConfigs(it) => 1;
    First 15 AllocateProducerIds(it) => 1;
    First 16 UpdateFeature(it) => 1;
    Second 1 Announce(it) => 2;
    Second 2 Retire(it) => 2;
    Second 4 FailDirectories { broker, directories } => 2;
    Second 5 AssignDirectories { broker, replicas } => 2;
    Second 6 AlterKafkaConfigs { resource, changes, is_whole } => version_of_resource(resource);
    Second 7 UpdateFeatures(it) => 2;
    Second 8 ReassignEqually(it) => 2;
    Second 9 AlterAcls { acls, exist } => 2;
    Second 10 AlterScram { user, changes } => version_of_credentials(changes);
    Second 11 AlterQuotas { entity, changes } => 2;
    Second 12 Found { cluster_id, level, only_if_unused } => 3;
    Second 13 Register { broker, previous_epoch } => 3;
    Second 14 Cordon { broker, directories } => 3;
    Second 15 ForwardConfigs { resource, changes, is_whole } => version_of_resource(resource).max(3);
    Second 16 RegisterController(it) => 3;
    Second 17 UnregisterController(it) => 3;
    Second 18 CreateToken(it) => 3;
    Second 19 AlterToken { id, caller, now_ms, change } => 3;
    Second 20 SweepTokens { now_ms } => 3;
    Second 21 Idle => 3;
    Second 22 RaiseEpoch => 3;
    Second 23 NoteSnapshot(it) => 3;
    Second 24 NoteSilences(it) => 3;
    Second 25 Switch { turn, step } => step.version();
    Second 26 NoteSettings(it) => 3;
    Second 28 AlterGuardRails(it) => 3;
    Second 29 Job(it) => it.version();
    Second 30 Repair(it) => 3;
    Second 31 InstallLeaders(it) => 4;
    Second 32 NoteDivergence(broker, fetch) => 4;
    Second 33 NoteUnreached(it) => 4;
    Second 34 NoteBroker(broker, finding) => 5;
    Second 35 TurnOnEligible => 5;
    Second 36 SetElectionRule(it) => 5;
    Second 37 DismissBroker(it) => 5;
}

type Decoded<T> = Result<T, DecodeError>;

/// Names every variant, so that a new one does not compile before it has its version.
const fn version_of_resource(resource: &KafkaResource) -> u32 {
    match resource {
        KafkaResource::Cluster(_)
        | KafkaResource::Client(ClientResource::Group(_) | ClientResource::Metrics(_)) => 2,
    }
}

/// Like [`version_of_resource`].
fn version_of_credentials(changes: &[(ScramMechanism, Option<ScramKeys>)]) -> u32 {
    let versions = changes.iter().map(|(mechanism, _)| match mechanism {
        ScramMechanism::Sha256 | ScramMechanism::Sha512 => 2,
    });
    versions.fold(2, u32::max)
}

/// Writes a value without the tag of an `Option`, or nothing.
struct IfAny<T>(Option<T>);

impl<T: Serialize> Serialize for IfAny<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            Some(value) => value.serialize(to),
            None => to.serialize_unit(),
        }
    }
}

/// Encodes `submission` for a cluster whose machine has the version `active`.
pub(crate) fn encode(submission: &Submission, active: u32) -> Result<Bytes, Unfit> {
    let Submission { command, is_trusted, author } = submission;
    let (label, prefix, oldest): (fn(u32) -> Label, _, _) = match command.list() {
        First if *is_trusted => (Label::Extension, Some(TRUSTED), 2),
        First if author.is_some() => (Label::Extension, Some(PLAIN), 3),
        First => (Label::Machine, None, 1),
        Second => (Label::Extension, None, 2),
    };
    let oldest = if author.is_some() { AUTHORS_SINCE } else { oldest };
    let value = (IfAny(prefix), Numbered(command), IfAny(author.as_ref()));
    encode_own(&value, label, command.version().max(oldest), active)
}

pub(crate) fn decode(bytes: &[u8]) -> Decoded<Submission> {
    let list = if let Some(Label::Extension(_)) = Label::of(bytes) { Second } else { First };
    decode_with::<State, _>(bytes, |parts| {
        let number = parts.take()?;
        let command = match (list, number) {
            (Second, TRUSTED | PLAIN) => read_fields(First, parts.take()?, parts)?,
            (Second, ENABLE) => {
                let (cluster_id, only_if_unused): (KafkaClusterId, _) = parts.take()?;
                Command::Found { cluster_id: cluster_id.to_string(), level: None, only_if_unused }
            }
            _ => read_fields(list, number, parts)?,
        };
        let author = (list == Second && !parts.is_empty()).then(|| parts.take()).transpose()?;
        Ok(Submission { command, is_trusted: (list, number) == (Second, TRUSTED), author })
    })
}
