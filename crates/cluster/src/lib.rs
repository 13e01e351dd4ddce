//! The cluster's metadata: records, image and delta, the controller's decisions, the state machine of partitions, and
//! the table of configs. Deterministic and synchronous; `no_std` ensures it.
#![no_std]
#![forbid(unsafe_code)]
extern crate alloc;

pub mod acl;
pub mod config;
pub mod dead_letters;
pub mod delegation;
pub mod health;
pub mod image;
pub mod load;
pub mod quota;
pub mod record;
pub mod scram;
pub mod tier;
pub mod traffic;

pub use delegation::{DelegationToken, DelegationTokens};
pub use image::{
    AUDIT_TOPIC, DeletedTopic, Delta, FactorSource, IDEMPOTENCY_KEYS_TOPIC, Image, LEVEL_17, OFFSETS_TOPIC,
    PREVIOUS_LEVEL, SCHEMAS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, Topic, is_internal,
};
pub use quota::{QuotaEntity, QuotaKey, QuotaLimit, Quotas};
pub use record::{Endpoint, Record, Registration, Resource};
pub use scram::{Copying, ScramUsers};
pub mod controller;
pub mod partition;
pub mod placement;
pub mod record_codec;

pub use partition::{Leader, PartitionState, Progress};
