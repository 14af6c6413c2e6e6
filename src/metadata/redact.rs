//! The state, the commands and the history without secrets, for a report.
//!
//! A secret gets the same stand-in everywhere, so the commands still apply to the state. The value
//! of a config stays only if Kafka defines the config, and not as a password. The matches here and
//! in `Command::conceal` name every variant, so a new one does not compile before it has its rule.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;
use yakt_base::access::Secret;
use yakt_base::machine::Machine;
use yakt_base::redact::{HIDDEN, Redaction, Redactor, without_credentials};

use super::command::Concealer;
use super::config::is_plain;
use super::state::history::History;
use super::{
    ClientConfig, ConfigChange, ConfigOperation, ConfigRecord, ConfigValue, Fact, Fallbacks,
    HistoryPage, HistoryQuery, Kind, Piece, ResourceType, ScramKeys, SecurityRecord, State, Switch,
    stored,
};

/// The configs of groups and of client metrics whose values are words, by the ends of their names.
const CLIENT_WORDS: [&str; 4] = ["metrics", "match", "offset.reset", "isolation.level"];

impl Redaction<Self> for State {
    fn state(state: &mut Self, redactor: &mut Redactor) {
        state.conceal(&mut Secrets(redactor));
    }

    fn command(bytes: &Bytes, redactor: &mut Redactor) -> Result<(Bytes, String), String> {
        let original = stored::decode(bytes).map_err(|error| error.to_string())?;
        let mut clean = original.clone();
        clean.command.conceal(&mut Secrets(redactor));
        let author = clean.author.as_ref().map(|it| format!(" by {:?}", it.name));
        let text = format!("{:?}{}", clean.command, author.unwrap_or_default());
        // A command without a secret keeps the form of its version.
        if clean == original {
            return Ok((bytes.clone(), text));
        }
        let encoded = stored::encode(&clean, Self::VERSION);
        Ok((encoded.map_err(|unfit| format!("it cannot be encoded: {unfit:?}"))?, text))
    }
}

impl History {
    /// The last entries of the history, without secrets.
    pub fn redacted_page(&self, redactor: &mut Redactor) -> Result<HistoryPage, String> {
        let limit = Some(HistoryQuery::LIMIT_MAX);
        let query = HistoryQuery { routine: true, limit, ..HistoryQuery::default() };
        let (mut page, mut secrets) = (self.page(&query, true)?, Secrets(redactor));
        for entry in &mut page.entries {
            let kind = Kind::parse(&entry.kind)?;
            if kind == Kind::Token {
                secrets.token_id(&mut entry.name);
            }
            let has_configs = ["alter_configs", "delete_topic"].contains(&entry.action.as_str());
            for change in &mut entry.changes {
                // A field may name the owner of its config after a space.
                let name = change.field.split(' ').next().unwrap_or_default();
                let owner = match kind {
                    Kind::Group | Kind::ClientMetrics => None,
                    Kind::Topic => Some(ResourceType::Topic),
                    _ => Some(ResourceType::Broker),
                };
                for value in [&mut change.before, &mut change.after].into_iter().flatten() {
                    *value = if has_configs {
                        secrets.text(owner, name, value)
                    } else {
                        secrets.0.clean(value)
                    };
                }
            }
        }
        Ok(page)
    }
}

struct Secrets<'a>(&'a mut Redactor);

impl Secrets<'_> {
    /// The stand-in for a value of the config `name`. Without an `owner`, it is a client's config.
    fn text(&mut self, owner: Option<ResourceType>, name: &str, value: &str) -> String {
        let is_plain = match owner {
            Some(owner) => is_plain(owner, name),
            None if super::is_secret(name) => false,
            None => {
                (name.strip_suffix(".ms").is_some() && value.parse::<i64>().is_ok())
                    || ["true", "false"].contains(&value)
                    || CLIENT_WORDS.iter().any(|ending| name.ends_with(ending))
            }
        };
        if is_plain {
            return without_credentials(value);
        }
        self.0.learn(value);
        HIDDEN.to_owned()
    }
}

impl Concealer for Secrets<'_> {
    fn value(&mut self, owner: Option<ResourceType>, name: &str, value: &mut ConfigValue) {
        let text = self.text(owner, name, value.as_str());
        if text != value.as_str() {
            *value = text.parse().or_else(|_| HIDDEN.parse()).expect("a short text is a value");
        }
    }

    fn changes(&mut self, owner: Option<ResourceType>, changes: &mut [ConfigChange]) {
        use ConfigOperation::{Append, Delete, Set, Subtract};
        for ConfigChange { name, operation } in changes {
            match operation {
                Set(value) | Append(value) | Subtract(value) => {
                    self.value(owner, name.as_str(), value);
                }
                Delete => {}
            }
        }
    }

    /// A token's password is derived from its id. The stand-in has too few bits to lead back to it.
    fn token_id(&mut self, id: &mut String) {
        self.0.learn(id);
        *id = format!("token-{:010x}", xxh3_64(id.as_bytes()) >> 24);
    }

    fn switch(&mut self, step: &mut Switch) {
        use Switch as S;
        match step {
            S::Receive(transfer) | S::Inherit { transfer, .. } | S::Seal { transfer, .. } => {
                self.piece(&mut transfer.piece);
            }
            S::Reseal { records, .. } => self.piece(records),
            S::Shadow
            | S::Meet { .. }
            | S::Stand
            | S::Lead
            | S::Release { .. }
            | S::Yield { .. }
            | S::Reclaim(_)
            | S::Freeze(_)
            | S::Thaw
            | S::Confirm
            | S::Outbid(_)
            | S::Forget(_)
            | S::Pad(_)
            | S::Prove(_)
            | S::StandAgain
            | S::Arrive(_)
            | S::Retreat { .. }
            | S::StopWaiting
            | S::ConfirmStopped(_) => {}
        }
    }

    fn config(&mut self, ConfigRecord { resource, name, value }: &mut ConfigRecord) {
        if let Some(it) = value {
            self.value(Some(resource.resource_type()), name.as_str(), it);
        }
    }

    fn client_config(&mut self, ClientConfig { name, value, .. }: &mut ClientConfig) {
        if let Some(it) = value {
            self.value(None, name.as_str(), it);
        }
    }

    fn fallbacks(&mut self, Fallbacks { given, adopted }: &mut Fallbacks) {
        for (name, value) in given.iter_mut().chain(adopted) {
            *value = self.text(Some(ResourceType::Broker), name, value);
        }
    }

    fn security(&mut self, record: &mut SecurityRecord) {
        match record {
            SecurityRecord::Scram(_, _, keys) => keys.iter_mut().for_each(ScramKeys::blank),
            SecurityRecord::Password(_, _, Some(value)) => {
                self.0.learn(value.expose().as_str());
                *value = Secret::new(HIDDEN.parse().expect("a short text is a value"));
            }
            SecurityRecord::Password(_, _, None)
            | SecurityRecord::Acl(..)
            | SecurityRecord::Quota(..) => {}
        }
    }

    /// A piece that cannot be read loses all its records.
    fn piece(&mut self, piece: &mut Piece) {
        let mut records = piece.records().unwrap_or_default();
        for record in &mut records {
            // Kafka's own bytes repeat the secret. A record of an unknown kind has only them.
            if let Some(original) = record.original.as_mut().filter(|it| it.control.is_none()) {
                original.value = Secret::new(Bytes::new());
            }
            match &mut record.fact {
                Fact::Config(config) => self.config(config),
                Fact::ClientConfig(config) => self.client_config(config),
                Fact::Security(record) => self.security(record),
                Fact::Token(token) => self.token_id(&mut token.id),
                Fact::RemoveToken(id) => self.token_id(id),
                Fact::Nothing
                | Fact::Voters(_)
                | Fact::Broker(..)
                | Fact::BrokerChange(_)
                | Fact::Topic(_)
                | Fact::RemoveTopic(_)
                | Fact::Partition(_)
                | Fact::ClearEligible(_)
                | Fact::Feature(_)
                | Fact::ProducerIds { .. }
                | Fact::RemoveAcl(_)
                | Fact::Controller(_)
                | Fact::RemoveController(_)
                | Fact::ZkState(_) => {}
            }
        }
        *piece = Piece::of(&records);
    }
}
