//! Records out of the batches of a fetch.

use bytes::Bytes;
use codec::Codec;
use std::borrow::Cow;
use std::collections::BTreeSet;
use wire::fetch::AbortedTransaction;
use wire::record::{Batch, BatchHeader, Compression, EndTxn, EndTxnMarker, Records, TimestampType};

/// The most that a batch may decompress to. Larger ones are counted and not shown.
const BATCH_BYTES_MAX: u64 = 32 << 20;

/// A record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Record<'a> {
    pub(crate) offset: i64,
    pub(crate) timestamp: i64,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    pub(crate) headers: wire::record::Headers<'a>,
    /// How its batch is compressed.
    pub(crate) codec: &'static str,
}

/// What a fetch had.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Walked {
    /// The offset after the last batch. `None` without a batch.
    pub(crate) end: Option<i64>,
    /// Records that were visited.
    pub(crate) records: u64,
    /// Records that cannot be read.
    pub(crate) unreadable: u64,
}

/// Visits the records with offsets from `from` and before `until`, in order. Those of aborted transactions are left out, as for
/// consumers.
pub(crate) fn walk(
    bytes: &Bytes,
    aborted: &[AbortedTransaction],
    (from, until): (i64, i64),
    mut visit: impl FnMut(&Record<'_>),
) -> Walked {
    let (mut walked, mut rest) = (Walked::default(), &bytes[..]);
    let mut aborted: Vec<(i64, i64)> =
        aborted.iter().map(|transaction| (transaction.first_offset, transaction.producer_id)).collect();
    aborted.sort_unstable_by(|a, b| b.cmp(a));
    let mut aborting = BTreeSet::new();
    // The last batch may be incomplete.
    while let Ok(batch) = Batch::parse(rest) {
        let header = *batch.header();
        if header.base_offset >= until {
            break;
        }
        rest = rest.get(batch.bytes().len()..).unwrap_or_default();
        walked.end = Some(header.end_offset().0);
        while let Some((_, producer)) = aborted.pop_if(|(first, _)| *first <= header.last_offset().0) {
            aborting.insert(producer);
        }
        if header.attributes.is_control() {
            if is_abort(&batch) {
                aborting.remove(&header.producer_id);
            }
            continue;
        }
        let is_aborted = header.attributes.is_transactional() && aborting.contains(&header.producer_id);
        if is_aborted || header.last_offset().0 < from {
            continue;
        }
        match decompress(&header, batch.payload()) {
            Some(payload) => visit_batch(&header, &payload, (from, until), &mut walked, &mut visit),
            None => walked.unreadable += u64::from(header.record_count.unsigned_abs()),
        }
    }
    walked
}

fn is_abort(batch: &Batch<'_>) -> bool {
    let mut records = Records::new(batch.payload(), batch.header().record_count);
    let marker = records.next().and_then(Result::ok).and_then(|record| EndTxnMarker::parse(&record));
    marker.is_some_and(|marker| marker.end == EndTxn::Abort)
}

fn visit_batch(
    header: &BatchHeader,
    payload: &[u8],
    (from, until): (i64, i64),
    walked: &mut Walked,
    visit: &mut impl FnMut(&Record<'_>),
) {
    let codec = match header.attributes.compression() {
        Ok(compression) => name(compression),
        Err(_) => "unknown",
    };
    for record in Records::new(payload, header.record_count) {
        let Ok(record) = record else {
            walked.unreadable += 1;
            return;
        };
        let offset = header.base_offset + i64::from(record.offset_delta);
        if offset < from || offset >= until {
            continue;
        }
        let timestamp = match header.attributes.timestamp_type() {
            TimestampType::CreateTime => header.base_timestamp.wrapping_add(record.timestamp_delta),
            TimestampType::LogAppendTime => header.max_timestamp,
        };
        walked.records += 1;
        let (key, value, headers) = (record.key, record.value, record.headers());
        visit(&Record { offset, timestamp, key, value, headers, codec });
    }
}

const fn name(compression: Compression) -> &'static str {
    match compression {
        Compression::None => "none",
        Compression::Gzip => "gzip",
        Compression::Snappy => "snappy",
        Compression::Lz4 => "lz4",
        Compression::Zstd => "zstd",
    }
}

fn decompress<'a>(header: &BatchHeader, payload: &'a [u8]) -> Option<Cow<'a, [u8]>> {
    let id = header.attributes.compression().ok()?.id();
    let codec = Codec::from_id(u8::try_from(id).ok()?)?;
    if matches!(codec, Codec::None) {
        return Some(payload.into());
    }
    codec::decompress_stored(codec, payload, BATCH_BYTES_MAX).ok().map(Cow::Owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Timestamp;
    use wire::record::{BatchBuilder, BatchMeta, RecordFields};

    /// Two records of a producer.
    fn batch(base_offset: i64, producer_id: i64, transactional: bool) -> Vec<u8> {
        let meta = BatchMeta { base_offset, producer_id, transactional, ..BatchMeta::default() };
        let mut builder = BatchBuilder::new(meta);
        for timestamp in [5, 6] {
            builder.push(&RecordFields { timestamp, value: Some(b"x"), ..RecordFields::default() });
        }
        builder.finish()
    }

    fn offsets(bytes: Vec<u8>, aborted: &[AbortedTransaction], range: (i64, i64)) -> (Vec<i64>, Option<i64>) {
        let mut offsets = Vec::new();
        let walked = walk(&bytes.into(), aborted, range, |record| offsets.push(record.offset));
        assert_eq!((walked.records, walked.unreadable), (offsets.len() as u64, 0));
        (offsets, walked.end)
    }

    #[test]
    fn records_within_a_range_are_visited() {
        let both = [batch(10, -1, false), batch(20, -1, false)].concat();
        assert_eq!(offsets(both.clone(), &[], (0, 100)), (vec![10, 11, 20, 21], Some(22)));
        assert_eq!(offsets(both.clone(), &[], (11, 21)), (vec![11, 20], Some(22)));
        assert_eq!(offsets(both[..both.len() - 1].to_vec(), &[], (0, 100)), (vec![10, 11], Some(12)));
    }

    #[test]
    fn aborted_records_are_left_out_and_later_ones_of_the_producer_are_not() {
        let marker = wire::record::EndTxnMarker { end: EndTxn::Abort, coordinator_epoch: 0 };
        let mut marker = marker.batch(7, 0, Timestamp(9));
        marker[..8].copy_from_slice(&30_i64.to_be_bytes());
        let all = [batch(10, 7, true), batch(20, 8, true), marker, batch(40, 7, true)].concat();
        let aborted = AbortedTransaction { producer_id: 7, first_offset: 10, ..Default::default() };
        assert_eq!(offsets(all, &[aborted], (0, 100)).0, [20, 21, 40, 41]);
    }
}
