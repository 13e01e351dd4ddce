//! From the bytes of a Produce to a batch that a log may append: everything that needs no lock.
//!
//! An uncompressed batch is walked, so that no malformed record is stored. A compressed one is taken by header
//! and CRC, and opened only where a rule of the topic needs its records: compaction (keys), a bound on old
//! timestamps, another codec than the topic's. It is also opened if the max timestamp in its header cannot be right.

use crate::ProduceError;
use base::{Now, hit};
use bytes::Bytes;
use cluster::config::{Compression as Wanted, TimestampType, TopicConfig};
use codec::{Codec, CodecError, Workspace};
use wire::ErrorCode;
use wire::record::{
    Batch, BatchBuilder, BatchError, BatchHeader, BatchMeta, CRC_START, CheckedBatches, Compression,
    HEADER_BYTES, NO_TIMESTAMP, RecordError, RecordFields, Records, TimestampType as Stamp,
    crc32c_after_prefix_change,
};

/// The bytes of one batch as it is to be stored.
pub(super) enum Accepted<'a> {
    /// As the client sent it.
    AsSent(CheckedBatches<'a>),
    /// With another codec, or a corrected header.
    Rewritten(Bytes),
}

/// Decompresses batches. A reactor keeps one, so that its memory is used again.
#[derive(Debug, Default)]
pub struct Decompressor {
    workspace: Workspace,
    payload: Vec<u8>,
}

/// The most memory that is kept between two batches.
const KEPT_BYTES_MAX: usize = 1 << 20;

impl Decompressor {
    /// Runs `work`, and then frees the buffers that a large batch has enlarged: another batch may never come.
    pub(super) fn lend<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let result = work(self);
        if self.payload.capacity() > KEPT_BYTES_MAX {
            *self = Self::default();
        }
        result
    }

    /// Replaces the records of the previous batch.
    fn decompress(
        &mut self,
        batch: &Batch<'_>,
        sent: Compression,
        config: &TopicConfig,
    ) -> Result<&[u8], ProduceError> {
        let ceiling = u64::from(config.max_decompressed_bytes);
        self.workspace
            .decompress_into(codec_of(sent), batch.payload(), ceiling, &mut self.payload)
            .map_err(unreadable)?;
        Ok(&self.payload)
    }
}

/// Checks what a client wants to store on a topic with these settings.
pub(super) fn accept<'a>(
    checked: CheckedBatches<'a>,
    config: &TopicConfig,
    now: Now,
    decompressor: &mut Decompressor,
) -> Result<Accepted<'a>, ProduceError> {
    let header = checked.first();
    if header.total_bytes() > u64::from(config.max_message_bytes) {
        return Err(too_large(header.total_bytes(), config.max_message_bytes));
    }
    let Some(batch) = checked.iter().next() else { return Err(BatchError::NotOneBatch { found: 0 }.into()) };
    let sent = header.attributes.compression().map_err(ProduceError::from)?;
    let target = match config.compression {
        Wanted::Producer => sent,
        Wanted::Fixed { codec, .. } => Compression::from_id(i16::from(codec)).unwrap_or(sent),
    };
    let plain = sent == Compression::None;
    let keeps_timestamps = config.timestamp_type == TimestampType::CreateTime;
    // sarama before 1.45.1 leaves the max timestamp at −1.
    let is_implausible = keeps_timestamps && header.max_timestamp < header.base_timestamp.max(0);
    let is_suspect = is_implausible || is_too_new(header.max_timestamp, config, now);
    if !(plain || target != sent || needs_records(config) || is_suspect) {
        return Ok(Accepted::AsSent(checked));
    }
    let payload = if plain { batch.payload() } else { decompressor.decompress(&batch, sent, config)? };
    let newest = Records::new(payload, header.record_count).check_sequential()?;
    let newest = newest.map_or(NO_TIMESTAMP, |(delta, _)| header.base_timestamp.wrapping_add(delta));
    if needs_records(config) || is_too_new(newest, config, now) {
        check_records(&batch, payload, config, now)?;
    }
    if target != sent {
        hit!(batch_recompressed);
        return recompress(&batch, payload, target, config).map(Accepted::Rewritten);
    }
    if keeps_timestamps && newest != header.max_timestamp {
        return Ok(Accepted::Rewritten(with_max_timestamp(&batch, newest)));
    }
    Ok(Accepted::AsSent(checked))
}

/// The batch with another max timestamp, on which the time index and retention rely.
fn with_max_timestamp(batch: &Batch<'_>, max_timestamp: i64) -> Bytes {
    let mut header = BatchHeader { max_timestamp, ..*batch.header() };
    let (old, new) = (&batch.bytes()[CRC_START..HEADER_BYTES], &header.encode()[CRC_START..]);
    header.crc = crc32c_after_prefix_change(header.crc, old, new, batch.payload().len() as u64);
    [&header.encode()[..], batch.payload()].concat().into()
}

fn needs_records(config: &TopicConfig) -> bool {
    config.cleanup.compact || config.timestamp_before_max.is_some()
}

fn is_too_new(timestamp: i64, config: &TopicConfig, now: Now) -> bool {
    let is_ahead = config.timestamp_after_max.is_some_and(|ahead| timestamp > now.wall.plus(ahead).0);
    if !is_ahead || config.timestamp_type == TimestampType::LogAppendTime {
        return false;
    }
    hit!(timestamp_in_the_future);
    true
}

fn out_of_range(timestamp: i64, now: Now) -> String {
    format!("Timestamp {timestamp} of a message is out of the accepted range around {}", now.wall.0)
}

fn unreadable(error: CodecError) -> ProduceError {
    // Producers retry after CORRUPT_MESSAGE, which cannot help with a batch that is too large.
    match error {
        CodecError::TooLarge { .. } | CodecError::Disproportionate { .. } => {
            let text = format!("The batch is too large: {error}. Send smaller batches.");
            ProduceError::new(ErrorCode::MessageTooLarge, text)
        }
        CodecError::Corrupt { .. } | CodecError::InvalidLevel { .. } | CodecError::Failed { .. } => {
            ProduceError::new(ErrorCode::CorruptMessage, error.to_string())
        }
    }
}

/// The codec of a batch.
#[must_use]
pub const fn codec_of(compression: Compression) -> Codec {
    match compression {
        Compression::None => Codec::None,
        Compression::Gzip => Codec::Gzip,
        Compression::Snappy => Codec::Snappy,
        Compression::Lz4 => Codec::Lz4,
        Compression::Zstd => Codec::Zstd,
    }
}

fn check_records(
    batch: &Batch<'_>,
    payload: &[u8],
    config: &TopicConfig,
    now: Now,
) -> Result<(), ProduceError> {
    let oldest =
        config.timestamp_before_max.map(|before| now.wall.0.saturating_sub_unsigned(before.as_millis()));
    let mut refused = Vec::new();
    let mut code = ErrorCode::InvalidRecord;
    for (index, record) in (0..).zip(Records::new(payload, batch.header().record_count)) {
        let record = record?;
        if config.cleanup.compact && record.key.is_none() {
            hit!(null_key_refused);
            refused.push((index, "Compacted topic cannot accept message without key.".to_owned()));
            continue;
        }
        let timestamp = batch.header().base_timestamp.wrapping_add(record.timestamp_delta);
        let stamped_here = config.timestamp_type == TimestampType::LogAppendTime;
        let is_too_old =
            oldest.is_some_and(|oldest| timestamp < oldest) && timestamp != NO_TIMESTAMP && !stamped_here;
        if is_too_old || is_too_new(timestamp, config, now) {
            code = ErrorCode::InvalidTimestamp;
            refused.push((index, out_of_range(timestamp, now)));
        }
    }
    if refused.is_empty() {
        return Ok(());
    }
    let error = ProduceError::new(code, "One or more records have been rejected");
    Err(ProduceError { records: refused, ..error })
}

/// The same records under another codec.
fn recompress(
    batch: &Batch<'_>,
    payload: &[u8],
    target: Compression,
    config: &TopicConfig,
) -> Result<Bytes, ProduceError> {
    let header = batch.header();
    let mut builder = BatchBuilder::new(meta_of(header));
    for record in Records::new(payload, header.record_count) {
        let record = record?;
        let headers: Vec<_> = record.headers().collect();
        builder.push(&RecordFields {
            timestamp: header.base_timestamp.wrapping_add(record.timestamp_delta),
            key: record.key,
            value: record.value,
            headers: &headers,
        });
    }
    if target == Compression::None {
        return Ok(builder.finish().into());
    }
    let level = match config.compression {
        Wanted::Fixed { level, .. } => level,
        Wanted::Producer => None,
    };
    let compressed = codec::compress(codec_of(target), level, builder.payload())
        .map_err(|error| ProduceError::new(ErrorCode::CorruptMessage, error.to_string()))?;
    Ok(builder.finish_compressed(target, &compressed).into())
}

/// The batch without some of its records. It covers the same offsets and sequence numbers.
pub(super) fn thin(
    checked: &CheckedBatches<'_>,
    dropped: &[i32],
    config: &TopicConfig,
    decompressor: &mut Decompressor,
) -> Result<Bytes, ProduceError> {
    let Some(batch) = checked.iter().next() else { return Err(BatchError::NotOneBatch { found: 0 }.into()) };
    let header = *batch.header();
    let compression = header.attributes.compression().map_err(ProduceError::from)?;
    let payload = match compression {
        Compression::None => batch.payload(),
        Compression::Gzip | Compression::Snappy | Compression::Lz4 | Compression::Zstd => {
            decompressor.decompress(&batch, compression, config)?
        }
    };
    let mut builder = BatchBuilder::new(meta_of(&header));
    for record in Records::new(payload, header.record_count) {
        let record = record?;
        if dropped.contains(&record.offset_delta) {
            continue;
        }
        let headers: Vec<_> = record.headers().collect();
        let timestamp = header.base_timestamp.wrapping_add(record.timestamp_delta);
        let fields = RecordFields { timestamp, key: record.key, value: record.value, headers: &headers };
        builder.push_at(record.offset_delta, &fields);
    }
    builder.extend_to(header.last_offset_delta);
    if builder.count() == 0 {
        builder.set_max_timestamp(header.max_timestamp);
    }
    if compression == Compression::None || builder.count() == 0 {
        return Ok(builder.finish().into());
    }
    let compressed = codec::compress(codec_of(compression), None, builder.payload())
        .map_err(|error| ProduceError::new(ErrorCode::CorruptMessage, error.to_string()))?;
    Ok(builder.finish_compressed(compression, &compressed).into())
}

fn meta_of(header: &BatchHeader) -> BatchMeta {
    BatchMeta {
        timestamp_type: Stamp::CreateTime,
        transactional: header.attributes.is_transactional(),
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        base_sequence: header.base_sequence,
        ..BatchMeta::default()
    }
}

pub(super) fn too_large(bytes: u64, max: u32) -> ProduceError {
    ProduceError::new(
        ErrorCode::MessageTooLarge,
        format!(
            "The record batch size is {bytes} bytes which exceeds the maximum configured value of {max}."
        ),
    )
}

impl From<BatchError> for ProduceError {
    fn from(error: BatchError) -> Self {
        let code = match error {
            BatchError::CrcMismatch { .. } | BatchError::TooShort { .. } => ErrorCode::CorruptMessage,
            BatchError::UnsupportedMagic { magic } if !(0..=1).contains(&magic) => ErrorCode::CorruptMessage,
            BatchError::Truncated { .. }
            | BatchError::UnsupportedMagic { .. }
            | BatchError::UnknownCompression { .. }
            | BatchError::InvalidOffsetRange { .. }
            | BatchError::CountMismatch { .. }
            | BatchError::NotOneBatch { .. }
            | BatchError::BaseOffsetNotZero { .. }
            | BatchError::ControlFromClient
            | BatchError::NegativeSequence { .. }
            | BatchError::OffsetsNotIncreasing { .. } => ErrorCode::InvalidRecord,
        };
        Self::new(code, error.to_string())
    }
}

impl From<RecordError> for ProduceError {
    fn from(error: RecordError) -> Self {
        Self::new(ErrorCode::InvalidRecord, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::config::{Layers, Overrides};

    /// Whether a compacted topic accepts a record of that size, and the capacity that the decompressor has afterwards.
    fn kept_after(value_bytes: usize, key: Option<&[u8]>) -> (bool, usize) {
        let none = Overrides::default();
        let mut config = TopicConfig::resolve(&Layers { broker: &none, cluster: &none, fixed: &none }, &none);
        config.cleanup.compact = true;
        let mut builder = BatchBuilder::new(BatchMeta::default());
        builder.push(&RecordFields { timestamp: 0, key, value: Some(&vec![0; value_bytes]), headers: &[] });
        let compressed = codec::compress(Codec::Lz4, None, builder.payload()).unwrap();
        let batch = builder.finish_compressed(Compression::Lz4, &compressed);
        let sent = CheckedBatches::from_produce(&batch).unwrap();
        let mut decompressor = Decompressor::default();
        let accepted = decompressor.lend(|decompressor| accept(sent, &config, Now::default(), decompressor));
        (accepted.is_ok(), decompressor.payload.capacity())
    }

    #[test]
    fn the_buffer_of_a_large_batch_is_freed_whether_or_not_it_is_accepted() {
        assert_eq!(kept_after(2 * KEPT_BYTES_MAX, Some(b"key")), (true, 0));
        assert_eq!(kept_after(2 * KEPT_BYTES_MAX, None), (false, 0));
    }

    #[test]
    fn the_buffer_of_a_small_batch_is_kept() {
        let (is_accepted, kept) = kept_after(100_000, Some(b"key"));
        assert!(is_accepted && kept >= 100_000, "{kept} bytes");
    }
}
