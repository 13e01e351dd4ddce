//! The API table, with one row and one file per API. ApiVersions, the support matrix, metric labels and the tests of
//! all APIs are derived from [`TABLE`].
//!
//! An API file contains everything about the API: request and response, versions served and advertised, the owner of
//! its state, the rights that callers need, and the handler. Handlers do not see versions; differences between versions
//! are in `upgrade` and `downgrade`. If an owner needs an API's messages, its definition is in [`crate::protocol`].

mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod add_raft_voter;
mod alter;
mod alter_client_quotas;
mod alter_configs;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod alter_share_group_offsets;
mod alter_sql_job;
mod alter_user_scram_credentials;
mod api_versions;
mod broker_loggers;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod copied_records;
mod copy_scram_users;
mod create_acls;
mod create_delegation_token;
mod create_partitions;
mod delegation;
mod delete_acls;
mod delete_groups;
mod delete_records;
mod delete_share_group_offsets;
mod delete_topics;
mod describe_acls;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_delegation_token;
mod describe_deleted_topics;
mod describe_groups;
mod describe_health;
mod describe_log_dirs;
mod describe_log_lines;
mod describe_mirror_links;
mod describe_producers;
mod describe_quorum;
mod describe_scram_keys;
mod describe_share_group_offsets;
mod describe_share_partitions;
mod describe_sql_jobs;
mod describe_topic_partitions;
mod describe_transactions;
mod describe_user_scram_credentials;
mod elect_leaders;
mod end_txn;
mod envelope;
mod expire_delegation_token;
mod export_configs;
mod fetch;
mod find_coordinator;
mod find_sql_keys;
mod get_telemetry_subscriptions;
mod group_commands;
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
mod pause_commits;
mod peer_form;
mod peer_hello;
mod peer_join;
mod peer_poll;
mod peer_progress;
mod peer_schemas;
mod peer_snapshot;
mod produce;
mod push_telemetry;
mod remove_raft_voter;
mod renew_delegation_token;
mod restore_metadata;
mod restore_topic;
mod roster_describe;
mod sasl_authenticate;
mod sasl_handshake;
mod share_acknowledge;
mod share_fetch;
mod share_group_heartbeat;
mod share_requests;
mod share_state;
mod streams_group_heartbeat;
mod streams_group_topology_description_update;
mod sync_group;
mod txn_offset_commit;
mod unregister_broker;
mod unregister_controller;
mod update_features;
mod write_txn_markers;

pub(crate) use peer_hello::api_versions_for_nodes;
pub(crate) use txn_offset_commit::transaction_of;

use crate::metadata::Metadata;
use crate::node::request::RawRequest;
use crate::owner::Owner;
use crate::protocol::access::{self, NODE};
use crate::protocol::handler::{self, OnView, run_command, run_response, run_view};
use crate::protocol::outcomes::{
    cluster_refusal, error_of, fenced_before, first_two, keep_first, limit_repetitions, outcome,
    refusal_code, repeated,
};
use crate::protocol::{
    Access, Api, Denial, Handled, Malformed, Need, OnController, ResponseOf, Row, Rows, Run, StateOwner,
    ViewContext, allocate_producer_ids, alter_partition, assign_replicas_to_dirs, broker_heartbeat,
    broker_registration, create_topics, decode, encode, peer_quorum, refused,
};
use crate::runtime::{CoordinatorContext, OnCoordinator, Runtime};
use crate::security::authorizer::{Operation, ResourceType};
use coordinator::transaction::TransactionMachine;
use wire::{ApiKey, ErrorCode, Request};

/// A row with its handler.
#[derive(Debug)]
pub struct Entry {
    row: Row,
    handler: Handler,
}

impl core::ops::Deref for Entry {
    type Target = Row;

    fn deref(&self) -> &Row {
        &self.row
    }
}

/// The handler of a row that needs the state of an owner.
#[derive(Clone, Copy, Debug)]
enum Handler {
    None,
    Reactor(crate::reactor::Handler),
    Groups(crate::groups::Handler),
    Share(crate::groups::share::Handler),
    Transactions(crate::transactions::Handler),
    TxnMarkers(crate::transactions::OwnHandler),
    Schemas(crate::schemas::Handler),
    Metadata(crate::metadata::Handler),
}

/// All APIs for clients, by key. As a constant, it would have the handlers compiled again in each crate that reads it.
pub static TABLE: &[Entry] = &[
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
    view_then_transactions::<add_offsets_to_txn::AddOffsetsToTxn>(),
    transactions::<end_txn::EndTxn>(),
    txn_markers::<write_txn_markers::WriteTxnMarkers>(write_txn_markers::handle),
    groups::<txn_offset_commit::TxnOffsetCommit>(),
    view::<describe_acls::DescribeAcls>(),
    controller::<create_acls::CreateAcls>(),
    controller::<delete_acls::DeleteAcls>(),
    view::<describe_configs::DescribeConfigs>(),
    controller::<alter_configs::AlterConfigs>(),
    reactor::<alter_replica_log_dirs::AlterReplicaLogDirs>(alter_replica_log_dirs::handle),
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
    groups::<share_group_heartbeat::ShareGroupHeartbeat>(),
    groups::<roster_describe::ShareGroupDescribe>(),
    share::<share_fetch::ShareFetch>(share_fetch::handle),
    share::<share_acknowledge::ShareAcknowledge>(share_acknowledge::handle),
    quorum::<add_raft_voter::AddRaftVoter>(add_raft_voter::handle),
    quorum::<remove_raft_voter::RemoveRaftVoter>(remove_raft_voter::handle),
    share_coordinator::<share_state::InitializeShareGroupState>(),
    share_coordinator::<share_state::ReadShareGroupState>(),
    share_coordinator::<share_state::WriteShareGroupState>(),
    share_coordinator::<share_state::DeleteShareGroupState>(),
    share_coordinator::<share_state::ReadShareGroupStateSummary>(),
    groups::<streams_group_heartbeat::StreamsGroupHeartbeat>(),
    groups::<roster_describe::StreamsGroupDescribe>(),
    groups::<describe_share_group_offsets::DescribeShareGroupOffsets>(),
    groups::<alter_share_group_offsets::AlterShareGroupOffsets>(),
    groups::<delete_share_group_offsets::DeleteShareGroupOffsets>(),
    groups::<streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdate>(),
    quorum::<unregister_controller::UnregisterController>(unregister_controller::handle),
    view::<describe_mirror_links::DescribeMirrorLinks>(),
    view::<describe_scram_keys::DescribeScramKeys>(),
    controller::<copy_scram_users::CopyScramUsers>(),
    view::<describe_log_lines::DescribeLogLines>(),
    controller::<alter_sql_job::AlterSqlJob>(),
    view::<describe_sql_jobs::DescribeSqlJobs>(),
    reactor::<find_sql_keys::FindSqlKeys>(find_sql_keys::handle),
    view::<describe_health::DescribeHealth>(),
    view::<describe_deleted_topics::DescribeDeletedTopics>(),
    controller::<restore_topic::RestoreTopic>(),
    view::<export_configs::ExportConfigs>(),
    controller::<restore_metadata::RestoreMetadata>(),
    share::<describe_share_partitions::DescribeSharePartitions>(describe_share_partitions::handle),
    txn_markers::<pause_commits::PauseCommits>(pause_commits::handle),
];

/// APIs between nodes, by key. They are not in ApiVersions responses.
pub(crate) static PEER_TABLE: &[Entry] = &[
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
    schemas::<peer_schemas::PeerSchemas>(),
];

/// What `boot` gives to owners.
pub(crate) const ROWS: Rows = Rows {
    of_clients: |key| TABLE.iter().find(|row| row.key as i16 == key).map(|entry| &entry.row),
    of_peers: |key| PEER_TABLE.iter().find(|row| row.key as i16 == key).map(|entry| &entry.row),
};

fn handler_of(key: i16) -> Handler {
    let entry = TABLE.iter().chain(PEER_TABLE).find(|row| row.key as i16 == key);
    entry.map_or(Handler::None, |entry| entry.handler)
}

pub(crate) fn reactor_handler(key: i16) -> Option<crate::reactor::Handler> {
    if let Handler::Reactor(handle) = handler_of(key) { Some(handle) } else { None }
}

pub(crate) fn metadata_handler(key: i16) -> Option<crate::metadata::Handler> {
    if let Handler::Metadata(handle) = handler_of(key) { Some(handle) } else { None }
}

pub(crate) fn groups_handler(key: i16) -> Option<crate::groups::Handler> {
    if let Handler::Groups(handle) = handler_of(key) { Some(handle) } else { None }
}

pub(crate) fn share_handler(key: i16) -> Option<crate::groups::share::Handler> {
    if let Handler::Share(handle) = handler_of(key) { Some(handle) } else { None }
}

pub(crate) fn schemas_handler(key: i16) -> Option<crate::schemas::Handler> {
    if let Handler::Schemas(handle) = handler_of(key) { Some(handle) } else { None }
}

pub(crate) fn markers_handler(key: i16) -> Option<crate::transactions::OwnHandler> {
    if let Handler::TxnMarkers(handle) = handler_of(key) { Some(handle) } else { None }
}

pub(crate) fn transaction_handler(key: i16) -> Option<crate::transactions::Handler> {
    // Without a transactional id, any node answers.
    if key == ApiKey::InitProducerId as i16 {
        return Some(Runtime::run::<init_producer_id::InitProducerId>);
    }
    if let Handler::Transactions(handle) = handler_of(key) { Some(handle) } else { None }
}

/// Checks the row's right on the cluster if this node is the controller. Otherwise the request is forwarded, and
/// checked there.
fn check_on_controller<A: Api>(metadata: &Metadata, raw: &RawRequest) -> Result<(), ErrorCode> {
    match metadata.is_controller() {
        true => Access::of::<A>(metadata.view(), &raw.caller).cluster(),
        false => Ok(()),
    }
}

const fn entry<A: Api>(owner: StateOwner, run: Run, handler: Handler) -> Entry {
    let row = Row {
        key: A::Request::KEY,
        served: A::SERVED,
        advertised: A::ADVERTISED,
        needs: A::NEEDS,
        owner,
        throttled_from: A::Request::THROTTLED_FROM,
        run,
    };
    Entry { row, handler }
}

const fn view<A: OnView>() -> Entry {
    entry::<A>(StateOwner::View, Run::View(run_view::<A>), Handler::None)
}

const fn controller<A: OnController>() -> Entry {
    let run = Run::Controller {
        fits: handler::fits_controller::<A>,
        local_reply: A::local_reply,
        command: run_command::<A>,
        response: run_response::<A>,
    };
    entry::<A>(StateOwner::Controller, run, Handler::None)
}

const fn groups<A: OnCoordinator>() -> Entry {
    entry::<A>(StateOwner::Groups, Run::Owner(Owner::Groups), Handler::Groups(Runtime::run::<A>))
}

const fn share<A: Api>(handle: crate::groups::share::Handler) -> Entry {
    entry::<A>(StateOwner::Groups, Run::Owner(Owner::Groups), Handler::Share(handle))
}

const fn share_coordinator<A: OnCoordinator<coordinator::share::StateMachine>>() -> Entry {
    share::<A>(crate::groups::share::Queues::run_state::<A>)
}

const fn transactions<A: OnCoordinator<TransactionMachine>>() -> Entry {
    let handler = Handler::Transactions(Runtime::run::<A>);
    entry::<A>(StateOwner::Transactions, Run::Owner(Owner::Transactions), handler)
}

/// The view handler passes the request on to the transaction coordinator.
const fn view_then_transactions<A: OnView + OnCoordinator<TransactionMachine>>() -> Entry {
    entry::<A>(StateOwner::Transactions, Run::View(run_view::<A>), Handler::Transactions(Runtime::run::<A>))
}

const fn txn_markers<A: Api>(handle: crate::transactions::OwnHandler) -> Entry {
    entry::<A>(StateOwner::Transactions, Run::Owner(Owner::Transactions), Handler::TxnMarkers(handle))
}

const fn schemas<A: OnCoordinator<crate::schemas::RegistryMachine>>() -> Entry {
    entry::<A>(StateOwner::Schemas, Run::Owner(Owner::Schemas), Handler::Schemas(Runtime::run::<A>))
}

const fn quorum<A: Api>(handle: crate::metadata::Handler) -> Entry {
    entry::<A>(StateOwner::Quorum, Run::Metadata, Handler::Metadata(handle))
}

const fn one_way<A: Api>(to: Owner, owner: StateOwner) -> Entry {
    entry::<A>(owner, Run::OneWay(to), Handler::None)
}

const fn reactor<A: Api>(handle: crate::reactor::Handler) -> Entry {
    entry::<A>(StateOwner::Reactor, Run::Reactor, Handler::Reactor(handle))
}

#[cfg(test)]
mod tests;
