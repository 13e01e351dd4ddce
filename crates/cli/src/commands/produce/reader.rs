//! Reads the input on a thread of its own. Files are checked before their first record is passed on. The records of a pipe
//! are passed on before each read that may wait.

use super::Produce;
use super::records::{KeepArg, Records};
use crate::failure::{Done, Failure};
use crate::output::note;
use client::ProducerRecord;
use formats::files::{FileFormat, RecordFile};
use input::{Lines, without_line_end};
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use tokio::sync::mpsc;

/// How many chunks the reading thread may be ahead.
const AHEAD_MAX: usize = 64;
/// Records per chunk.
const CHUNK_MAX: usize = 256;
/// The most input for one record.
const RECORD_BYTES_MAX: usize = 64 << 20;
/// The memory for checked records. Files with more are parsed a second time.
const HELD_BYTES_MAX: usize = 256 << 20;

type Chunk = Vec<ProducerRecord>;
/// The records in the order of the input. An error is the last message.
pub(super) type Chunks = mpsc::Receiver<Done<Chunk>>;

pub(super) fn spawn(flags: Produce) -> Chunks {
    let (sender, receiver) = mpsc::channel(AHEAD_MAX);
    tokio::task::spawn_blocking(move || {
        let mut send =
            |chunk| sender.blocking_send(Ok(chunk)).map_err(|_| Failure::failed("the producer has stopped"));
        if let Err(failure) = read(&flags, HELD_BYTES_MAX, &mut send) {
            let _gone = sender.blocking_send(Err(failure));
        }
    });
    receiver
}

fn read(flags: &Produce, held_bytes_max: usize, send: &mut dyn FnMut(Chunk) -> Done) -> Done {
    let records = &mut Records::new(flags)?;
    if flags.files.is_empty() {
        let lines = Lines::of_stream(io::stdin().lock(), RECORD_BYTES_MAX);
        return Pass::new(flags, records, send).lines(lines, "standard input");
    }
    let is_parsed = flags.input.is_some() || flags.format.is_some() || flags.schema.is_some();
    let is_pipe = |path: &Path| path.exists() && !path.is_file() && !path.is_dir();
    let mut held = (is_parsed && !flags.files.iter().any(|path| is_pipe(path))).then(Vec::new);
    let mut held_bytes = 0;
    let mut hold = |chunk: Chunk| {
        held_bytes += chunk.iter().map(memory).sum::<usize>();
        match &mut held {
            Some(chunks) if held_bytes <= held_bytes_max => chunks.push(chunk),
            Some(_) | None => held = None,
        }
        Ok(())
    };
    let mut check = Pass::new(flags, records, &mut hold);
    for path in flags.files.iter().filter(|path| !is_pipe(path)) {
        if is_parsed { check.file(path)? } else { drop(open(path)?) }
    }
    if let Some(chunks) = held {
        return chunks.into_iter().try_for_each(send);
    }
    let mut pass = Pass::new(flags, records, send);
    flags.files.iter().try_for_each(|path| {
        pass.shows_remarks = is_pipe(path);
        pass.file(path)
    })
}

fn memory(record: &ProducerRecord) -> usize {
    let length = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
    let headers =
        record.headers.iter().map(|header| size_of_val(header) + header.key.len() + length(&header.value));
    size_of_val(record) + length(&record.key) + length(&record.value) + headers.sum::<usize>()
}

fn open(path: &Path) -> Done<File> {
    let file = if path.is_dir() { Err(io::ErrorKind::IsADirectory.into()) } else { File::open(path) };
    file.map_err(|error| Failure::not_found(format!("{}: {error}", path.display())))
}

/// One pass over the input.
struct Pass<'a, 'f> {
    flags: &'f Produce,
    records: &'a mut Records<'f>,
    send: &'a mut dyn FnMut(Chunk) -> Done,
    chunk: Chunk,
    shows_remarks: bool,
    /// The number of lines that were read, and the first line of the current record.
    lines_read: u64,
    line: u64,
}

impl<'a, 'f> Pass<'a, 'f> {
    fn new(flags: &'f Produce, records: &'a mut Records<'f>, send: &'a mut dyn FnMut(Chunk) -> Done) -> Self {
        Self { flags, records, send, chunk: Vec::new(), shows_remarks: true, lines_read: 0, line: 0 }
    }

    fn file(&mut self, path: &Path) -> Done {
        let (file, name) = (open(path)?, path.display().to_string());
        if self.flags.whole {
            let record = self.whole(file).map_err(|cause| Failure::failed(format!("{name}: {cause}")))?;
            return (self.send)(vec![record]);
        }
        let lines = if path.is_file() { Lines::of_file } else { Lines::of_stream };
        self.lines(lines(file, RECORD_BYTES_MAX), &name)
    }

    fn whole(&self, file: File) -> Result<ProducerRecord, String> {
        let mut bytes = Vec::new();
        if file.take(RECORD_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).map_err(cause)? > RECORD_BYTES_MAX {
            return Err(format!("the file is larger than {RECORD_BYTES_MAX} bytes"));
        }
        self.records.of_whole_file(bytes)
    }

    /// The records before an invalid line are passed on.
    fn lines(&mut self, mut lines: Lines<impl Read>, name: &str) -> Done {
        self.lines_read = 0;
        let read = match self.flags.input {
            None => self.plain(&mut lines),
            Some(format) => self.structured(&mut lines, format.into(), name),
        };
        self.flush()?;
        read.map_err(|cause| Failure::failed(format!("{name}, line {}: {cause}", self.line)))
    }

    fn plain(&mut self, lines: &mut Lines<impl Read>) -> Result<(), String> {
        // In Kafka's console producer, a lone carriage return ends a line too.
        let ends_at_return = self.flags.syntax.is_some();
        while let Some(line) = self.first_line(lines)? {
            for part in without_line_end(line).split(|byte| ends_at_return && *byte == b'\r') {
                self.chunk.extend(self.records.of_line(part)?);
            }
        }
        Ok(())
    }

    fn structured(
        &mut self,
        lines: &mut Lines<impl Read>,
        format: FileFormat,
        name: &str,
    ) -> Result<(), String> {
        let mut header = String::new();
        while format == FileFormat::Csv && RecordFile::is_preamble(&header) {
            header =
                input::text::of_line(self.first_line(lines)?.ok_or("the header is missing")?)?.to_owned();
        }
        let mut file = RecordFile::open(format, &header)?
            .with_timestamps(self.flags.keep.contains(&KeepArg::Timestamps));
        let mut incomplete = 0;
        let read = self.entries(lines, &mut file, &mut incomplete);
        if incomplete > 0 && self.shows_remarks {
            note(&format!("{name}: records without the partition or timestamp for --keep: {incomplete}"));
        }
        for (remark, count) in file.remarks().counts().filter(|_| self.shows_remarks) {
            note(&format!("{name}: {remark}: {count}"));
        }
        read
    }

    fn entries(
        &mut self,
        lines: &mut Lines<impl Read>,
        file: &mut RecordFile,
        incomplete: &mut u64,
    ) -> Result<(), String> {
        let mut text = Vec::new();
        while let Some(line) = self.first_line(lines)? {
            line.clone_into(&mut text);
            let mut is_open = file.goes_on(false, line);
            // An entry that is cut off here fails, because its quote is not closed.
            while is_open
                && text.len() <= RECORD_BYTES_MAX
                && let Some(line) = self.next_line(lines)?
            {
                is_open = file.goes_on(true, line);
                text.extend_from_slice(line);
            }
            if let Some(entry) = file.read(input::text::of_line(&text)?)? {
                *incomplete += u64::from(self.flags.keep.iter().any(|kept| match kept {
                    KeepArg::Partitions => entry.partition.is_none(),
                    KeepArg::Timestamps => entry.timestamp.is_none(),
                }));
                self.chunk.push(self.records.of_entry(entry)?);
            }
        }
        Ok(())
    }

    /// Reads the line with which a record begins.
    fn first_line<'l>(&mut self, lines: &'l mut Lines<impl Read>) -> Result<Option<&'l [u8]>, String> {
        self.line = self.lines_read + 1;
        self.next_line(lines)
    }

    fn next_line<'l>(&mut self, lines: &'l mut Lines<impl Read>) -> Result<Option<&'l [u8]>, String> {
        if !lines.has_line() || self.chunk.len() >= CHUNK_MAX {
            self.flush().map_err(cause)?;
        }
        self.lines_read += 1;
        lines.next_line().map_err(cause)
    }

    fn flush(&mut self) -> Done {
        if self.chunk.is_empty() { Ok(()) } else { (self.send)(self.chunk.split_off(0)) }
    }
}

fn cause(error: impl Display) -> String {
    error.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        produce: Produce,
    }

    /// The records of a file, which are the same whether they are held or parsed twice. An invalid file has none.
    fn records(arguments: &[&str], text: &str) -> Result<Chunk, String> {
        let file = tempfile::NamedTempFile::with_suffix("a file").unwrap();
        std::fs::write(&file, text).unwrap();
        let line =
            Line::parse_from(["produce", "orders", file.path().to_str().unwrap()].iter().chain(arguments));
        let [held, parsed_twice] = [HELD_BYTES_MAX, 0].map(|held_bytes_max| {
            let mut all = Vec::new();
            let done = read(&line.produce, held_bytes_max, &mut |chunk| {
                all.extend(chunk);
                Ok(())
            });
            assert!(done.is_ok() || all.is_empty());
            done.map(|()| all).map_err(cause)
        });
        assert_eq!(format!("{held:?}"), format!("{parsed_twice:?}"));
        held
    }

    #[test]
    fn records_keep_what_they_are_told_to() {
        let text = "{\"partition\":3,\"timestamp\":5,\"key\":\"k\",\"value\":null}\n\n  \n{\"value\":\"a\"}";
        let all = records(&["--input", "json", "--keep", "partitions,timestamps"], text).unwrap();
        assert_eq!(
            (all[0].partition, all[0].timestamp, &all[0].value),
            (Some(3), Some(base::Timestamp(5)), &None)
        );
        assert_eq!((all.len(), all[1].value.as_deref()), (2, Some(&b"a"[..])));
        let all = records(&["--input", "json"], text).unwrap();
        assert_eq!((all[0].partition, all[0].timestamp), (None, None));
    }

    #[test]
    fn a_key_delimiter_has_escapes() {
        for (delimiter, line) in [(r"\t", "a\tb"), (r"\", r"a\b"), (r"\|", r"a\|b")] {
            assert_eq!(records(&["-K", delimiter], line).unwrap()[0].key, Some("a".into()));
        }
    }

    #[test]
    fn an_empty_line_is_no_keyed_record() {
        assert_eq!(records(&["-K", ":", "-Z"], "anna:tea\n\nbert:\n\n").unwrap().len(), 2);
        assert_eq!(records(&[], "anna\n\n").unwrap().len(), 2);
    }

    #[test]
    fn a_timestamp_in_seconds_is_rejected() {
        assert!(records(&["-f", "%T %v"], "1797760800 x").unwrap_err().contains("looks like seconds"));
    }

    #[test]
    fn a_wrong_line_is_named_and_nothing_is_sent() {
        let wrong = |format, text: &str| records(&["--input", format], text).unwrap_err();
        assert!(wrong("json", "{\"value\":\"a\"}\nb\n").contains("a file, line 2: it is no JSON"));
        assert!(wrong("csv", "key,value\n\"a\nb\",c\nd\n").contains("a file, line 4: expected 2 cells"));
        assert!(wrong("csv", "\nname\n").contains("a file, line 2: there is no column name"));
        assert!(wrong("csv", &format!("key,value\n{}c", "a,b\n".repeat(50_000))).contains("line 50002"));
    }

    #[test]
    fn a_file_from_windows_has_no_mark_or_cr_in_its_records() {
        let text = "\u{feff}anna:tea\r\nbert:\r\n";
        let all = records(&["-K", ":", "-Z"], text).unwrap();
        let pairs: Vec<_> = all.into_iter().map(|record| (record.key, record.value)).collect();
        assert_eq!(pairs, [(Some("anna".into()), Some("tea".into())), (Some("bert".into()), None)]);
        assert_eq!(records(&["--whole"], text).unwrap()[0].value, Some(text.into()));
    }
}
