//! Shows the effect of the settings of sockets, files and HTTP on real nodes, as `crates/broker/src/node_tests` does for the others.

#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

mod network;
mod oauth;
mod tls;

use crate::harness::{NodeProcess, OTTLA};
use cluster::config::{Update, broker_key};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// The port of the plaintext listener, and one for the listener under test. Both are below the ephemeral range.
const PORT: u16 = 19_092;
const SECOND_PORT: u16 = 19_093;
const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

struct Case {
    /// Separated by spaces; each is tried alone.
    keys: &'static str,
    /// `HOST` is the address of the node, `DIR` its directory, and `@FILE` the content of a file.
    value: &'static str,
    probe: fn(&Trial<'_>) -> bool,
}

const fn case(keys: &'static str, value: &'static str, probe: fn(&Trial<'_>) -> bool) -> Case {
    Case { keys, value, probe }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SettingSource {
    Nowhere,
    File,
    RunTime,
}

/// The directory and the loopback address of one test.
struct Machine {
    directory: TempDir,
    host: String,
}

/// One run of a probe.
struct Trial<'a> {
    machine: &'a Machine,
    setting: String,
    place: SettingSource,
}

impl Machine {
    fn new(number: u8) -> Self {
        let [_, _, high, low] = std::process::id().to_be_bytes();
        Self { directory: tempfile::tempdir().unwrap(), host: format!("127.{number}.{high}.{low}") }
    }

    fn check(&self, cases: &[Case]) {
        let mut wrong = Vec::new();
        for Case { keys, value, probe } in cases {
            let all = keys.split(' ').flat_map(|key| {
                [SettingSource::Nowhere, SettingSource::File, SettingSource::RunTime]
                    .map(|place| (key, place))
            });
            for (key, place) in all {
                if place == SettingSource::RunTime
                    && broker_key(key).is_none_or(|key| key.update == Update::ReadOnly)
                {
                    continue;
                }
                let _absent = std::fs::remove_dir_all(self.path("data"));
                let seen = probe(&Trial { machine: self, setting: format!("{key}={value}"), place });
                if seen == (place == SettingSource::Nowhere) {
                    wrong.push(format!(
                        "{key} in {place:?}: effect seen: {seen}; log: {}",
                        self.read("node.log")
                    ));
                }
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap()
    }

    /// The words of a command or a file, with their placeholders replaced.
    fn words(&self, text: &str) -> Vec<String> {
        let expand = |word: &str| match word.split_once("=@") {
            Some((key, file)) => format!("{key}={}", self.read(file).trim().replace('\n', "\\n")),
            None => word.replace("HOST", &self.host).replace("DIR", &self.directory.path().to_string_lossy()),
        };
        text.split_whitespace().map(expand).collect()
    }

    fn write_settings(&self, name: &str, settings: &str) {
        std::fs::write(self.path(name), self.words(settings).join("\n")).unwrap();
    }

    /// The output of a command that succeeds.
    fn run(&self, program: &str, arguments: &str) -> Option<String> {
        let output =
            Command::new(program).args(self.words(arguments)).current_dir(&self.directory).output().unwrap();
        output
            .status
            .success()
            .then(|| String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    }

    fn spawn(&self, name: &str, settings: &str) -> NodeProcess {
        self.write_settings(name, settings);
        let mut command = Command::new(OTTLA);
        command.args(["server", "--config", name, "--ends-with", &std::process::id().to_string()]);
        let node = NodeProcess::start(command.current_dir(&self.directory));
        node.link_log(&self.path(&format!("{name}.log")));
        node
    }
}

impl Trial<'_> {
    /// Whether a node with this file starts and shows the effect.
    fn node(&self, file: &str, shows: impl Fn(&Self) -> bool) -> bool {
        self.node_with(file, "", shows)
    }

    /// The same with settings that have to change together with the one under test.
    fn node_with(&self, file: &str, together: &str, shows: impl Fn(&Self) -> bool) -> bool {
        let changed =
            format!("{together} {}", if self.place == SettingSource::Nowhere { "" } else { &self.setting });
        let fixed = if self.place == SettingSource::RunTime { "" } else { &changed };
        let base =
            format!("log.dir=data/node listeners=PLAINTEXT://HOST:{PORT} offsets.topic.num.partitions=1");
        let mut node = self.machine.spawn("node", &format!("{base} {file} {fixed}"));
        if node.lines().next().is_none() {
            return false;
        }
        if self.place == SettingSource::RunTime {
            let changed = changed.replace("ssl.", "listener.name.ssl.ssl.");
            assert!(self.ottla(&format!("config set --broker 1 {changed}")).is_some(), "{changed}");
            return self.soon(|| shows(self));
        }
        shows(self)
    }

    fn ottla(&self, command: &str) -> Option<String> {
        self.machine.run(OTTLA, &format!("{command} -b HOST:{PORT}"))
    }

    /// Waits for an effect: long where it is expected, so that a slow machine cannot fail a test.
    fn soon(&self, mut is_seen: impl FnMut() -> bool) -> bool {
        let deadline =
            Instant::now() + Duration::from_secs(if self.place == SettingSource::Nowhere { 1 } else { 20 });
        while !is_seen() {
            if Instant::now() > deadline {
                return false;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        true
    }

    /// What `ottla secure check` reports for a client of the second listener, if it can connect.
    fn check_client(&self, settings: &str) -> Option<String> {
        self.machine.write_settings("client", settings);
        self.machine.run(OTTLA, &format!("secure check -b HOST:{SECOND_PORT} --command-config client"))
    }
}
