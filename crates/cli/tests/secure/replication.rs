//! Two brokers without super users, with a plaintext controller listener and client certificates between them.

use crate::harness::{HOST, NodeProcess, OTTLA, eventually};
use crate::secure::{Site, status};
use std::io::Write as _;
use std::net::TcpStream;
use std::process::Command;

fn site() -> Site {
    let site = Site::new();
    let [key, certificate] =
        ["ca.key", "ca.pem"].map(|name| std::fs::read_to_string(site.directory.path().join(name)).unwrap());
    let now = site.directory.path().metadata().unwrap().modified().unwrap();
    let other = tls::Authority::read(tls::Issued { key, certificate })
        .unwrap()
        .issue("other", &[HOST.to_string()], now)
        .unwrap();
    std::fs::write(site.directory.path().join("other.pem"), other.key + &other.certificate).unwrap();
    let stores = "ssl.keystore.location=node.pem\nssl.truststore.location=ca.pem\n";
    let server = format!(
        "{stores}ssl.client.auth=required
        listener.security.protocol.map=CLIENTS:SSL,NODES:PLAINTEXT
        controller.listener.names=NODES
        controller.quorum.voters=1@{HOST}:{}
        inter.broker.listener.name=CLIENTS
        ottla.nodes.network.trusted=true
        authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
        allow.everyone.if.no.acl.found=true",
        site.ports[0][1]
    );
    std::fs::write(site.directory.path().join("server.properties"), server).unwrap();
    std::fs::write(site.directory.path().join("admin.properties"), format!("{stores}security.protocol=SSL"))
        .unwrap();
    site
}

fn serve(site: &Site, id: usize, setting: &str) -> NodeProcess {
    let http = format!("ottla.http.listeners=http://{HOST}:{}", site.ports[id - 1][2]);
    let roles = if id == 1 { "process.roles=broker,controller" } else { "process.roles=broker" };
    let mut node = site.start(id, &[&http, "ottla.schema.registry.listeners=", roles, setting]);
    node.printed("kafka=");
    node
}

fn readiness(site: &Site) -> [u16; 2] {
    site.ports.map(|[.., http]| {
        let mut socket = TcpStream::connect((HOST.to_string(), http)).unwrap();
        socket.write_all(b"GET /health/ready HTTP/1.0\r\n\r\n").unwrap();
        status(socket)
    })
}

fn doctor_finds(site: &Site, text: &str) {
    let line = format!("doctor -b {HOST}:{} --command-config admin.properties", site.ports[0][0]);
    let output = Command::new(OTTLA).args(line.split(' ')).current_dir(&site.directory).output().unwrap();
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.code() == Some(4) && said.contains(text), "{said}");
}

fn replicates(site: &Site) {
    eventually(|| readiness(site), |both| *both == [200, 200]);
    assert!(site.run_as("admin", "topic create t -p 2 -r 2 -c min.insync.replicas=2", ""));
    assert!((0..2).all(|index| site.run_as("admin", &format!("produce t -p {index}"), "value\n")));
}

/// Writes a trust store with the certificate of `node.pem` only.
fn pin(site: &Site) -> &'static str {
    let pem = std::fs::read_to_string(site.directory.path().join("node.pem")).unwrap();
    let from_first = &pem[pem.find("-----BEGIN CERTIFICATE").unwrap()..];
    let first = from_first.split_inclusive("END CERTIFICATE-----").next().unwrap();
    std::fs::write(site.directory.path().join("pinned.pem"), first).unwrap();
    "ssl.truststore.location=pinned.pem"
}

#[test]
fn brokers_with_one_certificate_replicate_without_its_issuer() {
    let site = site();
    let _nodes = [1, 2].map(|id| serve(&site, id, pin(&site)));
    replicates(&site);
}

#[test]
fn a_broker_with_another_principal_is_not_ready_until_both_have_an_acl() {
    let site = site();
    let _first = serve(&site, 1, "ssl.keystore.location=node.pem");
    let second = serve(&site, 2, "ssl.keystore.location=other.pem");
    second.log_until("Add User:CN=other and the users of the other nodes to super.users");
    assert_eq!(readiness(&site), [200, 503]);
    doctor_finds(&site, "allow.everyone.if.no.acl.found is not enough");
    for (user, operation) in
        [("CN=ottla-node", "all"), ("ANONYMOUS", "cluster-action"), ("CN=other", "cluster-action")]
    {
        assert!(site.run_as(
            "admin",
            &format!("acl add --user {user} --operation {operation} --cluster"),
            ""
        ));
    }
    replicates(&site);
}

#[test]
fn a_broker_that_does_not_trust_the_other_is_not_ready() {
    let site = site();
    let _nodes = (serve(&site, 1, "ssl.keystore.location=other.pem"), serve(&site, 2, pin(&site)));
    assert_eq!(readiness(&site), [200, 503]);
    doctor_finds(&site, "UnknownIssuer");
}

#[test]
fn a_quorum_with_certificates_and_without_super_users_is_refused() {
    let site = site();
    let voters =
        format!("controller.quorum.voters=1@{HOST}:{},2@{HOST}:{}", site.ports[0][1], site.ports[1][1]);
    let mut node = site.start(1, &[&voters, "listener.security.protocol.map=CLIENTS:SSL,NODES:SSL"]);
    node.log_until("the quorum accepts only super users");
    assert_eq!(node.wait().unwrap().code(), Some(1));
}
