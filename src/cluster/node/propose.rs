//! A caller's command: its encoding, its earlier attempts, and its output. `writes` replicates it.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use yakt_base::caught::catch_bug;
use yakt_base::codec::DecodeError;
use yakt_base::machine::caller::Source;
use yakt_base::machine::command::{self, NoOutput, Unfit};
use yakt_base::machine::retries::EarlierAttempt;
use yakt_base::machine::{Applied, Floor, IdempotencyKey, Machine, Outcome, Timestamp, Version};

use super::attribution::source;
use super::error::ProposeError;
use super::machine_type::MachineType;
use super::member::Member;
use super::read::{Consistency, Reads};
use super::timing::{PROBE_LIMIT, RETRY_PAUSE};
use super::version_reports::VersionReports;
use super::writes::Writes;
use crate::env::{Env, rt};

/// Encodes a command for a version of the machine.
pub(super) type Encoder<'a> = &'a (dyn Fn(u32) -> Result<Bytes, Unfit> + Sync);

/// Encodes a command for the log of a cluster whose machine has the version `active`.
fn encode<E: Env>(
    machine: &dyn MachineType<E>,
    command: Encoder<'_>,
    active: u32,
) -> Result<Bytes, ProposeError> {
    let command = command(active).map_err(|unfit| match unfit {
        Unfit::TooNew(needed) => ProposeError::TooNew { needed, active },
        Unfit::Unreadable(reason) => ProposeError::Invalid(reason),
    })?;
    machine.check(&command).map_err(ProposeError::Invalid)?;
    Ok(command)
}

subject! {
    /// The steps of a proposal that come before and after its write.
    struct Proposals(member: Member, writes: Writes, reads: Reads, versions: VersionReports) {}
}

impl<E: Env> Proposals<E> {
    /// The machine's output for a command that it has `applied`.
    pub(super) fn output<M: Machine>(&self, applied: &Applied) -> Result<M::Output, ProposeError> {
        let bytes = match &applied.outcome {
            Outcome::Output(bytes) => bytes,
            Outcome::KeyReused => return Err(ProposeError::KeyReused),
            Outcome::Ticked => return Err(ProposeError::Unknown),
        };
        let reason = match NoOutput::of(bytes) {
            Some(NoOutput::Skipped) => {
                return Err(ProposeError::Invalid("an operator has skipped it".to_owned()));
            }
            Some(NoOutput::Unreadable(reason)) => reason,
            None => match catch_bug(|| command::decode::<M, _>(bytes)) {
                Ok(Ok(output)) => return Ok(output),
                Ok(Err(DecodeError::Corrupt { reason })) | Err(reason) => {
                    format!("another program has written it ({reason})")
                }
                // The leader runs a newer release, and this release cannot read its output.
                Ok(Err(error)) => {
                    tracing::error!(%error, "the output of a command cannot be decoded");
                    return Err(ProposeError::Unknown);
                }
            },
        };
        self.member.findings.note_incident("the output of an applied command was lost", &reason);
        Err(ProposeError::OutputLost(reason))
    }

    /// Encodes `command` in the form of the active version. Before it refuses a command as too new,
    /// it learns the version from the leader, because this node may lag behind.
    pub(super) async fn encode(
        &self,
        command: Encoder<'_>,
        deadline: rt::Instant<E>,
    ) -> Result<Bytes, ProposeError> {
        let member = &self.member;
        if let Some(floor) = member.missing_floor() {
            Box::pin(self.until_floor(floor, deadline)).await?;
        }
        match encode(&*member.setup.machine, command, member.active_version().machine) {
            Err(ProposeError::TooNew { .. }) => {}
            encoded => return encoded,
        }
        encode(&*member.setup.machine, command, self.reads.current_version(deadline).await?.machine)
    }

    /// Waits until the cluster has reached the floor.
    ///
    /// # Errors
    ///
    /// [`ProposeError::TooOld`] as soon as an older program is known to lead.
    async fn until_floor(
        &self,
        floor: Floor,
        deadline: rt::Instant<E>,
    ) -> Result<(), ProposeError> {
        while !self.reads.current_version(deadline).await?.includes(floor.version) {
            let left = deadline - rt::now::<E>().min(deadline);
            if rt::timeout::<E, _>(left, self.has_older_leader(floor)).await == Some(true)
                && let Some(problem) = self.member.floor_problem()
            {
                return Err(ProposeError::TooOld(problem));
            }
            if rt::now::<E>() + RETRY_PAUSE >= deadline {
                return Err(ProposeError::NoLeader);
            }
            rt::sleep::<E>(RETRY_PAUSE).await;
        }
        Ok(())
    }

    async fn has_older_leader(&self, floor: Floor) -> bool {
        let Some((id, peer)) = self.member.other_leader() else { return false };
        let channel = self.member.network.control(id, &peer);
        let versions = self.versions.probe(&peer, &channel, self.member.stretch(PROBE_LIMIT)).await;
        versions.is_ok_and(|versions| !versions.contains(floor.version))
    }

    /// Labels `command` with its source, if the active version of `M` has callers.
    pub(super) async fn attribute<M: Machine>(
        &self,
        command: Bytes,
        deadline: rt::Instant<E>,
    ) -> Result<Bytes, ProposeError> {
        match M::CALLER_SINCE.zip(source::<M>()) {
            Some((since, source)) => Box::pin(self.label(command, since, source, deadline)).await,
            None => Ok(command),
        }
    }

    async fn label(
        &self,
        command: Bytes,
        since: u32,
        source: Source,
        deadline: rt::Instant<E>,
    ) -> Result<Bytes, ProposeError> {
        let needed = Version::with_callers(since);
        let mut active = self.member.active_version();
        if !active.includes(needed) {
            active = self.reads.current_version(deadline).await?;
        }
        if active.includes(needed) {
            let labelled = source.label(&command);
            self.member.setup.machine.check(&labelled).map_err(ProposeError::Invalid)?;
            Ok(labelled)
        } else if active.machine >= since && source != Source::Service {
            Err(ProposeError::FormatTooOld { needed: needed.format, active: active.format })
        } else {
            Ok(command)
        }
    }

    /// Replicates an encoded command, unless `key` says that it is a retry and an earlier attempt
    /// was applied.
    pub(super) fn submit(
        &self,
        command: Bytes,
        mut key: Option<IdempotencyKey>,
        deadline: rt::Instant<E>,
    ) -> BoxFuture<'_, Result<Applied, ProposeError>> {
        Box::pin(async move {
            let age = key.as_mut().and_then(|key| key.retry_age.take());
            if let (Some(key), Some(age)) = (&key, age) {
                match Box::pin(self.earlier_attempt(&command, key, age, deadline)).await? {
                    EarlierAttempt::Answered(applied) => return Ok(applied),
                    EarlierAttempt::Forgotten => return Err(ProposeError::KeyForgotten),
                    EarlierAttempt::NotApplied => {}
                }
            }
            self.writes.attempt_until(Some(command), key, deadline).await
        })
    }

    /// The fate of the attempts of the last `age` to apply `command`, as the leader knows it.
    async fn earlier_attempt(
        &self,
        command: &[u8],
        key: &IdempotencyKey,
        age: Duration,
        deadline: rt::Instant<E>,
    ) -> Result<EarlierAttempt, ProposeError> {
        let begun = rt::now::<E>();
        let left = deadline - begun.min(deadline);
        let read =
            self.reads.read_at(Consistency::Linearizable, left, Timestamp::ZERO, &|_, _| true);
        let image =
            read.await.and_then(|it| self.member.shown(it)).map_err(|_| ProposeError::NoLeader)?;
        Ok(image.state().earlier_attempt(command, key, age + (rt::now::<E>() - begun)))
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};
    use yakt_base::machine::COMMAND_BYTES_MAX;
    use yakt_base::machine::command::encode_command;

    use super::*;
    use crate::fixture::Lines;

    fn encode<M: Machine>(command: &M::Command, active: u32) -> Result<Bytes, ProposeError> {
        let machine = crate::node::TypeOf::<M>::default();
        super::encode::<crate::env::TokioEnv>(
            &machine,
            &|active| encode_command::<M>(command, active),
            active,
        )
    }

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Names;

    /// Postcard can write an untagged type, but not read it, because that needs a self-describing
    /// format.
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Name {
        Number(u8),
        Text(String),
    }

    impl Machine for Names {
        type Command = Name;
        type Output = ();

        fn apply(&mut self, _now: Timestamp, _name: &Name) {}
    }

    #[test]
    fn a_command_that_would_stop_the_nodes_is_refused() {
        encode::<Lines>(&"name".to_owned(), 1).unwrap();
        for name in [Name::Number(1), Name::Text("name".into())] {
            encode::<Names>(&name, 1).unwrap_err();
        }
    }

    #[test]
    fn a_command_that_fits_into_no_message_is_refused() {
        encode::<Lines>(&"n".repeat(COMMAND_BYTES_MAX - 4), 1).unwrap();
        encode::<Lines>(&"n".repeat(COMMAND_BYTES_MAX), 1).unwrap_err();
    }
}
