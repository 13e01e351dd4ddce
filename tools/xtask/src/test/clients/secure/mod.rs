//! Clients over TLS and after a login: each by all of its mechanisms, with one topic that it may use and one that it may not. Then
//! Kafka's tools for security, and attacks.

mod issuer;
mod kerberos;
mod tools;

use super::join;
use crate::shell::{capture, root, say};
use crate::test::harness::members::free_addresses;
use crate::test::harness::node::{self, Node};
use crate::test::harness::packages::{environment, jars, package};
use issuer::Issuer;
use kerberos::Kdc;
use std::io::Write as _;
use std::process::{Command, Stdio};

const OTTLA: &str = crate::cargo::WITH_KERBEROS;
const USER: &str = "alice";
const PASSWORD: &str = "a secret, with = and \u{e4}";
const SCRAM: [&str; 2] = ["SCRAM-SHA-256", "SCRAM-SHA-512"];
/// What all clients have. Tokens are those of another user, which has its rights by a role of its group.
const MECHANISMS: [&str; 4] = ["PLAIN", SCRAM[0], SCRAM[1], "OAUTHBEARER"];

/// A client's program: prints by which mechanisms it has logged in.
type Program = fn(&[&str]) -> Result<String, String>;

const CLIENTS: [(&str, Program); 4] =
    [("confluent-kafka", confluent), ("kafka-python", kafka_python), ("kafkajs", kafkajs), ("Java", java)];

pub(super) fn run() -> Result<(), String> {
    let (files, issuer, kdc) = (make_files("secure")?, Issuer::start()?, Kdc::start()?);
    let common = vec![
        format!("sasl.enabled.mechanisms={},GSSAPI", MECHANISMS.join(",")),
        "delegation.token.secret.key=key".to_owned(),
        "group.initial.rebalance.delay.ms=0".to_owned(),
    ];
    let node = Node::start_as(
        node::Program::Secure,
        "secure",
        [common, issuer.settings(), kdc.settings()].concat(),
    )?;
    let admin = Admin { files: &files, broker: &node.address };
    admin.prepare()?;
    let ca = format!("{files}/ca.pem");
    let arguments = [node.address.as_str(), &ca, USER, PASSWORD, issuer.url(), kdc.directory()];
    std::thread::scope(|scope| {
        let running = CLIENTS.map(|(name, client)| (name, scope.spawn(move || client(&arguments))));
        running.into_iter().try_for_each(|(name, client)| {
            check(name, &join(client).map_err(|error| format!("{name}: {error}"))?)
        })
    })?;
    admin.check_kcat()?;
    kdc.check(&node.address, &ca)?;
    tools::run(&admin)
}

/// Attacks on a node of their own, beside a client that must not notice them.
pub(super) fn attacks() -> Result<(), String> {
    let (files, addresses) = (make_files("attacked")?, free_addresses(3)?);
    let settings = vec![
        format!("listeners=CLIENTS://{},BARE://{},NODES://{}", addresses[0], addresses[1], addresses[2]),
        "listener.security.protocol.map=CLIENTS:SASL_SSL,BARE:SASL_PLAINTEXT,NODES:SSL".to_owned(),
        "controller.listener.names=NODES".to_owned(),
        "listener.name.nodes.ssl.client.auth=required".to_owned(),
        format!(
            "listener.name.bare.plain.sasl.jaas.config=PlainLoginModule required user_{USER}=\"{PASSWORD}\";"
        ),
    ];
    let node = Node::start_as(node::Program::Secure, "attacked", settings)?;
    Admin { files: &files, broker: &node.address }
        .ottla(&["user", "set", USER, "--mechanism", SCRAM[0]], PASSWORD)?;
    let (ca, pid) = (format!("{files}/ca.pem"), node.pid()?.to_string());
    let script = [
        "tests/interop/secure/attacks.py",
        &pid,
        &ca,
        USER,
        PASSWORD,
        &addresses[0],
        &addresses[1],
        &addresses[2],
        &node.http,
    ];
    say(capture("python3", &script)?.trim_end());
    Ok(())
}

/// Makes the files that `ottla dev --secure` uses for the node of this name, with one more user of PLAIN. Returns their directory.
fn make_files(node: &str) -> Result<String, String> {
    let files = empty_directory(&format!("{node}-secure"))?;
    capture(OTTLA, &["secure", "init", &files, "--host", "127.0.0.1", "--host", "localhost"])?;
    let file = format!("{files}/server.properties");
    let text = std::fs::read_to_string(&file).map_err(|error| format!("{file}: {error}"))?;
    write(&file, &text.replace(" user_admin=", &format!(" user_{USER}=\"{PASSWORD}\" user_admin=")))?;
    Ok(files)
}

fn empty_directory(name: &str) -> Result<String, String> {
    let path = root().join("target/lanes").join(name);
    let failed = |error| format!("{}: {error}", path.display());
    if path.exists() {
        std::fs::remove_dir_all(&path).map_err(failed)?;
    }
    std::fs::create_dir_all(&path).map_err(failed)?;
    Ok(path.display().to_string())
}

fn write(file: &str, text: &str) -> Result<(), String> {
    std::fs::write(file, text).map_err(|error| format!("{file}: {error}"))
}

/// A command must fail, and for this reason.
fn fails(outcome: Result<String, String>, reason: &str) -> Result<(), String> {
    match outcome {
        Err(error) if error.contains(reason) => Ok(()),
        other => Err(format!("expected a failure with {reason:?}, found {other:?}")),
    }
}

fn confluent(arguments: &[&str]) -> Result<String, String> {
    python("confluent", "confluent.py", arguments)
}

fn kafka_python(arguments: &[&str]) -> Result<String, String> {
    python("kafka-python", "kafka_python.py", arguments)
}

fn python(name: &str, script: &str, arguments: &[&str]) -> Result<String, String> {
    let script = format!("tests/interop/secure/{script}");
    capture(&environment(name)?.to_string_lossy(), &[&[script.as_str()], arguments].concat())
}

fn kafkajs(arguments: &[&str]) -> Result<String, String> {
    capture("node", &[&[&*package("secure.js")?.to_string_lossy()], arguments].concat())
}

/// The Java client reads tokens by a library that only Kafka's broker brings along.
fn java(arguments: &[&str]) -> Result<String, String> {
    let jars = jars("kafka.xml", "kafka")?;
    let java = ["-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", &jars, "tests/interop/java/Secure.java"];
    capture("java", &[&java, arguments].concat())
}

fn check(name: &str, printed: &str) -> Result<(), String> {
    let found: Vec<&str> = printed.lines().filter_map(|line| line.strip_prefix("login\t")).collect();
    if !found.starts_with(&MECHANISMS) {
        return Err(format!("{name} did not log in by every mechanism: {printed}"));
    }
    say(&format!("{name}: encrypted, logged in by {}", found.join(", ")));
    Ok(())
}

/// The administrator that `ottla dev --secure` has made.
struct Admin<'a> {
    files: &'a str,
    broker: &'a str,
}

impl Admin<'_> {
    fn settings(&self) -> String {
        format!("{}/admin.properties", self.files)
    }

    fn ottla(&self, arguments: &[&str], input: &str) -> Result<String, String> {
        let mut command = Command::new(root().join(OTTLA));
        command.args(arguments).args(["--command-config", &self.settings(), "-b", self.broker]);
        let failed = |error: std::io::Error| format!("ottla {}: {error}", arguments.join(" "));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map_err(failed)?;
        child.stdin.take().ok_or("no input")?.write_all(input.as_bytes()).map_err(failed)?;
        let output = child.wait_with_output().map_err(failed)?;
        if !output.status.success() {
            return Err(format!("ottla {}: {}", arguments.join(" "), output.status));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// A user, a topic for it and one that it may not use.
    fn prepare(&self) -> Result<(), String> {
        self.ottla(&["secure", "check"], "")?;
        for mechanism in SCRAM {
            self.ottla(&["user", "set", USER, "--mechanism", mechanism], PASSWORD)?;
        }
        for topic in ["orders", "salaries"] {
            self.ottla(&["topic", "create", topic], "")?;
        }
        self.ottla(&["acl", "add", "--user", USER, "--operation", "read,write", "--topic", "orders"], "")?;
        self.ottla(&["acl", "add", "--user", USER, "--operation", "describe", "--topic", "salaries"], "")?;
        let group = ["acl", "add", "--operation", "read", "--group", "readers-", "--prefix", "--user"];
        self.ottla(&[&group[..], &[USER]].concat(), "")?;
        // The group that tokens name has its rights by a role.
        self.ottla(&["role", "create", "robot"], "")?;
        self.ottla(&["role", "grant", "robot", "Group:robots"], "")?;
        let topic = ["acl", "add", "--user", "Role:robot", "--operation", "read,write", "--topic", "orders"];
        self.ottla(&topic, "")?;
        let topic = ["acl", "add", "--user", "Role:robot", "--operation", "describe", "--topic", "salaries"];
        self.ottla(&topic, "")?;
        self.ottla(&[&group[..], &["Role:robot"]].concat(), "").map(drop)
    }

    /// The file for librdkafka works, and a client without TLS gets nowhere.
    fn check_kcat(&self) -> Result<(), String> {
        let settings = &format!("{}/admin.conf", self.files);
        let read = capture("kcat", &["-F", settings, "-b", self.broker, "-C", "-t", "orders", "-e", "-q"])?;
        // Java also has GSSAPI.
        if read.lines().count() != CLIENTS.len() * MECHANISMS.len() + 1 {
            return Err(format!("expected a record for each client and mechanism, found {read}"));
        }
        match capture("kcat", &["-b", self.broker, "-L", "-m", "2"]) {
            Ok(listed) => Err(format!("a client without TLS gets an answer: {listed}")),
            Err(_) => Ok(()),
        }
    }
}
