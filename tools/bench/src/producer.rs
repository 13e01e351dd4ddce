//! librdkafka's producer, called as its own performance tool calls it.

use rdkafka_sys as rd;
use std::collections::BTreeMap;
use std::ffi::{CStr, CString, c_void};
use std::ptr::{null, null_mut};

/// A producer of one topic.
pub struct Producer {
    client: *mut rd::rd_kafka_t,
    topic: *mut rd::rd_kafka_topic_t,
    events: *mut rd::rd_kafka_queue_t,
    /// Records without an acknowledgement.
    unacked: u64,
}

/// How long a step of a transaction may take.
const TRANSACTION_MS: i32 = 60_000;

/// A record that librdkafka has not taken yet. Its bytes live as long as the process: librdkafka copies nothing.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub struct Message(rd::rd_kafka_message_t);

impl Default for Message {
    fn default() -> Self {
        Self::of(&[])
    }
}

impl Message {
    pub fn of(value: &'static [u8]) -> Self {
        Self(rd::rd_kafka_message_t {
            err: rd::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NO_ERROR,
            rkt: null_mut(),
            partition: 0,
            payload: value.as_ptr().cast_mut().cast::<c_void>(),
            len: value.len(),
            key: null_mut(),
            key_len: 0,
            offset: 0,
            _private: null_mut(),
        })
    }
}

impl Producer {
    pub fn new(settings: &BTreeMap<String, String>, topic: &str) -> Result<Self, String> {
        // SAFETY: the settings are live.
        Self::open(settings, topic, |conf| unsafe {
            rd::rd_kafka_conf_set_events(conf, rd::RD_KAFKA_EVENT_DR)
        })
    }

    /// A producer for [`Self::commit_with_offset`]: librdkafka takes the delivery reports itself when it commits, and does not
    /// wait for `linger.ms` then.
    pub fn without_events(settings: &BTreeMap<String, String>, topic: &str) -> Result<Self, String> {
        // A record that fails also fails its transaction. Without a callback, a commit would poll for its records' reports.
        extern "C" fn ignore(_: *mut rd::rd_kafka_t, _: *const rd::rd_kafka_message_t, _: *mut c_void) {}
        // SAFETY: the settings are live.
        Self::open(settings, topic, |conf| unsafe { rd::rd_kafka_conf_set_dr_msg_cb(conf, Some(ignore)) })
    }

    fn open(
        settings: &BTreeMap<String, String>,
        topic: &str,
        choose_reports: impl FnOnce(*mut rd::rd_kafka_conf_t),
    ) -> Result<Self, String> {
        let mut why = [0; 512];
        // SAFETY: plain calls of a C library with valid pointers; strings outlive the calls.
        unsafe {
            let conf = settings_of(settings)?;
            choose_reports(conf);
            let kind = rd::rd_kafka_type_t::RD_KAFKA_PRODUCER;
            let client = rd::rd_kafka_new(kind, conf, why.as_mut_ptr(), why.len());
            if client.is_null() {
                return Err(CStr::from_ptr(why.as_ptr()).to_string_lossy().into_owned());
            }
            let topic = rd::rd_kafka_topic_new(client, text(topic)?.as_ptr(), null_mut());
            if topic.is_null() {
                return Err("librdkafka makes no topic".into());
            }
            Ok(Self { client, topic, events: rd::rd_kafka_queue_get_main(client), unacked: 0 })
        }
    }

    /// Before the first transaction: gets the producer's id.
    pub fn begin_transactions(&mut self) -> Result<(), String> {
        // SAFETY: the client lives as long as `self`.
        unsafe { check(rd::rd_kafka_init_transactions(self.client, TRANSACTION_MS)) }
    }

    pub fn begin(&mut self) -> Result<(), String> {
        // SAFETY: the client lives as long as `self`.
        unsafe { check(rd::rd_kafka_begin_transaction(self.client)) }
    }

    /// Waits for all records, and commits them. Returns how many were acknowledged meanwhile.
    pub fn commit(&mut self) -> Result<u64, String> {
        let acked = self.flush()?;
        // SAFETY: the client lives as long as `self`.
        unsafe { check(rd::rd_kafka_commit_transaction(self.client, TRANSACTION_MS)) }?;
        Ok(acked)
    }

    /// Adds a group's offset in partition 0 of the topic to the transaction, and commits it.
    pub fn commit_with_offset(&mut self, group: &str, offset: i64) -> Result<(), String> {
        let group = text(group)?;
        // SAFETY: the client and the topic live as long as `self`; the list and the metadata are destroyed once.
        unsafe {
            let offsets = rd::rd_kafka_topic_partition_list_new(1);
            (*rd::rd_kafka_topic_partition_list_add(offsets, rd::rd_kafka_topic_name(self.topic), 0))
                .offset = offset;
            let metadata = rd::rd_kafka_consumer_group_metadata_new(group.as_ptr());
            let sent =
                rd::rd_kafka_send_offsets_to_transaction(self.client, offsets, metadata, TRANSACTION_MS);
            rd::rd_kafka_consumer_group_metadata_destroy(metadata);
            rd::rd_kafka_topic_partition_list_destroy(offsets);
            check(sent)?;
            check(rd::rd_kafka_commit_transaction(self.client, TRANSACTION_MS))?;
        }
        self.unacked = 0;
        Ok(())
    }

    /// Hands over messages; those that the queue has no room for are moved to the end. Says how many went.
    pub fn produce(&mut self, partition: i32, messages: &mut [Message]) -> Result<usize, String> {
        let count = i32::try_from(messages.len()).map_err(|error| error.to_string())?;
        // SAFETY: `Message` is a wrapper of C's struct in an array of `count`; payloads are static.
        unsafe {
            let first = messages.as_mut_ptr().cast::<rd::rd_kafka_message_t>();
            rd::rd_kafka_produce_batch(self.topic, partition, 0, first, count);
        }
        // It continues after a refused message, so the refused ones may be anywhere.
        let mut sent = 0;
        for at in 0..messages.len() {
            match messages[at].0.err {
                rd::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NO_ERROR => {
                    messages.swap(at, sent);
                    sent += 1;
                }
                rd::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR__QUEUE_FULL => {}
                other => return Err(format!("librdkafka refuses a record: {other:?}")),
            }
        }
        self.unacked += sent as u64;
        Ok(sent)
    }

    /// Copies a record into the queue of partition 0, and waits while that is full. The timestamp 0 means now.
    pub fn send(&mut self, key: Option<&str>, value: &str, timestamp: i64) -> Result<(), String> {
        use rd::rd_kafka_vtype_t as Tag;
        let (key, key_len) = key.map_or((null(), 0), |key| (key.as_ptr(), key.len()));
        loop {
            // SAFETY: each tag is followed by the arguments that librdkafka documents for it; the bytes are copied.
            #[rustfmt::skip]
            let error = unsafe {
                rd::rd_kafka_producev(
                    self.client,
                    Tag::RD_KAFKA_VTYPE_RKT, self.topic,
                    Tag::RD_KAFKA_VTYPE_PARTITION, 0_i32,
                    Tag::RD_KAFKA_VTYPE_MSGFLAGS, rd::RD_KAFKA_MSG_F_COPY,
                    Tag::RD_KAFKA_VTYPE_KEY, key, key_len,
                    Tag::RD_KAFKA_VTYPE_VALUE, value.as_ptr(), value.len(),
                    Tag::RD_KAFKA_VTYPE_TIMESTAMP, timestamp,
                    Tag::RD_KAFKA_VTYPE_END,
                )
            };
            match error {
                rd::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NO_ERROR => break,
                rd::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR__QUEUE_FULL => self.poll(100, |_| {})?,
                other => return Err(format!("librdkafka refuses a record: {other:?}")),
            };
        }
        self.unacked += 1;
        Ok(())
    }

    /// Waits for all records. Returns how many were acknowledged meanwhile.
    pub fn flush(&mut self) -> Result<u64, String> {
        let mut acked = 0;
        while self.unacked > 0 {
            acked += self.poll(100, |_| {})?;
        }
        Ok(acked)
    }

    /// Waits this long for acknowledgements; returns their number, and calls `note` with the partition of each.
    pub fn poll(&mut self, milliseconds: i32, mut note: impl FnMut(i32)) -> Result<u64, String> {
        let (mut acked, mut wait) = (0, milliseconds);
        loop {
            // SAFETY: the queue lives as long as the client; each event is destroyed once.
            unsafe {
                let event = rd::rd_kafka_queue_poll(self.events, wait);
                if event.is_null() {
                    self.unacked = self.unacked.saturating_sub(acked);
                    return Ok(acked);
                }
                let result = delivered(event, &mut note);
                rd::rd_kafka_event_destroy(event);
                acked += result?;
            }
            wait = 0;
        }
    }
}

/// Counts the records of a delivery report; the first that failed is an error.
///
/// # Safety
/// `event` is a live event.
unsafe fn delivered(event: *mut rd::rd_kafka_event_t, note: &mut impl FnMut(i32)) -> Result<u64, String> {
    let mut count = 0;
    // SAFETY: the event is live; messages of it are looked at before it is destroyed.
    unsafe {
        loop {
            let message = rd::rd_kafka_event_message_next(event);
            if message.is_null() {
                return Ok(count);
            }
            if (*message).err != rd::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NO_ERROR {
                return Err(format!("a record was not delivered: {:?}", (*message).err));
            }
            note((*message).partition);
            count += 1;
        }
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        // SAFETY: made by `new` and used no more.
        unsafe {
            rd::rd_kafka_queue_destroy(self.events);
            rd::rd_kafka_topic_destroy(self.topic);
            rd::rd_kafka_destroy(self.client);
        }
    }
}

/// The error of a step of a transaction, if there is one.
///
/// # Safety
/// `error` is null or a live error.
unsafe fn check(error: *mut rd::rd_kafka_error_t) -> Result<(), String> {
    if error.is_null() {
        return Ok(());
    }
    // SAFETY: the error is live, and destroyed once.
    unsafe {
        let text = CStr::from_ptr(rd::rd_kafka_error_string(error)).to_string_lossy().into_owned();
        rd::rd_kafka_error_destroy(error);
        Err(text)
    }
}

/// librdkafka's form of settings, for one client.
///
/// # Safety
/// None: it only makes what the caller has to hand to a client.
pub unsafe fn settings_of(settings: &BTreeMap<String, String>) -> Result<*mut rd::rd_kafka_conf_t, String> {
    let mut why = [0; 512];
    // SAFETY: plain calls of a C library with valid pointers; strings outlive the calls.
    unsafe {
        let conf = rd::rd_kafka_conf_new();
        for (key, value) in settings {
            let (key, value) = (text(key)?, text(value)?);
            let set = rd::rd_kafka_conf_set(conf, key.as_ptr(), value.as_ptr(), why.as_mut_ptr(), why.len());
            if set != rd::rd_kafka_conf_res_t::RD_KAFKA_CONF_OK {
                return Err(CStr::from_ptr(why.as_ptr()).to_string_lossy().into_owned());
            }
        }
        Ok(conf)
    }
}

pub fn text(text: &str) -> Result<CString, String> {
    CString::new(text).map_err(|error| error.to_string())
}
