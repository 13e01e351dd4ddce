//! Tests the refusal of every API for each right that the caller lacks.

mod backups;
mod creation;
mod jobs;
mod queues;
mod requests;
mod storage;
mod tokens;
mod users;

use super::*;
use crate::protocol::Right;
use crate::security::authorizer::{Action, Authorizer};
use crate::security::caller::Principal;
use cluster::Image;
use core::iter::once;
use requests::{CASES, Case, joining, offset_commit};
use std::sync::{Arc, Mutex};
use wire::delete_topics::{DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse};
use wire::incremental_alter_configs::{AlterConfigsResource, IncrementalAlterConfigsRequest};
use wire::metadata::{MetadataRequest, MetadataRequestTopic};
use wire::{ErrorCode, Message as _, Reader};

/// Allows everything but some rights, to everyone or to one user.
#[derive(Debug, Default)]
pub(super) struct AllBut {
    denied: Mutex<Vec<Right>>,
    user: Option<&'static str>,
}

impl AllBut {
    fn deny(&self, rights: impl IntoIterator<Item = Right>) {
        self.denied.lock().unwrap().extend(rights);
    }
}

impl Authorizer for AllBut {
    fn authorize(&self, _: &Image, caller: &Caller, actions: &[Action<'_>], allowed: &mut [bool]) {
        let is_concerned = self.user.is_none_or(|user| caller.principal.name == user);
        let denied = self.denied.lock().unwrap();
        for (action, allowed) in actions.iter().zip(allowed) {
            *allowed = !is_concerned || !denied.contains(&Right(action.operation, action.resource));
        }
    }
}

/// A node whose clients lack rights, and a connection of another node that greeted when it had them all.
struct Guarded {
    node: TestNode,
    peer: ConnId,
    /// The need that is looked at.
    need: Need,
    rules: Arc<AllBut>,
    /// The id of `t`.
    topic_id: base::Uuid,
}

impl Guarded {
    /// Group `g` has committed an offset of topic `t` before the rights are gone.
    fn new(need: Need, denied: &[Right]) -> Self {
        let rules = Arc::new(AllBut::default());
        let mut node = TestNode::guarded_by(rules.clone());
        let peer = node.connect();
        assert!(is_served(&mut node, peer, &PeerHelloRequest { node_id: 7, ..Default::default() }));
        let mut guarded = Self { node, peer, need, rules: rules.clone(), topic_id: base::Uuid::ZERO };
        assert_eq!(offset_commit(&mut guarded), [("partition", 0)]);
        assert_eq!(guarded.node.call(1, &joining("c")).error_code, 0);
        guarded.topic_id = guarded.node.topic_id("t");
        queues::join_groups(&mut guarded);
        rules.deny(denied.iter().copied());
        guarded
    }
}

/// What the API answers while some rights are denied.
fn codes_text(case: Case, need: Need, denied: &[Right]) -> String {
    let codes_text = case(&mut Guarded::new(need, denied));
    let codes_text: Vec<_> = codes_text.into_iter().map(|(what, code)| format!("{what} {code}")).collect();
    if codes_text.is_empty() { "nothing".into() } else { codes_text.join(", ") }
}

/// Every need of every API, and the error codes of a response without it: for the request as a whole, or for what it names.
const REFUSALS: &str = "\
Produce, Write on Topic: partition 29
Produce, Write on TransactionalId: partition 53
Fetch, Read on Topic: partition 29
Fetch, ClusterAction on Cluster: partition 29
ListOffsets, Describe on Topic: partition 29
Metadata, Describe on Topic: topic 29
Metadata, Create on Topic: topic 29, listed topic 0, listed topic 0
OffsetCommit, Read on Group: partition 30
OffsetCommit, Read on Topic: partition 29
OffsetFetch, Describe on Group: group 30, group 30
OffsetFetch, Describe on Topic: group 0, partition 29, group 0
FindCoordinator, Describe on Group: key 30
FindCoordinator, Describe on TransactionalId: key 53
FindCoordinator, ClusterAction on Cluster: key 31
JoinGroup, Read on Group: request 30
Heartbeat, Read on Group: request 30
LeaveGroup, Read on Group: request 30
SyncGroup, Read on Group: request 30
DescribeGroups, Describe on Group: group 30
ListGroups, Describe on Group: nothing
CreateTopics, Create on Topic: topic 29, configs 0
CreateTopics, DescribeConfigs on Topic: topic 0, configs 29
CreateTopics, Alter on Cluster: topic 31, configs 0
DeleteTopics, Delete on Topic: topic 29
DeleteRecords, Delete on Topic: partition 29
InitProducerId, IdempotentWrite on Cluster: request 31
InitProducerId, Write on TransactionalId: request 53
OffsetForLeaderEpoch, Describe on Topic: partition 29
AddPartitionsToTxn, Write on TransactionalId: partition 53
AddPartitionsToTxn, Write on Topic: partition 29
AddPartitionsToTxn, ClusterAction on Cluster: request 31
AddOffsetsToTxn, Write on TransactionalId: request 53
AddOffsetsToTxn, Read on Group: request 30
EndTxn, Write on TransactionalId: request 53
WriteTxnMarkers, ClusterAction on Cluster: partition 31
TxnOffsetCommit, Write on TransactionalId: partition 53
TxnOffsetCommit, Read on Group: partition 30
TxnOffsetCommit, Read on Topic: partition 29
DescribeAcls, Describe on Cluster: request 31
CreateAcls, Alter on Cluster: rule 31
DeleteAcls, Alter on Cluster: filter 31
DescribeConfigs, DescribeConfigs on Topic: resource 29
DescribeConfigs, DescribeConfigs on Group: resource 30
DescribeConfigs, DescribeConfigs on Cluster: resource 31
AlterConfigs, AlterConfigs on Topic: resource 29
AlterConfigs, AlterConfigs on Group: resource 30
AlterConfigs, AlterConfigs on Cluster: resource 31
AlterConfigs, Alter on Cluster: resource 31
AlterReplicaLogDirs, Alter on Cluster: t 31
DescribeLogDirs, Describe on Cluster: request 31
CreatePartitions, Alter on Topic: topic 29
CreateDelegationToken, CreateTokens on User: request 65
DescribeDelegationToken, Describe on DelegationToken: request 0
DeleteGroups, Delete on Group: group 30
ElectLeaders, Alter on Cluster: request 31, partition 31
IncrementalAlterConfigs, AlterConfigs on Topic: resource 29
IncrementalAlterConfigs, AlterConfigs on Group: resource 30
IncrementalAlterConfigs, AlterConfigs on Cluster: resource 31
IncrementalAlterConfigs, Alter on Cluster: resource 31
AlterPartitionReassignments, Alter on Cluster: request 31
ListPartitionReassignments, Describe on Cluster: request 31
OffsetDelete, Delete on Group: request 30
OffsetDelete, Read on Topic: request 0, partition 29
DescribeClientQuotas, DescribeConfigs on Cluster: request 31
AlterClientQuotas, AlterConfigs on Cluster: entity 31
DescribeUserScramCredentials, Describe on Cluster: request 31
AlterUserScramCredentials, Alter on Cluster: user 31
DescribeQuorum, Describe on Cluster: request 31
UpdateFeatures, Alter on Cluster: request 31
DescribeProducers, Read on Topic: partition 29
UnregisterBroker, Alter on Cluster: request 31
DescribeTransactions, Describe on TransactionalId: id 53
DescribeTransactions, Describe on Topic: id 0
ListTransactions, Describe on TransactionalId: nothing
ConsumerGroupHeartbeat, Read on Group: request 30
ConsumerGroupHeartbeat, Describe on Topic: request 29
ConsumerGroupDescribe, Describe on Group: group 30
ConsumerGroupDescribe, Describe on Topic: group 29
ListConfigResources, DescribeConfigs on Cluster: request 31
DescribeTopicPartitions, Describe on Topic: topic 29
ShareGroupHeartbeat, Read on Group: request 30
ShareGroupHeartbeat, Describe on Topic: request 29
ShareGroupDescribe, Describe on Group: group 30
ShareGroupDescribe, Describe on Topic: group 29
ShareFetch, Read on Group: code 30
ShareFetch, Read on Topic: code 0, code 29
ShareAcknowledge, Read on Group: code 30
ShareAcknowledge, Read on Topic: code 0, code 29
AddRaftVoter, Alter on Cluster: request 31
RemoveRaftVoter, Alter on Cluster: request 31
InitializeShareGroupState, ClusterAction on Cluster: partition 31
ReadShareGroupState, ClusterAction on Cluster: partition 31
WriteShareGroupState, ClusterAction on Cluster: partition 31
DeleteShareGroupState, ClusterAction on Cluster: partition 31
ReadShareGroupStateSummary, ClusterAction on Cluster: partition 31
StreamsGroupHeartbeat, Read on Group: request 30, changelog 3
StreamsGroupHeartbeat, Describe on Topic: request 29, changelog 29
StreamsGroupHeartbeat, Create on Topic: request 0, changelog 3
StreamsGroupDescribe, Describe on Group: group 30
StreamsGroupDescribe, Describe on Topic: group 29
DescribeShareGroupOffsets, Describe on Group: code 30
DescribeShareGroupOffsets, Describe on Topic: code 0, code 29
AlterShareGroupOffsets, Read on Group: code 30
AlterShareGroupOffsets, Read on Topic: code 0, code 29
DeleteShareGroupOffsets, Delete on Group: code 30
DeleteShareGroupOffsets, Read on Topic: code 0, code 29
StreamsGroupTopologyDescriptionUpdate, Read on Group: request 30
UnregisterController, Alter on Cluster: request 31
DescribeMirrorLinks, Describe on Cluster: request 31
DescribeScramKeys, Alter on Cluster: request 31
CopyScramUsers, Alter on Cluster: user 31
DescribeLogLines, DescribeConfigs on Cluster: request 31
AlterSqlJob, Read on Topic: request 29
AlterSqlJob, Write on Topic: request 29
AlterSqlJob, Alter on Cluster: request 31
DescribeSqlJobs, Describe on Cluster: columns 0
DescribeSqlJobs, Describe on Topic: nothing
FindSqlKeys, Read on Topic: request 29
DescribeHealth, Describe on Cluster: request 31
DescribeDeletedTopics, Alter on Cluster: request 31
RestoreTopic, Alter on Cluster: request 31
ExportConfigs, DescribeConfigs on Cluster: request 31
ExportConfigs, Alter on Cluster: request 31
RestoreMetadata, Alter on Cluster: request 31
DescribeSharePartitions, Describe on Group: code 30
DescribeSharePartitions, Describe on Topic: code 0
PauseCommits, DescribeConfigs on Cluster: request 31
";

#[test]
fn a_client_without_a_right_gets_kafkas_error() {
    let mut refusals = String::new();
    for row in TABLE {
        let name = row.key.name();
        let case = CASES.iter().chain(queues::CASES).find(|(key, _)| *key == row.key);
        let (_, case) = case.unwrap_or_else(|| panic!("{name} has no case here"));
        for need in row.needs {
            let allowed = codes_text(*case, *need, &[]);
            let both: Vec<Right> = once(need.right).chain(need.or).collect();
            let refused = codes_text(*case, *need, &both);
            assert_ne!(refused, allowed, "{name} does not need {need}");
            if need.or.is_some() {
                both.iter()
                    .for_each(|one| assert_eq!(codes_text(*case, *need, &[*one]), allowed, "{name}, {need}"));
            }
            writeln!(refusals, "{name}, {}: {refused}", need.right).unwrap();
        }
    }
    assert_eq!(refusals, REFUSALS, "{refusals}");
}

#[test]
fn requests_that_need_no_right_are_answered() {
    let all = |resource: ResourceType| resource.operations().iter().map(move |op| Right(*op, resource));
    let all = [ResourceType::Topic, ResourceType::Group, ResourceType::Cluster].into_iter().flat_map(all);
    let all: Vec<Right> = all.collect();
    for row in TABLE.iter().filter(|row| row.needs.is_empty()) {
        let (_, case) = CASES.iter().chain(queues::CASES).find(|(key, _)| *key == row.key).unwrap();
        let need = Need::new(Operation::Describe, ResourceType::Cluster);
        // There is no login on a listener in plaintext.
        let is_login = matches!(row.key, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate);
        let expected = if is_login { "request 34" } else { "request 0" };
        assert_eq!(codes_text(*case, need, &all), expected, "{}", row.key.name());
    }
}

#[test]
fn unknown_and_forbidden_topics_have_the_same_error() {
    let need = Need::new(Operation::Describe, ResourceType::Topic);
    let mut guarded = Guarded::new(need, &[need.right]);
    let named = |name: &str| MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
    let request = MetadataRequest { topics: Some(vec![named("t"), named("none")]), ..Default::default() };
    let mut topics = guarded.node.latest(&request).topics;
    topics.iter_mut().for_each(|topic| topic.name = None);
    assert_eq!(topics[0].error_code, ErrorCode::TopicAuthorizationFailed.code());
    assert_eq!(topics[0], topics[1]);
}

#[test]
fn responses_say_which_operations_are_allowed() {
    let denied =
        [Right(Operation::Write, ResourceType::Topic), Right(Operation::Describe, ResourceType::Cluster)];
    let mut guarded = Guarded::new(Need::new(Operation::Describe, ResourceType::Topic), &denied);
    let request = MetadataRequest {
        topics: None,
        include_topic_authorized_operations: true,
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    let codes_text = guarded.node.call(8, &request);
    let bits = |operations: &[i32]| operations.iter().map(|operation| 1 << operation).sum::<i32>();
    assert_eq!(codes_text.topics[0].topic_authorized_operations, bits(&[3, 5, 6, 7, 8, 10, 11]));
    assert_eq!(codes_text.cluster_authorized_operations, 0, "without Describe nothing is shown");
}

#[test]
fn the_controller_checks_the_client_behind_an_envelope() {
    let alice = Principal::user("alice");
    let rules = AllBut { user: Some("alice"), ..AllBut::default() };
    rules.deny([
        Right(Operation::Delete, ResourceType::Topic),
        Right(Operation::Delete, ResourceType::Cluster),
    ]);
    let mut node = TestNode::guarded_by(Arc::new(rules));
    let peer = node.connect();
    assert!(is_served(&mut node, peer, &PeerHelloRequest { node_id: 7, ..Default::default() }));
    let client = Caller::new([10, 0, 0, 8].into(), "PLAINTEXT".into());
    let mut delete = |client: &Caller| {
        let topic = DeleteTopicState { name: Some("t".into()), ..Default::default() };
        let request = DeleteTopicsRequest { topics: vec![topic], ..Default::default() };
        let body = request.to_bytes(6).unwrap().bytes;
        let head = RequestHead { api_key: 20, version: 6, correlation_id: 1, client_id: None };
        let sent = node.send_on(peer, 0, &client.envelop(&head, &body).unwrap());
        let mut reader = Reader::new(node.reply::<EnvelopeRequest>(sent).unwrap().response_data.unwrap());
        wire::decode_response_head(&mut reader, ApiKey::DeleteTopics, 6).unwrap();
        DeleteTopicsResponse::decode(&mut reader, 6).unwrap().responses[0].error_code
    };
    let refused = delete(&Caller { principal: alice, ..client.clone() });
    assert_eq!(refused, ErrorCode::TopicAuthorizationFailed.code());
    assert_eq!(delete(&client), 0);
}

#[test]
fn a_command_is_decided_without_its_refused_parts() {
    // The right on the group is there, that on the topic is not.
    let need = Need::new(Operation::AlterConfigs, ResourceType::Topic);
    let mut guarded = Guarded::new(need, &[need.right]);
    let resource = |kind: cluster::config::ResourceKind, name: &str| AlterConfigsResource {
        resource_type: kind as i8,
        resource_name: name.into(),
        ..Default::default()
    };
    use cluster::config::ResourceKind::{Group, Topic};
    let resources =
        vec![resource(Topic, "t"), resource(Group, "g"), resource(Topic, "none"), resource(Topic, "")];
    let request = IncrementalAlterConfigsRequest { resources, ..Default::default() };
    let codes_text = guarded.node.latest(&request).responses;
    let codes_text: Vec<_> =
        codes_text.iter().map(|one| (one.resource_name.as_str(), one.error_code)).collect();
    assert_eq!(codes_text, [("t", 29), ("g", 0), ("none", 29), ("", 42)]);
}

#[test]
fn levels_of_loggers_belong_to_the_cluster() {
    let need = Need::new(Operation::AlterConfigs, ResourceType::Cluster);
    for (denied, code) in
        [(vec![], ErrorCode::None), (vec![need.right], ErrorCode::ClusterAuthorizationFailed)]
    {
        let mut guarded = Guarded::new(need, &denied);
        let resource = AlterConfigsResource {
            resource_type: cluster::config::ResourceKind::BrokerLogger as i8,
            resource_name: guarded.node.id().to_string().into(),
            ..Default::default()
        };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        assert_eq!(guarded.node.latest(&request).responses[0].error_code, code.code());
    }
}

#[test]
fn nodes_need_cluster_action() {
    let need = Need::new(Operation::ClusterAction, ResourceType::Cluster);
    for row in PEER_TABLE {
        let Guarded { mut node, peer, .. } = Guarded::new(need, &[need.right]);
        if row.key == ApiKey::PeerHello {
            let sent = node.send_on(peer, 0, &PeerHelloRequest { node_id: 7, ..Default::default() });
            let hello = node.reply::<PeerHelloRequest>(sent).unwrap();
            assert_eq!(hello.error_code, ErrorCode::ClusterAuthorizationFailed.code());
            continue;
        }
        let head = RequestHead {
            api_key: row.key.code(),
            version: *row.served.end(),
            correlation_id: 1,
            client_id: None,
        };
        node.send_frame(peer, wire::frame::join_request(&head, b"").unwrap());
        let text = format!("API key {} is not served", row.key.code());
        assert!(node.log.iter().any(|line| line.contains(&text)), "{}: {:?}", row.key.name(), node.log);
    }
}

#[test]
fn only_administrators_send_very_many_entries_to_the_controller() {
    use wire::create_topics::{CreatableTopic, CreateTopicsRequest};
    let need = Need::new(Operation::Alter, ResourceType::Cluster);
    for (denied, count, is_closed) in
        [(&[need.right][..], 10_000, false), (&[need.right], 50_000, true), (&[], 50_000, false)]
    {
        let mut node = Guarded::new(need, denied).node;
        let sent = node.send(
            7,
            &CreateTopicsRequest { topics: vec![CreatableTopic::default(); count], ..Default::default() },
        );
        assert_eq!(node.closed.contains(&sent.conn), is_closed, "{count} topics, without {denied:?}");
    }
}
