//! An unpacked archive, and a node that runs on it.

use crate::harness::{NodeProcess, OTTLA, run};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Nothing may expire, however old the archive is.
const SETTINGS: [&str; 8] = [
    "log.retention.ms=-1",
    "offsets.retention.minutes=2147483647",
    "transaction.remove.expired.transaction.cleanup.interval.ms=2147483647",
    "offsets.topic.num.partitions=2",
    "transaction.state.log.num.partitions=2",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
    "delegation.token.secret.key=key",
];
const SASL: [&str; 2] = [
    "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
    "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512",
];

pub(crate) struct Directory(tempfile::TempDir);

/// Dropping it kills the process, so a restart finds only what is durable without a shutdown.
pub(crate) struct Node {
    _process: NodeProcess,
    pub(crate) address: String,
    registry: String,
}

impl Directory {
    pub(crate) fn unpack(level: i64) -> Self {
        let archive = format!("{}/tests/upgrade/level-{level}.tar.gz", env!("CARGO_MANIFEST_DIR"));
        assert!(Path::new(&archive).exists(), "ottla.version {level} has no archive: make one with write.py");
        let directory = tempfile::tempdir().unwrap();
        let unpacked = Command::new("tar").args(["-xzmf", &archive, "-C"]).arg(directory.path()).status();
        assert!(unpacked.unwrap().success(), "{archive} cannot be unpacked");
        check_for_paths(directory.path());
        Self(directory)
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn start(&self) -> Node {
        self.start_with(&[])
    }

    pub(crate) fn start_with_sasl(&self) -> Node {
        self.start_with(&SASL)
    }

    fn start_with(&self, settings: &[&str]) -> Node {
        let mut command = Command::new(OTTLA);
        command
            .args(["dev", "--log", "error", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--data-dir"])
            .arg(if self.file("disk2").exists() { "data,disk2" } else { "data" })
            .current_dir(&self.0)
            .args(SETTINGS.iter().chain(settings).flat_map(|setting| ["--set", setting]));
        let mut process = NodeProcess::start(&mut command);
        let [address, registry] = ["kafka=", "schemas="].map(|name| process.printed(name));
        Node { _process: process, address, registry }
    }
}

fn check_for_paths(path: &Path) {
    if path.is_dir() {
        return path.read_dir().unwrap().for_each(|entry| check_for_paths(&entry.unwrap().path()));
    }
    let text = String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned();
    for folder in ["home", "root", "tmp", "Users", "var", "work"] {
        assert!(!text.contains(&format!("/{folder}/")), "{} has a path of one machine", path.display());
    }
}

impl Node {
    /// The standard output of a command, or its standard error if it fails.
    pub(crate) fn run(&self, command: &str, input: &str) -> Result<String, String> {
        let (code, out, err) = run(
            Command::new(OTTLA)
                .args(command.split(' '))
                .args(if command.starts_with("schema") { &[][..] } else { &["--timeout", "90"] })
                .env("OTTLA_BOOTSTRAP_SERVER", &self.address)
                .env("OTTLA_SCHEMA_REGISTRY", format!("http://{}", self.registry)),
            input,
        );
        if code == 0 { Ok(out) } else { Err(err) }
    }

    #[track_caller]
    pub(crate) fn ok(&self, command: &str) -> String {
        let outcome = self.run(command, "");
        assert!(outcome.is_ok(), "{command}: {outcome:?}");
        outcome.unwrap()
    }

    #[track_caller]
    pub(crate) fn json(&self, command: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{command} --output json"))).unwrap()
    }
}
