//! The cluster's metadata: records, image and delta, the controller's decisions, the state machine of partitions, and
//! the table of configs. Deterministic and synchronous; `no_std` ensures it.
#![no_std]
#![forbid(unsafe_code)]
extern crate alloc;

pub mod acl;
pub mod config;
pub mod controller;
pub mod dead_letters;
pub mod delegation;
pub mod health;
pub mod image;
pub mod load;
pub mod mirror_link;
pub mod partition;
pub mod placement;
pub mod quota;
pub mod record;
pub mod record_codec;
mod refusal;
pub mod scram;
pub mod tier;
mod topic_names;
pub mod traffic;

pub use delegation::{DelegationToken, DelegationTokens};
pub use image::{DeletedTopic, Delta, Image, LEVEL_17, PREVIOUS_LEVEL, Topic};
pub use partition::{Leader, PartitionState, Progress};
pub use quota::{QuotaEntity, QuotaKey, QuotaLimit, Quotas};
pub use record::{Endpoint, FactorSource, Record, Registration, Resource};
pub use scram::{Copying, ScramUsers};
pub use topic_names::{
    AUDIT_TOPIC, IDEMPOTENCY_KEYS_TOPIC, OFFSETS_TOPIC, SCHEMAS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC,
    is_internal,
};
