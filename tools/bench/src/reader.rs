//! librdkafka's consumer of the committed records of one partition, without a group.

use crate::producer::{settings_of, text};
use rdkafka_sys as rd;
use rdkafka_sys::rd_kafka_resp_err_t as Code;
use std::collections::BTreeMap;
use std::ffi::{CStr, c_void};
use std::ptr::null_mut;

/// Reads partition 0 of a topic from its start, until the process ends.
pub struct Reader {
    topic: *mut rd::rd_kafka_topic_t,
}

/// The outcome of a poll.
pub enum Polled {
    /// A tombstone has no value.
    Record {
        key: Vec<u8>,
        value: Option<Vec<u8>>,
    },
    /// The reader has reached the last stable offset.
    End,
    Timeout,
}

impl Reader {
    pub fn new(address: &str, topic: &str) -> Result<Self, String> {
        let settings = [
            ("bootstrap.servers", address),
            ("isolation.level", "read_committed"),
            ("enable.partition.eof", "true"),
            ("fetch.queue.backoff.ms", "10"),
        ];
        let settings = BTreeMap::from(settings.map(|(key, value)| (key.to_owned(), value.to_owned())));
        let mut why = [0; 512];
        // SAFETY: plain calls of a C library with valid pointers; strings outlive the calls.
        unsafe {
            let kind = rd::rd_kafka_type_t::RD_KAFKA_CONSUMER;
            let client = rd::rd_kafka_new(kind, settings_of(&settings)?, why.as_mut_ptr(), why.len());
            if client.is_null() {
                return Err(CStr::from_ptr(why.as_ptr()).to_string_lossy().into_owned());
            }
            let handle = rd::rd_kafka_topic_new(client, text(topic)?.as_ptr(), null_mut());
            if handle.is_null() || rd::rd_kafka_consume_start(handle, 0, 0) != 0 {
                return Err(format!("librdkafka cannot read {topic}"));
            }
            Ok(Self { topic: handle })
        }
    }

    pub fn poll(&mut self, milliseconds: i32) -> Result<Polled, String> {
        // SAFETY: the topic is never destroyed; a message is copied before it is destroyed, once.
        unsafe {
            let message = rd::rd_kafka_consume(self.topic, 0, milliseconds);
            let Some(fields) = message.as_ref() else { return Ok(Polled::Timeout) };
            let polled = match fields.err {
                Code::RD_KAFKA_RESP_ERR_NO_ERROR => Ok(Polled::Record {
                    key: copy(fields.key, fields.key_len).unwrap_or_default(),
                    value: copy(fields.payload, fields.len),
                }),
                Code::RD_KAFKA_RESP_ERR__PARTITION_EOF => Ok(Polled::End),
                other => Err(format!("a fetch has failed: {other:?}")),
            };
            rd::rd_kafka_message_destroy(message);
            polled
        }
    }
}

/// # Safety
/// `bytes` is null or points to `len` bytes.
unsafe fn copy(bytes: *mut c_void, len: usize) -> Option<Vec<u8>> {
    // SAFETY: see above.
    (!bytes.is_null()).then(|| unsafe { std::slice::from_raw_parts(bytes.cast::<u8>(), len) }.to_vec())
}
