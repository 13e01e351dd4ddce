//! Bounds how many lines one statement writes to the log: an error that repeats for thousands of partitions must not fill
//! the disk, nor hide everything else.

use super::LogFormat;
use crate::process::clock::Clock;
use std::collections::HashMap;
use std::io::{self, Write};
use std::sync::{Mutex, PoisonError};
use tracing::callsite::Identifier;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// Lines that one statement may write in a period.
const LINES_MAX: u32 = 100;
const PERIOD_SECONDS: u64 = 10;

/// Writes to standard error what is within the bounds.
pub(super) struct Paced {
    format: LogFormat,
    pace: Pace,
}

/// Counts the lines of each statement.
pub(super) struct Pace {
    clock: Clock,
    statements: Mutex<HashMap<Identifier, Written>>,
}

/// What a statement has written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Written {
    period: u64,
    lines: u32,
    left_out: u64,
}

impl Written {
    /// Counts a line. `None` if it is one too many, else how many were left out in an earlier period.
    const fn count(&mut self, period: u64) -> Option<u64> {
        let mut left_out = 0;
        if self.period != period {
            left_out = self.left_out;
            *self = Self { period, lines: 0, left_out: 0 };
        }
        if self.lines == LINES_MAX {
            self.left_out += 1;
            return None;
        }
        self.lines += 1;
        Some(left_out)
    }
}

impl Pace {
    pub(super) fn new(clock: Clock) -> Self {
        Self { clock, statements: Mutex::default() }
    }

    /// Counts a line of a statement. `None` if it is one too many, else how many were left out before it.
    pub(super) fn count(&self, statement: &Metadata<'_>) -> Option<u64> {
        // Debug lines are not limited.
        if *statement.level() > Level::INFO {
            return Some(0);
        }
        let period = self.clock.now().mono.as_nanos() / 1_000_000_000 / PERIOD_SECONDS;
        let mut statements = self.statements.lock().unwrap_or_else(PoisonError::into_inner);
        statements.entry(statement.callsite()).or_default().count(period)
    }
}

/// What stands in place of lines that were left out.
pub(super) fn left_out(lines: u64) -> String {
    format!("{lines} lines like the next one were left out")
}

impl Paced {
    pub(super) fn new(format: LogFormat) -> Self {
        Self { format, pace: Pace::new(Clock::new()) }
    }

    fn note_left_out(&self, lines: u64) {
        let text = left_out(lines);
        let line = match self.format {
            LogFormat::Text => format!("{text}\n"),
            LogFormat::Json => format!("{{\"level\":\"WARN\",\"fields\":{{\"message\":\"{text}\"}}}}\n"),
        };
        // The process must not end because the reader of the log has ended.
        let _gone = io::stderr().write_all(line.as_bytes());
    }
}

/// Each write is one entry. Entries quote clients, which must not be able to begin a line of their own.
struct OneLine<W>(W);

impl<W: Write> Write for OneLine<W> {
    fn write(&mut self, entry: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(entry);
        let line = text.trim_end_matches('\n').replace('\n', "\\n").replace('\r', "\\r") + "\n";
        self.0.write_all(line.as_bytes()).map(|()| entry.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl<'a> MakeWriter<'a> for Paced {
    type Writer = Box<dyn Write + 'a>;

    fn make_writer(&'a self) -> Self::Writer {
        Box::new(OneLine(io::stderr()))
    }

    fn make_writer_for(&'a self, statement: &Metadata<'_>) -> Self::Writer {
        match self.pace.count(statement) {
            None => Box::new(io::sink()),
            Some(left_out) => {
                if left_out > 0 {
                    self.note_left_out(left_out);
                }
                self.make_writer()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_one_line() {
        let mut log = OneLine(Vec::new());
        log.write_all(b"a\r\nINFO forged\n").unwrap();
        assert_eq!(log.0, b"a\\r\\nINFO forged\n");
    }

    #[test]
    fn lines_beyond_the_bound_are_left_out_and_counted() {
        let mut written = Written::default();
        for _ in 0..LINES_MAX {
            assert_eq!(written.count(0), Some(0));
        }
        assert_eq!([written.count(0), written.count(0)], [None, None]);
        assert_eq!(written.count(1), Some(2), "the next period tells how many");
        assert_eq!(written.count(1), Some(0));
    }
}
