//! librdkafka's consumer, as far as the assignment of partitions matters.

use crate::producer::{settings_of, text};
use rdkafka_sys as rd;
use std::collections::BTreeMap;
use std::ffi::CStr;
use std::ptr::null_mut;

/// A member of a group.
pub struct Consumer {
    client: *mut rd::rd_kafka_t,
}

impl Consumer {
    /// Joins the group that the settings name.
    pub fn new(settings: &BTreeMap<String, String>, topic: &str) -> Result<Self, String> {
        let mut why = [0; 512];
        // SAFETY: plain calls of a C library with valid pointers; strings outlive the calls.
        unsafe {
            let conf = settings_of(settings)?;
            let kind = rd::rd_kafka_type_t::RD_KAFKA_CONSUMER;
            let client = rd::rd_kafka_new(kind, conf, why.as_mut_ptr(), why.len());
            if client.is_null() {
                return Err(CStr::from_ptr(why.as_ptr()).to_string_lossy().into_owned());
            }
            rd::rd_kafka_poll_set_consumer(client);
            let topics = rd::rd_kafka_topic_partition_list_new(1);
            rd::rd_kafka_topic_partition_list_add(topics, text(topic)?.as_ptr(), -1);
            let subscribed = rd::rd_kafka_subscribe(client, topics);
            rd::rd_kafka_topic_partition_list_destroy(topics);
            match subscribed {
                rd::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NO_ERROR => Ok(Self { client }),
                other => Err(format!("a subscription is refused: {other:?}")),
            }
        }
    }

    /// Serves rebalances, and drops a record if there is one.
    pub fn poll(&self) {
        // SAFETY: the client lives as long as `self`; a message is destroyed once.
        unsafe {
            let message = rd::rd_kafka_consumer_poll(self.client, 0);
            if !message.is_null() {
                rd::rd_kafka_message_destroy(message);
            }
        }
    }

    /// How many partitions it has.
    pub fn assigned(&self) -> usize {
        let mut list = null_mut();
        // SAFETY: the list is made by the call, and destroyed once.
        unsafe {
            rd::rd_kafka_assignment(self.client, &raw mut list);
            if list.is_null() {
                return 0;
            }
            let count = (*list).cnt;
            rd::rd_kafka_topic_partition_list_destroy(list);
            usize::try_from(count).unwrap_or(0)
        }
    }
}
