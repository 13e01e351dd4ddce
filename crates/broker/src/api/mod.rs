//! The API table, with one row and one file per API. ApiVersions, the support matrix, metric labels and the tests of
//! all APIs are derived from [`TABLE`].
//!
//! An API file contains everything about the API: request and response, versions served and advertised, the owner of
//! its state, the rights that callers need, and the handler. Handlers do not see versions; differences between versions
//! are in `upgrade` and `downgrade`.

mod access;
mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod add_raft_voter;
mod allocate_producer_ids;
mod alter;
mod alter_client_quotas;
mod alter_configs;
mod alter_partition;
mod alter_partition_reassignments;
mod alter_user_scram_credentials;
mod api_versions;
mod assign_replicas_to_dirs;
mod broker_heartbeat;
mod broker_loggers;
mod broker_registration;
mod commands;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod copied_records;
mod copy_scram_users;
mod create_acls;
mod create_delegation_token;
mod create_partitions;
mod create_topics;
mod delegation;
mod delete_acls;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod describe_acls;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_delegation_token;
mod describe_groups;
mod describe_log_dirs;
mod describe_log_lines;
mod describe_mirror_links;
mod describe_producers;
mod describe_quorum;
mod describe_scram_keys;
mod describe_topic_partitions;
mod describe_transactions;
mod describe_user_scram_credentials;
mod elect_leaders;
mod end_txn;
mod envelope;
mod expire_delegation_token;
mod fetch;
mod find_coordinator;
mod get_telemetry_subscriptions;
mod handler;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod join_group;
mod leave_group;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_transactions;
mod metadata;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod old_records;
mod outcomes;
mod peer_form;
mod peer_hello;
mod peer_join;
mod peer_poll;
mod peer_progress;
mod peer_quorum;
mod peer_schemas;
mod peer_snapshot;
mod produce;
mod push_telemetry;
mod remove_raft_voter;
mod renew_delegation_token;
mod sasl_authenticate;
mod sasl_handshake;
mod sync_group;
mod throttle_time;
mod txn_offset_commit;
mod unregister_broker;
mod unregister_controller;
mod update_features;
mod write_txn_markers;

use crate::authorizer::{Operation, ResourceType};
use crate::effects::{Owner, RawRequest};
use access::NODE;
use bytes::Bytes;
use cluster::controller::Reply as ControllerReply;
use coordinator::transaction::TransactionMachine;
use core::ops::RangeInclusive;
use handler::{OnController, OnView, check_on_controller, run_command, run_response, run_view};
use outcomes::{
    cluster_refusal, error_of, fenced_before, first_two, keep_first, limit_repetitions, outcome, refusal,
    refusal_code, repeated,
};
use wire::{ApiKey, Request};

pub(crate) use access::Access;
pub use access::{Denial, Need, Right};
pub(crate) use add_raft_voter::response as add_voter_response;
pub(crate) use allocate_producer_ids::AllocateProducerIds;
pub(crate) use alter_partition::AlterPartition;
pub(crate) use api_versions::unsupported as unsupported_api_versions;
pub(crate) use assign_replicas_to_dirs::AssignReplicasToDirs;
pub(crate) use broker_heartbeat::BrokerHeartbeat;
pub(crate) use broker_registration::BrokerRegistration;
pub(crate) use create_topics::CreateTopics;
pub(crate) use delete_records::{response as delete_records_response, timeout as delete_records_timeout};
pub(crate) use envelope::{
    refuse as refuse_envelope, wrap as wrap_in_envelope, wrap_frame as wrap_frame_in_envelope,
};
pub(crate) use fetch::{
    FetchResult, read_partitions, refusal as fetch_refusal, response as fetch_response,
    throttled as fetch_throttled, unreadable_bytes,
};
pub(crate) use handler::{
    Api, CoordinatorContext, Handled, Malformed, OnCoordinator, ResponseOf, ToController, ViewContext,
    decode, encode,
};
pub(crate) use list_offsets::Search;
pub(crate) use list_offsets::answer as answer_list_offsets;
pub(crate) use old_records::{OLD_RECORDS_REMEDY, has_old_records, refuse_old_records};
pub(crate) use outcomes::refused;
pub(crate) use peer_hello::api_versions_for_nodes;
pub(crate) use peer_join::{Admission, response as join_response};
pub(crate) use peer_poll::response as poll_response;
pub(crate) use peer_quorum::PeerQuorum;
pub(crate) use produce::{
    Produce, response as produce_response, resume as resume_produce,
    resume_after_dead_letters as continue_produce,
};
pub(crate) use remove_raft_voter::response as remove_voter_response;
pub(crate) use sasl_authenticate::authenticate;
pub(crate) use throttle_time::{millis as throttle_millis, set_throttle_time, throttle_time};
pub(crate) use txn_offset_commit::{OffsetsTransaction, transaction_of};
pub(crate) use unregister_controller::response as unregister_controller_response;
pub(crate) use write_txn_markers::respond as respond_to_markers;

/// The owner of the state that an API uses, which handles the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateOwner {
    /// The immutable view: any reactor answers at once.
    View,
    /// The reactor itself, with its connections and waiting requests.
    Reactor,
    /// The group coordinators.
    Groups,
    /// The transaction coordinators, and the markers of transactions.
    Transactions,
    /// The controller.
    Controller,
    /// The metadata quorum: its member on this node, or its leader.
    Quorum,
    /// The replication owner.
    Replication,
    /// The schema registry.
    Schemas,
}

/// One API of the table.
#[derive(Debug)]
pub struct Row {
    /// Its key.
    pub key: ApiKey,
    /// The versions that are served.
    pub served: RangeInclusive<i16>,
    /// The versions in ApiVersions responses. They differ only because of bugs in clients.
    pub advertised: RangeInclusive<i16>,
    /// The rights that its callers need.
    pub needs: &'static [Need],
    /// The owner of its state.
    pub owner: StateOwner,
    /// The first version whose response begins with the time for which the client is throttled.
    pub(crate) throttled_from: i16,
    pub(crate) run: Run,
}

/// The handler of a row, without the types of its messages.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Run {
    View(fn(&ViewContext<'_>, &RawRequest) -> Result<Handled<Bytes>, Malformed>),
    Controller {
        fits: fn(&ViewContext<'_>, &RawRequest) -> bool,
        local_reply: fn(&ViewContext<'_>, &RawRequest) -> Option<ControllerReply>,
        command: fn(&ViewContext<'_>, &mut RawRequest) -> Result<Handled<Bytes>, Malformed>,
        response: fn(&ViewContext<'_>, &RawRequest, ControllerReply) -> Result<Bytes, Malformed>,
    },
    Reactor(crate::reactor::Handler),
    Groups(crate::groups::Handler),
    Transactions(crate::transactions::Handler),
    TxnMarkers(crate::transactions::OwnHandler),
    Schemas(crate::schemas::Handler),
    Metadata(crate::metadata::Handler),
    /// There is no response.
    OneWay(Owner),
}

/// All APIs for clients, by key.
pub const TABLE: &[Row] = &[
    reactor::<produce::Produce>(produce::handle),
    reactor::<fetch::Fetch>(fetch::handle),
    reactor::<list_offsets::ListOffsets>(list_offsets::handle),
    view::<metadata::Metadata>(),
    groups::<offset_commit::OffsetCommit>(),
    groups::<offset_fetch::OffsetFetch>(),
    view::<find_coordinator::FindCoordinator>(),
    groups::<join_group::JoinGroup>(),
    groups::<heartbeat::Heartbeat>(),
    groups::<leave_group::LeaveGroup>(),
    groups::<sync_group::SyncGroup>(),
    groups::<describe_groups::DescribeGroups>(),
    groups::<list_groups::ListGroups>(),
    reactor::<sasl_handshake::SaslHandshake>(sasl_handshake::handle),
    reactor::<api_versions::ApiVersions>(api_versions::handle),
    controller::<create_topics::CreateTopics>(),
    controller::<delete_topics::DeleteTopics>(),
    reactor::<delete_records::DeleteRecords>(delete_records::handle),
    view::<init_producer_id::InitProducerId>(),
    view::<offset_for_leader_epoch::OffsetForLeaderEpoch>(),
    transactions::<add_partitions_to_txn::AddPartitionsToTxn>(),
    transactions::<add_offsets_to_txn::AddOffsetsToTxn>(),
    transactions::<end_txn::EndTxn>(),
    txn_markers::<write_txn_markers::WriteTxnMarkers>(write_txn_markers::handle),
    groups::<txn_offset_commit::TxnOffsetCommit>(),
    view::<describe_acls::DescribeAcls>(),
    controller::<create_acls::CreateAcls>(),
    controller::<delete_acls::DeleteAcls>(),
    view::<describe_configs::DescribeConfigs>(),
    controller::<alter_configs::AlterConfigs>(),
    view::<describe_log_dirs::DescribeLogDirs>(),
    reactor::<sasl_authenticate::SaslAuthenticate>(sasl_authenticate::handle),
    controller::<create_partitions::CreatePartitions>(),
    controller::<create_delegation_token::CreateDelegationToken>(),
    controller::<renew_delegation_token::RenewDelegationToken>(),
    controller::<expire_delegation_token::ExpireDelegationToken>(),
    view::<describe_delegation_token::DescribeDelegationToken>(),
    groups::<delete_groups::DeleteGroups>(),
    controller::<elect_leaders::ElectLeaders>(),
    controller::<incremental_alter_configs::IncrementalAlterConfigs>(),
    controller::<alter_partition_reassignments::AlterPartitionReassignments>(),
    view::<list_partition_reassignments::ListPartitionReassignments>(),
    groups::<offset_delete::OffsetDelete>(),
    view::<describe_client_quotas::DescribeClientQuotas>(),
    controller::<alter_client_quotas::AlterClientQuotas>(),
    view::<describe_user_scram_credentials::DescribeUserScramCredentials>(),
    controller::<alter_user_scram_credentials::AlterUserScramCredentials>(),
    quorum::<describe_quorum::DescribeQuorum>(describe_quorum::handle),
    controller::<update_features::UpdateFeatures>(),
    view::<describe_cluster::DescribeCluster>(),
    view::<describe_producers::DescribeProducers>(),
    controller::<unregister_broker::UnregisterBroker>(),
    transactions::<describe_transactions::DescribeTransactions>(),
    transactions::<list_transactions::ListTransactions>(),
    groups::<consumer_group_heartbeat::ConsumerGroupHeartbeat>(),
    groups::<consumer_group_describe::ConsumerGroupDescribe>(),
    view::<get_telemetry_subscriptions::GetTelemetrySubscriptions>(),
    view::<push_telemetry::PushTelemetry>(),
    view::<list_config_resources::ListConfigResources>(),
    view::<describe_topic_partitions::DescribeTopicPartitions>(),
    quorum::<add_raft_voter::AddRaftVoter>(add_raft_voter::handle),
    quorum::<remove_raft_voter::RemoveRaftVoter>(remove_raft_voter::handle),
    quorum::<unregister_controller::UnregisterController>(unregister_controller::handle),
    view::<describe_mirror_links::DescribeMirrorLinks>(),
    view::<describe_scram_keys::DescribeScramKeys>(),
    controller::<copy_scram_users::CopyScramUsers>(),
    view::<describe_log_lines::DescribeLogLines>(),
];

/// APIs between nodes, by key. They are not in ApiVersions responses.
pub(crate) const PEER_TABLE: &[Row] = &[
    controller::<alter_partition::AlterPartition>(),
    reactor::<envelope::Envelope>(envelope::handle),
    controller::<broker_registration::BrokerRegistration>(),
    controller::<broker_heartbeat::BrokerHeartbeat>(),
    controller::<allocate_producer_ids::AllocateProducerIds>(),
    controller::<assign_replicas_to_dirs::AssignReplicasToDirs>(),
    reactor::<peer_progress::PeerProgress>(peer_progress::handle),
    reactor::<peer_hello::PeerHello>(peer_hello::handle),
    one_way::<peer_quorum::PeerQuorum>(Owner::Metadata, StateOwner::Quorum),
    one_way::<peer_form::PeerForm>(Owner::Metadata, StateOwner::Quorum),
    quorum::<peer_join::PeerJoin>(peer_join::handle),
    quorum::<peer_poll::PeerPoll>(peer_poll::handle),
    quorum::<peer_snapshot::PeerSnapshot>(peer_snapshot::handle),
    row_of::<peer_schemas::PeerSchemas>(
        StateOwner::Schemas,
        Run::Schemas(crate::runtime::Runtime::run::<peer_schemas::PeerSchemas>),
    ),
];

/// The handler of the schema registry for an API.
pub(crate) fn schemas_handler(key: i16) -> Option<crate::schemas::Handler> {
    let Run::Schemas(handle) = any_row(key)?.run else { return None };
    Some(handle)
}

/// The handler of the transaction coordinator for an API.
pub(crate) fn transaction_handler(key: i16) -> Option<crate::transactions::Handler> {
    // Without a transactional id, any node answers.
    if key == ApiKey::InitProducerId as i16 {
        return Some(crate::runtime::Runtime::run::<init_producer_id::InitProducerId>);
    }
    let Run::Transactions(handle) = any_row(key)?.run else { return None };
    Some(handle)
}

/// The row of an API between nodes.
#[must_use]
pub(crate) fn peer_row(key: i16) -> Option<&'static Row> {
    PEER_TABLE.iter().find(|row| row.key as i16 == key)
}

/// The row of an API for clients.
#[must_use]
pub(crate) fn row(key: i16) -> Option<&'static Row> {
    TABLE.iter().find(|row| row.key as i16 == key)
}

/// The row of any API, for requests that were accepted.
#[must_use]
pub(crate) fn any_row(key: i16) -> Option<&'static Row> {
    row(key).or_else(|| peer_row(key))
}

const fn row_of<A: Api>(owner: StateOwner, run: Run) -> Row {
    Row {
        key: A::Request::KEY,
        served: A::SERVED,
        advertised: A::ADVERTISED,
        needs: A::NEEDS,
        owner,
        throttled_from: A::Request::THROTTLED_FROM,
        run,
    }
}

const fn view<A: OnView>() -> Row {
    row_of::<A>(StateOwner::View, Run::View(run_view::<A>))
}

const fn controller<A: OnController>() -> Row {
    let run = Run::Controller {
        fits: handler::fits_controller::<A>,
        local_reply: A::local_reply,
        command: run_command::<A>,
        response: run_response::<A>,
    };
    row_of::<A>(StateOwner::Controller, run)
}

const fn groups<A: OnCoordinator>() -> Row {
    row_of::<A>(StateOwner::Groups, Run::Groups(crate::runtime::Runtime::run::<A>))
}

const fn transactions<A: OnCoordinator<TransactionMachine>>() -> Row {
    row_of::<A>(StateOwner::Transactions, Run::Transactions(crate::runtime::Runtime::run::<A>))
}

const fn txn_markers<A: Api>(handle: crate::transactions::OwnHandler) -> Row {
    row_of::<A>(StateOwner::Transactions, Run::TxnMarkers(handle))
}

const fn quorum<A: Api>(handle: crate::metadata::Handler) -> Row {
    row_of::<A>(StateOwner::Quorum, Run::Metadata(handle))
}

const fn one_way<A: Api>(to: Owner, owner: StateOwner) -> Row {
    row_of::<A>(owner, Run::OneWay(to))
}

const fn reactor<A: Api>(handle: crate::reactor::Handler) -> Row {
    row_of::<A>(StateOwner::Reactor, Run::Reactor(handle))
}

#[cfg(test)]
mod tests;
