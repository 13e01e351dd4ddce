//! Accepts the certificates of peers that Java accepts.
//!
//! rustls verifies each chain first. It rejects version 1 certificates, leaf certificates with `CA:TRUE`, and critical policy
//! extensions, regardless of the issuer. On those three errors, verification falls back to AWS-LC. As in Java, a trust store may
//! pin a leaf certificate, and host name verification uses the common name if there are no subject alternative names.

use crate::Certificates;
use crate::subject::{common_host_name, public_key};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme,
};
use std::sync::Arc;
use x509::{Chain, Host, Purpose, Refusal};

/// Whether a client checks that the certificate belongs to the host: `ssl.endpoint.identification.algorithm`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HostNames {
    /// The default, `https`.
    #[default]
    Checked,
    /// The empty value.
    Unchecked,
}

/// A verifier of rustls, with what it was built from.
#[derive(Debug)]
pub(crate) struct AsInJava<V: ?Sized> {
    pub(crate) verifier: Arc<V>,
    pub(crate) trusted: Certificates,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
    pub(crate) names: HostNames,
}

fn is_unusual(error: &Error) -> bool {
    use webpki::Error::{CaUsedAsEndEntity, UnsupportedCertVersion, UnsupportedCriticalExtension};
    let Error::InvalidCertificate(CertificateError::Other(OtherError(cause))) = error else { return false };
    matches!(
        cause.downcast_ref(),
        Some(CaUsedAsEndEntity | UnsupportedCertVersion | UnsupportedCriticalExtension)
    )
}

/// The key of a certificate that rustls cannot parse.
pub(crate) fn raw_key(certificate: &CertificateDer<'_>) -> Option<SubjectPublicKeyInfoDer<'static>> {
    ParsedCertificate::try_from(certificate).err().filter(is_unusual).and_then(|_| public_key(certificate))
}

fn rejection(refusal: Refusal) -> CertificateError {
    let other = |cause: String| CertificateError::Other(OtherError(Arc::new(crate::TlsError(cause))));
    match refusal {
        Refusal::Expired => CertificateError::Expired,
        Refusal::NotValidYet => CertificateError::NotValidYet,
        Refusal::UnknownIssuer => CertificateError::UnknownIssuer,
        Refusal::BadSignature => CertificateError::BadSignature,
        Refusal::Purpose => CertificateError::InvalidPurpose,
        Refusal::CriticalExtension => CertificateError::UnhandledCriticalExtension,
        Refusal::Other(cause) => other(cause),
        Refusal::Malformed | _ => CertificateError::BadEncoding,
    }
}

impl<V: ?Sized> AsInJava<V> {
    /// The verdict on a chain that rustls has refused with an error.
    fn review(
        &self,
        (own, intermediates): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        (purpose, now): (Purpose, UnixTime),
        error: Error,
    ) -> Result<(), Error> {
        // rustls checks the validity period and the purpose before it looks for the issuer, and the handshake proves that
        // the peer has the key.
        let is_pinned = self.trusted.0.iter().any(|trusted| **trusted == **own);
        if is_pinned && error == CertificateError::UnknownIssuer.into() {
            return Ok(());
        } else if !is_unusual(&error) {
            return Err(error);
        }
        let chain = if is_pinned {
            Chain { own, intermediates: &[], trusted: std::slice::from_ref(own) }
        } else {
            Chain { own, intermediates, trusted: &self.trusted.0 }
        };
        Ok(chain.verify(purpose, now.as_secs().try_into().unwrap_or(i64::MAX)).map_err(rejection)?)
    }
}

fn tls12_signature(
    algorithms: &WebPkiSupportedAlgorithms,
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let Some(key) = raw_key(certificate) else {
        return crypto::verify_tls12_signature(message, certificate, signed, algorithms);
    };
    let key = webpki::RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
    // In TLS 1.2, a scheme does not name the curve.
    let schemes = algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
    let mut algorithms = schemes.flat_map(|(_, algorithms)| *algorithms);
    let is_valid =
        algorithms.any(|algorithm| key.verify_signature(*algorithm, message, signed.signature()).is_ok());
    is_valid.then(HandshakeSignatureValid::assertion).ok_or_else(|| CertificateError::BadSignature.into())
}

fn tls13_signature(
    algorithms: &WebPkiSupportedAlgorithms,
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    match raw_key(certificate) {
        Some(key) => crypto::verify_tls13_signature_with_raw_key(message, &key, signed, algorithms),
        None => crypto::verify_tls13_signature(message, certificate, signed, algorithms),
    }
}

fn check_name(certificate: &CertificateDer<'_>, server: &ServerName<'_>) -> Result<(), Error> {
    let host = match (ParsedCertificate::try_from(certificate), server) {
        (Ok(parsed), _) => return verify_server_name(&parsed, server),
        (Err(_), ServerName::DnsName(name)) => Some(Host::Name(name.as_ref())),
        (Err(_), ServerName::IpAddress(address)) => Some(Host::Address((*address).into())),
        (Err(_), _) => None,
    };
    let is_named = host.is_some_and(|host| x509::has_name(certificate, host));
    is_named.then_some(()).ok_or_else(|| CertificateError::NotValidForName.into())
}

/// An IP address is never looked for in the common name.
fn has_common_name(certificate: &CertificateDer<'_>, server: &ServerName<'_>) -> bool {
    let (ServerName::DnsName(host), Some(name)) = (server, common_host_name(certificate)) else {
        return false;
    };
    match (name.strip_prefix("*."), host.as_ref().split_once('.')) {
        (Some(domain), Some((_, own))) => domain.contains('.') && domain.eq_ignore_ascii_case(own),
        _ => name.eq_ignore_ascii_case(host.as_ref()),
    }
}

impl ServerCertVerifier for AsInJava<WebPkiServerVerifier> {
    /// The host name is checked last, so an error about it means that the chain is valid.
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verdict = self.verifier.verify_server_cert(own, intermediates, server_name, ocsp_response, now);
        let verdict = verdict.map(drop).or_else(|error| {
            self.review((own, intermediates), (Purpose::Server, now), error)?;
            check_name(own, server_name)
        });
        match verdict {
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.names == HostNames::Unchecked || has_common_name(own, server_name) => Ok(()),
            verdict => verdict,
        }
        .map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        tls12_signature(&self.algorithms, message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        tls13_signature(&self.algorithms, message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}

/// It accepts any certificate whose key the server has.
#[derive(Debug)]
pub(crate) struct Unverified(pub(crate) WebPkiSupportedAlgorithms);

impl ServerCertVerifier for Unverified {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        tls12_signature(&self.0, message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        tls13_signature(&self.0, message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

impl ClientCertVerifier for AsInJava<dyn ClientCertVerifier> {
    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verifier.verify_client_cert(own, intermediates, now).or_else(|error| {
            self.review((own, intermediates), (Purpose::Client, now), error)
                .map(|()| ClientCertVerified::assertion())
        })
    }

    fn client_auth_mandatory(&self) -> bool {
        self.verifier.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.verifier.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        tls12_signature(&self.algorithms, message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        tls13_signature(&self.algorithms, message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}
