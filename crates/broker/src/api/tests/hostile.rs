//! Requests that are made to harm a node: with the longest strings, or with very many entries.

use crate::test_node::TestNode;
use cluster::config::ResourceKind;
use wire::ErrorCode;
use wire::create_delegation_token::{CreatableRenewers, CreateDelegationTokenRequest};
use wire::delete_topics::DeleteTopicsRequest;
use wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use wire::limits::STRING_BYTES_MAX;
use wire::metadata::{MetadataRequest, MetadataRequestTopic};

#[test]
fn a_token_with_an_odd_principal_is_refused() {
    let mut node = TestNode::new();
    let conn = node.log_in("alice");
    let mut create = |request| {
        let sent = node.send_on(conn, 3, &request);
        ErrorCode::from_code(node.reply::<CreateDelegationTokenRequest>(sent).unwrap().error_code)
    };
    let principal_name = "x".repeat(STRING_BYTES_MAX).into();
    let renewers =
        vec![CreatableRenewers { principal_type: "User".into(), principal_name, ..Default::default() }];
    assert_eq!(
        create(CreateDelegationTokenRequest { renewers, ..Default::default() }),
        ErrorCode::InvalidRequest
    );
    let (owner_principal_type, owner_principal_name) = (Some("X".into()), Some("admin".into()));
    let request =
        CreateDelegationTokenRequest { owner_principal_type, owner_principal_name, ..Default::default() };
    assert_eq!(create(request), ErrorCode::InvalidPrincipalType);
}

#[test]
fn a_list_does_not_grow_beyond_the_longest_string() {
    let mut node = TestNode::new();
    for (broker, expected) in [(1, ErrorCode::None), (2, ErrorCode::InvalidConfig)] {
        let items: Vec<_> = (0..3_000).map(|partition| format!("{partition}:{broker}")).collect();
        let append = AlterableConfig {
            name: "leader.replication.throttled.replicas".into(),
            config_operation: 2,
            value: Some(items.join(",").into()),
            ..Default::default()
        };
        let topic = AlterConfigsResource {
            resource_type: ResourceKind::Topic as i8,
            resource_name: "t".into(),
            configs: vec![append],
            ..Default::default()
        };
        let request = IncrementalAlterConfigsRequest { resources: vec![topic], ..Default::default() };
        assert_eq!(node.latest(&request).responses[0].error_code, expected.code());
    }
}

#[test]
fn a_repeated_topic_is_described_once() {
    let topic = MetadataRequestTopic { name: Some("t".into()), ..Default::default() };
    let request = MetadataRequest { topics: Some(vec![topic; 100]), ..Default::default() };
    assert_eq!(TestNode::new().latest(&request).topics.len(), 1);
}

#[test]
fn a_malformed_forwarded_request_leaves_the_link_open() {
    let mut node = TestNode::new();
    let link = node.connect();
    let hello =
        node.send_on(link, 0, &wire::peer_hello::PeerHelloRequest { node_id: 7, ..Default::default() });
    node.reply::<wire::peer_hello::PeerHelloRequest>(hello).unwrap();
    let api_key = <DeleteTopicsRequest as wire::Request>::KEY.code();
    let head = wire::RequestHead { api_key, version: 1, correlation_id: 1, client_id: None };
    let envelope = crate::Caller::new([10, 0, 0, 9].into(), "A".into()).envelop(&head, b"x").unwrap();
    let sent = node.send_on(link, 0, &envelope);
    assert_eq!(
        node.reply::<wire::envelope::EnvelopeRequest>(sent).unwrap().error_code,
        ErrorCode::InvalidRequest.code()
    );
    assert!(node.closed.is_empty());
}

#[test]
fn a_repeated_group_is_described_twice_at_most() {
    let request =
        wire::describe_groups::DescribeGroupsRequest { groups: vec!["g".into(); 100], ..Default::default() };
    assert_eq!(TestNode::new().latest(&request).groups.len(), 2);
}

#[test]
fn a_huge_request_does_not_reach_the_controller() {
    let mut node = TestNode::new();
    let topic_names = vec!["x".repeat(STRING_BYTES_MAX).into(); 200];
    let sent = node.send(1, &DeleteTopicsRequest { topic_names, ..Default::default() });
    assert_eq!(node.closed, [sent.conn]);
}
