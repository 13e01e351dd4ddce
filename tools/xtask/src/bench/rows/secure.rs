//! What encryption, logins and ACLs cost.

use super::produce::{REPLICATED, SMALL};
use crate::bench::Bench;
use crate::bench::broker::{Broker, On, class_path, cpu_of};
use crate::bench::load::{self, Shape, after};
use crate::bench::ottla;
use crate::bench::rounds::rounds;
use crate::bench::series::{Sample, Series};
use crate::shell::capture;
use std::path::{Path, PathBuf};

const SIDES: [(&str, On); 2] = [("ours", On::Ours), ("kafka", On::Kafka)];
const SENT: Shape =
    Shape { partitions: 6, record: 1024, batch: 128 << 10, codec: "none", conf: &[], bytes: 600_000_000 };
/// The user whose logins are measured, and her password.
const USER: &str = "alice";
const PASSWORD: &str = "a-password-for-benchmarks";

/// Certificates, as `ottla secure init` makes them, and the settings that both brokers take for them.
pub(super) struct Certificates(PathBuf);

impl Certificates {
    fn make(dir: &Path) -> Result<Self, String> {
        let files = dir.join("tls");
        let program = ottla();
        capture(
            &program.to_string_lossy(),
            &["secure", "init", &files.to_string_lossy(), "--host", "127.0.0.1", "--host", "localhost"],
        )?;
        Ok(Self(files))
    }

    /// A broker whose only listener uses this protocol.
    fn broker(&self, on: On, dir: &Path, protocol: &str) -> Result<Broker, String> {
        let file = |name: &str| self.0.join(name).display().to_string();
        let plain = "listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
                     required username=\"admin\" password=\"admin\" user_admin=\"admin\";";
        let scram = "listener.name.plaintext.scram-sha-256.sasl.jaas.config=\
                     org.apache.kafka.common.security.scram.ScramLoginModule required;";
        let settings = [
            format!("listener.security.protocol.map=PLAINTEXT:{protocol},CONTROLLER:PLAINTEXT"),
            "ssl.keystore.type=PEM".into(),
            format!("ssl.keystore.location={}", file("node.pem")),
            "ssl.truststore.type=PEM".into(),
            format!("ssl.truststore.location={}", file("ca.pem")),
            "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256".into(),
            "sasl.mechanism.inter.broker.protocol=PLAIN".into(),
            plain.to_owned(),
            scram.to_owned(),
        ];
        let count = if protocol == "SSL" { 5 } else { settings.len() };
        let settings: Vec<&str> = settings.iter().take(count).map(String::as_str).collect();
        let mut broker = Broker::start(on, dir, &settings)?;
        broker.clients = Some(self.clients(protocol, "PLAIN", ("admin", "admin"))?);
        Ok(broker)
    }

    /// A file with the settings of a client.
    fn clients(
        &self,
        protocol: &str,
        mechanism: &str,
        (user, password): (&str, &str),
    ) -> Result<PathBuf, String> {
        let (module, short) = match mechanism {
            "PLAIN" => ("plain.PlainLoginModule", "plain"),
            _ => ("scram.ScramLoginModule", "scram"),
        };
        let file = self.0.join(format!("{protocol}-{short}.properties"));
        let text = format!(
            "security.protocol={protocol}\nssl.truststore.type=PEM\nssl.truststore.location={}\n\
             sasl.mechanism={mechanism}\n\
             sasl.jaas.config=org.apache.kafka.common.security.{module} required username=\"{user}\" password=\"{password}\";\n",
            self.0.join("ca.pem").display()
        );
        std::fs::write(&file, text).map_err(|error| error.to_string())?;
        Ok(file)
    }
}

pub(super) fn start(bench: &mut Bench, protocol: &str) -> Result<(Certificates, [Broker; 2]), String> {
    let dir = bench.fresh_dir("secure")?;
    let certificates = Certificates::make(&dir)?;
    let start = |(label, on): (&str, On)| certificates.broker(on, &dir.join(label), protocol);
    let brokers = [start(SIDES[0])?, start(SIDES[1])?];
    Ok((certificates, brokers))
}

/// Kafka's Java clients write and read over TLS.
pub(super) fn encrypted(bench: &mut Bench) -> Result<Series, String> {
    let (_certificates, brokers) = start(bench, "SSL")?;
    // The JVM needs several rounds to compile its cryptography.
    for _ in 0..4 {
        let topic = bench.topic_name(SENT.partitions);
        brokers[1].create(&topic, SENT.partitions, REPLICATED)?;
        load::java(&brokers[1], &topic, SENT)?;
        read(&brokers[1], &topic)?;
        brokers[1].delete(&topic)?;
    }
    rounds(
        bench,
        &SIDES.map(|(label, _)| label),
        |_| false,
        |bench, at| {
            let (broker, topic) = (&brokers[at], bench.topic_name(SENT.partitions));
            broker.create(&topic, SENT.partitions, REPLICATED)?;
            bench.settle()?;
            let mut sample = load::java(broker, &topic, SENT)?;
            sample.extend(read(broker, &topic)?);
            broker.delete(&topic)?;
            Ok(sample)
        },
    )
}

fn read(broker: &Broker, topic: &str) -> Result<Sample, String> {
    let records = (SENT.bytes / SENT.record).to_string();
    let clients = broker.clients.as_ref().map(|file| file.display().to_string()).unwrap_or_default();
    let class_path = class_path("tools");
    let mut args = vec!["-Xmx1g", "-cp", &class_path, "org.apache.kafka.tools.ConsumerPerformance"];
    args.extend(["--bootstrap-server", &broker.address, "--topic", topic, "--num-records", &records]);
    args.extend(["--command-config", &clients]);
    let before = cpu_of(broker.pid())?;
    capture("java", &args)?;
    let cpu = cpu_of(broker.pid())? - before;
    Ok(Sample::from([("read_cpu_per_gb", cpu / SENT.bytes as f64 * 1e9)]))
}

/// Clients connect over TLS and log in with SCRAM-SHA-256, each time anew.
pub(super) fn logins(bench: &mut Bench) -> Result<Series, String> {
    let (certificates, brokers) = start(bench, "SASL_SSL")?;
    for broker in &brokers {
        let admin = broker.clients.as_ref().map(|file| file.display().to_string()).unwrap_or_default();
        let set = "echo \"$0\" | \"$1\" user set \"$2\" --mechanism SCRAM-SHA-256 -b \"$3\" --command-config \"$4\"";
        let program = ottla();
        capture("sh", &["-c", set, PASSWORD, &program.to_string_lossy(), USER, &broker.address, &admin])?;
    }
    let user = certificates.clients("SASL_SSL", "SCRAM-SHA-256", (USER, PASSWORD))?.display().to_string();
    // The JVM needs this long to compile its cryptography.
    capture(
        &ottla().to_string_lossy(),
        &["perf", "connect", "-b", &brokers[1].address, "--command-config", &user, "-d", "45"],
    )?;
    rounds(
        bench,
        &SIDES.map(|(label, _)| label),
        |_| false,
        |_, at| {
            let broker = &brokers[at];
            let args = [
                "perf",
                "connect",
                "-b",
                &broker.address,
                "--command-config",
                &user,
                "--output",
                "json",
                "-d",
                "5",
            ];
            let before = cpu_of(broker.pid())?;
            let printed = capture(&ottla().to_string_lossy(), &args)?;
            let cpu = cpu_of(broker.pid())? - before;
            let per_second = after(&printed, "\"connections_per_second\":")?;
            // Those of the warm-up cost as much.
            let count = per_second * 7.0;
            Ok(Sample::from([("logins_per_s", per_second), ("cpu_ms", cpu / count * 1e3)]))
        },
    )
}

/// Small batches in plaintext, without an authorizer and with 1,000 ACLs.
pub(super) fn acls(bench: &mut Bench) -> Result<Series, String> {
    let dir = bench.fresh_dir("acls")?;
    let guarded = [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ];
    let brokers = [
        Broker::start(On::Ours, &dir.join("open"), &[])?,
        Broker::start(On::Ours, &dir.join("guarded"), &guarded)?,
    ];
    let file = dir.join("acls.json");
    std::fs::write(&file, thousand_acls()).map_err(|error| error.to_string())?;
    capture(
        &ottla().to_string_lossy(),
        &["acl", "apply", &file.to_string_lossy(), "-b", &brokers[1].address],
    )?;
    let measure = |bench: &mut Bench, at: usize| {
        let (broker, topic) = (&brokers[at], bench.topic_name(SMALL.partitions));
        broker.create(&topic, SMALL.partitions, REPLICATED)?;
        bench.settle()?;
        let sample = load::librdkafka(&broker.target(), &topic, SMALL, bench.seconds)?;
        broker.delete(&topic).map(|()| sample)
    };
    rounds(bench, &["ours", "ours with ACLs"], |_| false, measure)
}

/// One ACL allows the producer its topics. Half of the others are about the same topics, and half about the same user.
fn thousand_acls() -> String {
    let acl = |number: usize| {
        let (user, prefix) = match number {
            0 => ("ANONYMOUS".to_owned(), "bench-".to_owned()),
            1..500 => (format!("user-{number}"), "bench-".to_owned()),
            _ => ("ANONYMOUS".to_owned(), format!("bench-{number}-other")),
        };
        format!(
            r#"{{"principal":"User:{user}","operation":"all","resource":"topic","pattern":"prefixed","name":"{prefix}"}}"#
        )
    };
    format!("[{}]", (0..1_000).map(acl).collect::<Vec<_>>().join(","))
}
