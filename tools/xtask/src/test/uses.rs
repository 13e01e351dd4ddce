//! Lane `uses`: the five uses in `examples`, with their real peers. The tests start the nodes and the peers themselves, because
//! they also kill them.

use crate::shell;

const WITHOUT_JVM: [&str; 2] = ["tracking", "notifications"];
const WITH_JVM: [&str; 3] = ["logs", "cdc", "processing"];

pub(super) fn run() -> Result<(), String> {
    // These mostly wait for windows to close.
    let outcomes = std::thread::scope(|scope| {
        let tests = WITHOUT_JVM.map(|name| scope.spawn(|| test(name)));
        tests.map(super::harness::threads::join).to_vec()
    });
    all_passed(outcomes)
}

pub(super) fn with_jvm() -> Result<(), String> {
    all_passed(WITH_JVM.map(test).to_vec())
}

fn all_passed(outcomes: Vec<Result<(), String>>) -> Result<(), String> {
    let failures: Vec<String> = outcomes.into_iter().filter_map(Result::err).collect();
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
}

fn test(name: &str) -> Result<(), String> {
    let environment = ["OTTLA=target/debug/ottla", "PYTHONPATH=tests/interop/uses"];
    let python = match name {
        // Its workers are share consumers of librdkafka.
        "notifications" => super::harness::packages::environment("confluent")?.to_string_lossy().into_owned(),
        _ => "python3".to_owned(),
    };
    shell::run(
        "env",
        &[&environment[..], &[&python, "-B", "-m", "unittest", &format!("test_{name}")]].concat(),
    )
}
