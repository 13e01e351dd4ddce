//! `ottla sql`: runs scripts in the program `ottla-sql`, and prints their results. It parses no SQL itself.

mod print;
mod shell;
mod worker;

use super::schema;
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use clap::Args;
use print::Format;
pub(crate) use print::visible;
use std::io::{self, IsTerminal as _, Read as _};
use std::path::PathBuf;
use worker::Session;
pub(crate) use worker::export;

/// The longest script.
const SCRIPT_BYTES_MAX: u64 = 4 << 20;
/// The lowest memory limit that leaves room for planning and for one batch.
const MEMORY_BYTES_MIN: u64 = 32 << 20;

/// `ottla sql`
#[derive(Debug, Args)]
pub(crate) struct Sql {
    /// Statements, separated by semicolons. Default: those of standard input, or a shell if that is a terminal.
    #[arg(conflicts_with = "file")]
    statements: Option<String>,
    /// Run the statements of a file.
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// The output format.
    #[arg(long, alias = "output", value_enum, default_value_t)]
    format: Format,
    /// Continue beyond the present end of the topics, and print each change to the result.
    #[arg(long, conflicts_with = "input")]
    follow: bool,
    /// After a statement that starts a job, wait until the job has committed all present input.
    #[arg(long, conflicts_with = "input")]
    wait: bool,
    /// Replace a job that exists, discard its state, and read its inputs from the start.
    #[arg(long, conflicts_with = "input")]
    rebuild: bool,
    /// Read a table from a file of JSON lines. May be repeated. No cluster is used then.
    #[arg(long, value_name = "TABLE=FILE", value_parser = crate::arguments::key_value)]
    input: Vec<(String, String)>,
    /// The memory limit of a query.
    #[arg(long, default_value = "512M", value_name = "BYTES", value_parser = input::size)]
    memory: u64,
    #[command(flatten)]
    registry: schema::At,
    #[command(flatten)]
    connect: Connect,
}

impl Sql {
    pub(crate) fn run(self) -> Done {
        if self.memory < MEMORY_BYTES_MIN {
            return Err(Failure::usage("--memory: expected at least 32M"));
        }
        let mut session = Session::new(&self)?;
        let script = match (&self.statements, &self.file) {
            (Some(text), _) => text.clone(),
            (None, Some(file)) => std::fs::File::open(file)
                .and_then(read_script)
                .map_err(|error| Failure::usage(format!("{}: {error}", file.display())))?,
            (None, None) if io::stdin().is_terminal() => return block_on(shell::run(session)),
            (None, None) => read_script(io::stdin())
                .map_err(|error| Failure::usage(format!("standard input: {error}")))?,
        };
        block_on(session.run(&script))
    }
}

fn read_script(source: impl io::Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    if source.take(SCRIPT_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > SCRIPT_BYTES_MAX {
        return Err(io::Error::other("a script has at most 4 MiB"));
    }
    input::text::decode(&bytes)
}
