//! A file of JSON lines as a table with one partition. Blank lines are no records.

use super::{BATCH_BYTES, BATCH_RECORDS, Reader, Record};
use crate::stop::Stop;
use bytes::Bytes;
use input::Lines;
use sql::{Error, Result};

const LINE_BYTES_MAX: usize = 16 << 20;

pub(crate) struct File {
    path: String,
    lines: Lines<std::fs::File>,
    line: u64,
    offset: i64,
}

impl File {
    /// A pipe is rejected, because a script may read a table several times.
    pub(crate) fn open(path: &str) -> Result<Self> {
        let failed = |error: std::io::Error| Error::new(format!("{path} cannot be read: {error}"));
        if !std::fs::metadata(path).map_err(failed)?.is_file() {
            return Err(Error::new(format!("{path} is not a regular file; save the records in one")));
        }
        let lines = Lines::of_file(std::fs::File::open(path).map_err(failed)?, LINE_BYTES_MAX);
        Ok(Self { path: path.to_owned(), lines, line: 0, offset: 0 })
    }

    /// The first records of a file.
    pub(crate) fn sample(path: &str, count: usize) -> Result<Vec<Record>, Stop> {
        Self::open(path)?.take(count)
    }
}

impl Reader for File {
    fn next(&mut self) -> Result<Option<Vec<Record>>, Stop> {
        let (mut records, mut bytes) = (Vec::new(), 0);
        while records.len() < BATCH_RECORDS && bytes < BATCH_BYTES {
            let failed = |error| Error::new(format!("{}, line {}: {error}", self.path, self.line + 1));
            let Some(line) = self.lines.next_line().map_err(failed)? else { break };
            self.line += 1;
            if line.trim_ascii().is_empty() {
                continue;
            }
            bytes += line.len();
            let value = Some(Bytes::copy_from_slice(input::without_line_end(line)));
            records.push(Record {
                value,
                offset: self.offset,
                line: Some(self.line),
                is_insert: true,
                ..Record::default()
            });
            self.offset += 1;
        }
        Ok((!records.is_empty()).then_some(records))
    }

    fn is_partitioned(&self) -> bool {
        false
    }

    fn name(&self) -> &str {
        &self.path
    }
}
