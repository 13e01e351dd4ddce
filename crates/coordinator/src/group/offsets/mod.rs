//! Committed offsets: how far a group has read each partition.
//!
//! They are common to all kinds of groups, which store them in the same topic under the same keys. Which members may commit
//! differs by kind, so the module of the kind checks it.

mod command;
mod commit;
mod delete;
mod error;
mod expire;
mod fetch;
mod reply;
mod retained;
mod staged;

pub use command::{CommitOffsets, CommitPartition, CommitTopic, DeleteOffsets, FetchOffsets, FetchTopic};
pub(super) use commit::{Commit, commit};
pub(super) use delete::{delete, topics_deleted};
pub use error::{CommitError, DeleteOffsetsError, FetchOffsetsError};
pub(super) use expire::expire;
pub(super) use fetch::fetch;
pub use reply::{FetchedOffset, FetchedTopic, TopicOutcome};
pub(super) use retained::{continues, newly_restored};
pub(super) use staged::{OpenTransactions, StagedOffsets};
