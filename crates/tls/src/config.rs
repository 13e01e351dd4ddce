//! Configurations of rustls, for listeners and for clients.

use crate::store::UNKNOWN_EXTENSION;
use crate::verifier::{AsInJava, HostNames, Unverified, raw_key};
use crate::{Certificates, Identity, TlsError};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, Error, InconsistentKeys, RootCertStore, ServerConfig,
    SupportedProtocolVersion, version,
};
use std::sync::Arc;

/// Whether clients must have certificates: `ssl.client.auth`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// They are not asked.
    #[default]
    None,
    /// A client without one is served, one with a wrong one is not.
    Requested,
    /// All must.
    Required,
}

/// Protocol versions and cipher suites: `ssl.enabled.protocols` and `ssl.cipher.suites`. Empty lists allow all that are
/// safe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Versions {
    /// `TLSv1.2`, `TLSv1.3`.
    pub protocols: Vec<String>,
    /// Such as `TLS_AES_256_GCM_SHA384`.
    pub ciphers: Vec<String>,
}

impl Versions {
    fn protocols(&self) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
        let known = |name: &String| match name.as_str() {
            "TLSv1.3" => Ok(&version::TLS13),
            "TLSv1.2" => Ok(&version::TLS12),
            _ => Err(TlsError(format!(
                "ssl.enabled.protocols: {name} is not served, only TLSv1.2 and TLSv1.3 are"
            ))),
        };
        if self.protocols.is_empty() {
            return Ok(vec![&version::TLS13, &version::TLS12]);
        }
        // Many files for Kafka also list versions that Java has disabled for years.
        let is_old = |name: &&String| matches!(name.as_str(), "TLSv1" | "TLSv1.1");
        let has_new = self.protocols.iter().any(|name| !is_old(&name));
        self.protocols.iter().filter(|name| !has_new || !is_old(name)).map(known).collect()
    }

    fn provider(&self) -> Result<Arc<CryptoProvider>, TlsError> {
        let mut provider = default_provider();
        if self.ciphers.is_empty() {
            return Ok(Arc::new(provider));
        }
        // The names of TLS 1.3 begin with TLS13_ here and with TLS_ elsewhere.
        let name = |suite: &rustls::SupportedCipherSuite| {
            format!("{:?}", suite.suite()).replacen("TLS13_", "TLS_", 1)
        };
        provider.cipher_suites.retain(|suite| self.ciphers.contains(&name(suite)));
        if provider.cipher_suites.is_empty() {
            let served: Vec<_> = default_provider().cipher_suites.iter().map(name).collect();
            return Err(TlsError(format!(
                "ssl.cipher.suites: none of these is served; there are {}",
                served.join(", ")
            )));
        }
        Ok(Arc::new(provider))
    }
}

/// Random text for a login, from the provider's generator.
///
/// # Errors
/// When the system has no random numbers.
pub fn nonce() -> Result<String, TlsError> {
    let mut bytes = [0; 18];
    default_provider()
        .secure_random
        .fill(&mut bytes)
        .map_err(|_| TlsError("the system has no random numbers".into()))?;
    Ok(hex::encode(bytes))
}

fn roots(trusted: &Certificates) -> Result<Arc<RootCertStore>, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in &trusted.0 {
        let added = roots.add(certificate.clone());
        added.map_err(|error| TlsError(format!("ssl.truststore: a certificate cannot be used: {error}")))?;
    }
    Ok(Arc::new(roots))
}

fn unusable(error: impl std::fmt::Display) -> TlsError {
    TlsError(format!("TLS cannot be set up: {error}"))
}

/// The text of an error, with the remedy for a certificate that has to be issued again.
#[must_use]
pub fn explained(error: &impl std::fmt::Display) -> String {
    const REMEDIES: [(&str, &str); 3] = [
        ("UnhandledCriticalExtension", UNKNOWN_EXTENSION),
        (
            "NotValidForName",
            "the certificate does not name the host: issue it again with subjectAltName=DNS:HOST",
        ),
        (
            "not valid for any names",
            "the certificate does not name the host: issue it again with subjectAltName=DNS:HOST",
        ),
    ];
    let text = error.to_string();
    REMEDIES.iter().find(|(part, _)| text.contains(part)).map_or(text, |(_, remedy)| (*remedy).to_owned())
}

/// rustls compares a private key only with a certificate that it can parse.
fn certified(identity: Identity, provider: &CryptoProvider) -> Result<Arc<SingleCertAndKey>, TlsError> {
    let certified = match identity.chain.first().and_then(raw_key) {
        None => CertifiedKey::from_der(identity.chain, identity.key, provider),
        Some(public) => provider.key_provider.load_private_key(identity.key).and_then(|key| {
            let is_other = key.public_key().is_some_and(|own| own != public);
            if is_other {
                Err(InconsistentKeys::KeyMismatch.into())
            } else {
                Ok(CertifiedKey::new(identity.chain, key))
            }
        }),
    };
    certified.map(|key| Arc::new(key.into())).map_err(|error| {
        if matches!(error, Error::InconsistentKeys(_)) {
            return TlsError("ssl.keystore: the certificate is not that of the private key".into());
        }
        unusable(explained(&error))
    })
}

/// The configuration of a listener.
///
/// # Errors
/// Names the key to change.
pub fn server(
    identity: Identity,
    trusted: Option<&Certificates>,
    auth: ClientAuth,
    versions: &Versions,
) -> Result<Arc<ServerConfig>, TlsError> {
    let provider = versions.provider()?;
    let certified = certified(identity, &provider)?;
    let builder = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&versions.protocols()?)
        .map_err(unusable)?;
    let builder = match auth {
        ClientAuth::None => builder.with_no_client_auth(),
        ClientAuth::Requested | ClientAuth::Required => {
            let trusted = trusted.ok_or_else(|| {
                TlsError(
                    "ssl.client.auth needs ssl.truststore.location: whose certificates are accepted?".into(),
                )
            })?;
            let algorithms = provider.signature_verification_algorithms;
            let verifier = WebPkiClientVerifier::builder_with_provider(roots(trusted)?, provider);
            let verifier =
                if auth == ClientAuth::Requested { verifier.allow_unauthenticated() } else { verifier };
            let verifier = verifier.build().map_err(unusable)?;
            let (trusted, names) = (trusted.clone(), HostNames::Unchecked);
            builder.with_client_cert_verifier(Arc::new(AsInJava { verifier, trusted, algorithms, names }))
        }
    };
    let mut config = builder.with_cert_resolver(certified);
    // A resumed session does not show its certificate again, so it would outlast the certificate.
    if auth != ClientAuth::None {
        config.session_storage = Arc::new(NoServerSessionStorage {});
    }
    Ok(Arc::new(config))
}

/// The configuration of a client. Without a trust store, the system's certificates are trusted.
///
/// # Errors
/// Names the key to change.
pub fn client(
    identity: Option<Identity>,
    trusted: Option<&Certificates>,
    names: HostNames,
    versions: &Versions,
) -> Result<Arc<ClientConfig>, TlsError> {
    let provider = versions.provider()?;
    let verifier = server_verifier(trusted, names, &provider)?;
    let builder = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&versions.protocols()?)
        .map_err(unusable)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let config = match identity {
        None => builder.with_no_client_auth(),
        Some(identity) => builder.with_client_cert_resolver(certified(identity, &provider)?),
    };
    Ok(Arc::new(config))
}

/// The configuration of a client that encrypts, and accepts any certificate.
///
/// # Errors
/// If the provider lacks the default protocol versions.
pub fn unverified_client() -> Result<Arc<ClientConfig>, TlsError> {
    let provider = Arc::new(default_provider());
    let verifier = Arc::new(Unverified(provider.signature_verification_algorithms));
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(unusable)?.dangerous().with_custom_certificate_verifier(verifier);
    Ok(Arc::new(builder.with_no_client_auth()))
}

/// Whether a client with this trust store rejects an identity because it has neither its certificate nor an issuer of it.
#[must_use]
pub fn lacks_issuer(identity: &Identity, trusted: Option<&Certificates>) -> bool {
    let verifier = server_verifier(trusted, HostNames::Unchecked, &Arc::new(default_provider()));
    let (Ok(verifier), Some((own, issuers))) = (verifier, identity.chain.split_first()) else { return true };
    let any_host = ServerName::from(std::net::Ipv4Addr::LOCALHOST);
    let verdict = verifier.verify_server_cert(own, issuers, &any_host, &[], UnixTime::now());
    matches!(
        verdict,
        Err(Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature))
    )
}

fn server_verifier(
    trusted: Option<&Certificates>,
    names: HostNames,
    provider: &Arc<CryptoProvider>,
) -> Result<AsInJava<WebPkiServerVerifier>, TlsError> {
    let (roots, trusted) = match trusted {
        Some(trusted) => (roots(trusted)?, trusted.clone()),
        None => {
            let (mut roots, native) =
                (RootCertStore::empty(), rustls_native_certs::load_native_certs().certs);
            roots.add_parsable_certificates(native.iter().cloned());
            (Arc::new(roots), Certificates(native))
        }
    };
    let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider.clone()).build().map_err(|_| {
        TlsError("no certificate is trusted: set ssl.truststore.location, or install the system's certificates".into())
    })?;
    Ok(AsInJava { verifier, trusted, algorithms: provider.signature_verification_algorithms, names })
}
