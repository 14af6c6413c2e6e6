//! The records of Kafka's controller that concern no partition.

use serde::{Deserialize, Serialize};
use yakt_cluster::env::rt;
use yakt_controller::kafka::protocol::records::LogRecord as R;
use yakt_controller::kafka::protocol::security::{EntityPart, acl};
use yakt_controller::kafka::protocol::{records as wire, resource};
use yakt_sim_engine::world::env::SimEnv;

use super::partitions::config;
use super::replica::Replica;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Object {
    Acl,
    Quota,
    User,
    Token,
    GroupConfig,
    Password,
    Controller,
}

impl Replica {
    /// Creates the `object` of `user`, or removes it if it exists.
    pub(crate) fn toggle(&mut self, object: Object, user: &str) {
        let (image, name, principal) = (&self.log.latest, user.to_owned(), format!("User:{user}"));
        let setting = |kind, owner: &str, name: &str, value| {
            let is_set = image.configs.contains_key(&(kind, owner.to_owned(), name.to_owned()));
            config(kind, owner, name, (!is_set).then_some(value))
        };
        let record = match object {
            Object::Acl
                if let Some(it) = image.acls.values().find(|it| it.principal == principal) =>
            {
                R::RemoveAcl(wire::RemoveAclRecord { id: it.id })
            }
            Object::Acl => R::Acl(wire::AclRecord {
                id: rt::random_uuid::<SimEnv>(),
                resource_type: acl::TOPIC,
                name: "open".to_owned(),
                pattern: acl::PREFIXED,
                principal,
                host: "*".to_owned(),
                operation: acl::ALL,
                permission: acl::ALLOW,
            }),
            Object::Quota => {
                let (kind, rate) = ("user".to_owned(), "producer_byte_rate".to_owned());
                let removes = image
                    .quotas
                    .contains_key(&(vec![(kind.clone(), Some(name.clone()))], rate.clone()));
                let (entity, value_bits) =
                    (vec![EntityPart { kind, name: Some(name) }], 1e6_f64.to_bits().cast_signed());
                R::Quota(wire::QuotaRecord { entity, name: rate, value_bits, removes })
            }
            Object::User if image.users.contains_key(&(name.clone(), 2)) => {
                R::RemoveScram(wire::RemoveScramRecord { name, mechanism: 2 })
            }
            Object::User => {
                let [salt, stored_key, server_key] = [1, 2, 3].map(|byte| vec![byte; 64].into());
                R::Scram(wire::ScramRecord {
                    name,
                    mechanism: 2,
                    salt,
                    stored_key,
                    server_key,
                    iterations: 4_096,
                })
            }
            Object::Token if image.tokens.contains_key(user) => {
                R::RemoveToken(wire::RemoveTokenRecord { id: name })
            }
            Object::Token => R::Token(wire::TokenRecord {
                owner: principal,
                requester: "User:root".to_owned(),
                expires_max_ms: 1 << 50,
                expires_ms: 1 << 49,
                id: name,
                ..Default::default()
            }),
            Object::GroupConfig => {
                setting(resource::GROUP, user, "consumer.session.timeout.ms", "50000")
            }
            Object::Password => {
                setting(resource::BROKER, "1", "listener.name.main.ssl.key.password", user)
            }
            Object::Controller if image.has_level(33) && image.controllers.contains_key(&101) => {
                R::UnregisterController(wire::UnregisterControllerRecord { id: 101 })
            }
            Object::Controller => {
                return self.register_controller(super::super::requests::modern_controller(101));
            }
        };
        self.write(&[record]);
    }
}
