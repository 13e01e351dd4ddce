//! The lines of a file or a pipe, each as soon as it is complete.

use crate::encoding::Decoder;
use std::io::{self, Read};

const BLOCK_BYTES: usize = 64 << 10;

/// Splits a stream into lines. A byte order mark is removed and UTF-16 becomes UTF-8. Other bytes pass unchanged, so
/// lines need not be text.
#[derive(Debug)]
pub struct Lines<R> {
    input: R,
    decoder: Decoder,
    block: Vec<u8>,
    /// Decoded bytes. `start..complete` are whole lines that were not returned yet.
    buffer: Vec<u8>,
    start: usize,
    complete: usize,
    /// The byte that ends lines. `None` until the first block of a file decides.
    terminator: Option<u8>,
    line_bytes_max: usize,
    /// How the input has ended. An error is returned after the lines before it.
    end: Option<Result<(), &'static str>>,
}

impl<R: Read> Lines<R> {
    /// Lines that end with LF or CRLF. A CR alone is data.
    pub fn of_stream(input: R, line_bytes_max: usize) -> Self {
        Self { terminator: Some(b'\n'), ..Self::of_file(input, line_bytes_max) }
    }

    /// Like [`Self::of_stream`], but lines end with CR if the first 64 KiB have a CR and no LF. This is not for pipes,
    /// where the size of the first block depends on timing.
    pub fn of_file(input: R, line_bytes_max: usize) -> Self {
        Self {
            input,
            decoder: Decoder::default(),
            block: vec![0; BLOCK_BYTES],
            buffer: Vec::new(),
            start: 0,
            complete: 0,
            terminator: None,
            line_bytes_max,
            end: None,
        }
    }

    /// Whether [`Self::next_line`] returns a line without waiting for input.
    pub const fn has_line(&self) -> bool {
        self.start < self.complete
    }

    /// The next line with its line end, which the last one may lack. `None` at the end of the input.
    ///
    /// # Errors
    /// When the input cannot be read or decoded, or the line is too long.
    pub fn next_line(&mut self) -> io::Result<Option<&[u8]>> {
        while !self.has_line() {
            match self.end {
                None => self.fill()?,
                Some(Ok(())) => return Ok(None),
                Some(Err(cause)) => return Err(io::Error::new(io::ErrorKind::InvalidData, cause)),
            }
        }
        let lines = &self.buffer[self.start..self.complete];
        let length = memchr::memchr(self.terminator.unwrap_or(b'\n'), lines).map_or(lines.len(), |at| at + 1);
        self.check_length(length)?;
        self.start += length;
        Ok(Some(&lines[..length]))
    }

    fn fill(&mut self) -> io::Result<()> {
        self.buffer.drain(..self.start);
        (self.start, self.complete) = (0, 0);
        let searched = self.buffer.len();
        self.check_length(searched)?;
        let count = match self.input.read(&mut self.block) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(()),
            other => other?,
        };
        let decoded = self.decoder.push(&self.block[..count], count == 0, &mut self.buffer);
        self.end = (count == 0 || decoded.is_err()).then_some(decoded);
        let terminator = *self.terminator.get_or_insert_with(|| terminator_of(&self.buffer));
        self.complete = if self.end == Some(Ok(())) {
            self.buffer.len()
        } else {
            memchr::memrchr(terminator, &self.buffer[searched..]).map_or(0, |at| searched + at + 1)
        };
        Ok(())
    }

    fn check_length(&self, length: usize) -> io::Result<()> {
        if length <= self.line_bytes_max {
            return Ok(());
        }
        let cause = format!("the line is longer than {} bytes", self.line_bytes_max);
        Err(io::Error::new(io::ErrorKind::InvalidData, cause))
    }
}

/// Removes LF, CRLF or CR from the end of a line.
#[must_use]
pub fn without_line_end(line: &[u8]) -> &[u8] {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    line.strip_suffix(b"\r").unwrap_or(line)
}

/// A CR at the end of the block may be the first half of a CRLF.
fn terminator_of(block: &[u8]) -> u8 {
    if !block.contains(&b'\n') && without_line_end(block).contains(&b'\r') { b'\r' } else { b'\n' }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::tests::encodings;

    /// A pipe that delivers single bytes and stays open.
    struct Pipe<'a>(&'a [u8]);

    impl Read for Pipe<'_> {
        fn read(&mut self, block: &mut [u8]) -> io::Result<usize> {
            assert!(!self.0.is_empty(), "the reader waits for more input");
            self.0.read(&mut block[..1])
        }
    }

    fn all(bytes: &[u8]) -> Vec<Vec<u8>> {
        let mut lines = Lines::of_file(bytes, 100);
        std::iter::from_fn(|| lines.next_line().unwrap().map(|line| without_line_end(line).to_vec()))
            .collect()
    }

    #[test]
    fn a_complete_line_is_returned_while_the_pipe_is_open() {
        for bytes in encodings("\n🍵\r\n") {
            let mut lines = Lines::of_stream(Pipe(&bytes), 100);
            assert_eq!(lines.next_line().unwrap().unwrap(), b"\n");
            assert_eq!(lines.next_line().unwrap().unwrap(), "🍵\r\n".as_bytes());
            assert!(!lines.has_line());
        }
    }

    #[test]
    fn cr_ends_lines_only_in_a_file_without_lf() {
        assert_eq!(all(b"a\rb\r"), [b"a", b"b"]);
        assert_eq!(all(b"a\rb\n\xff\0c"), [b"a\rb", b"\xff\0c"]);
    }

    #[test]
    fn lines_span_blocks() {
        for bytes in encodings(&"a🍵\r\n".repeat(BLOCK_BYTES)) {
            assert_eq!(all(&bytes), vec!["a🍵".as_bytes(); BLOCK_BYTES]);
        }
    }

    #[test]
    fn an_error_follows_the_lines_before_it() {
        for bytes in [&b"a\ntoo long\n"[..], b"\xff\xfea\0\n\0\0\xdc"] {
            let mut lines = Lines::of_file(bytes, 5);
            assert_eq!(lines.next_line().unwrap().unwrap(), b"a\n");
            assert!(lines.next_line().is_err());
        }
    }
}
