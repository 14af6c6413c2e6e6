//! The way in which a client signs in.

use encoding_rs::UTF_8;
use hyper::header::HeaderValue;
use yakt_base::access::Secret;

use crate::env::Env;
use crate::transport::{TlsOptions, Transport};

/// The token and the certificates of a client. The default has neither, and does not use TLS.
///
/// ```no_run
/// # use yakt_cluster::yakt;
/// use yakt::access::Secret;
/// use yakt::env::TokioEnv;
/// use yakt::remote::{Credentials, Remote};
/// use yakt::transport::TlsOptions;
///
/// let tls = TlsOptions::from_files("ca.pem".into(), Vec::new(), None);
/// let credentials = Credentials::new(&TokioEnv, Some(Secret::new("yakt_…".into())), Some(tls))?;
/// # struct Locks;
/// let locks = Remote::<Locks>::new(["node-1:5011"]).with_credentials(credentials);
/// # Ok::<(), yakt::remote::ClientError>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    /// It is marked as sensitive, so `Debug` hides it.
    pub(super) authorization: Option<HeaderValue>,
    pub(super) transport: Transport,
}

impl Credentials {
    /// Credentials that send `token`, and that use TLS if `tls` is given.
    ///
    /// # Errors
    ///
    /// When the token has illegal characters, or the certificates cannot be used.
    pub fn new<E: Env>(
        env: &E,
        token: Option<Secret>,
        tls: Option<TlsOptions>,
    ) -> Result<Self, super::ClientError> {
        let invalid = super::ClientError::InvalidRequest;
        let header = token.map(|token| {
            // The text of a file may have a byte order mark, and blank lines.
            let (token, ..) = UTF_8.decode(token.expose().as_bytes());
            HeaderValue::try_from(format!("Bearer {}", token.trim()))
        });
        let illegal = |_| invalid("the token has illegal characters".to_owned());
        let mut authorization = header.transpose().map_err(illegal)?;
        if let Some(header) = &mut authorization {
            header.set_sensitive(true);
        }
        let transport = Transport::of_client(env, tls);
        match transport.fault() {
            Some(fault) => Err(invalid(format!("TLS cannot be used: {fault}"))),
            None => Ok(Self { authorization, transport }),
        }
    }
}
