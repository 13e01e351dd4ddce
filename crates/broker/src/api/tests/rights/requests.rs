//! A request of every API about topic `t`, its partition 0, group `g` or the cluster, and the error codes that it comes back with.

use super::creation::create_topics;
use super::*;
use core::iter::once;
use wire::Str;
use wire::add_offsets_to_txn::AddOffsetsToTxnRequest;
use wire::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use wire::alter_configs::{AlterConfigsRequest, AlterConfigsResource};
use wire::consumer_group_describe::ConsumerGroupDescribeRequest;
use wire::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use wire::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use wire::delete_groups::DeleteGroupsRequest;
use wire::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use wire::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use wire::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use wire::describe_groups::DescribeGroupsRequest;
use wire::describe_producers::{DescribeProducersRequest, TopicRequest};
use wire::describe_quorum::{DescribeQuorumRequest, RequestPartitionData, RequestTopicData};
use wire::describe_topic_partitions::DescribeTopicPartitionsRequest;
use wire::describe_transactions::DescribeTransactionsRequest;
use wire::end_txn::EndTxnRequest;
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic, ReplicaState};
use wire::find_coordinator::FindCoordinatorRequest;
use wire::get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest;
use wire::incremental_alter_configs::{
    AlterConfigsResource as IncrementalResource, IncrementalAlterConfigsRequest,
};
use wire::init_producer_id::InitProducerIdRequest;
use wire::join_group::JoinGroupRequest;
use wire::list_groups::ListGroupsRequest;
use wire::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use wire::list_transactions::ListTransactionsRequest;
use wire::metadata::{MetadataRequest, MetadataRequestTopic};
use wire::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use wire::offset_delete::{OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use wire::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use wire::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use wire::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};

/// The error codes of a response, each with what it is about.
pub(super) type Told = Vec<(&'static str, i16)>;

pub(super) type Case = fn(&mut Guarded) -> Told;

/// Asks in the newest version.
pub(super) fn latest<R: Request, C: IntoIterator<Item = i16>>(
    guarded: &mut Guarded,
    what: &'static str,
    request: &R,
    codes: impl Fn(R::Response) -> C,
) -> Told {
    versioned(guarded, *R::VERSIONS.end(), what, request, codes)
}

fn versioned<R: Request, C: IntoIterator<Item = i16>>(
    guarded: &mut Guarded,
    version: i16,
    what: &'static str,
    request: &R,
    codes: impl Fn(R::Response) -> C,
) -> Told {
    codes(guarded.node.call(version, request)).into_iter().map(|code| (what, code)).collect()
}

/// Requests about topic `t`, its partition 0, group `g` or the cluster.
pub(super) const CASES: &[(ApiKey, Case)] = &[
    (ApiKey::Produce, |guarded| {
        let partition_data = vec![PartitionProduceData::default()];
        let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
        let transactional_id = is_about_transactions(guarded).then(|| ID.into());
        let request =
            ProduceRequest { transactional_id, acks: 1, timeout_ms: 1_000, topic_data, ..Default::default() };
        versioned(guarded, 9, "partition", &request, |r| {
            r.responses.into_iter().flat_map(|topic| topic.partition_responses).map(|part| part.error_code)
        })
    }),
    (ApiKey::Fetch, fetch),
    (ApiKey::ListOffsets, |guarded| {
        let partitions = vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }];
        let topics = vec![ListOffsetsTopic { name: "t".into(), partitions, ..Default::default() }];
        latest(guarded, "partition", &ListOffsetsRequest { topics, ..Default::default() }, |r| {
            r.topics.into_iter().flat_map(|topic| topic.partitions).map(|part| part.error_code)
        })
    }),
    (ApiKey::Metadata, metadata),
    (ApiKey::OffsetCommit, offset_commit),
    (ApiKey::OffsetFetch, offset_fetch),
    (ApiKey::FindCoordinator, |guarded| {
        let (key_type, key) = match guarded.need.right.1 == ResourceType::Cluster {
            true => (2, format!("s:{}:0", guarded.topic_id).into()),
            false => (i8::from(is_about_transactions(guarded)), "g".into()),
        };
        let request = FindCoordinatorRequest { key_type, coordinator_keys: vec![key], ..Default::default() };
        latest(guarded, "key", &request, |r| r.coordinators.into_iter().map(|found| found.error_code))
    }),
    (ApiKey::JoinGroup, |guarded| {
        let request =
            JoinGroupRequest { group_id: "g".into(), session_timeout_ms: 10_000, ..Default::default() };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::Heartbeat, |guarded| {
        let request = wire::heartbeat::HeartbeatRequest { group_id: "g".into(), ..Default::default() };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::LeaveGroup, |guarded| {
        let request = wire::leave_group::LeaveGroupRequest { group_id: "g".into(), ..Default::default() };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::SyncGroup, |guarded| {
        let request = wire::sync_group::SyncGroupRequest { group_id: "g".into(), ..Default::default() };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::DescribeGroups, |guarded| {
        let request = DescribeGroupsRequest { groups: vec!["g".into()], ..Default::default() };
        latest(guarded, "group", &request, |r| r.groups.into_iter().map(|group| group.error_code))
    }),
    (ApiKey::ListGroups, |guarded| {
        latest(guarded, "group", &ListGroupsRequest::default(), |r| {
            r.groups.iter().map(|_| r.error_code).collect::<Vec<_>>()
        })
    }),
    (ApiKey::SaslHandshake, |guarded| {
        let request = wire::sasl_handshake::SaslHandshakeRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::SaslAuthenticate, |guarded| {
        let request = wire::sasl_authenticate::SaslAuthenticateRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::ApiVersions, |guarded| {
        let (name, version) = (Str::from("lib"), Str::from("1"));
        let request = wire::api_versions::ApiVersionsRequest {
            client_software_name: name,
            client_software_version: version,
            ..Default::default()
        };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::CreateTopics, create_topics),
    (ApiKey::DeleteTopics, |guarded| {
        let named = DeleteTopicState { name: Some("t".into()), ..Default::default() };
        let request = DeleteTopicsRequest { topics: vec![named], ..Default::default() };
        latest(guarded, "topic", &request, |r| r.responses.into_iter().map(|topic| topic.error_code))
    }),
    (ApiKey::DeleteRecords, |guarded| {
        let partitions = vec![DeleteRecordsPartition::default()];
        let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions, ..Default::default() }];
        latest(guarded, "partition", &DeleteRecordsRequest { topics, ..Default::default() }, |r| {
            r.topics.into_iter().flat_map(|topic| topic.partitions).map(|part| part.error_code)
        })
    }),
    (ApiKey::InitProducerId, |guarded| {
        if is_about_transactions(guarded) {
            return begin(guarded).2;
        }
        let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::OffsetForLeaderEpoch, |guarded| {
        let partitions = vec![OffsetForLeaderPartition::default()];
        let topics = vec![OffsetForLeaderTopic { topic: "t".into(), partitions, ..Default::default() }];
        latest(guarded, "partition", &OffsetForLeaderEpochRequest { topics, ..Default::default() }, |r| {
            r.topics.into_iter().flat_map(|topic| topic.partitions).map(|part| part.error_code)
        })
    }),
    (ApiKey::AddPartitionsToTxn, |guarded| {
        if guarded.need.right.1 != ResourceType::Cluster {
            return add_partition(guarded);
        }
        latest(guarded, "request", &AddPartitionsToTxnRequest::default(), |r| once(r.error_code))
    }),
    (ApiKey::AddOffsetsToTxn, |guarded| {
        let (producer_id, producer_epoch, _) = begin(guarded);
        let (transactional_id, group_id) = (ID.into(), "g".into());
        let request = AddOffsetsToTxnRequest {
            transactional_id,
            producer_id,
            producer_epoch,
            group_id,
            ..Default::default()
        };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::EndTxn, |guarded| {
        let (producer_id, producer_epoch, _) = begin(guarded);
        let transactional_id = ID.into();
        let request = EndTxnRequest { transactional_id, producer_id, producer_epoch, ..Default::default() };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::WriteTxnMarkers, |guarded| {
        let topic =
            WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0], ..Default::default() };
        let marker = WritableTxnMarker { producer_id: 77, topics: vec![topic], ..Default::default() };
        let request = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
        latest(guarded, "partition", &request, |r| {
            let topics = r.markers.into_iter().flat_map(|marker| marker.topics);
            topics.flat_map(|topic| topic.partitions).map(|part| part.error_code)
        })
    }),
    (ApiKey::TxnOffsetCommit, |guarded| {
        let (producer_id, producer_epoch, _) = begin(guarded);
        let partitions = vec![TxnOffsetCommitRequestPartition::default()];
        let topics = vec![TxnOffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
        let request = TxnOffsetCommitRequest {
            transactional_id: ID.into(),
            group_id: "g".into(),
            producer_id,
            producer_epoch,
            topics,
            ..Default::default()
        };
        versioned(guarded, 5, "partition", &request, |r| {
            r.topics.into_iter().flat_map(|topic| topic.partitions).map(|part| part.error_code)
        })
    }),
    (ApiKey::DescribeTransactions, |guarded| {
        let _added = add_partition(guarded);
        let request =
            DescribeTransactionsRequest { transactional_ids: vec![ID.into()], ..Default::default() };
        let mut codes_found = latest(guarded, "id", &request, |r| {
            r.transaction_states.into_iter().map(|state| state.error_code)
        });
        codes_found.extend(latest(guarded, "topic", &request, |r| {
            r.transaction_states.into_iter().flat_map(|state| state.topics).map(|_| 0)
        }));
        codes_found
    }),
    (ApiKey::ListTransactions, |guarded| {
        let _added = add_partition(guarded);
        latest(guarded, "id", &ListTransactionsRequest::default(), |r| {
            r.transaction_states.into_iter().map(|_| 0)
        })
    }),
    (ApiKey::DescribeAcls, |guarded| {
        let request = wire::describe_acls::DescribeAclsRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::CreateAcls, |guarded| {
        let creations = vec![wire::create_acls::AclCreation::default()];
        let request = wire::create_acls::CreateAclsRequest { creations, ..Default::default() };
        latest(guarded, "rule", &request, |r| r.results.into_iter().map(|result| result.error_code))
    }),
    (ApiKey::DeleteAcls, |guarded| {
        let filters = vec![wire::delete_acls::DeleteAclsFilter::default()];
        let request = wire::delete_acls::DeleteAclsRequest { filters, ..Default::default() };
        latest(guarded, "filter", &request, |r| r.filter_results.into_iter().map(|result| result.error_code))
    }),
    (ApiKey::DescribeConfigs, |guarded| {
        let (resource_type, resource_name) = with_configs(guarded);
        let resource = DescribeConfigsResource { resource_type, resource_name, ..Default::default() };
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        latest(guarded, "resource", &request, |r| r.results.into_iter().map(|result| result.error_code))
    }),
    (ApiKey::AlterConfigs, |guarded| {
        let (resource_type, resource_name) = with_configs(guarded);
        let resource = AlterConfigsResource { resource_type, resource_name, ..Default::default() };
        let request = AlterConfigsRequest { resources: vec![resource], ..Default::default() };
        latest(guarded, "resource", &request, |r| r.responses.into_iter().map(|result| result.error_code))
    }),
    (ApiKey::DescribeLogDirs, |guarded| {
        let request = wire::describe_log_dirs::DescribeLogDirsRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::DescribeMirrorLinks, |guarded| {
        let request = wire::describe_mirror_links::DescribeMirrorLinksRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::DescribeScramKeys, users::keys),
    (ApiKey::CopyScramUsers, users::copy),
    (ApiKey::ExportConfigs, backups::export),
    (ApiKey::RestoreMetadata, backups::restore),
    (ApiKey::PauseCommits, backups::pause),
    (ApiKey::AlterSqlJob, jobs::alter),
    (ApiKey::DescribeSqlJobs, jobs::describe),
    (ApiKey::AlterReplicaLogDirs, storage::move_replica),
    (ApiKey::DescribeDeletedTopics, storage::describe_deleted),
    (ApiKey::RestoreTopic, storage::restore),
    (ApiKey::FindSqlKeys, jobs::find_keys),
    (ApiKey::DescribeHealth, |guarded| {
        latest(guarded, "request", &wire::describe_health::DescribeHealthRequest::default(), |r| {
            once(r.error_code)
        })
    }),
    (ApiKey::DescribeLogLines, |guarded| {
        let request = wire::describe_log_lines::DescribeLogLinesRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::CreatePartitions, |guarded| {
        let topic = CreatePartitionsTopic { name: "t".into(), count: 4, ..Default::default() };
        let request = CreatePartitionsRequest { topics: vec![topic], ..Default::default() };
        latest(guarded, "topic", &request, |r| r.results.into_iter().map(|topic| topic.error_code))
    }),
    (ApiKey::CreateDelegationToken, tokens::create),
    (ApiKey::RenewDelegationToken, tokens::renew),
    (ApiKey::ExpireDelegationToken, tokens::expire),
    (ApiKey::DescribeDelegationToken, tokens::describe),
    (ApiKey::DeleteGroups, |guarded| {
        let request = DeleteGroupsRequest { groups_names: vec!["g".into()], ..Default::default() };
        latest(guarded, "group", &request, |r| r.results.into_iter().map(|group| group.error_code))
    }),
    (ApiKey::ElectLeaders, |guarded| {
        let topic = wire::elect_leaders::TopicPartitions {
            topic: "t".into(),
            partitions: vec![0],
            ..Default::default()
        };
        let request = wire::elect_leaders::ElectLeadersRequest {
            topic_partitions: Some(vec![topic]),
            ..Default::default()
        };
        // The oldest version has no place for an error of the whole request.
        let mut codes_found = latest(guarded, "request", &request, |r| once(r.error_code));
        codes_found.extend(versioned(guarded, 0, "partition", &request, |r| {
            let topics = r.replica_election_results.into_iter();
            topics.flat_map(|topic| topic.partition_result).map(|part| part.error_code)
        }));
        codes_found
    }),
    (ApiKey::IncrementalAlterConfigs, |guarded| {
        let (resource_type, resource_name) = with_configs(guarded);
        let resource = IncrementalResource { resource_type, resource_name, ..Default::default() };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        latest(guarded, "resource", &request, |r| r.responses.into_iter().map(|result| result.error_code))
    }),
    (ApiKey::AlterPartitionReassignments, |guarded| {
        let request = wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::ListPartitionReassignments, |guarded| {
        let request = wire::list_partition_reassignments::ListPartitionReassignmentsRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::OffsetDelete, |guarded| {
        let partitions = vec![OffsetDeleteRequestPartition::default()];
        let topics = vec![OffsetDeleteRequestTopic { name: "t".into(), partitions }];
        let request = OffsetDeleteRequest { group_id: "g".into(), topics };
        latest(guarded, "request", &request, |r| once(r.error_code))
            .into_iter()
            .chain(latest(guarded, "partition", &request, |r| {
                r.topics.into_iter().flat_map(|topic| topic.partitions).map(|part| part.error_code)
            }))
            .collect()
    }),
    (ApiKey::DescribeClientQuotas, |guarded| {
        let request = wire::describe_client_quotas::DescribeClientQuotasRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::AlterClientQuotas, |guarded| {
        let entry = wire::alter_client_quotas::RequestEntryData::default();
        let request = wire::alter_client_quotas::AlterClientQuotasRequest {
            entries: vec![entry],
            ..Default::default()
        };
        latest(guarded, "entity", &request, |r| r.entries.into_iter().map(|entry| entry.error_code))
    }),
    (ApiKey::DescribeUserScramCredentials, |guarded| {
        let request = wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::AlterUserScramCredentials, |guarded| {
        let user = wire::alter_user_scram_credentials::ScramCredentialUpsertion {
            name: "u".into(),
            mechanism: 1,
            iterations: 4_096,
            ..Default::default()
        };
        let request = wire::alter_user_scram_credentials::AlterUserScramCredentialsRequest {
            upsertions: vec![user],
            ..Default::default()
        };
        latest(guarded, "user", &request, |r| r.results.into_iter().map(|user| user.error_code))
    }),
    (ApiKey::DescribeQuorum, |guarded| {
        let partitions = vec![RequestPartitionData::default()];
        let topic_name = crate::raft_store::METADATA_TOPIC.into();
        let topics = vec![RequestTopicData { topic_name, partitions, ..Default::default() }];
        let request = DescribeQuorumRequest { topics, ..Default::default() };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::UpdateFeatures, |guarded| {
        let request = wire::update_features::UpdateFeaturesRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::DescribeCluster, |guarded| {
        let request =
            wire::describe_cluster::DescribeClusterRequest { endpoint_type: 1, ..Default::default() };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::DescribeProducers, |guarded| {
        let topic = TopicRequest { name: "t".into(), partition_indexes: vec![0], ..Default::default() };
        let request = DescribeProducersRequest { topics: vec![topic], ..Default::default() };
        latest(guarded, "partition", &request, |r| {
            r.topics.into_iter().flat_map(|topic| topic.partitions).map(|part| part.error_code)
        })
    }),
    (ApiKey::UnregisterBroker, |guarded| {
        let request = wire::unregister_broker::UnregisterBrokerRequest { broker_id: 9, ..Default::default() };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::ConsumerGroupHeartbeat, |guarded| {
        let request = joining("h");
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::ConsumerGroupDescribe, |guarded| {
        // The group that was joined before the rights were gone.
        let request = ConsumerGroupDescribeRequest { group_ids: vec!["c".into()], ..Default::default() };
        latest(guarded, "group", &request, |r| r.groups.into_iter().map(|group| group.error_code))
    }),
    (ApiKey::GetTelemetrySubscriptions, |guarded| {
        latest(guarded, "request", &GetTelemetrySubscriptionsRequest::default(), |r| once(r.error_code))
    }),
    (ApiKey::PushTelemetry, |guarded| {
        let asked = guarded.node.latest(&GetTelemetrySubscriptionsRequest::default());
        let request = wire::push_telemetry::PushTelemetryRequest {
            client_instance_id: asked.client_instance_id,
            subscription_id: asked.subscription_id,
            ..Default::default()
        };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::ListConfigResources, |guarded| {
        let request = wire::list_config_resources::ListConfigResourcesRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::DescribeTopicPartitions, |guarded| {
        let named = wire::describe_topic_partitions::TopicRequest { name: "t".into(), ..Default::default() };
        let request = DescribeTopicPartitionsRequest { topics: vec![named], ..Default::default() };
        let codes = |r: wire::describe_topic_partitions::DescribeTopicPartitionsResponse| {
            r.topics
                .into_iter()
                .filter(|topic| topic.name.as_deref() == Some("t"))
                .map(|topic| topic.error_code)
        };
        let mut codes_found = latest(guarded, "topic", &request, codes);
        codes_found.extend(latest(
            guarded,
            "listed topic",
            &DescribeTopicPartitionsRequest::default(),
            codes,
        ));
        codes_found
    }),
    (ApiKey::AddRaftVoter, |guarded| {
        let request = wire::add_raft_voter::AddRaftVoterRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::RemoveRaftVoter, |guarded| {
        let request = wire::remove_raft_voter::RemoveRaftVoterRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::UnregisterController, |guarded| {
        let request = wire::unregister_controller::UnregisterControllerRequest::default();
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
];

/// As a consumer, or as the replica on another node.
fn fetch(guarded: &mut Guarded) -> Told {
    let is_replica = guarded.need.right.1 == ResourceType::Cluster;
    let partitions = vec![FetchPartition { partition_max_bytes: 1, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
    let mut request = FetchRequest { topics, session_epoch: -1, ..Default::default() };
    if !is_replica {
        return versioned(guarded, 12, "partition", &request, fetched);
    }
    request.topics[0].topic_id = guarded.node.topic_id("t");
    request.replica_state = ReplicaState { replica_id: 7, replica_epoch: 1, ..Default::default() };
    let sent = guarded.node.send_on(guarded.peer, 18, &request);
    fetched(guarded.node.reply::<FetchRequest>(sent).unwrap()).map(|code| ("partition", code)).collect()
}

fn fetched(response: wire::fetch::FetchResponse) -> impl Iterator<Item = i16> {
    response.responses.into_iter().flat_map(|topic| topic.partitions).map(|part| part.error_code)
}

/// By name, all, and one that is created on the way.
fn metadata(guarded: &mut Guarded) -> Told {
    let of = |name: &str| MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
    let codes = |r: wire::metadata::MetadataResponse| {
        let topics = r.topics.into_iter().filter(|topic| topic.name.as_deref() != Some("__consumer_offsets"));
        topics.map(|topic| topic.error_code)
    };
    let creates = guarded.need.right.0 == Operation::Create;
    let topics = Some(vec![of(if creates { "new" } else { "t" })]);
    let request =
        MetadataRequest { topics, allow_auto_topic_creation: creates, ..MetadataRequest::default() };
    let mut codes_found = latest(guarded, "topic", &request, codes);
    let all = MetadataRequest { topics: None, ..MetadataRequest::default() };
    codes_found.extend(latest(guarded, "listed topic", &all, codes));
    codes_found
}

/// The offset of a topic, and of all that the group has.
fn offset_fetch(guarded: &mut Guarded) -> Told {
    let mut codes_found = Told::new();
    let topic =
        OffsetFetchRequestTopics { name: "t".into(), partition_indexes: vec![0], ..Default::default() };
    for (what, topics) in [("partition", Some(vec![topic])), ("listed partition", None)] {
        let group = OffsetFetchRequestGroup { group_id: "g".into(), topics, ..Default::default() };
        let request = OffsetFetchRequest { groups: vec![group], ..Default::default() };
        let whole = |r: wire::offset_fetch::OffsetFetchResponse| r.groups.into_iter().map(|g| g.error_code);
        codes_found.extend(versioned(guarded, 9, "group", &request, whole));
        codes_found.extend(versioned(guarded, 9, what, &request, |r| {
            let topics = r.groups.into_iter().flat_map(|group| group.topics);
            topics.flat_map(|topic| topic.partitions).map(|part| part.error_code)
        }));
    }
    codes_found
}

/// The new topic, and its configs in the response.
/// The transactional id that requests are about.
const ID: &str = "x";

fn is_about_transactions(guarded: &Guarded) -> bool {
    guarded.need.right.1 == ResourceType::TransactionalId
}

/// Begins a producer with a transactional id: its id and epoch, and the error codes.
fn begin(guarded: &mut Guarded) -> (i64, i16, Told) {
    let coordinator_keys = vec![ID.into()];
    let find = FindCoordinatorRequest { key_type: 1, coordinator_keys, ..Default::default() };
    guarded.node.latest(&find);
    let request = InitProducerIdRequest {
        transactional_id: Some(ID.into()),
        transaction_timeout_ms: 10_000,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    };
    let answer = guarded.node.latest(&request);
    (answer.producer_id, answer.producer_epoch, vec![("request", answer.error_code)])
}

/// Adds a partition to a transaction as older clients do.
fn add_partition(guarded: &mut Guarded) -> Told {
    let (producer_id, producer_epoch, _) = begin(guarded);
    let topic = AddPartitionsToTxnTopic { name: "t".into(), partitions: vec![0], ..Default::default() };
    let request = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: ID.into(),
        v3_and_below_producer_id: producer_id,
        v3_and_below_producer_epoch: producer_epoch,
        v3_and_below_topics: vec![topic],
        ..Default::default()
    };
    versioned(guarded, 3, "partition", &request, |r| {
        let topics = r.results_by_topic_v3_and_below.into_iter();
        topics.flat_map(|topic| topic.results_by_partition).map(|part| part.partition_error_code)
    })
}

/// The resource with configs that a need is about, as requests name it.
fn with_configs(guarded: &Guarded) -> (i8, Str) {
    use cluster::config::ResourceKind;
    if guarded.need.right.0 == Operation::Alter {
        return (ResourceKind::MirrorLink as i8, "east".into());
    }
    match guarded.need.right.1 {
        ResourceType::Topic => (ResourceKind::Topic as i8, "t".into()),
        ResourceType::Group => (ResourceKind::Group as i8, "g".into()),
        ResourceType::Cluster
        | ResourceType::TransactionalId
        | ResourceType::DelegationToken
        | ResourceType::User => (ResourceKind::Broker as i8, Str::EMPTY),
    }
}

pub(super) fn offset_commit(guarded: &mut Guarded) -> Told {
    let partitions = vec![OffsetCommitRequestPartition::default()];
    let topics = vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
    let request = OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() };
    versioned(guarded, 9, "partition", &request, |r| {
        r.topics.into_iter().flat_map(|topic| topic.partitions).map(|part| part.error_code)
    })
}

/// The first heartbeat of a member that reads topic `t`.
pub(super) fn joining(group: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 1_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}
