//! The `sslmode` and the `sslrootcert` of a connection, as in libpq.

use std::sync::Arc;
use tls::rustls::ClientConfig;
use tls::{HostNames, Versions};
use tokio_postgres::config::SslMode;
use worker_base::authorities;

/// How a connection is encrypted and verified.
#[derive(Clone, Default)]
pub struct Ssl {
    /// `sslmode`.
    pub mode: Mode,
    /// `sslrootcert`: the CAs in this file replace those of the system.
    pub ca_file: Option<String>,
}

/// The values of `sslmode`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Mode {
    /// No TLS.
    Disable,
    /// TLS only if the server refuses a connection without.
    Allow,
    /// TLS, unless the server refuses it.
    #[default]
    Prefer,
    /// TLS with any certificate, or with a CA file as [`Mode::VerifyCa`].
    Require,
    /// TLS with a certificate from the CA file, for any name. Without that file as [`Mode::VerifyFull`].
    VerifyCa,
    /// TLS with a trusted certificate for the host's name.
    VerifyFull,
}

impl Mode {
    /// The one with a name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let all = [Self::Disable, Self::Allow, Self::Prefer, Self::Require, Self::VerifyCa, Self::VerifyFull];
        sql::SSL_MODES.into_iter().zip(all).find_map(|(own, mode)| (own == name).then_some(mode))
    }
}

impl Ssl {
    /// Connects with the first negotiation of the mode that succeeds, or returns the error of the one with TLS.
    pub(crate) async fn negotiate<T, E>(
        &self,
        connect: impl AsyncFn(SslMode) -> Result<T, E>,
    ) -> Result<T, E> {
        match self.mode {
            Mode::Disable => connect(SslMode::Disable).await,
            Mode::Allow => match connect(SslMode::Disable).await {
                Err(_) => connect(SslMode::Prefer).await,
                connected @ Ok(_) => connected,
            },
            Mode::Prefer => match connect(SslMode::Prefer).await {
                Err(error) => connect(SslMode::Disable).await.map_err(|_| error),
                connected @ Ok(_) => connected,
            },
            Mode::Require | Mode::VerifyCa | Mode::VerifyFull => connect(SslMode::Require).await,
        }
    }

    pub(crate) fn config(&self) -> Result<Arc<ClientConfig>, String> {
        let (trusted, names) = match (self.mode, self.ca_file.as_deref()) {
            (Mode::VerifyCa | Mode::VerifyFull, None) | (_, Some("system")) => (None, HostNames::Checked),
            (Mode::VerifyFull, Some(file)) => (Some(authorities::in_file(file)?.into()), HostNames::Checked),
            (_, Some(file)) => (Some(authorities::in_file(file)?.into()), HostNames::Unchecked),
            (_, None) => return tls::unverified_client().map_err(|error| error.to_string()),
        };
        tls::client(None, trusted.as_ref(), names, &Versions::default()).map_err(|error| error.to_string())
    }
}
