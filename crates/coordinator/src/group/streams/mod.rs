//! Streams groups (KIP-1071): the coordinator assigns the tasks of Kafka Streams, and creates its internal topics.
//!
//! The first member brings the topology. [`plan`] derives the tasks and the internal topics from it, [`assignor`] computes
//! the target, and [`reconcile`] takes each member there without an active task ever having two owners.

mod assignor;
mod command;
mod describe;
mod format;
mod heartbeat;
mod kind;
mod live;
mod offsets;
mod plan;
mod reconcile;
mod tasks;

pub use command::StreamsHeartbeat;
pub use format::Streams;
pub(super) use live::LiveStreams;
pub use plan::topology_topics;
