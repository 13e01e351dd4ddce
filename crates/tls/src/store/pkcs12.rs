//! Keys and certificates in PKCS12, as keytool and OpenSSL write them.

use crate::{Identity, Source, TlsError};
use p12_keystore::error::Error;
use p12_keystore::{KeyStore, Pkcs12Archive, Pkcs12ImportPolicy};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};

fn explained(source: &Source<'_>, error: &Error) -> TlsError {
    match (error, source.password) {
        (Error::MacError(_) | Error::UnpadError | Error::Pkcs5Error(_), Some(_)) => {
            source.wrong("the password of the store is wrong")
        }
        (Error::MacError(_) | Error::UnpadError | Error::Pkcs5Error(_), None) => {
            source.wrong("the store needs a password")
        }
        _ => source.wrong(format!("this PKCS12 store is not readable: {error}")),
    }
}

/// The first private key with its chain.
pub(crate) fn identity(source: &Source<'_>) -> Result<Identity, TlsError> {
    let password = source.password.unwrap_or_default();
    let store = KeyStore::from_pkcs12(source.bytes, password, Pkcs12ImportPolicy::Relaxed)
        .map_err(|error| explained(source, &error))?;
    let (_, chain) =
        store.private_key_chain().ok_or_else(|| source.wrong("there is no private key in the store"))?;
    Ok(Identity {
        key: PrivatePkcs8KeyDer::from(chain.key().as_der().to_vec()).into(),
        chain: chain.certs().iter().map(|cert| CertificateDer::from(cert.as_der().to_vec())).collect(),
    })
}

/// All certificates, trusted ones first of all; OpenSSL does not mark them.
pub(crate) fn certificates(source: &Source<'_>) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let archive = Pkcs12Archive::from_pkcs12(source.bytes, source.password.unwrap_or_default())
        .map_err(|error| explained(source, &error))?;
    let has_marks = archive.certs.iter().any(|bag| bag.trusted);
    let bags = archive.certs.iter().filter(|bag| bag.trusted || !has_marks);
    let found: Vec<_> = bags.map(|bag| CertificateDer::from(bag.cert.as_der().to_vec())).collect();
    if found.is_empty() { Err(source.wrong("there is no certificate in the store")) } else { Ok(found) }
}
