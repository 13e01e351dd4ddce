//! Keys and certificates in PEM.

use crate::{Source, TlsError};
use pkcs8::{EncryptedPrivateKeyInfoRef, SecretDocument};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

const ENCRYPTED_BEGIN: &str = "-----BEGIN ENCRYPTED PRIVATE KEY-----";
const ENCRYPTED_END: &str = "-----END ENCRYPTED PRIVATE KEY-----";

/// The first private key.
pub(crate) fn key(source: &Source<'_>) -> Result<PrivateKeyDer<'static>, TlsError> {
    if source.bytes.windows(ENCRYPTED_BEGIN.len()).any(|window| window == ENCRYPTED_BEGIN.as_bytes()) {
        return decrypted(source);
    }
    PrivateKeyDer::from_pem_slice(source.bytes).map_err(|_| source.wrong("there is no private key in PEM"))
}

fn decrypted(source: &Source<'_>) -> Result<PrivateKeyDer<'static>, TlsError> {
    let foreign = || {
        source.wrong(
            "the encryption of the private key is not supported: convert it with `openssl pkcs8 -topk8`",
        )
    };
    let password = source
        .key_password
        .ok_or_else(|| source.wrong("the private key is encrypted: set ssl.key.password"))?;
    let text = std::str::from_utf8(source.bytes).map_err(|_| foreign())?;
    let section = text.find(ENCRYPTED_BEGIN).and_then(|begin| {
        let end = text[begin..].find(ENCRYPTED_END)?;
        Some(&text[begin..begin + end + ENCRYPTED_END.len()])
    });
    let (_, der) = SecretDocument::from_pem(section.ok_or_else(foreign)?).map_err(|_| foreign())?;
    let wrong = || source.wrong("ssl.key.password does not fit the private key");
    let Ok(info) = EncryptedPrivateKeyInfoRef::try_from(der.as_bytes()) else {
        // The crate lacks the schemes of PKCS #12, such as PBE-SHA1-3DES, which are the only ones that older Java reads.
        let key = x509::decrypt_key(der.as_bytes(), password).ok_or_else(|| {
            source.wrong("ssl.key.password does not fit the private key, or its encryption is not supported: try `openssl pkcs8 -topk8`")
        })?;
        return Ok(PrivatePkcs8KeyDer::from(key).into());
    };
    let key = info.decrypt(password).map_err(|error| {
        let is_foreign = matches!(
            error,
            pkcs8::Error::EncryptedPrivateKey(pkcs8::pkcs5::Error::UnsupportedAlgorithm { .. })
        );
        if is_foreign { foreign() } else { wrong() }
    })?;
    Ok(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec()).into())
}

/// All certificates, in their order.
pub(crate) fn certificates(source: &Source<'_>) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates = CertificateDer::pem_slice_iter(source.bytes).collect::<Result<Vec<_>, _>>();
    certificates.map_err(|error| source.wrong(format!("a certificate is damaged: {error}")))
}

pub(crate) fn some_certificates(source: &Source<'_>) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found = certificates(source)?;
    if found.is_empty() { Err(source.wrong("there is no certificate in PEM")) } else { Ok(found) }
}

pub(crate) fn of_key(key: &PrivateKeyDer<'_>) -> String {
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        PrivateKeyDer::Pkcs8(_) | _ => "PRIVATE KEY",
    };
    section(label, key.secret_der())
}

pub(crate) fn of_certificates(certificates: &[CertificateDer<'_>]) -> String {
    certificates.iter().map(|certificate| section("CERTIFICATE", certificate)).collect()
}

fn section(label: &str, der: &[u8]) -> String {
    pkcs8::der::pem::encode_string(label, pkcs8::LineEnding::LF, der).expect("the labels are valid")
}
