//! Damaged stores and certificates: they are refused or read, and nothing panics.

use crate::damage::{self, damaged};
use base::{Rng, rounds};
use ottla_fuzz_bodies::certificates as body;
use ottla_tls::rustls::pki_types::CertificateDer;
use ottla_tls::{Certificates, Identity, Source, expires, subject};
use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};
use rcgen::{CertificateParams, KeyPair};

fn read(bytes: &[u8]) -> bool {
    let source = Source { name: "store", bytes, password: Some("secret"), key_password: Some("secret") };
    let identity = Identity::read(&source).map(|identity| identity.expires());
    let trusted = Certificates::read(&source);
    identity.is_ok() && trusted.is_ok()
}

#[test]
fn damaged_stores_do_not_panic() {
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(vec!["node".to_owned()]).unwrap().self_signed(&key).unwrap();
    let pem = key.serialize_pem() + &certificate.pem();
    let mut store = KeyStore::new();
    let chain = [Certificate::from_der(certificate.der()).unwrap()];
    let private = PrivateKey::from_der(&key.serialize_der()).unwrap();
    store.add_entry("node", KeyStoreEntry::PrivateKeyChain(PrivateKeyChain::new(vec![1], private, chain)));
    let pkcs12 = store.writer("secret").write().unwrap();
    assert!(read(pem.as_bytes()) && read(&pkcs12));
    let mut rng = Rng::new(base::seed(3));
    for _ in 0..rounds(1_000) {
        let _any = read(&damaged(pem.as_bytes(), &mut rng));
        let der = CertificateDer::from(damaged(certificate.der(), &mut rng));
        let _any = (expires(&der), subject(&der));
    }
    // Each of them derives keys from the password.
    for _ in 0..rounds(8) {
        let _any = read(&damaged(&pkcs12, &mut rng));
    }
}

#[test]
fn damage_to_a_jks_store_is_detected_with_its_password_and_does_not_panic_without() {
    let whole = include_bytes!("../../../../../crates/tls/tests/keytool/several.jks");
    let read = |bytes: &[u8], password| {
        let source = Source { name: "store", bytes, password, key_password: Some("key-secret") };
        [
            Identity::read(&source).map(|identity| identity.expires()).is_ok(),
            Certificates::read(&source).is_ok(),
        ]
    };
    assert_eq!(read(whole, Some("store-secret")), [true; 2]);
    for at in 0..whole.len() {
        let mut changed = whole.to_vec();
        changed[at] ^= 0x80;
        assert_eq!(
            (read(&changed, Some("store-secret")), read(&whole[..at], None)),
            ([false; 2], [false; 2]),
            "{at}"
        );
    }
    let mut rng = Rng::new(base::seed(4));
    for _ in 0..rounds(1_000) {
        let _any = read(&damaged(whole, &mut rng), None);
    }
}

#[test]
fn the_fuzz_target_passes_with_damaged_seeds() {
    damage::feed(body::certificates, &body::seeds());
}
