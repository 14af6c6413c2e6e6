//! The flags about the callers of the listener, and their counterparts in a controller's file.

use std::path::PathBuf;

use clap::ArgAction;
use clap::builder::BoolishValueParser;
use yakt_base::access::Secret;
use yakt_cli::config::{ConfigError, read_secret};
use yakt_cluster::transport::TlsMode;
use yakt_controller::kafka::{
    Authorizer, BrokerAccess, ClientAuth, KafkaOptions, ListenerSecurity, PrincipalRules,
    SecurityProtocol,
};
use yakt_metadata::ListenerName;

use super::file::{ControllerFile, STANDARD_AUTHORIZER, items};
use super::sasl;
use super::stores::Stores;

const NO_AUTHORIZER: &str =
    "super users and the rule for missing ACLs have no effect without --kafka-authorizer";

/// The flags about the callers of the listener.
#[derive(clap::Args)]
#[command(next_help_heading = "Kafka")]
pub(crate) struct Security {
    /// The use of TLS on the port of --kafka [default: --tls-mode]
    #[arg(
        long = "kafka-tls-mode",
        id = "kafka_tls_mode",
        value_name = "MODE",
        requires = "kafka",
        hide_possible_values = true
    )]
    tls_mode: Option<TlsMode>,
    /// Enforce ACLs, as Kafka's own authorizer does [default: true in a cluster that was founded with
    /// TLS, and after `yakt enforce`]
    #[arg(long = "kafka-authorizer", value_name = "BOOL", requires = "kafka", num_args = 0..=1,
          require_equals = true, default_missing_value = "true", action = ArgAction::Set,
          value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    authorizer: Option<bool>,
    /// Kafka's super.users, such as "User:broker-1;User:admin"
    #[arg(long = "kafka-super-users", value_name = "USERS", requires = "kafka", value_parser = super_users)]
    super_users: Option<SuperUsers>,
    /// Kafka's allow.everyone.if.no.acl.found [default: false]
    #[arg(long = "kafka-allow-everyone-if-no-acl-found", value_name = "BOOL", requires = "kafka",
          num_args = 0..=1, require_equals = true, default_missing_value = "true", action = ArgAction::Set,
          value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    allows_without_acl: Option<bool>,
    /// Kafka's ssl.principal.mapping.rules [default: DEFAULT]
    #[arg(long = "kafka-ssl-principal-mapping-rules", value_name = "RULES", requires = "kafka")]
    principal_rules: Option<PrincipalRules>,
    /// A file with Kafka's delegation.token.secret.key, which turns delegation tokens on
    #[arg(long = "kafka-token-secret-file", value_name = "FILE", requires = "kafka")]
    token_secret_file: Option<PathBuf>,

    /// The file of the controllers' java.security.auth.login.config
    #[arg(long, value_name = "FILE", requires = "kafka_properties")]
    kafka_jaas_file: Option<PathBuf>,

    #[command(flatten)]
    stores: Stores,
}

type SuperUsers = std::collections::BTreeSet<String>;

/// Semicolons separate the users, because the subject of a certificate contains commas.
fn super_users(text: &str) -> Result<SuperUsers, String> {
    let user = |user: &str| match user.strip_prefix("User:") {
        Some(name) if name.contains("User:") => Err("separate the users by semicolons".to_owned()),
        Some(name) if !name.is_empty() => Ok(user.to_owned()),
        _ => Err(format!("expected User:NAME, but got {user:?}")),
    };
    text.split(';').map(str::trim).filter(|it| !it.is_empty()).map(user).collect()
}

impl Security {
    pub(super) fn token_secret(&self) -> Result<Option<Secret>, ConfigError> {
        self.token_secret_file.as_deref().map(read_secret).transpose()
    }

    /// `protocol` is the value of `--kafka-security-protocol`.
    pub(super) fn apply(
        &self,
        protocol: Option<SecurityProtocol>,
        file: &ControllerFile,
        options: &mut KafkaOptions,
    ) -> Result<(), String> {
        let protocol = self.protocol(protocol, file)?;
        options.tls_mode = self.tls_mode;
        options.security = protocol.map(|it| self.listener(it, file)).transpose()?;
        options.broker_access = self.broker_access(file, options.broker_listener.clone());
        (options.authorizes, options.authorizer) = self.authorizer(file)?;
        let key = file.of_listener("ssl.principal.mapping.rules");
        options.principal_rules = match file.unless(self.principal_rules.clone(), &key, str::parse)
        {
            // In a combined node, the rules may be meant for another listener.
            Err(_) if protocol != Some(SecurityProtocol::Ssl) => PrincipalRules::default(),
            rules => rules?.unwrap_or_default(),
        };
        if self.token_secret_file.is_none() {
            let secret = file
                .text("delegation.token.secret.key")?
                .or(file.text("delegation.token.master.key")?);
            options.token_secret =
                secret.filter(|it| !it.is_empty()).map(|it| Secret::new(it.to_owned()));
        }
        Ok(())
    }

    fn protocol(
        &self,
        flag: Option<SecurityProtocol>,
        file: &ControllerFile,
    ) -> Result<Option<SecurityProtocol>, String> {
        let named = if flag.is_some() { flag } else { file.protocol()? };
        match named.or(self.stores.is_given().then_some(SecurityProtocol::Ssl)) {
            Some(SecurityProtocol::SaslPlaintext) if flag.is_none() => Err(file.fault(
                "listener.security.protocol.map",
                "SASL_PLAINTEXT sends passwords and metadata without encryption; to accept that, \
                 add --kafka-security-protocol SASL_PLAINTEXT",
            )),
            Some(it) if self.tls_mode.is_some() => {
                Err(format!("the Kafka port serves only {it}, so --kafka-tls-mode has no effect"))
            }
            Some(it) if !it.has_tls() && self.stores.is_given() => {
                Err(format!("the Kafka port serves only {it}, so its certificates have no effect"))
            }
            protocol => Ok(protocol),
        }
    }

    fn listener(
        &self,
        protocol: SecurityProtocol,
        file: &ControllerFile,
    ) -> Result<ListenerSecurity, String> {
        let mut own = ListenerSecurity::new(protocol);
        if protocol.has_tls() {
            own.tls = self.stores.options(file)?;
            if file.protocol() == Ok(Some(SecurityProtocol::Ssl)) {
                own.client_auth = ClientAuth::None;
            }
            configure_tls(file, &mut own)?;
        }
        if protocol.has_sasl() && file.listener.is_some() {
            sasl::configure(file, self.kafka_jaas_file.as_deref(), &mut own)?;
        }
        Ok(own)
    }

    /// `None` unless the file secures the `chosen` listener, or the one between the brokers. A
    /// controller works without these settings, so a fault in them does not stop the node.
    fn broker_access(
        &self,
        file: &ControllerFile,
        chosen: Option<ListenerName>,
    ) -> Option<BrokerAccess> {
        let listener =
            file.listener.as_ref().and(chosen.or_else(|| file.inter_broker_listener()))?;
        let brokers = &file.for_listener(listener.clone());
        let protocol = brokers.protocol().ok()?.filter(|it| *it != SecurityProtocol::Plaintext)?;
        let security = || {
            let mut theirs = ListenerSecurity::new(protocol);
            if protocol.has_tls() {
                theirs.tls = Some(self.stores.for_brokers(file, brokers)?);
                configure_tls(brokers, &mut theirs)?;
            }
            if protocol.has_sasl() {
                theirs.login = Some(sasl::broker_login(brokers, self.kafka_jaas_file.as_deref())?);
            }
            Ok(theirs)
        };
        Some(BrokerAccess { listener, protocol, security: security() })
    }

    /// Refuses the flags that have no effect on a node without a certificate.
    pub(crate) fn check_without_tls(&self, options: &KafkaOptions) -> Result<(), String> {
        if self.tls_mode.is_some() {
            return Err(
                "--kafka-tls-mode has no effect without --cluster-key or --tls-cert".to_owned()
            );
        }
        if options.authorizes.is_none() && self.has_authorizer_settings() {
            return Err(NO_AUTHORIZER.to_owned());
        }
        Ok(())
    }

    fn has_authorizer_settings(&self) -> bool {
        self.super_users.is_some() || self.allows_without_acl == Some(true)
    }

    /// The operator's choice about the authorizer, and its settings.
    fn authorizer(&self, file: &ControllerFile) -> Result<(Option<bool>, Authorizer), String> {
        const CLASS: &str = "authorizer.class.name";
        let is_named = file.unless(self.authorizer, CLASS, |it| Ok(!it.is_empty()))?;
        if is_named != Some(true) {
            if self.authorizer.is_some() && self.has_authorizer_settings() {
                return Err(NO_AUTHORIZER.to_owned());
            }
            // The file's own values have had no effect in Kafka.
            let super_users = self.super_users.clone().unwrap_or_default();
            let allows_without_acl = self.allows_without_acl.unwrap_or(false);
            return Ok((self.authorizer, Authorizer { super_users, allows_without_acl }));
        }
        let users = |text: &str| Ok(items(text, ';').map(str::to_owned).collect());
        // A plug-in may keep its rules elsewhere, so a missing ACL says nothing.
        let is_standard = file.text(CLASS) == Ok(Some(STANDARD_AUTHORIZER));
        let is_true = |text: &str| Ok(is_standard && text.eq_ignore_ascii_case("true"));
        let super_users =
            file.unless(self.super_users.clone(), "super.users", users)?.unwrap_or_default();
        let allows_without_acl = file
            .unless(self.allows_without_acl, "allow.everyone.if.no.acl.found", is_true)?
            .unwrap_or(false);
        Ok((Some(true), Authorizer { super_users, allows_without_acl }))
    }
}

fn configure_tls(file: &ControllerFile, own: &mut ListenerSecurity) -> Result<(), String> {
    // KIP-684: with SASL, only the listener's own setting counts.
    let key = "ssl.client.auth";
    let key = if own.protocol.has_sasl() { file.prefixed(key) } else { file.of_listener(key) };
    own.client_auth = file.unless(None, &key, str::parse)?.unwrap_or(own.client_auth);
    own.checks_host =
        file.text(&file.of_listener("ssl.endpoint.identification.algorithm"))? != Some("");

    let key = file.of_listener("ssl.enabled.protocols");
    if let Some(versions) = file.text(&key)?.filter(|it| !it.is_empty()) {
        own.allows_tls_1_2 = items(versions, ',').any(|it| it == "TLSv1.2");
        if !own.allows_tls_1_2 && items(versions, ',').all(|it| it != "TLSv1.3") {
            file.refuse(&key, "YAKt speaks only TLSv1.2 and TLSv1.3; enable one on all servers");
        }
    }
    let key = file.of_listener("ssl.cipher.suites");
    let is_known = |suite: &str| {
        let cipher =
            suite.split_once("_WITH_").filter(|(start, _)| start.starts_with("TLS_ECDHE_"));
        let cipher = cipher.map(|(_, it)| it).or(suite.strip_prefix("TLS_"));
        matches!(
            cipher,
            Some("AES_128_GCM_SHA256" | "AES_256_GCM_SHA384" | "CHACHA20_POLY1305_SHA256")
        )
    };
    if file.text(&key)?.is_some_and(|it| !it.is_empty() && !items(it, ',').any(is_known)) {
        file.refuse(&key, "YAKt has none of them; add TLS_AES_256_GCM_SHA384 on all servers");
    }
    file.refuse_plug_in(&file.of_listener("ssl.engine.factory.class"));
    Ok(())
}
