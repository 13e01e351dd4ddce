//! The encoding of single values, and errors that name their place in a record.

use crate::schema::{DEPTH_MAX, RecordError};

pub(super) const VARINT: u8 = 0;
pub(super) const FIXED64: u8 = 1;
pub(super) const LENGTH: u8 = 2;
pub(super) const GROUP: u8 = 3;
pub(super) const GROUP_END: u8 = 4;
pub(super) const FIXED32: u8 = 5;

/// The longest encoding of a number of 64 bits.
const VARINT_MAX: usize = 10;

/// What is wrong, and where. The path is put together while the error goes up, so that records without errors cost
/// nothing; the box keeps results small enough for registers.
#[derive(Debug)]
pub(super) struct Fault(Box<Inner>);

#[derive(Debug)]
struct Inner {
    path: String,
    what: String,
}

impl Fault {
    #[cold]
    pub(super) fn new(what: impl Into<String>) -> Self {
        Self(Box::new(Inner { path: String::new(), what: what.into() }))
    }

    #[cold]
    pub(super) fn within(mut self, name: &str) -> Self {
        let path = &mut self.0.path;
        *path = if path.is_empty() { name.to_owned() } else { format!("{name}.{path}") };
        self
    }

    pub(super) fn record(self, message: &str) -> RecordError {
        let Inner { path, what } = *self.0;
        let place = if path.is_empty() { message } else { &path };
        RecordError(format!("{place}: {what}"))
    }
}

#[cold]
fn cut() -> Fault {
    Fault::new("the data ends too early")
}

/// The next number. At most ten bytes belong to it. Inlined as all that runs for each field of each record: that halves
/// the time.
#[inline(always)]
pub(super) fn varint(data: &mut &[u8]) -> Result<u64, Fault> {
    match data.split_first() {
        Some((&first, rest)) if first < 0x80 => {
            *data = rest;
            Ok(u64::from(first))
        }
        _ => long_varint(data),
    }
}

fn long_varint(data: &mut &[u8]) -> Result<u64, Fault> {
    let mut value = 0;
    for (at, &byte) in data.iter().take(VARINT_MAX).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            *data = &data[at + 1..];
            return Ok(value);
        }
    }
    Err(if data.len() < VARINT_MAX { cut() } else { Fault::new("a number has more than ten bytes") })
}

/// Number and encoding of the next field.
#[inline(always)]
pub(super) fn tag(data: &mut &[u8]) -> Result<(u32, u8), Fault> {
    let tag = match data.split_first() {
        Some((&first @ 8..0x80, rest)) if first & 7 <= FIXED32 => {
            *data = rest;
            u32::from(first)
        }
        _ => long_tag(data)?,
    };
    Ok((tag >> 3, tag.to_le_bytes()[0] & 7))
}

fn long_tag(data: &mut &[u8]) -> Result<u32, Fault> {
    let tag = varint(data)?;
    match u32::try_from(tag) {
        Ok(short) if short >= 8 && short & 7 <= u32::from(FIXED32) => Ok(short),
        _ => Err(Fault::new(format!("{tag} is not the tag of a field"))),
    }
}

#[inline]
pub(super) fn take<'a>(data: &mut &'a [u8], length: usize) -> Result<&'a [u8], Fault> {
    let (taken, rest) = data.split_at_checked(length).ok_or_else(cut)?;
    *data = rest;
    Ok(taken)
}

/// What follows its length.
#[inline]
pub(super) fn bytes<'a>(data: &mut &'a [u8]) -> Result<&'a [u8], Fault> {
    let length = usize::try_from(varint(data)?).map_err(|_| cut())?;
    take(data, length)
}

pub(super) fn fixed<const N: usize>(data: &mut &[u8]) -> Result<[u8; N], Fault> {
    let (taken, rest) = data.split_first_chunk().ok_or_else(cut)?;
    *data = rest;
    Ok(*taken)
}

pub(super) fn check_depth(depth: usize) -> Result<(), Fault> {
    if depth <= DEPTH_MAX { Ok(()) } else { Err(Fault::new(format!("more than {DEPTH_MAX} nested levels"))) }
}

/// Passes over a field that the schema does not have.
pub(super) fn skip(data: &mut &[u8], number: u32, form: u8, depth: usize) -> Result<(), Fault> {
    check_depth(depth)?;
    match form {
        VARINT => varint(data).map(drop),
        FIXED64 => take(data, 8).map(drop),
        FIXED32 => take(data, 4).map(drop),
        LENGTH => bytes(data).map(drop),
        GROUP => loop {
            let (inner, form) = tag(data)?;
            if form == GROUP_END {
                return end(Some(number), inner);
            }
            skip(data, inner, form, depth + 1)?;
        },
        _ => end(None, number),
    }
}

/// Whether the end of group `found` is that of the group `open`.
pub(super) fn end(open: Option<u32>, found: u32) -> Result<(), Fault> {
    match open {
        Some(open) if open == found => Ok(()),
        _ => Err(Fault::new(format!("a group {found} ends that did not begin"))),
    }
}

pub(super) fn write_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value.to_le_bytes()[0] | 0x80);
        value >>= 7;
    }
    out.push(value.to_le_bytes()[0]);
}

pub(super) fn write_tag(out: &mut Vec<u8>, number: u32, form: u8) {
    write_varint(out, u64::from(number) << 3 | u64::from(form));
}

pub(super) fn write_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    write_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

pub(super) fn unzigzag(value: u64) -> i64 {
    (value >> 1).cast_signed() ^ -(value & 1).cast_signed()
}

pub(super) fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63).cast_unsigned()
}
