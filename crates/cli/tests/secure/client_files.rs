//! Client files in Java's and librdkafka's spelling, against a node with JKS stores, an issuer and a registry.

use super::*;
use crate::harness::{HOST, OTTLA};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE, URL_SAFE_NO_PAD};
use serde_json::json;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tls::rustls::{ServerConnection, StreamOwned};
use tls::{ClientAuth, Store, Versions};

const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tls/tests/keytool");
const TRUST: &str = "ssl.truststore.location=STORES/trust.jks";
const CLIENTS: &str = "listener.name.clients";

impl Site {
    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.directory.path().join(name), text.replace("STORES", STORES)).unwrap();
    }

    /// Runs a command beside the client file `file`. Returns whether it succeeds, and all that it prints.
    fn with_file(&self, file: &str, line: &str, variables: &[(&str, &str)]) -> (bool, String) {
        self.write("file", file);
        let line = line.replace("BROKER", &format!("{HOST}:{}", self.ports[0][0]));
        let mut command = Command::new(OTTLA);
        command
            .args(line.split(' '))
            .env_clear()
            .envs(variables.iter().copied())
            .current_dir(&self.directory);
        let output = command.output().unwrap();
        (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    /// The first node, with a JKS store for clients and without an authorizer.
    fn serve_with_jks(&self, settings: &[&str]) -> NodeProcess {
        let own = [
            format!("{CLIENTS}.ssl.keystore.location={STORES}/rsa.jks"),
            format!("{CLIENTS}.ssl.keystore.password=store-secret"),
            format!("{CLIENTS}.ssl.truststore.location={STORES}/trust.jks"),
            "authorizer.class.name=".to_owned(),
        ];
        self.serve(&own.iter().map(String::as_str).chain(settings.iter().copied()).collect::<Vec<_>>())
    }
}

fn background(work: impl FnOnce() + Send + 'static) {
    std::thread::Builder::new().spawn(work).unwrap();
}

/// A server on `https` that answers everything with `body`. Returns its URL and the heads of its requests.
fn https(body: String, auth: ClientAuth) -> (String, Receiver<String>) {
    let store = Store::File { location: &format!("{STORES}/rsa.jks"), password: Some("store-secret") };
    let trusted =
        Store::File { location: &format!("{STORES}/trust.jks"), password: None }.certificates().unwrap();
    let config =
        tls::server(store.identity(None).unwrap(), Some(&trusted), auth, &Versions::default()).unwrap();
    let (listener, (sender, requests)) = (TcpListener::bind("127.0.0.1:0").unwrap(), channel());
    let url = format!("https://{}", listener.local_addr().unwrap());
    background(move || {
        for socket in listener.incoming() {
            let mut stream = BufReader::new(StreamOwned::new(
                ServerConnection::new(config.clone()).unwrap(),
                socket.unwrap(),
            ));
            let head: String =
                stream.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            if !head.is_empty() {
                let _gone = sender.send(head);
                let response = format!(
                    "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
                    body.len()
                );
                let _gone = stream.get_mut().write_all(response.as_bytes());
            }
            // Closing with unread bytes would reset the connection.
            let _gone = std::io::copy(&mut stream.get_mut().sock, &mut std::io::sink());
        }
    });
    (url, requests)
}

/// Passes one connection on to a port. Returns its own address, and what the client has sent.
fn relay(port: u16) -> (String, Receiver<Vec<u8>>) {
    let (listener, (sender, sent)) = (TcpListener::bind("127.0.0.1:0").unwrap(), channel());
    let address = listener.local_addr().unwrap().to_string();
    background(move || {
        let (mut client, mut node) =
            (listener.accept().unwrap().0, TcpStream::connect((HOST.to_string(), port)).unwrap());
        let (mut from, mut to) = (node.try_clone().unwrap(), client.try_clone().unwrap());
        background(move || drop(std::io::copy(&mut from, &mut to)));
        let (mut all, mut buffer) = (Vec::new(), [0; 4_096]);
        while let Ok(length @ 1..) = client.read(&mut buffer) {
            all.extend(&buffer[..length]);
            node.write_all(&buffer[..length]).unwrap();
        }
        sender.send(all).unwrap();
    });
    (address, sent)
}

#[test]
fn jks_stores_and_a_jaas_file_serve_commands_and_links() {
    let site = Site::new();
    let users = format!("{CLIENTS}.plain.sasl.jaas.config=a.PlainLoginModule required user_bob=\"t/ea\";");
    // The stored certificate names no other loopback address.
    let broker = format!("127.0.0.1:{}", site.ports[0][0]);
    let _node = site.serve_with_jks(&[
        &format!("listeners=CLIENTS://{broker},NODES://{HOST}:{}", site.ports[0][1]),
        &format!("advertised.listeners=CLIENTS://{broker}"),
        &users,
        "sasl.enabled.mechanisms=PLAIN",
        &format!("{CLIENTS}.ssl.client.auth=required"),
    ]);
    site.write("jaas", "KafkaClient { a.Krb5LoginModule optional; a.PlainLoginModule required username=bob password=\"t/ea\"; };");
    let options = [("KAFKA_OPTS", "-Xmx1G -Djava.security.auth.login.config=jaas")];
    let file = format!(
        "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n{TRUST}\nssl.keystore.location=STORES/several.jks\n\
         ssl.keystore.password=store-secret\nssl.key.password=key-secret\nssl.keystore.type=JKS"
    );
    for line in
        ["topic list -b BROKER --command-config file", "mirror link test --from BROKER --client-config file"]
    {
        let (is_done, text) = site.with_file(&file, &line.replace("BROKER", &broker), &options);
        assert!(is_done && !text.contains("warning"), "{text}");
    }
    site.write("jaas", "KafkaClient {\n a.PlainLoginModule required password=t/ea; };");
    let (is_done, text) = site.with_file(&file, "topic list -b BROKER --command-config file", &options);
    assert!(!is_done && text.contains("line 2") && !text.contains("t/ea"), "{text}");
}

#[test]
fn security_settings_without_effect_are_named() {
    let site = Site::new();
    let login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\nsasl.username=a\nsasl.password=b";
    for (file, expected) in [
        (TRUST, "ignoring ssl.truststore.location: connections to brokers use TLS only with"),
        (
            "sasl.username=a\nsasl.password=b",
            "ignoring sasl.password, sasl.username: the client logs in only with",
        ),
        ("security.protocol=SSL\nssl.crl.location=x", "ignoring ssl.crl.location: not supported"),
        ("security.protocol=SSL\nenable.ssl.certificate.verification=false", "always verified"),
        (
            &format!("security.protocol=SSL\n{TRUST}\nssl.ca.location=x"),
            "ignoring ssl.ca.location: ssl.truststore.location takes",
        ),
        (&format!("{login}\nsasl.client.callback.handler.class=a.B"), "Java plug-ins are not run"),
        (
            &format!("{login}\nsasl.jaas.config=A required username=c password=d;"),
            "sasl.username takes precedence",
        ),
        (
            &format!("{login}\nsasl.jaas.config=A required awsRoleArn=x;"),
            "ignoring the JAAS option awsRoleArn",
        ),
        ("security.protocol=SASL_SSL\nsasl.mechanism=AWS_MSK_IAM", "listener for SCRAM-SHA-512"),
    ] {
        let (_, text) = site.with_file(file, "topic list -b BROKER --command-config file", &[]);
        assert_eq!(text.matches(expected).count(), 1, "{text}");
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the node checks tokens against the real clock")]
fn nodes_and_clients_reach_an_issuer_with_a_private_authority() {
    let (site, key) = (Site::new(), Ed25519KeyPair::from_seed_unchecked(&[1; 32]).unwrap());
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let claims = json!({"iss": "idp", "aud": "kafka", "sub": "alice", "iat": now, "exp": now + 3_600});
    let message = [json!({"alg": "EdDSA", "kid": "1"}), claims]
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let token = format!("{message}.{}", URL_SAFE_NO_PAD.encode(key.sign(message.as_bytes())));
    let keys = [json!({"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": URL_SAFE.encode(key.public_key())})];
    let (url, requests) =
        https(json!({"keys": keys, "access_token": token, "expires_in": 600}).to_string(), ClientAuth::None);
    let _node = site.serve_with_jks(&[
        "listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,NODES:SSL",
        "sasl.enabled.mechanisms=OAUTHBEARER",
        "sasl.oauthbearer.expected.audience=kafka",
        "sasl.oauthbearer.expected.issuer=idp",
        &format!("sasl.oauthbearer.jwks.endpoint.url={url}"),
        &format!("{CLIENTS}.oauthbearer.sasl.jaas.config=A required ssl.truststore.location=\"{STORES}/trust.jks\";"),
    ]);
    let request = || requests.recv_timeout(Duration::from_secs(10)).unwrap();
    assert!(request().contains("accept-encoding: identity"));
    site.write(
        "issuer.pem",
        &Store::File { location: &format!("{STORES}/trust.jks"), password: None }
            .certificates()
            .unwrap()
            .to_pem(),
    );
    let java = "sasl.oauthbearer.token.endpoint.url=URL\nsasl.oauthbearer.header.urlencode=true\nsasl.jaas.config=A required \
        clientId=a clientSecret='b+c' extension_logicalCluster='lkc-1' ssl.truststore.location='STORES/trust.jks';";
    let librdkafka = "sasl.oauthbearer.token.endpoint.url=URL\nsasl.oauthbearer.method=oidc\nsasl.oauthbearer.client.id=a\n\
        sasl.oauthbearer.client.secret=b+c\nsasl.oauthbearer.extensions=logicalCluster=lkc-1\nhttps.ca.location=issuer.pem";
    let strimzi = "sasl.jaas.config=A required oauth.token.endpoint.uri='URL' oauth.client.id=a oauth.client.secret=d \
        oauth.ssl.truststore.location='STORES/trust.p12' oauth.ssl.truststore.password=store-secret;";
    for (file, credentials, has_extension) in
        [(java, "a:b%2Bc", true), (librdkafka, "a:b+c", true), (strimzi, "a:d", false)]
    {
        let file = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n{}",
            file.replace("URL", &url)
        );
        let (address, sent) = relay(site.ports[0][0]);
        let (is_done, text) =
            site.with_file(&file, &format!("mirror link test --from {address} --client-config file"), &[]);
        assert!(is_done && !text.contains("warning"), "{text}");
        assert!(request().contains(&format!("Basic {}", STANDARD.encode(credentials))), "{file}");
        let sent = String::from_utf8_lossy(&sent.recv().unwrap()).into_owned();
        assert_eq!(sent.contains("\x01logicalCluster=lkc-1\x01\x01"), has_extension, "{file}");
    }
}

#[test]
fn a_registry_is_reached_with_the_stores_of_the_client_file() {
    let site = Site::new();
    let (url, requests) = https("[]".to_owned(), ClientAuth::Required);
    let own = "schema.registry.ssl.keystore.location=STORES/rsa.jks\nschema.registry.ssl.keystore.password=store-secret\n\
               bearer.auth.token=abc";
    let proxy = format!("http://{HOST}:{}", site.ports[1][0]);
    let list = |trust: &str, variable: &str| {
        site.with_file(
            &format!("{own}\n{trust}"),
            &format!("schema list --registry {url} --command-config file"),
            &[(variable, &proxy)],
        )
    };
    for trust in [TRUST, &format!("schema.registry.{TRUST}")] {
        let (is_done, text) = list(trust, "HTTP_PROXY");
        assert!(is_done && requests.recv().unwrap().contains("Bearer abc"), "{text}");
    }
    assert!(!list(TRUST, "HTTPS_PROXY").0, "nothing listens at the proxy");
    let (_, text) = list(&format!("{TRUST}\nschema.registry.ssl.ca.location=ca.pem"), "HTTP_PROXY");
    assert!(
        text.contains("with schema.registry.ssl.truststore.location") && !text.contains("running?"),
        "{text}"
    );
}
