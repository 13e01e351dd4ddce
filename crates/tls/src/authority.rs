//! A certificate authority for one cluster, so that TLS needs nothing from elsewhere.

use crate::{Store, TlsError};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose,
};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::sign::CertifiedKey;
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(24 * 3_600);
/// The authority has to be renewed by hand, so this seldom happens.
const AUTHORITY_DAYS: u32 = 10 * 365;
const CERTIFICATE_DAYS: u32 = 2 * 365;

/// A certificate authority.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// In PEM.
    certificate: String,
}

/// A private key and its certificate, both in PEM.
pub struct Issued {
    /// The private key.
    pub key: String,
    /// The certificate.
    pub certificate: String,
}

fn failed(error: impl std::fmt::Display) -> TlsError {
    TlsError(format!("no certificate can be made: {error}"))
}

fn params(
    name: &str,
    hosts: &[String],
    (now, days): (SystemTime, u32),
) -> Result<CertificateParams, TlsError> {
    let mut params = CertificateParams::new(hosts.to_vec()).map_err(failed)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    // Clocks of other machines may be behind.
    params.not_before = (now - DAY).into();
    params.not_after = (now + DAY * days).into();
    Ok(params)
}

impl Authority {
    /// A new authority of this name.
    ///
    /// # Errors
    /// When the system has no random numbers.
    pub fn new(name: &str, now: SystemTime) -> Result<Self, TlsError> {
        let mut params = params(name, &[], (now, AUTHORITY_DAYS))?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate().map_err(failed)?;
        let certificate = params.self_signed(&key).map_err(failed)?.pem();
        Ok(Self { issuer: Issuer::new(params, key), certificate })
    }

    /// The authority with this key and certificate.
    ///
    /// # Errors
    /// When one of them is damaged, or they do not belong together.
    pub fn read(Issued { key, certificate }: Issued) -> Result<Self, TlsError> {
        let pair = KeyPair::from_pem(&key).map_err(failed)?;
        let issuer = Issuer::from_ca_cert_pem(&certificate, pair).map_err(failed)?;
        let own = Store::Text { key: &key, certificates: &certificate }.identity(None)?;
        CertifiedKey::from_der(own.chain, own.key, &default_provider())
            .map_err(|_| failed("the key of the authority does not belong to its certificate"))?;
        Ok(Self { issuer, certificate })
    }

    /// Its own key and certificate.
    #[must_use]
    pub fn pem(&self) -> Issued {
        Issued { key: self.issuer.key().serialize_pem(), certificate: self.certificate.clone() }
    }

    /// Makes a key and a certificate for it. A node needs the names and addresses under which others connect to it.
    /// Without any, the certificate is for a client only.
    ///
    /// # Errors
    /// Names the host that cannot stand in a certificate.
    pub fn issue(&self, name: &str, hosts: &[String], now: SystemTime) -> Result<Issued, TlsError> {
        let mut params = params(name, hosts, (now, CERTIFICATE_DAYS))?;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if !hosts.is_empty() {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        // Clients that follow RFC 5280 strictly, such as those of Python 3.13, refuse certificates without this.
        params.use_authority_key_identifier_extension = true;
        params.is_ca = IsCa::ExplicitNoCa;
        let key = KeyPair::generate().map_err(failed)?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(failed)?;
        Ok(Issued { key: key.serialize_pem(), certificate: certificate.pem() })
    }
}
