//! From the bytes of a Produce to a batch that a log may append: everything that needs no lock.
//!
//! The records of every batch are walked, so that no malformed one is stored; those of a compressed batch as a stream. If the
//! operator has switched that off, a compressed batch is opened only where a rule of the topic needs its records, or if the max
//! timestamp in its header cannot be right. Batches that a log has stored already, here or elsewhere, never come this way.

mod walk;

use crate::ProduceError;
use base::{Now, Timestamp, hit, planted};
use bytes::Bytes;
use cluster::config::{Compression as Wanted, TimestampType, TopicConfig};
use codec::{Codec, CodecError, RATIO_MAX, Workspace};
use std::borrow::Cow;
use walk::{Outline, WalkError, walk};
use wire::ErrorCode;
use wire::record::{
    Batch, BatchBuilder, BatchError, BatchHeader, BatchMeta, CheckedBatches, Compression, HEADERS_MAX,
    NO_TIMESTAMP, RecordError, RecordFields, Records, TimestampType as Stamp, stamp_max_timestamp,
};

/// The most records that a response names.
const REFUSED_MAX: usize = 10_000;

/// The bytes of one batch as it is to be stored.
#[derive(Clone, Debug)]
pub enum Accepted {
    /// As the client sent it.
    AsSent,
    /// With another codec, or a corrected header.
    Rewritten(Bytes),
}

/// The result of a batch's validation. Its CRC is checked when it is appended.
pub type Validated = Result<Accepted, ProduceError>;

/// Validates the batches of clients. A reactor keeps one, so that its memory is used again.
#[derive(Debug, Default)]
pub struct Validator {
    workspace: Workspace,
}

/// Why a validation has not accepted its batch.
enum Stop {
    Refused(ProduceError),
    OverBudget,
}

/// Applies a topic's rules to the records of one batch.
struct RecordRules {
    needs_keys: bool,
    base_timestamp: i64,
    /// The timestamps that are accepted, besides none.
    timestamps: std::ops::RangeInclusive<i64>,
    now: Now,
    newest: i64,
    code: ErrorCode,
    refused: Vec<(i32, String)>,
}

impl Validator {
    /// Checks what a client wants to store on a topic with these settings. The time grows with the decompressed size.
    ///
    /// # Errors
    /// If the batch is malformed, or breaks a rule of the topic.
    pub fn validate(&mut self, batch: &Batch<'_>, config: &TopicConfig, now: Now) -> Validated {
        let mut unlimited = u64::MAX;
        let validated = self.validate_within(batch, config, now, &mut unlimited);
        validated.unwrap_or_else(|| Err(expands_too_much(config.max_decompressed_bytes.into(), config)))
    }

    /// The same, but `None` if the batch has more decompressed bytes than `budget`, from which they are deducted.
    pub fn validate_within(
        &mut self,
        batch: &Batch<'_>,
        config: &TopicConfig,
        now: Now,
        budget: &mut u64,
    ) -> Option<Validated> {
        // A decoder may have worked far ahead of the record that stopped it.
        match self.accept(batch, config, now, budget).inspect_err(|_| *budget = 0) {
            Ok(accepted) => Some(Ok(accepted)),
            Err(Stop::Refused(error)) => Some(Err(error)),
            Err(Stop::OverBudget) => None,
        }
    }

    fn accept(
        &mut self,
        batch: &Batch<'_>,
        config: &TopicConfig,
        now: Now,
        budget: &mut u64,
    ) -> Result<Accepted, Stop> {
        let header = batch.header();
        if header.total_bytes() > u64::from(config.max_message_bytes) {
            return Err(too_large(header.total_bytes(), config.max_message_bytes).into());
        }
        let sent = header.attributes.compression().map_err(ProduceError::from)?;
        let target = match config.compression {
            Wanted::Producer => sent,
            Wanted::Fixed { codec, .. } => Compression::from_id(i16::from(codec)).unwrap_or(sent),
        };
        let is_linked = sent == Compression::Lz4 && codec::has_linked_lz4_blocks(batch.payload());
        let recompresses = target != sent || (is_linked && config.validates_compressed);
        let mut rules = RecordRules::new(header, config, now);
        let keeps_timestamps = config.timestamp_type == TimestampType::CreateTime;
        // sarama before 1.45.1 leaves the max timestamp at −1.
        let plausible = header.base_timestamp.max(0)..=*rules.timestamps.end();
        let is_suspect = keeps_timestamps && !plausible.contains(&header.max_timestamp);
        let (ceiling, headers_max) = if sent == Compression::None {
            (u64::MAX, HEADERS_MAX)
        } else if recompresses || config.cleanup.compact || !config.schemas.is_empty() {
            (held_bytes_max(batch, config), HEADERS_MAX)
        } else if (config.validates_compressed && !planted!(I13))
            || config.timestamp_before_max.is_some()
            || is_suspect
        {
            (config.max_decompressed_bytes.into(), usize::MAX)
        } else {
            return Ok(Accepted::AsSent);
        };
        if *budget == 0 {
            return Err(Stop::OverBudget);
        }
        let walked = self.workspace.stream(codec_of(sent), batch.payload(), ceiling.min(*budget), |chunks| {
            walk(chunks, header.record_count, headers_max, |record| rules.check(record))
                .map(|()| chunks.position())
        });
        match walked.map_err(WalkError::Codec).flatten() {
            Ok(bytes) => *budget -= bytes,
            Err(WalkError::Codec(CodecError::TooLarge { .. })) if *budget < ceiling => {
                return Err(Stop::OverBudget);
            }
            Err(WalkError::Codec(error)) => return Err(unreadable(error, config).into()),
            Err(WalkError::Record(error)) => return Err(ProduceError::from(error).into()),
        }
        let newest = rules.finish()?;
        if recompresses {
            hit!(batch_recompressed);
            return Ok(Accepted::Rewritten(recompress(
                batch,
                &plain_records(batch, config)?,
                target,
                config,
            )?));
        }
        if keeps_timestamps && newest != header.max_timestamp {
            return Ok(Accepted::Rewritten(with_max_timestamp(batch, newest)));
        }
        Ok(Accepted::AsSent)
    }
}

impl RecordRules {
    fn new(header: &BatchHeader, config: &TopicConfig, now: Now) -> Self {
        let applies = |_: &_| config.timestamp_type == TimestampType::CreateTime;
        let (before, after) =
            (config.timestamp_before_max.filter(applies), config.timestamp_after_max.filter(applies));
        let oldest = before.map_or(i64::MIN, |before| now.wall.0.saturating_sub_unsigned(before.as_millis()));
        Self {
            needs_keys: config.cleanup.compact,
            base_timestamp: header.base_timestamp,
            timestamps: oldest..=after.map_or(i64::MAX, |after| now.wall.plus(after).0),
            now,
            newest: i64::MIN,
            code: ErrorCode::InvalidRecord,
            refused: Vec::new(),
        }
    }

    #[inline]
    fn check(&mut self, record: Outline) {
        let timestamp = self.base_timestamp.wrapping_add(record.timestamp_delta);
        self.newest = self.newest.max(timestamp);
        if self.needs_keys && !record.has_key {
            hit!(null_key_refused);
            self.refuse(record, || "Compacted topic cannot accept message without key.".to_owned());
        } else if !self.timestamps.contains(&timestamp) && timestamp != NO_TIMESTAMP {
            if timestamp > *self.timestamps.end() {
                hit!(timestamp_in_the_future);
            }
            let now = self.now.wall.0;
            self.code = ErrorCode::InvalidTimestamp;
            self.refuse(record, || {
                format!("Timestamp {timestamp} of a message is out of the accepted range around {now}")
            });
        }
    }

    #[cold]
    fn refuse(&mut self, record: Outline, reason: impl FnOnce() -> String) {
        if self.refused.len() < REFUSED_MAX {
            self.refused.push((record.offset_delta, reason()));
        }
    }

    /// The newest timestamp, if all records are accepted.
    fn finish(self) -> Result<i64, ProduceError> {
        if self.refused.is_empty() {
            return Ok(self.newest);
        }
        let error = ProduceError::new(self.code, "One or more records have been rejected");
        Err(ProduceError { records: self.refused, ..error })
    }
}

/// All records of a client's batch, decompressed.
///
/// # Errors
/// If they are corrupt, or take more memory than the settings allow.
pub fn plain_records<'a>(batch: &Batch<'a>, config: &TopicConfig) -> Result<Cow<'a, [u8]>, ProduceError> {
    let codec = codec_of(batch.header().attributes.compression()?);
    if codec == Codec::None {
        return Ok(Cow::Borrowed(batch.payload()));
    }
    let plain = codec::decompress_stored(codec, batch.payload(), held_bytes_max(batch, config));
    plain.map(Cow::Owned).map_err(|error| unreadable(error, config))
}

/// What a batch may expand to if the broker needs all of it in memory, now or later.
fn held_bytes_max(batch: &Batch<'_>, config: &TopicConfig) -> u64 {
    let in_proportion = (batch.payload().len() as u64 + 1) * RATIO_MAX;
    in_proportion.max(config.ratio_check_bytes.into()).min(config.max_decompressed_bytes.into())
}

/// The batch with another max timestamp, on which the time index and retention rely.
fn with_max_timestamp(batch: &Batch<'_>, max_timestamp: i64) -> Bytes {
    let mut header = *batch.header();
    stamp_max_timestamp(&mut header, batch.payload(), Timestamp(max_timestamp));
    [&header.encode()[..], batch.payload()].concat().into()
}

fn unreadable(error: CodecError, config: &TopicConfig) -> ProduceError {
    // Producers retry after CORRUPT_MESSAGE, which cannot help with a batch whose CRC is right.
    match error {
        CodecError::TooLarge { ceiling: bytes } | CodecError::Disproportionate { output: bytes, .. } => {
            expands_too_much(bytes, config)
        }
        CodecError::Corrupt { .. } => {
            ProduceError::new(ErrorCode::InvalidRecord, format!("The records of the batch are {error}."))
        }
        CodecError::InvalidLevel { .. } | CodecError::Failed { .. } => {
            ProduceError::new(ErrorCode::CorruptMessage, error.to_string())
        }
    }
}

fn expands_too_much(ceiling: u64, config: &TopicConfig) -> ProduceError {
    let is_ratio = ceiling < u64::from(config.max_decompressed_bytes);
    let key = if is_ratio { "ottla.compression.ratio.check.bytes" } else { "max.decompressed.message.bytes" };
    let text =
        format!("The batch decompresses to more than {ceiling} bytes. Send smaller batches, or raise {key}.");
    ProduceError::new(ErrorCode::MessageTooLarge, text)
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
pub(crate) fn thin(
    checked: &CheckedBatches<'_>,
    dropped: &[i32],
    config: &TopicConfig,
) -> Result<Bytes, ProduceError> {
    let Some(batch) = checked.iter().next() else { return Err(BatchError::NotOneBatch { found: 0 }.into()) };
    let header = *batch.header();
    let compression = header.attributes.compression().map_err(ProduceError::from)?;
    let payload = &plain_records(&batch, config)?;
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

pub(crate) fn too_large(bytes: u64, max: u32) -> ProduceError {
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

impl From<ProduceError> for Stop {
    fn from(error: ProduceError) -> Self {
        Self::Refused(error)
    }
}
