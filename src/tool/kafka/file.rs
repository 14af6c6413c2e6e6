//! The `.properties` file of one of Kafka's controllers.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use yakt_cluster::env::text_file::read_bytes;
use yakt_controller::kafka::{SecurityProtocol, numbered_properties};
use yakt_metadata::{GuardRails, ListenerName};

pub(super) const STANDARD_AUTHORIZER: &str =
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// The classes whose work YAKt does.
const BUILT_IN: [&str; 7] = [
    STANDARD_AUTHORIZER,
    "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
    "org.apache.kafka.common.security.authenticator.DefaultLogin",
    "org.apache.kafka.common.security.authenticator.SaslClientCallbackHandler",
    "org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler",
    "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory",
    "",
];

/// The settings whose classes decide about requests, on every listener.
const PLUG_INS: [&str; 4] = [
    "alter.config.policy.class.name",
    "authorizer.class.name",
    "client.quota.callback.class",
    "create.topic.policy.class.name",
];

/// The beginnings of the settings that the node passes on. Any other one may be a plug-in's secret.
const PLAIN: [&str; 21] = [
    "allow.everyone.if.no.acl.found",
    "authorizer.class.name",
    "auto.leader.",
    "broker.session.",
    "compression.",
    "controller.listener.names",
    "controller.quorum.auto.join.",
    "controller.quota.",
    "default.replication.",
    "delegation.token.expiry.",
    "delegation.token.max.",
    "delete.topic.",
    "group.",
    "leader.imbalance.",
    "log.",
    "message.max.",
    "min.insync.",
    "num.partitions",
    "remote.log.storage.system.",
    "super.users",
    "unclean.leader.",
];

/// The settings of the listener that the node passes on, also with the listener's prefix.
const PLAIN_OF_LISTENER: [&str; 5] = [
    "listener.security.protocol.map",
    "sasl.enabled.mechanisms",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.principal.mapping.rules",
];

const NAMES: &str = "controller.listener.names";

const PROVIDED: &str = "YAKt runs no config providers; write the value into a copy of the file";

/// By default, it has no settings and no listener. It has no `Debug`, because it contains secrets.
#[derive(Default)]
pub(super) struct ControllerFile {
    path: PathBuf,
    settings: BTreeMap<String, String>,
    /// The line of each setting.
    lines: BTreeMap<String, usize>,
    /// The listener whose settings count.
    pub(super) listener: Option<ListenerName>,
    unhonoured: RefCell<BTreeMap<String, String>>,
}

/// Java's `String.trim`.
fn trimmed(text: &str) -> &str {
    text.trim_matches(|c| c <= ' ')
}

pub(super) fn items(list: &str, separator: char) -> impl Iterator<Item = &str> {
    list.split(separator).map(trimmed).filter(|it| !it.is_empty())
}

pub(super) const COMMENT: &str =
    "a comment after a value is part of that value, so give it a line of its own";

const QUOTES: &str = "quotes are part of a value, so remove them";

/// The repair of a value that is written as in another format.
pub(super) fn repair_of(value: &str) -> Option<&'static str> {
    if value.split_whitespace().any(|word| word.starts_with('#')) {
        return Some(COMMENT);
    }
    value.starts_with(['"', '\'']).then_some(QUOTES)
}

impl ControllerFile {
    /// `chosen` is the value of `--kafka-listener-name`.
    pub(super) fn read(path: &Path, chosen: Option<&ListenerName>) -> Result<Self, String> {
        let bytes = read_bytes(path).map_err(|error| error.to_string())?;
        let settings =
            numbered_properties(&bytes).map_err(|why| format!("{}: {why}", path.display()))?;
        let (lines, settings) = settings
            .into_iter()
            .map(|(key, (line, value))| ((key.clone(), line), (key, value)))
            .unzip();
        let mut file = Self { path: path.to_owned(), settings, lines, ..Self::default() };
        let names: Vec<_> = items(file.text(NAMES)?.unwrap_or_default(), ',').collect();
        let lack =
            || file.fault(NAMES, "it is missing; give the file of one of Kafka's controllers");
        let first = names.first().ok_or_else(lack)?;
        let first =
            first.parse().map_err(|_| file.fault(NAMES, "expected the name of a listener"))?;
        if names.len() > 1 && chosen.is_none() {
            file.refuse(
                NAMES,
                "YAKt has one listener; choose the brokers' with --kafka-listener-name",
            );
        }
        file.listener = Some(chosen.cloned().unwrap_or(first));
        if file.text("process.roles") == Ok(Some("broker")) {
            file.refuse("process.roles", "this is the file of a broker; give that of a controller");
        }
        for key in ["max.connections.per.ip", "max.connections.per.ip.overrides"] {
            let limits = items(file.settings.get(key).map_or("", String::as_str), ',');
            if limits.filter_map(|it| items(it, ':').last()).any(|it| it.parse() == Ok(0)) {
                file.refuse(
                    key,
                    "YAKt bars no addresses; use a firewall, and remove the limit of 0",
                );
            }
        }
        for key in PLUG_INS {
            file.refuse_plug_in(key);
        }
        file.refuse_plug_in(&file.of_listener("principal.builder.class"));
        Ok(file)
    }

    /// The listener at which the brokers call each other, if the file names one.
    pub(super) fn inter_broker_listener(&self) -> Option<ListenerName> {
        let keys = ["inter.broker.listener.name", "security.inter.broker.protocol"];
        keys.iter().find_map(|key| trimmed(self.settings.get(*key)?).parse().ok())
    }

    /// The same file, read for another `listener`. Its refusals prevent no takeover.
    pub(super) fn for_listener(&self, listener: ListenerName) -> Self {
        let (path, settings) = (self.path.clone(), self.settings.clone());
        Self {
            path,
            settings,
            lines: self.lines.clone(),
            listener: Some(listener),
            ..Self::default()
        }
    }

    /// The message for a setting with which the node cannot start.
    pub(super) fn fault(&self, key: &str, reason: &str) -> String {
        let line = self.lines.get(key).map(|line| format!(" (line {line})")).unwrap_or_default();
        let repair = self.repair_of(key).map(|it| format!("; {it}")).unwrap_or_default();
        format!("{}: {key}: {reason}{line}{repair}", self.path.display())
    }

    fn repair_of(&self, key: &str) -> Option<&'static str> {
        repair_of(self.settings.get(key)?)
    }

    /// The line of `key`, and the file.
    pub(super) fn place(&self, key: &str) -> String {
        format!("line {} of {}", self.lines.get(key).unwrap_or(&0), self.path.display())
    }

    /// Notes a setting that prevents a takeover.
    pub(super) fn refuse(&self, key: &str, reason: &str) {
        self.unhonoured.borrow_mut().insert(key.to_owned(), reason.to_owned());
    }

    /// Refuses `key` if it names a class of the operator's, and returns whether it does.
    pub(super) fn refuse_plug_in(&self, key: &str) -> bool {
        let is_foreign = self.settings.get(key).is_some_and(|it| !BUILT_IN.contains(&trimmed(it)));
        if let Some(repair) = self.repair_of(key).filter(|_| is_foreign) {
            self.refuse(key, &format!("{} names no class; {repair}", self.place(key)));
        } else if is_foreign {
            let reason = "YAKt runs no plug-ins; remove it from Kafka's controllers first";
            self.refuse(key, &format!("{reason}{}", GuardRails::hint_for(key)));
        }
        is_foreign
    }

    /// The value of `key`. Fails for a variable of a config provider (KIP-421), which must never
    /// serve as a password.
    pub(super) fn text(&self, key: &str) -> Result<Option<&str>, String> {
        let Some(value) = self.settings.get(key) else { return Ok(None) };
        let mut providers =
            items(self.settings.get("config.providers").map_or("", String::as_str), ',');
        if providers.any(|name| value.contains(&format!("${{{name}:"))) {
            return Err(self.fault(key, PROVIDED));
        }
        Ok(Some(trimmed(value)))
    }

    /// The parsed value of `key`, unless there is a `flag`.
    pub(super) fn unless<T>(
        &self,
        flag: Option<T>,
        key: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        if flag.is_some() {
            return Ok(flag);
        }
        self.text(key)?.map(parse).transpose().map_err(|why| self.fault(key, &why))
    }

    /// The listener's name in lower case, as keys contain it.
    pub(super) fn name(&self) -> String {
        self.listener.as_ref().map_or("", ListenerName::as_str).to_ascii_lowercase()
    }

    /// The key that sets `key` only for the listener.
    pub(super) fn prefixed(&self, key: &str) -> String {
        format!("listener.name.{}.{key}", self.name())
    }

    /// The [prefixed](Self::prefixed) key if the file has it, otherwise `key`.
    pub(super) fn of_listener(&self, key: &str) -> String {
        Some(self.prefixed(key))
            .filter(|it| self.settings.contains_key(it))
            .unwrap_or_else(|| key.to_owned())
    }

    pub(super) fn protocol(&self) -> Result<Option<SecurityProtocol>, String> {
        const MAP: &str = "listener.security.protocol.map";
        let Some(name) = self.listener.as_ref().map(ListenerName::as_str) else { return Ok(None) };
        let Some(map) = self.text(MAP)? else {
            return Ok(Some(name.parse().unwrap_or(SecurityProtocol::Plaintext)));
        };
        let pairs = items(map, ',').filter_map(|it| it.rsplit_once(':'));
        let found = pairs.filter(|(it, _)| trimmed(it).eq_ignore_ascii_case(name)).last();
        let protocol = found.ok_or_else(|| format!("it lacks {name}")).and_then(|it| it.1.parse());
        protocol.map(Some).map_err(|why| self.fault(MAP, &why))
    }

    /// The settings without secrets, and the refused ones with their reasons.
    pub(super) fn summary(&self) -> (BTreeMap<String, String>, BTreeMap<String, String>) {
        let is_plain = |key: &&String| {
            PLAIN.iter().any(|start| key.starts_with(start))
                && !["log.dir", "password", "secret"].iter().any(|word| key.contains(word))
        };
        let mut plain = BTreeMap::new();
        for key in self.settings.keys().filter(is_plain) {
            match self.text(key) {
                Ok(value) => plain.extend(value.map(|it| (key.clone(), it.to_owned()))),
                Err(_) => self.refuse(key, PROVIDED),
            }
        }
        for key in PLAIN_OF_LISTENER.map(|it| self.of_listener(it)) {
            plain.extend(self.settings.get(&key).map(|it| (key, trimmed(it).to_owned())));
        }
        (plain, self.unhonoured.borrow().clone())
    }
}
