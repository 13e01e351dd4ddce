//! Background tasks that send Kafka requests through the gateway of their node.

pub(crate) mod group_surveys;
pub(crate) mod mirrors;
pub(crate) mod peer_trust;
