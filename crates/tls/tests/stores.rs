//! Stores in all formats, and handshakes with what was read from them.
#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]

#[path = "stores/unusual.rs"]
mod unusual;

use ottla_tls::rustls::pki_types::{CertificateDer, ServerName};
use ottla_tls::rustls::{ClientConfig, ClientConnection, Error, ServerConfig, ServerConnection};
use ottla_tls::{
    Certificates, ClientAuth, HostNames, Identity, Source, Versions, client, expires, server, subject,
};
use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use std::sync::Arc;

struct Authority(CertifiedIssuer<'static, KeyPair>);

struct Issued {
    key: KeyPair,
    certificate: rcgen::Certificate,
}

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "test CA");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn issue(&self, host: &str, names: &[(DnType, &str)]) -> Issued {
        let hosts: Vec<_> = host.split_whitespace().map(str::to_owned).collect();
        let mut params = CertificateParams::new(hosts).unwrap();
        params.distinguished_name = rcgen::DistinguishedName::new();
        for (kind, name) in names {
            params.distinguished_name.push(kind.clone(), *name);
        }
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.0).unwrap();
        Issued { key, certificate }
    }

    fn trusted(&self) -> Certificates {
        Certificates::read(&source(self.0.pem().as_bytes())).unwrap()
    }
}

impl Issued {
    fn pem(&self) -> String {
        format!("{}{}", self.key.serialize_pem(), self.certificate.pem())
    }

    fn identity(&self) -> Identity {
        Identity::read(&source(self.pem().as_bytes())).unwrap()
    }

    fn pkcs12(&self, authority: &Authority, password: &str) -> Vec<u8> {
        let certificate = |der: &CertificateDer<'_>| Certificate::from_der(der).unwrap();
        let chain = [certificate(self.certificate.der()), certificate(authority.0.der())];
        let key = PrivateKey::from_der(&self.key.serialize_der()).unwrap();
        let mut store = KeyStore::new();
        store.add_entry("node", KeyStoreEntry::PrivateKeyChain(PrivateKeyChain::new(vec![1], key, chain)));
        store.writer(password).write().unwrap()
    }
}

fn source(bytes: &[u8]) -> Source<'_> {
    Source { name: "node.store", bytes, password: None, key_password: None }
}

fn listener(identity: Identity, trusted: Option<&Certificates>, auth: ClientAuth) -> Arc<ServerConfig> {
    server(identity, trusted, auth, &Versions::default()).unwrap()
}

/// Lets both sides talk until neither has anything to say.
fn shake_hands(
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    host: &str,
) -> Result<ServerConnection, Error> {
    let mut server = ServerConnection::new(server)?;
    let mut client = ClientConnection::new(client, ServerName::try_from(host.to_owned()).unwrap())?;
    for _ in 0..10 {
        let mut wire = Vec::new();
        client.write_tls(&mut wire).unwrap();
        let mut bytes = wire.as_slice();
        while !bytes.is_empty() {
            server.read_tls(&mut bytes).unwrap();
            server.process_new_packets()?;
        }
        let mut wire = Vec::new();
        server.write_tls(&mut wire).unwrap();
        let mut bytes = wire.as_slice();
        while !bytes.is_empty() {
            client.read_tls(&mut bytes).unwrap();
            client.process_new_packets()?;
        }
    }
    assert!(!server.is_handshaking() && !client.is_handshaking());
    Ok(server)
}

#[test]
fn stores_are_told_apart_by_their_content() {
    let authority = Authority::new();
    let node = authority.issue("localhost", &[(DnType::CommonName, "node")]);
    let bytes = node.pkcs12(&authority, "secret");
    let store = Source { password: Some("secret"), name: "node.jks", ..source(&bytes) };
    let trusted = authority.trusted();
    let client = || client(None, Some(&trusted), HostNames::Checked, &Versions::default()).unwrap();
    for identity in [Identity::read(&store).unwrap(), node.identity()] {
        assert!(identity.expires().is_some_and(|at| at > 1_800_000_000));
        shake_hands(listener(identity, None, ClientAuth::None), client(), "localhost").unwrap();
    }
    let error = |store: &Source<'_>| Identity::read(store).unwrap_err().0;
    let wrong = Source { password: Some("wrong"), ..store };
    assert_eq!(error(&wrong), "node.jks: the password of the store is wrong");
    assert_eq!(error(&Source { password: None, ..store }), "node.jks: the store needs a password");
    assert!(error(&source(&[0xce; 6])).contains("keytool -importkeystore"));
    assert_eq!(error(&source(b"hello")), "node.store: this is not PEM, PKCS12 or JKS");
    assert!(error(&source(node.certificate.pem().as_bytes())).contains("no private key"));
}

#[test]
fn clients_are_asked_for_certificates_as_configured() {
    let (authority, stranger) = (Authority::new(), Authority::new());
    let node = authority.issue("localhost", &[(DnType::CommonName, "node")]);
    let alice = authority.issue("alice", &[(DnType::CommonName, "alice")]);
    let mallory = stranger.issue("alice", &[(DnType::CommonName, "alice")]);
    let trusted = authority.trusted();
    let attempt = |auth, who: Option<&Issued>| {
        let identity = who.map(Issued::identity);
        let client = client(identity, Some(&trusted), HostNames::Checked, &Versions::default()).unwrap();
        let server = shake_hands(listener(node.identity(), Some(&trusted), auth), client, "localhost")?;
        Ok::<_, Error>(server.peer_certificates().and_then(|chain| subject(&chain[0])))
    };
    let name = Some("CN=alice".to_owned());
    assert_eq!(attempt(ClientAuth::None, Some(&alice)).unwrap(), None);
    assert_eq!(attempt(ClientAuth::Requested, None).unwrap(), None);
    assert_eq!(attempt(ClientAuth::Requested, Some(&alice)).unwrap(), name);
    assert_eq!(attempt(ClientAuth::Required, Some(&alice)).unwrap(), name);
    assert!(attempt(ClientAuth::Required, None).is_err());
    assert!(attempt(ClientAuth::Requested, Some(&mallory)).is_err());
    let error = server(node.identity(), None, ClientAuth::Required, &Versions::default()).unwrap_err();
    assert!(error.0.contains("ssl.truststore.location"));
}

#[test]
fn a_client_checks_the_host_unless_told_otherwise() {
    let authority = Authority::new();
    let node = authority.issue("broker.example.org", &[(DnType::CommonName, "node")]);
    let (trusted, foreign) = (authority.trusted(), Authority::new().trusted());
    let attempt = |trusted: &Certificates, names| {
        let client = client(None, Some(trusted), names, &Versions::default()).unwrap();
        shake_hands(listener(node.identity(), None, ClientAuth::None), client, "localhost").is_ok()
    };
    assert!(!attempt(&trusted, HostNames::Checked));
    assert!(attempt(&trusted, HostNames::Unchecked));
    assert!(!attempt(&foreign, HostNames::Unchecked), "the name is all that is not checked");
}

#[test]
fn protocols_and_ciphers_are_those_of_the_config() {
    let authority = Authority::new();
    let node = authority.issue("localhost", &[(DnType::CommonName, "node")]);
    let versions = |protocols: &[&str], ciphers: &[&str]| {
        let list = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        Versions { protocols: list(protocols), ciphers: list(ciphers) }
    };
    let server = |versions: &Versions| server(node.identity(), None, ClientAuth::None, versions);
    let trusted = authority.trusted();
    let client = |versions: &Versions| client(None, Some(&trusted), HostNames::Checked, versions).unwrap();
    let new = versions(&["TLSv1.3"], &["TLS_AES_128_GCM_SHA256"]);
    let old = versions(&["TLSv1.2"], &[]);
    let suite = shake_hands(server(&new).unwrap(), client(&Versions::default()), "localhost").unwrap();
    assert_eq!(format!("{:?}", suite.negotiated_cipher_suite().unwrap().suite()), "TLS13_AES_128_GCM_SHA256");
    assert!(shake_hands(server(&new).unwrap(), client(&old), "localhost").is_err());
    assert!(server(&versions(&["TLSv1.1"], &[])).unwrap_err().0.contains("TLSv1.1 is not served"));
    assert!(server(&versions(&[], &["TLS_NULL"])).unwrap_err().0.contains("TLS_AES_256_GCM_SHA384"));
}

#[test]
fn subjects_are_written_as_java_writes_them() {
    let authority = Authority::new();
    let names = [
        (DnType::CountryName, "DE"),
        (DnType::OrganizationName, "Shop, Inc."),
        (DnType::OrganizationalUnitName, "orders"),
        (DnType::CommonName, "alice"),
    ];
    let alice = authority.issue("alice", &names);
    let certificate = alice.certificate.der();
    assert_eq!(subject(certificate).unwrap(), "CN=alice,OU=orders,O=Shop\\, Inc.,C=DE");
    assert!(expires(certificate).is_some());
    assert_eq!(subject(&CertificateDer::from(vec![0x30, 0])), None);
}

/// As `openssl pkcs8 -topk8` writes it, with the password `secret`.
const ENCRYPTED: &str = "\
-----BEGIN ENCRYPTED PRIVATE KEY-----
MIHsMFcGCSqGSIb3DQEFDTBKMCkGCSqGSIb3DQEFDDAcBAiPpdQK+/wYVgICCAAw
DAYIKoZIhvcNAgkFADAdBglghkgBZQMEASoEED3RjtuU3rydKagphfEZgpUEgZAX
MwHtqcK214ZMhTwUZ7ZQB3xN0eU2bna2Mrc/owMb45N9gfQQiUICzcsfyTYvN947
Vt2cFqg3prs0kAISPvhUJrvZz2uFF37EA7Z6/1ZX4eYUvBhWpnLsFXtDoihPXorf
g7xZzsyIR6tMMkA5yfzqoh3dhX+eWhDKG9wgfhZLecBi2tvRf+ieWBvsrO+jIXU=
-----END ENCRYPTED PRIVATE KEY-----
";

#[test]
fn encrypted_keys_need_their_password() {
    let node = Authority::new().issue("localhost", &[(DnType::CommonName, "node")]);
    let text = format!("{ENCRYPTED}{}", node.certificate.pem());
    let read = |key_password| Identity::read(&Source { key_password, ..source(text.as_bytes()) });
    assert!(read(Some("secret")).is_ok());
    let error = |key_password| read(key_password).unwrap_err().0;
    assert_eq!(error(None), "node.store: the private key is encrypted: set ssl.key.password");
    assert_eq!(error(Some("x")), "node.store: ssl.key.password does not fit the private key");
}

#[test]
fn the_key_exchange_is_post_quantum_if_the_client_supports_it() {
    let authority = Authority::new();
    let node = authority.issue("localhost", &[(DnType::CommonName, "node")]);
    let client = client(None, Some(&authority.trusted()), HostNames::Checked, &Versions::default()).unwrap();
    let connection =
        shake_hands(listener(node.identity(), None, ClientAuth::None), client, "localhost").unwrap();
    assert!(connection.negotiated_key_exchange_group().unwrap().name().post_quantum_secure());
}

#[test]
#[expect(clippy::disallowed_methods, reason = "rustls checks certificates against the real clock")]
fn a_saved_authority_issues_certificates_for_nodes_and_clients() {
    let now = std::time::SystemTime::now();
    let [first, other] = ["one", "other"].map(|name| ottla_tls::Authority::new(name, now).unwrap());
    let trusted = Certificates::read(&source(first.pem().certificate.as_bytes())).unwrap();
    let saved = ottla_tls::Authority::read(first.pem()).unwrap();
    let issue = |name, hosts: &[String]| {
        let issued = saved.issue(name, hosts, now).unwrap();
        Identity::read(&source((issued.key + &issued.certificate).as_bytes())).unwrap()
    };
    let connect = |node| {
        let alice =
            client(Some(issue("alice", &[])), Some(&trusted), HostNames::Unchecked, &Versions::default());
        shake_hands(listener(node, Some(&trusted), ClientAuth::Required), alice.unwrap(), "localhost")
    };
    let connection = connect(issue("node", &["localhost".to_owned()])).unwrap();
    assert_eq!(subject(&connection.peer_certificates().unwrap()[0]).unwrap(), "CN=alice");
    assert!(connect(issue("bob", &[])).is_err(), "a client cannot be a server");
    let mixed = ottla_tls::Issued { key: other.pem().key, ..first.pem() };
    assert!(ottla_tls::Authority::read(mixed).is_err());
}

#[test]
fn settings_from_kafkas_documentation_are_accepted() {
    let node = Authority::new().issue("localhost", &[(DnType::CommonName, "node")]);
    let versions =
        Versions { protocols: ["TLSv1.2", "TLSv1.1", "TLSv1"].map(Into::into).into(), ciphers: vec![] };
    for line_end in ["", " ", "\\n", "\r\n"] {
        let store = ottla_tls::Store::Text { key: &node.pem().replace('\n', line_end), certificates: "" };
        server(store.identity(None).unwrap(), None, ClientAuth::None, &versions).unwrap();
    }
}

#[test]
fn a_client_shows_its_certificate_in_every_handshake() {
    let authority = Authority::new();
    let (own, trusted) = (authority.issue("localhost", &[(DnType::CommonName, "node")]), authority.trusted());
    for (auth, resumes) in [(ClientAuth::None, true), (ClientAuth::Required, false)] {
        let server = listener(own.identity(), Some(&trusted), auth);
        let client =
            client(Some(own.identity()), Some(&trusted), HostNames::Checked, &Versions::default()).unwrap();
        shake_hands(server.clone(), client.clone(), "localhost").unwrap();
        let second = shake_hands(server, client, "localhost").unwrap().handshake_kind();
        assert_eq!(second == Some(ottla_tls::rustls::HandshakeKind::Resumed), resumes);
    }
}

/// A store that `keytool/make.sh` has made.
fn keytool(name: &str) -> Vec<u8> {
    std::fs::read(format!("{}/tests/keytool/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

#[test]
fn trust_stores_of_keytool_are_read_and_jks_needs_no_password() {
    let read = |name, password| Certificates::read(&Source { password, ..source(&keytool(name)) });
    let trusted = read("trust.jks", None).unwrap();
    for name in ["trust.jks", "trust.p12", "legacy.p12"] {
        assert_eq!(read(name, Some("store-secret")).unwrap(), trusted, "{name}");
        assert!(read(name, Some("wrong")).unwrap_err().0.contains("the password of the store is wrong"));
    }
    assert_eq!(read("umlaut.jks", Some("geheim-ä€")).unwrap(), trusted);
    assert_eq!(Certificates::read(&source(trusted.to_pem().as_bytes())).unwrap(), trusted);
    assert_eq!(read("several.jks", None).unwrap().der().len(), 4, "each entry has one");
    assert!(read("trust.jceks", Some("store-secret")).unwrap_err().0.contains("-srcstoretype JCEKS"));
}

#[test]
fn the_first_usable_key_of_a_jks_store_serves_tls() {
    let trusted = Certificates::read(&source(&keytool("trust.jks"))).unwrap();
    for (name, key_password, expected) in [
        ("rsa.jks", None, "CN=rsa"),
        ("several.jks", Some("key-secret"), "CN=c-ec"),
        ("several.jks", Some("other-secret"), "CN=b-other"),
    ] {
        let own = Identity::read(&Source {
            password: Some("store-secret"),
            key_password,
            ..source(&keytool(name))
        })
        .unwrap();
        let copy = Identity::read(&source(own.to_pem().as_bytes())).unwrap();
        let client = client(Some(copy), Some(&trusted), HostNames::Checked, &Versions::default()).unwrap();
        let server =
            shake_hands(listener(own, Some(&trusted), ClientAuth::Required), client, "localhost").unwrap();
        assert_eq!(subject(&server.peer_certificates().unwrap()[0]).unwrap(), expected);
    }
}

#[test]
fn errors_of_jks_stores_name_the_password_that_is_wrong() {
    for (name, password, key_password, why) in [
        ("rsa.jks", None, None, "the store needs a password"),
        ("rsa.jks", Some("wrong"), Some("store-secret"), "the password of the store is wrong"),
        ("rsa.jks", Some("store-secret"), Some("wrong"), "ssl.key.password does not fit"),
        ("several.jks", Some("store-secret"), None, "set ssl.key.password"),
        ("trust.jks", Some("store-secret"), None, "no private key"),
    ] {
        let error = Identity::read(&Source { password, key_password, ..source(&keytool(name)) }).unwrap_err();
        assert!(error.0.contains(why), "{name}: {error}");
    }
}

#[test]
fn a_listener_presents_a_certificate_of_version_1() {
    let bytes = keytool("version-1.p12");
    let identity = Identity::read(&Source { password: Some("store-secret"), ..source(&bytes) }).unwrap();
    let authority = Authority::new();
    let other = authority.issue("localhost", &[(DnType::CommonName, "node")]);
    let trusted = Certificates::read(&source(identity.to_pem().as_bytes())).unwrap();
    let client = client(None, Some(&trusted), HostNames::Checked, &Versions::default()).unwrap();
    shake_hands(listener(identity.clone(), None, ClientAuth::None), client, "localhost").unwrap();

    let pem = identity.to_pem();
    let certificate =
        &pem[pem.find("-----BEGIN CERTIFICATE").unwrap()..pem.rfind("-----END CERTIFICATE").unwrap()];
    let mixed = format!("{}{certificate}-----END CERTIFICATE-----\n", other.key.serialize_pem());
    let mixed = Identity::read(&source(mixed.as_bytes())).unwrap();
    let error = server(mixed, None, ClientAuth::None, &Versions::default()).unwrap_err();
    assert!(error.0.contains("not that of the private key"), "{}", error.0);
}

#[test]
fn the_common_name_is_the_host_name_only_without_an_alternative() {
    let (authority, stranger) = (Authority::new(), Authority::new());
    let accepts = |issuer: &Authority, alternatives, name, host| {
        let node = issuer.issue(alternatives, &[(DnType::CommonName, name)]);
        let client =
            client(None, Some(&authority.trusted()), HostNames::Checked, &Versions::default()).unwrap();
        shake_hands(listener(node.identity(), None, ClientAuth::None), client, host).is_ok()
    };
    for (alternatives, name, host, expected) in [
        ("", "Kafka1", "kafka1", true),
        ("10.0.0.1", "kafka1", "kafka1", true),
        ("", "*.example.org", "a.example.org", true),
        ("", "kafka1", "kafka2", false),
        ("other", "kafka1", "kafka1", false),
        ("", "10.0.0.1", "10.0.0.1", false),
        ("", "*.example.org", "a.b.example.org", false),
        ("", "*.org", "example.org", false),
    ] {
        assert_eq!(accepts(&authority, alternatives, name, host), expected, "{alternatives} {name} {host}");
    }
    assert!(!accepts(&stranger, "", "kafka1", "kafka1"));
}

#[test]
fn a_key_with_the_encryption_of_pkcs12_is_read() {
    let bytes = keytool("3des.pem");
    let read = |key_password| Identity::read(&Source { key_password, ..source(&bytes) });
    listener(read(Some("key-secret")).unwrap(), None, ClientAuth::None);
    assert!(read(Some("x")).unwrap_err().0.contains("ssl.key.password does not fit"));
}

#[test]
fn a_certificate_in_the_trust_store_needs_no_issuer() {
    let authority = Authority::new();
    let [pinned, sibling] = [(); 2].map(|()| authority.issue("localhost", &[(DnType::CommonName, "node")]));
    let (mut params, key) =
        (CertificateParams::new(["localhost".to_owned()]).unwrap(), KeyPair::generate().unwrap());
    params.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let expired = Issued { certificate: params.signed_by(&key, &authority.0).unwrap(), key };
    let trusted =
        Certificates::read(&source((pinned.certificate.pem() + &expired.certificate.pem()).as_bytes()))
            .unwrap();
    let connects = |server: &Identity, own: &Identity, host| {
        let client =
            client(Some(own.clone()), Some(&trusted), HostNames::Checked, &Versions::default()).unwrap();
        shake_hands(listener(server.clone(), Some(&trusted), ClientAuth::Required), client, host).is_ok()
    };
    let with_chain = Identity::read(&source((pinned.pem() + &authority.0.pem()).as_bytes())).unwrap();
    for good in [pinned.identity(), with_chain] {
        assert!(connects(&good, &good, "localhost") && !connects(&good, &good, "elsewhere"));
        for bad in [sibling.identity(), expired.identity()] {
            assert!(!connects(&good, &bad, "localhost") && !connects(&bad, &good, "localhost"));
        }
    }
    assert_eq!(
        [pinned, sibling].map(|it| ottla_tls::lacks_issuer(&it.identity(), Some(&trusted))),
        [false, true]
    );
}

#[test]
fn a_certificate_that_looks_self_signed_is_accepted_once_it_is_in_the_trust_store() {
    let (authority, key) = (Authority::new(), KeyPair::generate().unwrap());
    let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, "test CA");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let own = Issued { certificate: params.signed_by(&key, &authority.0).unwrap(), key };
    let connect = |trusted: String| {
        let trusted = Certificates::read(&source(trusted.as_bytes())).unwrap();
        let client = client(Some(own.identity()), Some(&trusted), HostNames::Checked, &Versions::default());
        let server = listener(own.identity(), Some(&trusted), ClientAuth::Required);
        shake_hands(server, client.unwrap(), "localhost").map(drop)
    };
    assert_eq!(connect(authority.0.pem()), Err(rustls::CertificateError::UnknownIssuer.into()));
    assert_eq!(connect(authority.0.pem() + &own.certificate.pem()), Ok(()));
}

#[test]
fn an_issuer_is_named_if_it_expires_first() {
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.distinguished_name.push(DnType::CommonName, "old");
    params.not_after = rcgen::date_time_ymd(2001, 1, 1);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = Authority(CertifiedIssuer::self_signed(params, key).unwrap());
    let own = authority.issue("localhost", &[(DnType::CommonName, "node")]);
    let with_chain = Identity::read(&source((own.pem() + &authority.0.pem()).as_bytes())).unwrap();
    assert_eq!(
        [own.identity(), with_chain].map(|it| it.expiring_issuer()),
        [None, Some("CN=old".to_owned())]
    );
}
