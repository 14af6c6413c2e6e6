//! The choices of a listener's security, under Kafka's names.

use yakt_metadata::ScramMechanism;

/// Declares an enum whose text is Kafka's name, in any case.
macro_rules! named {
    ($(#[$meta:meta])* $type:ident { $($(#[$doc:meta])* $variant:ident = $name:literal,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum $type {
            $($(#[$doc])* $variant,)*
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(match self {
                    $(Self::$variant => $name,)*
                })
            }
        }

        impl std::str::FromStr for $type {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                let mut all = [$(($name, Self::$variant)),*].into_iter();
                let found = all.find(|(name, _)| name.eq_ignore_ascii_case(text.trim()));
                found.map(|it| it.1).ok_or_else(|| format!("expected {}", [$($name),*].join(" or ")))
            }
        }
    };
}

named! {
    /// A value of Kafka's `listener.security.protocol.map`.
    SecurityProtocol {
        /// Every caller is `User:ANONYMOUS`.
        Plaintext = "PLAINTEXT",
        /// TLS. A caller's certificate names its user.
        Ssl = "SSL",
        /// SASL without encryption.
        SaslPlaintext = "SASL_PLAINTEXT",
        /// SASL inside TLS.
        SaslSsl = "SASL_SSL",
    }
}

named! {
    /// A value of Kafka's `sasl.enabled.mechanisms`.
    SaslMechanism {
        /// The caller sends its password (RFC 4616).
        Plain = "PLAIN",
        /// The caller proves that it knows its password (RFC 7677).
        ScramSha256 = "SCRAM-SHA-256",
        /// The same with SHA-512.
        ScramSha512 = "SCRAM-SHA-512",
    }
}

named! {
    /// Kafka's `ssl.client.auth`. A greater value is stricter.
    ClientAuth {
        /// The listener asks for no certificate.
        None = "none",
        /// A caller may send a certificate, which must then be valid.
        Requested = "requested",
        /// A caller must send a valid certificate.
        Required = "required",
    }
}

impl SecurityProtocol {
    /// Whether connections are encrypted.
    pub const fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Whether callers must sign in.
    pub const fn has_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

impl SaslMechanism {
    pub(crate) const fn scram(self) -> Option<ScramMechanism> {
        match self {
            Self::Plain => None,
            Self::ScramSha256 => Some(ScramMechanism::Sha256),
            Self::ScramSha512 => Some(ScramMechanism::Sha512),
        }
    }
}
