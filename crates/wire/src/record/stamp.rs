//! Changing the timestamps in a batch's header, which its CRC covers.

use super::CRC_START;
use super::attributes::TimestampType;
use super::crc::Crc32c;
use super::header::BatchHeader;
use base::Timestamp;

/// Sets the timestamp type to log append time and the max timestamp to `now`, which is then the time of every record.
pub fn stamp_log_append_time(header: &mut BatchHeader, payload: &[u8], now: Timestamp) {
    header.attributes = header.attributes.with_timestamp_type(TimestampType::LogAppendTime);
    stamp_max_timestamp(header, payload, now);
}

/// Sets the max timestamp and computes the CRC again, so the old CRC must have been checked.
pub fn stamp_max_timestamp(header: &mut BatchHeader, payload: &[u8], max_timestamp: Timestamp) {
    header.max_timestamp = max_timestamp.0;
    let mut crc = Crc32c::new();
    crc.update(&header.encode()[CRC_START..]);
    crc.update(payload);
    header.crc = crc.finish();
}
