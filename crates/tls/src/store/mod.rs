//! Key stores and trust stores, whatever their format: it is recognised by the content, because keytool has written PKCS12
//! into files called `.jks` for years.

mod jks;
mod pem;
mod pkcs12;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::fmt;
use x509::{Chain, Purpose, Refusal};

pub(crate) const UNKNOWN_EXTENSION: &str =
    "a certificate has an unknown critical extension: issue it again without that, or not as critical";

/// A store that cannot be used: one sentence with the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TlsError(pub String);

/// The bytes of a store and the passwords for it.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    /// How messages name it: a file or a config key.
    pub name: &'a str,
    /// Its content.
    pub bytes: &'a [u8],
    /// `ssl.keystore.password` or `ssl.truststore.password`.
    pub password: Option<&'a str>,
    /// `ssl.key.password`.
    pub key_password: Option<&'a str>,
}

impl Source<'_> {
    pub(crate) fn wrong(&self, what: impl fmt::Display) -> TlsError {
        TlsError(format!("{}: {what}", self.name))
    }
}

/// A private key and the certificates that vouch for it, the owner's first.
pub struct Identity {
    pub(crate) key: PrivateKeyDer<'static>,
    pub(crate) chain: Vec<CertificateDer<'static>>,
}

impl Clone for Identity {
    fn clone(&self) -> Self {
        Self { key: self.key.clone_key(), chain: self.chain.clone() }
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity").field("certificates", &self.chain.len()).finish_non_exhaustive()
    }
}

/// Certificates that are trusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificates(pub(crate) Vec<CertificateDer<'static>>);

impl From<Vec<CertificateDer<'static>>> for Certificates {
    fn from(certificates: Vec<CertificateDer<'static>>) -> Self {
        Self(certificates)
    }
}

enum Format {
    /// With the decoded text.
    Pem(String),
    Pkcs12,
    Jks,
}

/// The beginning of a store in JCEKS.
const JCEKS: [u8; 4] = [0xce; 4];

fn format(source: &Source<'_>) -> Result<Format, TlsError> {
    let bytes = source.bytes;
    if bytes.starts_with(&jks::MAGIC) {
        return Ok(Format::Jks);
    }
    if bytes.starts_with(&JCEKS) {
        return Err(source.wrong(format!(
            "the format JCEKS is not read; convert it with `keytool -importkeystore -srckeystore {name} -srcstoretype JCEKS \
             -destkeystore {name}.p12 -deststoretype PKCS12`",
            name = source.name
        )));
    }
    // A sequence in DER.
    if bytes.first() == Some(&0x30) {
        return Ok(Format::Pkcs12);
    }
    let text = input::text::decode_or_latin1(bytes).map_err(|error| source.wrong(error))?;
    if text.contains("-----BEGIN ") {
        // The parser would skip a section that is indented, or that follows the byte order mark of a concatenated file.
        let lines = text.lines().flat_map(|line| [line.trim_start_matches('\u{feff}').trim(), "\n"]);
        return Ok(Format::Pem(lines.collect()));
    }
    Err(source.wrong("this is not PEM, PKCS12 or JKS"))
}

impl Identity {
    /// Reads a key store.
    ///
    /// # Errors
    /// Says what is wrong with it, and what to do.
    pub fn read(source: &Source<'_>) -> Result<Self, TlsError> {
        let identity = match format(source)? {
            Format::Pem(text) => {
                let source = &Source { bytes: text.as_bytes(), ..*source };
                Self { key: pem::key(source)?, chain: pem::certificates(source)? }
            }
            Format::Pkcs12 => pkcs12::identity(source)?,
            Format::Jks => jks::identity(source)?,
        };
        if identity.chain.is_empty() {
            return Err(source.wrong("there is no certificate beside the private key"));
        }
        Ok(identity)
    }

    /// The private key, without encryption, and its certificates as PEM text.
    #[must_use]
    pub fn to_pem(&self) -> String {
        pem::of_key(&self.key) + &pem::of_certificates(&self.chain)
    }

    /// The distinguished name of its owner.
    #[must_use]
    pub fn subject(&self) -> Option<String> {
        crate::subject(self.chain.first()?)
    }

    /// When the first of its certificates expires, in seconds since 1970.
    #[must_use]
    pub fn expires(&self) -> Option<i64> {
        self.chain.iter().filter_map(|certificate| crate::expires(certificate)).min()
    }

    /// The distinguished name of the CA in its chain that expires first, if that is before its own certificate does.
    #[must_use]
    pub fn expiring_issuer(&self) -> Option<String> {
        let at = self.chain.iter().position(|certificate| crate::expires(certificate) == self.expires())?;
        crate::subject(&self.chain[at]).filter(|_| at > 0)
    }

    /// Why peers refuse its certificate, whomever they trust, with the remedy.
    #[must_use]
    pub fn refusal(&self) -> Option<&'static str> {
        let own = self.chain.first()?;
        // Extensions are checked before the validity period.
        let verdict =
            Chain { own, intermediates: &[], trusted: std::slice::from_ref(own) }.verify(Purpose::Server, 0);
        (verdict == Err(Refusal::CriticalExtension)).then_some(crate::store::UNKNOWN_EXTENSION)
    }
}

impl Certificates {
    /// Reads a trust store.
    ///
    /// # Errors
    /// Says what is wrong with it, and what to do.
    pub fn read(source: &Source<'_>) -> Result<Self, TlsError> {
        match format(source)? {
            Format::Pem(text) => {
                pem::some_certificates(&Source { bytes: text.as_bytes(), ..*source }).map(Self)
            }
            Format::Pkcs12 => pkcs12::certificates(source).map(Self),
            Format::Jks => jks::certificates(source).map(Self),
        }
    }

    /// The certificates in DER.
    #[must_use]
    pub fn der(&self) -> &[CertificateDer<'static>] {
        &self.0
    }

    /// The certificates as PEM text.
    #[must_use]
    pub fn to_pem(&self) -> String {
        pem::of_certificates(&self.0)
    }
}
