//! Any bytes as a certificate, as a store in PEM, and as a client's part of a handshake: no panic, and no handshake succeeds.
//!
//! Encrypted stores are left out: a key derivation takes too long for a fuzzer.

use ottla_tls::rustls::pki_types::CertificateDer;
use ottla_tls::rustls::pki_types::pem::PemObject as _;
use ottla_tls::rustls::{ClientConnection, ServerConfig, ServerConnection};
use ottla_tls::{
    Authority, Certificates, ClientAuth, HostNames, Identity, Source, Versions, client, expires, server,
    subject,
};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, UNIX_EPOCH};

/// A private key and its certificate.
static PEM: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let now = UNIX_EPOCH + Duration::from_secs(1_800_000_000);
    let issued =
        Authority::new("fuzz", now).and_then(|authority| authority.issue("node", &["node".into()], now));
    issued.map(|issued| issued.key + &issued.certificate).expect("a certificate").into()
});

static LISTENER: LazyLock<Arc<ServerConfig>> = LazyLock::new(|| {
    let identity = Identity::read(&source(&PEM)).expect("a key");
    server(identity, Some(&trusted()), ClientAuth::Required, &Versions::default()).expect("a listener")
});

fn source(bytes: &[u8]) -> Source<'_> {
    Source { name: "store", bytes, password: None, key_password: None }
}

fn trusted() -> Certificates {
    Certificates::read(&source(&PEM)).expect("a certificate")
}

/// Reads the bytes as a certificate, as a store, and as what a client sends in a handshake.
pub fn certificates(mut data: &[u8]) {
    let certificate = CertificateDer::from(data);
    let _ = (subject(&certificate), expires(&certificate));
    let _ =
        (Identity::read(&source(data)).map(|identity| identity.expires()), Certificates::read(&source(data)));
    let mut connection = ServerConnection::new(LISTENER.clone()).expect("a connection");
    while connection.read_tls(&mut data).is_ok_and(|read| read > 0)
        && connection.process_new_packets().is_ok()
    {
        assert!(connection.is_handshaking());
    }
}

/// Valid inputs to start from.
pub fn seeds() -> Vec<Vec<u8>> {
    let hello = |protocol: &str| {
        let versions = Versions { protocols: vec![protocol.into()], ciphers: Vec::new() };
        let config = client(None, Some(&trusted()), HostNames::Checked, &versions).expect("a client");
        let mut connection =
            ClientConnection::new(config, "node".try_into().expect("a name")).expect("a connection");
        let mut bytes = Vec::new();
        connection.write_tls(&mut bytes).expect("memory");
        bytes
    };
    let der = CertificateDer::from_pem_slice(&PEM).expect("a certificate").to_vec();
    vec![
        PEM.clone(),
        der,
        hello("TLSv1.2"),
        hello("TLSv1.3"),
        include_bytes!("../../../../crates/tls/tests/keytool/trust.jks").into(),
    ]
}
