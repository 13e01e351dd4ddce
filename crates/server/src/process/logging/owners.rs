//! Writes the log lines that owners return as effects.

use broker::loggers::{GROUPS, METADATA, NETWORK, NODE, REPLICATION, SCHEMAS, TRANSACTIONS};
use broker::{Level, LogLine, Owner};

/// Writes an owner's lines to the log, under its logger.
pub(crate) fn log(owner: Owner, lines: &[LogLine]) {
    /// A logger's name is fixed where a line is written.
    macro_rules! write {
        ($logger:expr, $level:expr, $text:expr) => {
            match $level {
                Level::Error => tracing::error!(target: $logger, "{}", $text),
                Level::Warn => tracing::warn!(target: $logger, "{}", $text),
                Level::Info => tracing::info!(target: $logger, "{}", $text),
            }
        };
    }
    for LogLine { level, text } in lines {
        match owner.logger() {
            NETWORK => write!(NETWORK, level, text),
            METADATA => write!(METADATA, level, text),
            GROUPS => write!(GROUPS, level, text),
            REPLICATION => write!(REPLICATION, level, text),
            TRANSACTIONS => write!(TRANSACTIONS, level, text),
            SCHEMAS => write!(SCHEMAS, level, text),
            _ => write!(NODE, level, text),
        }
    }
}
