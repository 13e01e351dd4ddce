//! Why a batch or a record is refused. Each variant names the error code with which Kafka refuses it.

/// A batch that cannot be accepted or trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// Fewer bytes than the batch, or its length field, needs. In a Produce this counts as "no batch"
    /// (`INVALID_RECORD`); at a log's end it is a torn write.
    #[error("batch needs {needed} bytes and {present} are there")]
    Truncated {
        /// Bytes that the batch claims, or the least that any batch has.
        needed: u64,
        /// Bytes that are there.
        present: u64,
    },
    /// The length field is below what any v2 batch has (`CORRUPT_MESSAGE`).
    #[error("batch length {length} is below the least possible")]
    TooShort {
        /// The length field as stored.
        length: i32,
    },
    /// Not format v2: `INVALID_RECORD` for 0 and 1 in a Produce, `CORRUPT_MESSAGE` for what never existed.
    #[error("record format v{magic} is not supported")]
    UnsupportedMagic {
        /// The magic byte as stored.
        magic: i8,
    },
    /// The stored CRC-32C does not match the bytes (`CORRUPT_MESSAGE`).
    #[error("stored CRC {stored:08x} does not match computed CRC {computed:08x}")]
    CrcMismatch {
        /// As stored in the batch.
        stored: u32,
        /// Of the bytes that are there.
        computed: u32,
    },
    /// A codec id that no version defines (Kafka fails without a proper code; ours is `INVALID_RECORD`).
    #[error("unknown compression type {id}")]
    UnknownCompression {
        /// The codec id as stored.
        id: i16,
    },
    /// Offsets that run backwards or overflow (`INVALID_RECORD`).
    #[error("invalid offset range: base {base_offset}, last delta {last_offset_delta}")]
    InvalidOffsetRange {
        /// First offset as stored.
        base_offset: i64,
        /// Relative last offset as stored.
        last_offset_delta: i32,
    },
    /// The record count contradicts the offset range, or the bytes cannot hold it (`INVALID_RECORD`).
    #[error("record count {count} where {expected} fits")]
    CountMismatch {
        /// The record count as stored.
        count: i32,
        /// What the offsets or the bytes allow.
        expected: i64,
    },
    /// A Produce must carry exactly one batch per partition (`INVALID_RECORD`).
    #[error("expected exactly one record batch, found {found}")]
    NotOneBatch {
        /// Whole batches found, two standing for "more than one".
        found: usize,
    },
    /// A client's batch must start at offset zero (`INVALID_RECORD`).
    #[error("base offset should be 0, but it is {base_offset}")]
    BaseOffsetNotZero {
        /// First offset as stored.
        base_offset: i64,
    },
    /// Only the broker writes control batches (`INVALID_RECORD`).
    #[error("clients are not allowed to write control records")]
    ControlFromClient,
    /// A producer id without a sequence (`INVALID_RECORD`).
    #[error("invalid sequence number {base_sequence} with a producer id")]
    NegativeSequence {
        /// The base sequence as stored.
        base_sequence: i32,
    },
    /// Batches given with offsets must follow one another (`INVALID_RECORD`; a bug or damage at the leader).
    #[error("batch at offset {found} where {expected} or later must follow")]
    OffsetsNotIncreasing {
        /// The least offset that could follow.
        expected: i64,
        /// First offset as stored.
        found: i64,
    },
}

/// A record that cannot be parsed (`INVALID_RECORD`; `CORRUPT_MESSAGE` when a stored log is read).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// A number runs past the bytes or is longer than its type allows.
    #[error("malformed variable-length number")]
    BadVarint,
    /// A length is negative where it may not be, or exceeds the bytes present.
    #[error("length {length} does not fit the {present} bytes present")]
    BadLength {
        /// The length as stored.
        length: i64,
        /// Bytes that are there.
        present: u64,
    },
    /// More headers than [`super::HEADERS_MAX`], fewer than none, or more than the bytes can hold.
    #[error("impossible number of record headers: {count}")]
    BadHeaderCount {
        /// The count as stored.
        count: i64,
    },
    /// The record's own length disagrees with its fields.
    #[error("{left} bytes left over within a record")]
    TrailingBytes {
        /// Bytes left over within the record.
        left: u64,
    },
    /// The payload ends before or goes on after the declared number of records.
    #[error("batch declares {declared} records and holds {found}")]
    CountMismatch {
        /// Records declared by the batch.
        declared: i32,
        /// Records found.
        found: i32,
    },
    /// Offset deltas must count up by one from zero in what a client sends.
    #[error("record has offset delta {found}, expected {expected}")]
    OffsetDeltaNotSequential {
        /// The delta that should stand there.
        expected: i32,
        /// The delta that does.
        found: i32,
    },
}
