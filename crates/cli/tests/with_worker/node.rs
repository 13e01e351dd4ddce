//! A node, and what the tests do with it.

use crate::harness::{NodeProcess, OTTLA, dev, eventually, free_address, run};
use serde_json::Value;
use std::io::Write as _;
use std::net::TcpStream;
use std::process::Command;

const SECURE: [&str; 5] = [
    "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
    "sasl.enabled.mechanisms=PLAIN",
    "listener.name.plaintext.plain.sasl.jaas.config=Plain required user_admin=admin user_jana=jana user_omar=omar;",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:admin",
];

pub(super) struct Node {
    pub(super) process: NodeProcess,
    pub(super) data: tempfile::TempDir,
    pub(super) kafka: String,
    pub(super) registry: String,
    http: String,
    settings: Vec<String>,
}

impl Node {
    pub(super) fn new(settings: &[&str]) -> Self {
        crate::harness::require_worker();
        let registry = format!("http://{}", free_address());
        let listener = format!("ottla.schema.registry.listeners={registry}");
        let own = [&listener, "transaction.state.log.num.partitions=1", "offsets.topic.num.partitions=1"];
        let settings = [&own, settings].concat();
        let data = tempfile::tempdir().unwrap();
        let (process, [kafka, http]) =
            dev::start_in(data.path(), [&free_address(), &free_address()], &settings);
        Self {
            process,
            data,
            kafka,
            registry,
            http,
            settings: settings.into_iter().map(str::to_owned).collect(),
        }
    }

    /// With the super user `admin` and the users `jana` and `omar`, each of whom has a file of client settings.
    pub(super) fn secure(settings: &[&str]) -> Self {
        let node = Self::new(&[&SECURE, settings].concat());
        for user in ["admin", "jana", "omar"] {
            let settings = format!(
                "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username={user}\nsasl.password={user}\n"
            );
            std::fs::write(node.data.path().join(user), settings).unwrap();
        }
        node
    }

    /// Kills it, and starts it again on the same addresses.
    pub(super) fn restart(&mut self, meanwhile: impl FnOnce(&Self)) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        meanwhile(self);
        let settings: Vec<&str> = self.settings.iter().map(String::as_str).collect();
        self.process = dev::start_in(self.data.path(), [&self.kafka, &self.http], &settings).0;
    }

    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(OTTLA);
        command.args(arguments).current_dir(self.data.path());
        command.env("OTTLA_BOOTSTRAP_SERVER", &self.kafka).env("OTTLA_SCHEMA_REGISTRY", &self.registry);
        command
    }

    /// What a command prints, which has to succeed.
    #[track_caller]
    pub(super) fn say(&self, command: &str, input: &str) -> String {
        let (exit, output, error) = run(&mut self.command(&command.split(' ').collect::<Vec<_>>()), input);
        assert_eq!(exit, 0, "{command}: {error}");
        output
    }

    /// Writes lines of the form `PARTITION|TIMESTAMP|KEY|VALUE`. An empty value is a tombstone.
    #[track_caller]
    pub(super) fn write(&self, topic: &str, lines: &[impl AsRef<str>]) {
        let lines: String = lines.iter().flat_map(|line| [line.as_ref(), "\n"]).collect();
        self.say(&format!(r"produce {topic} -Z --timeout 90 -f %p|%T|%k|%v\n"), &lines);
    }

    /// Creates topics that keep records with any timestamp.
    pub(super) fn topics(&self, names: &str, partitions: usize) {
        names.split(' ').for_each(|name| {
            drop(self.say(&format!("topic create {name} -p {partitions} --config retention.ms=-1"), ""))
        });
    }

    /// The committed records of a topic, in a format of `ottla consume`.
    pub(super) fn records(&self, topic: &str, format: &str) -> String {
        // A commit is acknowledged before its markers are written.
        eventually(|| self.say("txn list --timeout 90", ""), |all| !all.contains("Prepare"));
        self.say(&format!("consume {topic} -e --read-committed --timeout 90 -f {format}"), "")
    }

    /// Waits until a job has a warning with a text.
    #[track_caller]
    pub(super) fn warns(&self, name: &str, kind: &str, cause: &str) {
        let is_meant = |one: &Value| one["kind"] == kind && one["cause"].as_str().unwrap().contains(cause);
        eventually(
            || self.job(name),
            |job| job["warnings"].as_array().is_some_and(|all| all.iter().any(is_meant)),
        );
    }

    /// The lines of a result in CSV without its header, or the error.
    pub(super) fn query(&self, sql: &str) -> String {
        let (exit, output, error) =
            run(&mut self.command(&["sql", sql, "--format", "csv", "--timeout", "90"]), "");
        if exit == 0 { output.lines().skip(1).collect::<Vec<_>>().join(" ") } else { error }
    }

    /// Repeats a query until it has a result.
    #[track_caller]
    pub(super) fn shows(&self, sql: &str, rows: &str) {
        eventually(|| self.query(sql), |found| found == rows);
    }

    /// The exit code of a script, and all that it prints.
    pub(super) fn script(&self, sql: &str, options: &[&str]) -> (i32, String) {
        let (exit, output, error) = run(self.command(&["sql", sql, "--timeout", "90"]).args(options), "");
        (exit, output + &error)
    }

    /// Starts the jobs of a script, and waits until they have processed the present input.
    #[track_caller]
    pub(super) fn start(&self, sql: &str) -> String {
        let (exit, said) = self.script(sql, &["--wait"]);
        assert_eq!(exit, 0, "{said}");
        said
    }

    pub(super) fn job(&self, name: &str) -> Value {
        let mut command = self.command(&["job", "describe", name, "--output", "json"]);
        if self.settings.iter().any(|setting| setting == SECURE[0]) {
            command.args(["--command-config", "admin"]);
        }
        serde_json::from_str(&run(&mut command, "").1).unwrap_or_default()
    }

    /// Waits until a job has a state, and a detail with a text.
    #[track_caller]
    pub(super) fn becomes(&self, name: &str, state: &str, detail: &str) -> Value {
        eventually(
            || self.job(name),
            |job| job["state"] == state && job["detail"].as_str().unwrap_or_default().contains(detail),
        )
    }

    /// The status of an HTTP request, and the whole response.
    pub(super) fn ask(&self, request: &str, headers: &str, body: &str) -> (u16, String) {
        let response = std::io::read_to_string(self.send(request, headers, body)).unwrap();
        (response.split(' ').nth(1).unwrap().parse().unwrap(), response)
    }

    /// The same request, whose response is yet to be read.
    pub(super) fn send(&self, request: &str, headers: &str, body: &str) -> TcpStream {
        let mut socket = TcpStream::connect(&self.http).unwrap();
        let head =
            format!("{request} HTTP/1.0\r\nHost: {}\r\n{headers}Content-Length: {}", self.http, body.len());
        socket.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).unwrap();
        socket
    }
}
