//! The latest lines of this process's log, for DescribeLogLines. The code that writes log lines adds them.

use super::loggers::LogLevel;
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
    fn contains(&self, lowercase: &str) -> bool {
        self.logger.contains(lowercase) || self.text.to_lowercase().contains(lowercase)
    }
}

/// The latest lines.
#[derive(Debug, Default)]
pub struct RecentLog(Mutex<Lines>);

#[derive(Debug, Default)]
struct Lines {
    /// Each without its text, and with the length of that.
    kept: VecDeque<(RecentLine, usize)>,
    /// All texts. Allocations of their own would each keep a page of the heap from being returned.
    texts: VecDeque<u8>,
    /// How many lines there were before the first one that is kept.
    dropped: i64,
}

impl Lines {
    fn bytes(&self) -> usize {
        self.kept.len() * size_of::<(RecentLine, usize)>() + self.texts.len()
    }

    fn iter(&self) -> impl Iterator<Item = RecentLine> {
        let mut texts = self.texts.iter().copied();
        self.kept.iter().map(move |(line, length)| {
            let text: Vec<u8> = texts.by_ref().take(*length).collect();
            RecentLine { text: String::from_utf8_lossy(&text).into_owned(), ..*line }
        })
    }
}

impl RecentLog {
    /// Adds a line. Older ones make room for it.
    pub fn add(&self, mut line: RecentLine) {
        let text = core::mem::take(&mut line.text);
        let text = &text.as_bytes()[..text.floor_char_boundary(TEXT_BYTES_MAX)];
        let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        lines.kept.push_back((line, text.len()));
        lines.texts.extend(text);
        while lines.kept.len() > LINES_MAX || lines.bytes() > BYTES_MAX {
            let Some((_, length)) = lines.kept.pop_front() else { return };
            lines.texts.drain(..length);
            lines.dropped += 1;
        }
    }

    /// The latest lines that are at least so important and have a text, with their numbers, oldest first.
    pub(crate) fn find(&self, level: LogLevel, text: &str, lines_max: usize) -> Vec<(i64, RecentLine)> {
        let text = text.to_lowercase();
        let lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let numbered = (lines.dropped..).zip(lines.iter());
        let mut wanted: Vec<_> =
            numbered.filter(|(_, line)| line.level <= level && line.contains(&text)).collect();
        wanted.split_off(wanted.len().saturating_sub(lines_max))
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
        assert!(lines.bytes() <= BYTES_MAX && lines.kept.len() > 50, "{} lines", lines.kept.len());
        assert!(lines.iter().all(|line| line.text == "ñ".repeat(TEXT_BYTES_MAX / 2)));
    }
}
