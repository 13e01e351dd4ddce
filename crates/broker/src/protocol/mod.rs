//! What owners need of Kafka's protocol: the traits of APIs, permission checks, and the APIs whose requests or responses an owner
//! encodes itself. It imports no owner.

pub(crate) mod access;
pub(crate) mod add_raft_voter;
pub(crate) mod allocate_producer_ids;
pub(crate) mod alter_partition;
pub(crate) mod api_versions;
pub(crate) mod assign_replicas_to_dirs;
pub(crate) mod broker_heartbeat;
pub(crate) mod broker_registration;
pub(crate) mod commands;
pub(crate) mod create_topics;
pub(crate) mod delete_records;
pub(crate) mod envelope;
pub(crate) mod fetch;
pub(crate) mod frame;
pub(crate) mod handler;
pub(crate) mod list_offsets;
pub(crate) mod old_records;
pub(crate) mod outcomes;
pub(crate) mod outdated_links;
pub(crate) mod peer_join;
pub(crate) mod peer_poll;
pub(crate) mod peer_quorum;
pub(crate) mod produce;
pub(crate) mod remove_raft_voter;
pub(crate) mod sasl_authenticate;
pub(crate) mod schema_ids;
pub(crate) mod table;
pub(crate) mod throttle_time;
pub(crate) mod unregister_controller;
pub(crate) mod write_txn_markers;

pub(crate) use crate::node::request::Malformed;
pub(crate) use access::Access;
pub use access::{Denial, Need, Right};
pub(crate) use handler::{Api, Handled, OnController, ResponseOf, ToController, ViewContext, decode, encode};
pub(crate) use outcomes::refused;
pub(crate) use table::{CONTROLLER_BYTES_MAX, Handlers, Rows, Run};
pub use table::{Row, StateOwner};
pub(crate) use throttle_time::millis as throttle_millis;

use crate::security::authorizer::{Operation, ResourceType};
use access::NODE;
use outcomes::{hide_storage_error, keep_first, outcome, refusal, refusal_code, repeated};
