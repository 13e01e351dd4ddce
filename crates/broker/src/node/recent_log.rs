//! The latest lines of this process's log, for DescribeLogLines. The code that writes log lines adds them.

use crate::node::loggers::LogLevel;
use base::Timestamp;
use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

/// How many lines are kept, and how much memory they take.
const LINES_MAX: usize = 1_000;
const BYTES_MAX: usize = 256 << 10;
/// The longest text. What is longer is cut.
const TEXT_BYTES_MAX: usize = 4 << 10;

/// A line of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecentLine {
    /// When it was written.
    pub at: Timestamp,
    /// How important it is.
    pub level: LogLevel,
    /// Its logger.
    pub logger: &'static str,
    /// The message, and its fields.
    pub text: String,
}

impl RecentLine {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.text.capacity()
    }

    fn contains(&self, lowercase: &str) -> bool {
        self.logger.contains(lowercase) || self.text.to_lowercase().contains(lowercase)
    }
}

/// The latest lines.
#[derive(Debug, Default)]
pub struct RecentLog(Mutex<Lines>);

#[derive(Debug, Default)]
struct Lines {
    kept: VecDeque<RecentLine>,
    bytes: usize,
    /// How many lines there were before the first one that is kept.
    dropped: i64,
}

impl RecentLog {
    /// Adds a line. Older ones make room for it.
    pub fn add(&self, mut line: RecentLine) {
        line.text.truncate(line.text.floor_char_boundary(TEXT_BYTES_MAX));
        line.text.shrink_to_fit();
        let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        lines.bytes += line.bytes();
        lines.kept.push_back(line);
        while lines.kept.len() > LINES_MAX || lines.bytes > BYTES_MAX {
            let Some(oldest) = lines.kept.pop_front() else { return };
            lines.bytes -= oldest.bytes();
            lines.dropped += 1;
        }
    }

    /// The latest lines that are at least so important and have a text, with their numbers, oldest first.
    pub(crate) fn find(&self, level: LogLevel, text: &str, lines_max: usize) -> Vec<(i64, RecentLine)> {
        let text = text.to_lowercase();
        let lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let numbered = (lines.dropped..).zip(&lines.kept);
        let wanted = numbered.filter(|(_, line)| line.level <= level && line.contains(&text));
        let wanted: Vec<_> = wanted.collect();
        let latest = &wanted[wanted.len().saturating_sub(lines_max)..];
        latest.iter().map(|(number, line)| (*number, (*line).clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(number: i64, level: LogLevel, text: &str) -> RecentLine {
        RecentLine { at: Timestamp(number), level, logger: "ottla.node", text: text.to_owned() }
    }

    fn numbers(log: &RecentLog, level: LogLevel, text: &str, lines_max: usize) -> Vec<i64> {
        log.find(level, text, lines_max).into_iter().map(|(number, _)| number).collect()
    }

    #[test]
    fn lines_are_found_by_level_text_and_logger() {
        let log = RecentLog::default();
        log.add(line(0, LogLevel::Info, "Started"));
        log.add(line(1, LogLevel::Error, "a disk has failed"));
        log.add(line(2, LogLevel::Warn, "a broker has STARTED again"));
        assert_eq!(numbers(&log, LogLevel::Trace, "", 2), [1, 2]);
        assert_eq!(numbers(&log, LogLevel::Warn, "", 9), [1, 2]);
        assert_eq!(numbers(&log, LogLevel::Info, "starteD", 9), [0, 2]);
        assert_eq!(numbers(&log, LogLevel::Info, "ottla.NODE", 9), [0, 1, 2]);
        assert!(numbers(&log, LogLevel::Info, "other", 9).is_empty());
    }

    #[test]
    fn memory_is_bounded() {
        let log = RecentLog::default();
        for number in 0..3_000 {
            log.add(line(number, LogLevel::Info, "short"));
        }
        assert_eq!(numbers(&log, LogLevel::Info, "", usize::MAX), (2_000..3_000).collect::<Vec<_>>());
        for number in 0..100 {
            log.add(line(number, LogLevel::Info, &"ñ".repeat(100_000)));
        }
        let lines = log.0.lock().unwrap();
        assert!(lines.bytes <= BYTES_MAX && lines.kept.len() > 50, "{} lines", lines.kept.len());
        assert_eq!(lines.bytes, lines.kept.iter().map(RecentLine::bytes).sum::<usize>());
    }
}
