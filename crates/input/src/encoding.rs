//! Recognises an encoding by its byte order mark, and converts it to UTF-8 block by block.

#[derive(Clone, Copy, Debug)]
enum Encoding {
    /// UTF-8, or bytes without a mark. They pass unchanged.
    Bytes,
    Utf16(fn([u8; 2]) -> u16),
    Utf32,
}

/// The mark of UTF-32LE begins with that of UTF-16LE, so it comes first.
const MARKS: [(&[u8], Encoding); 5] = [
    (b"\xef\xbb\xbf", Encoding::Bytes),
    (b"\xff\xfe\0\0", Encoding::Utf32),
    (b"\0\0\xfe\xff", Encoding::Utf32),
    (b"\xff\xfe", Encoding::Utf16(u16::from_le_bytes)),
    (b"\xfe\xff", Encoding::Utf16(u16::from_be_bytes)),
];

const INVALID_UTF16: &str = "invalid UTF-16; the file is damaged or truncated";

#[derive(Debug, Default)]
pub(crate) struct Decoder {
    /// `None` while the bytes so far may be the start of a mark.
    encoding: Option<Encoding>,
    /// The start of a mark or of a character.
    pending: Vec<u8>,
}

impl Decoder {
    /// Appends a block to `out`. After an error, `out` has everything before the invalid character.
    pub(crate) fn push(
        &mut self,
        block: &[u8],
        is_last: bool,
        out: &mut Vec<u8>,
    ) -> Result<(), &'static str> {
        self.pending.extend_from_slice(block);
        self.encoding = self.encoding.or_else(|| self.take_mark(is_last));
        match self.encoding {
            None => {}
            Some(Encoding::Bytes) => out.append(&mut self.pending),
            Some(Encoding::Utf16(unit)) => self.convert(unit, out)?,
            Some(Encoding::Utf32) => return Err("UTF-32 is not supported; save the file as UTF-8"),
        }
        if is_last && !self.pending.is_empty() { Err(INVALID_UTF16) } else { Ok(()) }
    }

    fn take_mark(&mut self, is_last: bool) -> Option<Encoding> {
        for (mark, encoding) in MARKS {
            if self.pending.starts_with(mark) {
                self.pending.drain(..mark.len());
                return Some(encoding);
            }
            if !is_last && mark.starts_with(&self.pending) {
                return None;
            }
        }
        Some(Encoding::Bytes)
    }

    fn convert(&mut self, unit: fn([u8; 2]) -> u16, out: &mut Vec<u8>) -> Result<(), &'static str> {
        let (pairs, _) = self.pending.as_chunks();
        let ends_with_high_surrogate =
            pairs.last().is_some_and(|pair| (0xd800..0xdc00).contains(&unit(*pair)));
        let complete = pairs.len() - usize::from(ends_with_high_surrogate);
        for character in char::decode_utf16(pairs[..complete].iter().copied().map(unit)) {
            let character = character.map_err(|_| INVALID_UTF16)?;
            out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        }
        self.pending.drain(..2 * complete);
        Ok(())
    }
}
