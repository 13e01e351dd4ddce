//! Checks the structure of a batch's records as they are decompressed, without holding a whole one.
//!
//! Records that lie within one chunk are parsed by `wire`. The others, which can be of any size, are passed over field by field.

use codec::{Chunks, CodecError};
use wire::record::{RecordError, Records};

/// What the rules of a topic need of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Outline {
    pub(super) offset_delta: i32,
    pub(super) timestamp_delta: i64,
    pub(super) has_key: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WalkError {
    Codec(CodecError),
    Record(RecordError),
}

/// The fields of one record.
struct Fields<'c, 'a> {
    chunks: &'c mut Chunks<'a>,
    /// The bytes up to the end of the record.
    left: u64,
}

/// Visits exactly `declared` records whose offset deltas count up from zero, and reads the stream to its end.
pub(super) fn walk(
    chunks: &mut Chunks<'_>,
    declared: i32,
    headers_max: usize,
    mut visit: impl FnMut(Outline),
) -> Result<(), WalkError> {
    let mut found = 0;
    let mut count = |record: Outline| {
        if found >= declared {
            return Err(RecordError::CountMismatch { declared, found: found.saturating_add(1) });
        }
        if record.offset_delta != found {
            return Err(RecordError::OffsetDeltaNotSequential {
                expected: found,
                found: record.offset_delta,
            });
        }
        found += 1;
        visit(record);
        Ok(())
    };
    while let chunk @ [_, ..] = chunks.peek()? {
        let mut rest = chunk;
        while let Some(record) = take_whole(&mut rest) {
            count(record)?;
        }
        let (taken, has_more) = (chunk.len() - rest.len(), !rest.is_empty());
        chunks.advance(taken);
        if has_more {
            count(Fields { chunks, left: u64::MAX }.record(headers_max)?)?;
        }
    }
    if found == declared { Ok(()) } else { Err(RecordError::CountMismatch { declared, found }.into()) }
}

/// Cuts a record off `rest`, if all of it is there and valid.
#[inline]
fn take_whole(rest: &mut &[u8]) -> Option<Outline> {
    let record = Records::new(rest, 1).next()?.ok()?;
    let length =
        varint::<RecordError>(i32::BITS, || rest.split_off_first().copied().ok_or(RecordError::BadVarint));
    *rest = rest.get(usize::try_from(length.ok()?).ok()?..)?;
    let (offset_delta, timestamp_delta) = (record.offset_delta, record.timestamp_delta);
    Some(Outline { offset_delta, timestamp_delta, has_key: record.key.is_some() })
}

/// A zigzag number of so many bits.
#[inline]
fn varint<E: From<RecordError>>(bits: u32, mut next: impl FnMut() -> Result<u8, E>) -> Result<i64, E> {
    let (mut raw, mut shift) = (0, 0);
    while shift < bits {
        let byte = next()?;
        let part = u64::from(byte & 0x7f);
        if part >> (bits - shift).min(7) != 0 {
            break;
        }
        raw |= part << shift;
        if byte < 0x80 {
            return Ok((raw >> 1).cast_signed() ^ -(raw & 1).cast_signed());
        }
        shift += 7;
    }
    Err(RecordError::BadVarint.into())
}

impl Fields<'_, '_> {
    fn record(mut self, headers_max: usize) -> Result<Outline, WalkError> {
        let length = self.int()?;
        self.left = u64::try_from(length)
            .map_err(|_| RecordError::BadLength { length: length.into(), present: 0 })?;
        let _attributes = self.byte()?;
        let timestamp_delta = varint(i64::BITS, || self.byte())?;
        let offset_delta = self.int()?;
        let has_key = self.skip_nullable()?;
        self.skip_nullable()?;
        let headers = self.int()?;
        if !usize::try_from(headers).is_ok_and(|headers| headers <= headers_max) {
            return Err(RecordError::BadHeaderCount { count: headers.into() }.into());
        }
        for _ in 0..headers {
            let key_length = self.int()?;
            self.skip(key_length)?;
            self.skip_nullable()?;
        }
        if self.left != 0 {
            return Err(RecordError::TrailingBytes { left: self.left }.into());
        }
        Ok(Outline { offset_delta, timestamp_delta, has_key })
    }

    fn int(&mut self) -> Result<i32, WalkError> {
        Ok(i32::try_from(varint(i32::BITS, || self.byte())?).map_err(|_| RecordError::BadVarint)?)
    }

    fn byte(&mut self) -> Result<u8, WalkError> {
        self.left = self.left.checked_sub(1).ok_or(RecordError::BadVarint)?;
        let byte = *self.chunks.peek()?.first().ok_or(RecordError::BadVarint)?;
        self.chunks.advance(1);
        Ok(byte)
    }

    /// False for null.
    fn skip_nullable(&mut self) -> Result<bool, WalkError> {
        match self.int()? {
            -1 => Ok(false),
            length => self.skip(length).map(|()| true),
        }
    }

    fn skip(&mut self, length: i32) -> Result<(), WalkError> {
        let bad = |present| RecordError::BadLength { length: length.into(), present };
        let wanted = usize::try_from(length)
            .ok()
            .filter(|wanted| *wanted as u64 <= self.left)
            .ok_or(bad(self.left))?;
        let mut skipped = 0;
        while skipped < wanted {
            let step = self.chunks.peek()?.len().min(wanted - skipped);
            if step == 0 {
                return Err(bad(skipped as u64).into());
            }
            self.chunks.advance(step);
            skipped += step;
        }
        self.left -= wanted as u64;
        Ok(())
    }
}

impl From<CodecError> for WalkError {
    fn from(error: CodecError) -> Self {
        Self::Codec(error)
    }
}

impl From<RecordError> for WalkError {
    fn from(error: RecordError) -> Self {
        Self::Record(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Rng;
    use codec::{Codec, Workspace};
    use wire::record::{BatchBuilder, BatchMeta, HEADERS_MAX, RecordFields, RecordHeader};

    #[test]
    fn it_agrees_with_the_parser_of_whole_payloads_wherever_the_chunks_end() {
        let mut batch = BatchBuilder::new(BatchMeta::default());
        let headers = [RecordHeader { key: b"a", value: None }, RecordHeader { key: b"", value: Some(b"b") }];
        batch.push(&RecordFields { timestamp: 5, key: Some(b"key"), value: None, headers: &headers });
        batch.push(&RecordFields { timestamp: i64::MAX, key: None, value: Some(&[1; 70]), headers: &[] });
        batch.push(&RecordFields { timestamp: -1, key: Some(b""), value: Some(b""), headers: &headers });
        let (mut rng, mut workspace, mut valid) = (Rng::new(base::seed(1)), Workspace::default(), 0);
        for _ in 0..5_000 {
            let mut payload = batch.payload().to_vec();
            let at = rng.index(payload.len());
            match rng.below(8) {
                0 => payload.truncate(at + 1),
                1 => payload.insert(at + 1, 0x80),
                _ => payload[at] ^= 1 << rng.below(8),
            }
            // Each block of snappy is a chunk.
            let blocks = payload.chunks(1 + rng.index(100));
            let input: Vec<_> =
                blocks.flat_map(|block| codec::compress(Codec::Snappy, None, block).unwrap()).collect();
            let mut found = Vec::new();
            let walked = workspace.stream(Codec::Snappy, &input, 1_000, |chunks| {
                walk(chunks, 3, HEADERS_MAX, |record| found.push((record.timestamp_delta, record.has_key)))
            });
            let records = Records::new(&payload, 3);
            let expected =
                records.clone().flatten().map(|record| (record.timestamp_delta, record.key.is_some()));
            let expected = records.check_sequential().ok().map(|_| Vec::from_iter(expected));
            valid += usize::from(expected.is_some());
            assert_eq!(walked.unwrap().ok().map(|()| found), expected, "{payload:?}");
        }
        assert!((1_000..4_000).contains(&valid), "{valid}");
    }
}
