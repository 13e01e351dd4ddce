//! `kafka-server-start FILE`: `ottla server`, but as in Kafka, `KAFKA_…` variables do not override the file.

use super::connection::read_file;
use super::flags::{Flags, parse};
use crate::commands::serve;
use crate::failure::{Done, Failure};
use crate::output::{note, say};
use cluster::config::{Overrides, broker_key};
use server::settings::{Sources, in_variables, is_for_start_script};
use server::{Announced, Levels};
use std::time::Duration;

pub(super) const FLAGS: &[&str] = &["override="];
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) fn run(mut flags: Flags) -> Done {
    let (file, sets) = (flags.word("the properties file")?, flags.pairs("override")?);
    flags.finish()?;
    let (unread, environment): (Vec<_>, Vec<_>) =
        serve::environment().partition(|(name, _)| is_for_start_script(name));
    let given = read_file(&file)?;
    let is_given = |key: &str| given.contains_key(key) || sets.contains_key(key);
    for key in in_variables(&unread).keys().filter(|key| broker_key(key).is_some() && !is_given(key)) {
        note(&format!(
            "warning: the variable for {key} has no effect, because the node is started from {file}"
        ));
    }
    let levels =
        environment.iter().find(|(name, _)| name == "OTTLA_LOG").map_or("info", |(_, levels)| levels);
    let levels: Levels = parse("OTTLA_LOG", levels)?;
    // Kafka's default is all interfaces.
    let mut defaults = Overrides::from([("listeners".to_owned(), "PLAINTEXT://:9092".to_owned())]);
    let named = given.into_iter().chain(in_variables(&environment)).chain(sets.clone()).collect();
    defaults.extend(crate::container::default_for_tools(&named));
    let sources = Sources { defaults, file: Some(file.into()), environment, sets, ..Sources::default() };
    crate::allocator::configure();
    let logging = server::start_logging(server::LogFormat::Text, levels);
    serve::run_server(sources, logging, SHUTDOWN_TIMEOUT, announce)
        .map_err(|error| Failure::failed(error.to_string()))
}

/// Testcontainers and scripts wait for these parts of Kafka's log.
fn announce(_: &Announced) {
    let _gone = say(
        "Ottla is ready: Transitioning from RECOVERY to RUNNING\nOttla is ready: Kafka Server started (kafka.server.KafkaRaftServer)",
    );
}
