//! The tables of keys: Kafka's for brokers, groups and topics, and our own for brokers.

pub(crate) mod broker_keys;
pub(crate) mod group_keys;
pub(crate) mod own_keys;
pub(crate) mod topic_keys;
