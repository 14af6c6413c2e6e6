//! The mechanisms and passwords in a controller's file.
//!
//! The listener offers no mechanism whose passwords a plug-in would check.

use std::collections::BTreeMap;
use std::path::Path;

use yakt_base::access::Secret;
use yakt_cluster::env::read_text;
use yakt_controller::kafka::{ListenerSecurity, SaslLogin, SaslMechanism};

use super::file::{ControllerFile, items};
use super::jaas::{self, Module};

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

/// Kafka's default mechanism.
const KERBEROS: &str = "GSSAPI";

const UNKNOWN: &str = "YAKt has PLAIN and SCRAM, but neither Kerberos (GSSAPI, the default) nor \
                       OAUTHBEARER; use only those two on the controllers' listener";

const PLUG_INS: [&str; 4] = [
    "sasl.client.callback.handler.class",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.server.callback.handler.class",
];

/// `jaas` is the value of `--kafka-jaas-file`.
pub(super) fn configure(
    file: &ControllerFile,
    jaas: Option<&Path>,
    own: &mut ListenerSecurity,
) -> Result<(), String> {
    let key = file.of_listener("sasl.enabled.mechanisms");
    own.mechanisms.clear();
    for name in items(file.text(&key)?.unwrap_or(KERBEROS), ',') {
        let Ok(mechanism) = name.parse() else {
            file.refuse(&key, UNKNOWN);
            continue;
        };
        if !PLUG_INS.map(|it| file.refuse_plug_in(&key_of(file, mechanism, it))).contains(&true) {
            own.mechanisms.push(mechanism);
        }
    }
    if own.mechanisms.contains(&SaslMechanism::Plain) {
        own.passwords = Some(passwords(modules(file, jaas, SaslMechanism::Plain)?));
    }

    let key = "sasl.mechanism.controller.protocol";
    let Ok(mechanism) = file.text(key)?.unwrap_or(KERBEROS).parse() else {
        file.refuse(key, UNKNOWN);
        return Ok(());
    };
    own.login = login(file, jaas, mechanism)?;
    Ok(())
}

/// The login for a listener of the brokers. Between the brokers, only their own mechanism counts.
pub(super) fn broker_login(
    file: &ControllerFile,
    jaas: Option<&Path>,
) -> Result<SaslLogin, String> {
    let between = file.inter_broker_listener();
    let key = if between.is_some_and(|it| it.as_str().eq_ignore_ascii_case(&file.name())) {
        "sasl.mechanism.inter.broker.protocol".to_owned()
    } else {
        file.of_listener("sasl.enabled.mechanisms")
    };
    let names = items(file.text(&key)?.unwrap_or(KERBEROS), ',');
    let mut mechanisms: Vec<SaslMechanism> = names.filter_map(|it| it.parse().ok()).collect();
    // SCRAM comes first, because it does not send the password.
    mechanisms.sort_by_key(|it| *it == SaslMechanism::Plain);
    let logins = mechanisms.into_iter().map(|mechanism| {
        let key = key_of(file, mechanism, "sasl.jaas.config");
        login(file, jaas, mechanism)?
            .ok_or_else(|| file.fault(&key, "it lacks a username or a password"))
    });
    logins
        .reduce(Result::or)
        .ok_or_else(|| file.fault(&key, "YAKt signs in only with PLAIN or SCRAM"))?
}

fn login(
    file: &ControllerFile,
    jaas: Option<&Path>,
    mechanism: SaslMechanism,
) -> Result<Option<SaslLogin>, String> {
    Ok(modules(file, jaas, mechanism)?.into_iter().find_map(|Module { mut options, .. }| {
        let (user, password) = (options.remove("username")?, options.remove("password")?);
        Some(SaslLogin::new(mechanism, user, Secret::new(password)))
    }))
}

fn key_of(file: &ControllerFile, mechanism: SaslMechanism, key: &str) -> String {
    file.prefixed(&format!("{mechanism}.{key}").to_ascii_lowercase())
}

fn modules(
    file: &ControllerFile,
    jaas: Option<&Path>,
    mechanism: SaslMechanism,
) -> Result<Vec<Module>, String> {
    let key = key_of(file, mechanism, "sasl.jaas.config");
    let all = match (file.unless(None, &key, jaas::of_setting)?, jaas) {
        (Some(all), _) => all,
        (None, Some(path)) => {
            let text = read_text(path).map_err(|error| error.to_string())?;
            jaas::of_file(&text, &file.name())
                .map_err(|why| format!("{}: {why}", path.display()))?
        }
        (None, None) => {
            return Err(file.fault(&key, "it is missing; add it, or give --kafka-jaas-file"));
        }
    };
    if !all.iter().any(|it| [PLAIN_MODULE, SCRAM_MODULE].contains(&it.class.as_str())) {
        file.refuse(
            &key,
            "YAKt runs no plug-ins; use Kafka's PlainLoginModule or ScramLoginModule",
        );
    }
    Ok(all)
}

/// The first module that lists a user counts.
fn passwords(modules: Vec<Module>) -> BTreeMap<String, Secret> {
    let options =
        modules.into_iter().rev().filter(|it| it.class == PLAIN_MODULE).flat_map(|it| it.options);
    options
        .filter_map(|(name, it)| Some((name.strip_prefix("user_")?.to_owned(), Secret::new(it))))
        .collect()
}
