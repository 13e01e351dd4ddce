//! Front ends with the flags, the output and the exit codes of Kafka's tools. The program's name selects one.
//!
//! They only translate: the operations are those of `client::Admin`, `admin` and the other commands. Unlike some of Kafka's
//! tools, they exit with 1 after every failure.

mod connection;
mod flags;
mod report;

mod acls;
mod broker_api_versions;
mod cluster_id;
mod configs;
mod configure;
mod console_consumer;
mod console_producer;
mod consumer_groups;
mod cub;
mod get_offsets;
mod metadata_quorum;
mod server_start;
mod storage;
mod topics;

use crate::connect::block_on;
use crate::failure::{Done, Failure};
use crate::output::{note, say};
use flags::Flags;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

struct Tool {
    /// Groups of flags, in the syntax of [`Flags::parse`].
    flags: &'static [&'static str],
    run: fn(Flags) -> Done,
}

/// Runs the tool that the program is named after, if there is one.
pub(crate) fn run_by_program_name() -> Option<ExitCode> {
    let mut arguments = std::env::args_os();
    let program = PathBuf::from(arguments.next()?);
    let name = program.file_name()?.to_str()?.trim_end_matches(".sh");
    let Err(failure) = Tool::named(name)?.start(name, arguments.collect()) else {
        return Some(ExitCode::SUCCESS);
    };
    if !failure.is_silent() {
        note(&format!("{name}: {failure}"));
    }
    let is_signal = failure.exit > 128;
    Some(ExitCode::from(if is_signal { failure.exit } else { failure.exit.min(1) }))
}

impl Tool {
    fn named(name: &str) -> Option<Self> {
        let tool = |flags, run: fn(Flags) -> Done| Some(Self { flags, run });
        match name {
            "cub" | "ub" => tool(cub::FLAGS, |flags| block_on(cub::run(flags))),
            "kafka-acls" => tool(acls::FLAGS, |flags| block_on(acls::run(flags))),
            "kafka-broker-api-versions" => {
                tool(&[connection::FLAGS], |flags| block_on(broker_api_versions::run(flags)))
            }
            "kafka-cluster" => tool(cluster_id::FLAGS, |flags| block_on(cluster_id::run(flags))),
            "kafka-configs" => tool(configs::FLAGS, |flags| block_on(configs::run(flags))),
            "kafka-console-consumer" => {
                tool(console_consumer::FLAGS, |flags| block_on(console_consumer::run(flags)))
            }
            "kafka-console-producer" => {
                tool(console_producer::FLAGS, |flags| block_on(console_producer::run(flags)))
            }
            "kafka-consumer-groups" => {
                tool(consumer_groups::FLAGS, |flags| block_on(consumer_groups::run(flags)))
            }
            "kafka-get-offsets" => tool(get_offsets::FLAGS, |flags| block_on(get_offsets::run(flags))),
            "kafka-metadata-quorum" => {
                tool(metadata_quorum::FLAGS, |flags| block_on(metadata_quorum::run(flags)))
            }
            // Health checks look for a process with the name of Kafka's main class.
            "kafka-server-start" | "kafka.Kafka" => tool(server_start::FLAGS, server_start::run),
            "kafka-storage" => tool(storage::FLAGS, storage::run),
            "kafka-topics" => tool(topics::FLAGS, |flags| block_on(topics::run(flags))),
            "ottla-configure" => tool(configure::FLAGS, configure::run),
            _ => None,
        }
    }

    fn start(&self, name: &str, arguments: Vec<OsString>) -> Done {
        let arguments: Result<_, _> = arguments.into_iter().map(OsString::into_string).collect();
        let known = [self.flags, &["help|h version"]].concat();
        let mut flags =
            Flags::parse(&known, arguments.map_err(|_| Failure::usage("an argument is not UTF-8"))?)?;
        if flags.has("help") {
            say(&format!("Ottla's {name} supports these options of Kafka's tool:\n{}", flags::help(&known)))
        } else if flags.has("version") {
            say(&format!("4.4.0 (Ottla {})", env!("CARGO_PKG_VERSION")))
        } else {
            (self.run)(flags)
        }
    }
}
