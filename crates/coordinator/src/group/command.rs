//! The commands of the group machine.
//!
//! They do not depend on the version of a request, and do not borrow from its frame: [`api`](super::api) translates requests
//! into commands.

use super::classic::{Heartbeat, JoinGroup, LeaveGroup, SyncGroup};
use super::consumer::ConsumerHeartbeat;
use super::ids::{GroupId, Label, MemberId, TopicName};
use super::offsets::{CommitOffsets, DeleteOffsets, FetchOffsets};
use super::share::{ShareHeartbeat, ShareOffsets, ShareOffsetsRequest, StateWork};
use super::streams::StreamsHeartbeat;
use crate::{Producer, Token};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::TopicId;
use cluster::Image;
use wire::record::EndTxnMarker;
use wire::streams_group_describe::TopologyDescription;

/// An input of the group machine. A command with a token gets exactly one reply, now or later.
#[derive(Clone, Debug)]
pub enum Command {
    /// A member joins (API 11). The reply waits until the rebalance completes.
    Join(Token, JoinGroup),
    /// A member asks for its assignment; the leader sends all assignments (API 14). The reply waits for them.
    Sync(Token, SyncGroup),
    /// A member is alive (API 12).
    Heartbeat(Token, Heartbeat),
    /// Members leave (API 13).
    Leave(Token, LeaveGroup),
    /// A member of a consumer group joins, is alive, or leaves (API 68).
    ConsumerHeartbeat(Token, ConsumerHeartbeat),
    /// Members and state of some consumer groups (API 69).
    DescribeConsumers(Token, Vec<GroupId>),
    /// A member of a share group joins, is alive, or leaves (API 76).
    ShareHeartbeat(Token, ShareHeartbeat),
    /// Members and state of some share groups (API 77).
    DescribeShareGroups(Token, Vec<GroupId>),
    /// Offsets of a share group to read, set or delete (APIs 90 to 92).
    ShareOffsets(Token, GroupId, ShareOffsetsRequest),
    /// The owner has done the work of [`Reply::StateWork`](super::Reply::StateWork).
    StateWorkDone(StateWork, ShareOffsets),
    /// A member of a streams group joins, is alive, or leaves (API 88).
    StreamsHeartbeat(Token, StreamsHeartbeat),
    /// Members, topology and state of some streams groups (API 89).
    DescribeStreamsGroups(Token, Vec<GroupId>),
    /// A member describes the topology with this epoch (API 93).
    DescribeTopology(Token, (GroupId, MemberId), i32, TopologyDescription),
    /// Why the topics of [`Reply::InternalTopics`](super::Reply::InternalTopics) were not created.
    InternalTopicsRefused(GroupId, String),
    /// Offsets to keep (API 8).
    CommitOffsets(Token, CommitOffsets),
    /// Offsets to keep if a transaction commits (API 28).
    StageOffsets(Token, Producer, CommitOffsets),
    /// A transaction ends; its staged offsets count or are dropped (API 27).
    EndTransaction(Token, Producer, EndTxnMarker),
    /// Offsets to read (API 9), one group.
    FetchOffsets(Token, FetchOffsets),
    /// All groups of this shard that pass the filter (API 16).
    List(Token, ListGroups),
    /// Members and state of some groups (API 15).
    Describe(Token, Vec<GroupId>),
    /// Groups to remove with their offsets (API 42).
    Delete(Token, Vec<GroupId>),
    /// Committed offsets to delete (API 47).
    DeleteOffsets(Token, DeleteOffsets),
    /// The time in `wake_at` may have come.
    Tick,
    /// The cluster's metadata has changed, or the machine was just loaded.
    MetadataChanged(MetadataChange),
    /// Topics were deleted; their committed offsets are deleted, too.
    TopicsDeleted(Vec<DeletedTopic>),
    /// The period `offsets.retention.check.interval.ms` is over. Not sent while the wall clock is in doubt.
    ExpireOffsets(Token),
    /// Another node is the coordinator now: all requests that wait are refused, and nothing is written.
    Resign,
}

/// Which groups to list; an empty filter passes all.
#[derive(Clone, Debug, Default)]
pub struct ListGroups {
    /// Names of states, in any case.
    pub states: Vec<Label>,
    /// Names of group types, in any case.
    pub types: Vec<Label>,
}

/// Newer metadata of the cluster.
#[derive(Clone, Debug)]
pub struct MetadataChange {
    /// All of it.
    pub image: Arc<Image>,
    /// The topics that were created or deleted since the last change, or have other partitions or replicas. After a load this
    /// does not matter.
    pub topics: Vec<TopicName>,
}

/// A topic that was deleted.
#[derive(Clone, Debug)]
pub struct DeletedTopic {
    /// Its name.
    pub name: TopicName,
    /// Its id. Commits for a newer topic with the same name stay.
    pub id: TopicId,
}
