//! The definition of a coordinator for the runtime.

use crate::monitoring::counters::{Counters, LoadTimes};
use crate::node::shared::Shared;
use crate::node::view::View;
use crate::owner::Owner;
use base::{Machine, Span, Timestamp, TopicId};
use bytes::Bytes;
use cluster::config::NodeConfig;
use coordinator::{Encoded, Producer, Token};
use core::fmt::Debug;
use std::sync::Arc;
use wire::record::EndTxnMarker;
use wire::{DecodeError, EncodeError, ErrorCode};

/// A record of a coordinator's log.
#[derive(Debug)]
pub(crate) struct StoredRecord {
    pub(crate) offset: i64,
    pub(crate) timestamp: Timestamp,
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    /// The producer of a transactional batch.
    pub(crate) producer: Option<Producer>,
}

/// A machine whose log is a partition of an internal topic.
pub(crate) trait Coordinator:
    Machine<
        Hard: Debug + Send + 'static,
        Soft: Debug,
        Command: Clone,
        Reply: Debug + Send + 'static,
        Token = Token,
    > + Debug
    + Sized
    + 'static
{
    /// The internal topic. Each of its partitions is the log of one machine.
    const TOPIC: &'static str;
    /// The owner that drives the runtime of this coordinator.
    const OWNER: Owner;
    /// Where the numbers of its loads and appends begin. Coordinators of one owner need different ones.
    const FIRST_TICKET: u64 = 0;
    /// Whether other programs may write to the topic. The log is then loaded again after each of their writes.
    const HAS_OTHER_WRITERS: bool = false;
    /// The settings that this coordinator reads.
    type Config;

    /// The settings of this coordinator among those of the node.
    fn config(node: &NodeConfig) -> &Self::Config;

    /// Puts the settings in force. The topic takes batches of up to `batch_bytes_max` bytes.
    fn configure(soft: &mut Self::Soft, view: &View, batch_bytes_max: u32);

    /// Gives the machine what it needs for the next command.
    fn provide(_soft: &mut Self::Soft, _shared: &Shared) {}

    /// Where the time that loads take is counted.
    fn load_times(counters: &Counters) -> &LoadTimes;

    // --- records ---

    /// The form in which a record is appended.
    ///
    /// # Errors
    /// When the format cannot express the record.
    fn encode(record: &Self::Record) -> Result<Encoded, EncodeError>;

    /// Reads a record of the log; `None` for one to skip. `producer` is the producer of a transactional batch.
    ///
    /// # Errors
    /// When the record is damaged, or newer than this version can read.
    fn decode(
        key: Bytes,
        value: Option<Bytes>,
        producer: Option<Producer>,
    ) -> Result<Option<Self::Record>, DecodeError>;

    /// Applies a record of the log while it is loaded.
    ///
    /// # Errors
    /// When the record cannot be read, and the log must not be used without it.
    fn load(hard: &mut Self::Hard, record: StoredRecord) -> Result<(), String> {
        let key = record.key.ok_or("a record has no key")?;
        let decoded = Self::decode(key, record.value, record.producer);
        if let Some(record) = decoded.map_err(|error| format!("{error:?}"))? {
            Self::replay(hard, &record);
        }
        Ok(())
    }

    /// The record that the marker at the end of a transaction stands for; `None` if the topic has no transactions.
    fn end_transaction(_producer: Producer, _marker: EndTxnMarker) -> Option<Self::Record> {
        None
    }

    // --- commands that no client sends ---

    /// A deadline of the machine has passed, or the machine was just loaded.
    fn tick() -> Self::Command;

    /// The machine is about to be dropped: everything that still waits in it must be answered.
    fn resign() -> Self::Command;

    /// The shard was just loaded, or there is a newer view; `None` if that does not matter to this coordinator.
    fn metadata_changed(_view: &View) -> Option<Self::Command> {
        None
    }

    /// Topics were deleted; `None` if that does not matter to this coordinator.
    fn topics_deleted(_topics: &[(TopicId, Arc<str>)]) -> Option<Self::Command> {
        None
    }

    /// How often to remove what has expired, and the command that does it; `None` if nothing expires.
    fn expiry(_config: &Self::Config, _token: Token) -> Option<(Span, Self::Command)> {
        None
    }

    /// The limit at which a reply refuses its command.
    fn reached_limit(_reply: &Self::Reply) -> Option<crate::limits::Limit> {
        None
    }

    // --- commands that wait ---

    /// True for a command that may get a reply of [`Self::is_temporary`]. Deciding it again has to be as safe as a retry
    /// by the client.
    fn is_repeatable(_command: &Self::Command) -> bool {
        false
    }

    /// True for a retriable error that a short wait may avoid.
    fn is_temporary(_reply: &Self::Reply) -> bool {
        false
    }

    /// True if a waiting command may succeed after this record.
    fn ends_wait(_record: &Self::Record, _command: &Self::Command) -> bool {
        false
    }

    /// True for a command that has to be decided again before the others that wait.
    fn is_repeated_first(_command: &Self::Command) -> bool {
        false
    }

    // --- replies ---

    /// True for a reply to the command of [`Self::expiry`] that has not removed everything yet.
    fn has_more_to_expire(_reply: &Self::Reply) -> bool {
        false
    }

    /// The error that replaces a reply whose records were lost, when this node goes on as the coordinator.
    fn lost_reply(_reply: &Self::Reply) -> ErrorCode {
        ErrorCode::NotCoordinator
    }

    /// What the last decision has changed, as sentences for the node's log.
    fn take_log_lines(_soft: &mut Self::Soft) -> Vec<String> {
        Vec::new()
    }
}
