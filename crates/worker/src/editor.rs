//! `ottla-sql --edit`: the line editor of the shell, which would otherwise be part of every broker.
//!
//! Standard error is a socket to the shell, so that the terminal stays the editor's. For each prompt that arrives there, it reads a
//! line and responds with it as a JSON string, or with `null` after Ctrl-C. It ends after Ctrl-D.

use rustyline::error::ReadlineError;
use rustyline::{Behavior, Config, DefaultEditor};
use std::error::Error;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use tokio::signal::unix::{SignalKind, signal};

pub(crate) fn run() -> Result<(), Box<dyn Error>> {
    let shell = UnixStream::from(io::stderr().as_fd().try_clone_to_owned()?);
    // The Ctrl-C that cancels a query reaches this process too.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _handled = runtime.block_on(async { signal(SignalKind::interrupt()) })?;
    let config = Config::builder().behavior(Behavior::PreferTerm).auto_add_history(true).build();
    let mut editor = DefaultEditor::with_config(config)?;
    for prompt in BufReader::new(&shell).lines() {
        let line = match editor.readline(&prompt?) {
            Ok(line) => Some(line),
            Err(ReadlineError::Interrupted) => None,
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(error.into()),
        };
        writeln!(&shell, "{}", serde_json::json!(line))?;
    }
    Ok(())
}
