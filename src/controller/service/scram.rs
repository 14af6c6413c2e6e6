//! Kafka's SCRAM users.

use yakt_cluster::env::{Env, rt};

use super::{Service, ServiceError, WriteOptions};
use crate::api::{AlterScramUserRequest, ScramUser};
use yakt_cluster::node::ProposeError;
use yakt_metadata::security::clients::SCRAM_ITERATIONS;
use yakt_metadata::{Command, ScramMechanism, State};

/// Largest length of a name and of a password, in bytes.
const TEXT_BYTES_MAX: usize = 1_024;

/// The SCRAM users of `state`, by name.
pub(crate) fn scram_users(state: &State) -> Vec<ScramUser> {
    let mut users: Vec<ScramUser> = Vec::new();
    for (name, mechanism) in state.kafka().iter().flat_map(|kafka| kafka.security.scram.keys()) {
        match users.last_mut().filter(|last| last.name == *name) {
            Some(last) => last.mechanisms.push(*mechanism),
            None => users.push(ScramUser { name: name.clone(), mechanisms: vec![*mechanism] }),
        }
    }
    users
}

impl<E: Env> Service<E> {
    /// Sets or deletes the password of a SCRAM user.
    pub(crate) async fn alter_scram_user(
        &self,
        request: AlterScramUserRequest,
        options: WriteOptions,
    ) -> Result<(), ServiceError> {
        let AlterScramUserRequest { name: user, password, mechanism, delete } = request;
        let invalid = |reason: String| Err(ServiceError::Invalid(reason));
        for (field, text) in [
            ("name", Some(&user)),
            ("password", password.as_ref().map(yakt_base::access::Secret::expose)),
        ] {
            if text
                .is_some_and(|it| it.is_empty() || it.len() > TEXT_BYTES_MAX || it.contains('\0'))
            {
                return invalid(format!(
                    "{field}: expected 1 to {TEXT_BYTES_MAX} bytes, without NUL"
                ));
            }
        }
        if password.is_some() == (delete == Some(true)) {
            return invalid("password: send either a password, or delete as true".to_owned());
        }
        let mechanisms =
            ScramMechanism::ALL.into_iter().filter(|it| mechanism.is_none_or(|m| m == *it));
        let salt = || [(); 4].iter().flat_map(|()| rt::random::<E>().to_be_bytes()).collect();
        let salted: Vec<(_, Vec<u8>)> = mechanisms.map(|mechanism| (mechanism, salt())).collect();
        let deriving = self.node().env().blocking(move || {
            let changes = salted.into_iter().map(|(mechanism, salt)| {
                let password = password.as_ref().map(|it| it.expose().as_bytes());
                (mechanism, password.map(|it| mechanism.derive(it, salt, SCRAM_ITERATIONS)))
            });
            changes.collect()
        });
        let changes = deriving.await.map_err(|_| ProposeError::Stopping)?;
        self.write(Command::AlterScram { user, changes }, options).await.map(drop)
    }
}
