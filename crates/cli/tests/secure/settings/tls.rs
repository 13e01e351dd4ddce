//! Key stores, trust stores and the rules of TLS. The node begins with the CA in `a`; `b` has another one.

use super::{Case, Machine, Trial, case};
use crate::harness::OTTLA;

const TLS: &str = "listeners=PLAINTEXT://HOST:19092,SSL://HOST:19093 ottla.secrets.key.file=a/secrets.key \
    ssl.keystore.location=a/node.pem ssl.truststore.location=a/ca.pem";
const CLIENT: &str = "security.protocol=SSL ssl.truststore.location=a/ca.pem";

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("ssl.keystore.location", "b/node.pem", |t| presents_b(t, "")),
    case("ssl.keystore.password", "secret", |t| presents_b(t, "ssl.keystore.location=b/node.p12")),
    case("ssl.key.password", "secret", |t| presents_b(t, "ssl.keystore.location=b/encrypted.pem")),
    case("ssl.keystore.key", "@b/node.key", |t| presents_b(t, "ssl.keystore.certificate.chain=@b/node.crt")),
    case("ssl.keystore.certificate.chain", "@b/node.crt", |t| presents_b(t, "ssl.keystore.key=@b/node.key")),
    case("ssl.truststore.location", "b/ca.pem", |t| trusts_b(t, "")),
    case("ssl.truststore.certificates", "@b/ca.pem", |t| trusts_b(t, "")),
    case("ssl.truststore.password", "secret", |t| trusts_b(t, "ssl.truststore.location=b/ca.p12")),
    case("ssl.client.auth", "required", |t| t.node(TLS, |t| t.check_client(CLIENT).is_none())),
    case("ssl.enabled.protocols", "TLSv1.2", |t| negotiates(t, "TLSv1.2")),
    case("ssl.cipher.suites", "TLS_CHACHA20_POLY1305_SHA256", |t| negotiates(t, "CHACHA20")),
    case("ssl.principal.mapping.rules", "RULE:^CN=(.*)$/$1/", certificate_names_a_super_user),
    case("ssl.endpoint.identification.algorithm", "", node_with_a_wrong_host_name_is_reached),
    case("ottla.nodes.tls.optional", "true", |t| t.node(&format!("{TLS} controller.listener.names=SSL"), plaintext_node_joins)),
    case("ottla.secrets.key.file", "a/secrets.key", |t| t.node(&format!("{TLS} ottla.secrets.key.file="), stores_a_secret)),
];

#[test]
#[ignore = "needs OpenSSL and keytool"]
fn each_setting_takes_effect() {
    let machine = Machine::new(2);
    for (program, arguments) in [
        (OTTLA, "secure init a --host HOST"),
        (OTTLA, "secure init b --host HOST"),
        (OTTLA, "secure certificate a/alice.pem --ca a --user alice"),
        (OTTLA, "secure certificate a/misnamed.pem --ca a --host localhost"),
        ("openssl", "pkey -in b/node.pem -out b/node.key"),
        ("openssl", "x509 -in b/node.pem -out b/node.crt"),
        ("openssl", "pkcs8 -topk8 -in b/node.key -out b/encrypted.key -passout pass:secret"),
        ("openssl", "pkcs12 -export -in b/node.pem -name node -out b/node.p12 -passout pass:secret"),
        ("keytool", "-importcert -noprompt -file b/ca.pem -keystore b/ca.p12 -storepass secret"),
    ] {
        assert!(machine.run(program, arguments).is_some(), "{program} {arguments}");
    }
    std::fs::write(
        machine.path("b/encrypted.pem"),
        machine.read("b/encrypted.key") + &machine.read("b/node.crt"),
    )
    .unwrap();
    machine.check(CASES);
}

fn presents_b(trial: &Trial<'_>, together: &str) -> bool {
    trial.node_with(TLS, together, |t| {
        t.check_client("security.protocol=SSL ssl.truststore.location=b/ca.pem").is_some()
    })
}

fn trusts_b(trial: &Trial<'_>, together: &str) -> bool {
    let client = format!("{CLIENT} ssl.keystore.location=b/node.pem");
    trial.node_with(&format!("{TLS} ssl.client.auth=required"), together, |t| {
        t.check_client(&client).is_some()
    })
}

fn negotiates(trial: &Trial<'_>, text: &str) -> bool {
    trial.node(TLS, |t| {
        t.machine.run("openssl", "s_client -brief -connect HOST:19093").unwrap().contains(text)
    })
}

fn certificate_names_a_super_user(trial: &Trial<'_>) -> bool {
    let file = format!("{TLS} ssl.client.auth=required {} super.users=User:alice", super::AUTHORIZER);
    trial.node(&file, |t| {
        t.check_client(&format!("{CLIENT} ssl.keystore.location=a/alice.pem"))
            .unwrap()
            .contains("AlterConfigs")
    })
}

fn stores_a_secret(trial: &Trial<'_>) -> bool {
    trial.ottla("config set --broker 1 listener.name.ssl.ssl.truststore.certificates=@b/ca.pem").is_some()
}

fn node_with_a_wrong_host_name_is_reached(trial: &Trial<'_>) -> bool {
    let file = format!("{TLS} controller.listener.names=SSL ssl.client.auth=required");
    trial.node(&file, |t| joins(t, &format!("{file} ssl.keystore.location=a/misnamed.pem")))
}

fn plaintext_node_joins(trial: &Trial<'_>) -> bool {
    joins(trial, "controller.listener.names=SSL listener.security.protocol.map=SSL:PLAINTEXT")
}

fn joins(trial: &Trial<'_>, file: &str) -> bool {
    let own = "node.id=2 log.dir=data/second listeners=PLAINTEXT://HOST:19094,SSL://HOST:19095 controller.quorum.bootstrap.servers=HOST:19093";
    let _second = trial.machine.spawn("second", &format!("{file} {own}"));
    trial.soon(|| trial.machine.read("second.log").contains("Node 2 serves"))
}
