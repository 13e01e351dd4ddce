//! Passwords of links to other clusters are stored encrypted, and are never shown.

use crate::test_node::TestNode;
use cluster::config::{MIRROR_CLIENT_KEY, ResourceKind};
use wire::ErrorCode;
use wire::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

/// Stores a secret of the link `east`.
fn store(node: &mut TestNode, secret: &str) -> i16 {
    let config = AlterableConfig {
        name: MIRROR_CLIENT_KEY.into(),
        value: Some(secret.into()),
        ..AlterableConfig::default()
    };
    let resource = AlterConfigsResource {
        resource_type: ResourceKind::MirrorLink as i8,
        resource_name: "east".into(),
        configs: vec![config],
        ..AlterConfigsResource::default()
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    node.latest(&request).responses[0].error_code
}

/// What the metadata have.
fn stored(node: &mut TestNode) -> Option<String> {
    let image = node.reactor().view.image.clone();
    image.overrides(ResourceKind::MirrorLink, "east")?.get(MIRROR_CLIENT_KEY).cloned()
}

#[test]
fn a_secret_is_stored_encrypted_and_never_shown() {
    let mut node = TestNode::new();
    assert_eq!(store(&mut node, "sasl.password=abc"), ErrorCode::InvalidConfig.code(), "there is no key");
    assert_eq!(stored(&mut node), None);

    node.keys.choose(1);
    assert_eq!(store(&mut node, &"x".repeat(20_000)), ErrorCode::InvalidConfig.code(), "too long");
    assert_eq!(store(&mut node, "sasl.password=abc"), 0);
    assert_eq!(stored(&mut node).unwrap(), "1|link east: client.config|cba=drowssap.lsas");
    let resource = DescribeConfigsResource {
        resource_type: ResourceKind::MirrorLink as i8,
        resource_name: "east".into(),
        configuration_keys: Some(vec![MIRROR_CLIENT_KEY.into()]),
        ..DescribeConfigsResource::default()
    };
    let request =
        DescribeConfigsRequest { resources: vec![resource], include_synonyms: true, ..Default::default() };
    let described = node.latest(&request).results.remove(0).configs.remove(0);
    assert_eq!((described.value, described.is_sensitive), (None, true));
    assert!(described.synonyms.iter().all(|synonym| synonym.value.is_none()));
}

#[test]
fn secrets_are_encrypted_anew_with_a_new_key() {
    let mut node = TestNode::new();
    node.keys.choose(1);
    assert_eq!(store(&mut node, "a=b"), 0);
    node.keys.choose(2);
    node.advance(11);
    assert_eq!(stored(&mut node).unwrap(), "2|link east: client.config|b=a");
}
