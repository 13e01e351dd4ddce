//! Lane `uses`: the five uses in `examples`, with their real peers. The tests start the nodes and the peers themselves, because
//! they also kill them.

use super::{Extent, sql, unit};
use crate::shell;

pub(super) const NAME: &str = "uses";

pub(super) const NEEDS: &[(&str, &str)] = &[
    ("python3", "python3-venv"),
    ("chromium", "chromium"),
    ("chromedriver", "chromium-driver"),
    ("aiosmtpd", "python3-aiosmtpd"),
];

pub(super) const LONG_NEEDS: &[(&str, &str)] = &[
    ("java", "default-jdk-headless"),
    ("mvn", "maven"),
    ("setpriv", "util-linux"),
    ("rsyslogd", "rsyslog"),
    // The files of these two are in folders that depend on the processor or on the version.
    ("/usr/share/doc/rsyslog-kafka/copyright", "rsyslog-kafka"),
    ("/usr/share/doc/postgresql/copyright", "postgresql"),
];

const WITHOUT_JVM: [&str; 2] = ["tracking", "notifications"];
const WITH_JVM: [&str; 3] = ["logs", "cdc", "processing"];

pub(super) fn run(extent: Extent) -> Result<(), String> {
    unit::compile()?;
    sql::compile()?;
    // These mostly wait for windows to close.
    let mut outcomes = std::thread::scope(|scope| {
        let tests = WITHOUT_JVM.map(|name| scope.spawn(|| test(name)));
        tests.map(|test| test.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))).to_vec()
    });
    if extent.is_long {
        outcomes.extend(WITH_JVM.map(test));
    }
    let failures: Vec<String> = outcomes.into_iter().filter_map(Result::err).collect();
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
}

fn test(name: &str) -> Result<(), String> {
    let environment = ["OTTLA=target/debug/ottla", "PYTHONPATH=tests/interop/uses"];
    let python = match name {
        // Its workers are share consumers of librdkafka.
        "notifications" => super::packages::environment("confluent")?.to_string_lossy().into_owned(),
        _ => "python3".to_owned(),
    };
    shell::run(
        "env",
        &[&environment[..], &[&python, "-B", "-m", "unittest", &format!("test_{name}")]].concat(),
    )
}
