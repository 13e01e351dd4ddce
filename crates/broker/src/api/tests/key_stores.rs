//! The key store of a listener is changed while the broker runs.

use crate::test_node::TestNode;
use cluster::config::{ResourceKind, StoreConfig};
use wire::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

const LOCATION: &str = "listener.name.ssl.ssl.keystore.location";
const PASSWORD: &str = "listener.name.ssl.ssl.keystore.password";

/// Changes settings of a broker. An empty value deletes its key.
fn alter(node: &mut TestNode, broker: &str, settings: &[(&str, &str)]) -> Result<(), String> {
    let config = |(name, value): &(&str, &str)| AlterableConfig {
        name: (*name).into(),
        value: Some((*value).into()),
        config_operation: value.is_empty().into(),
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type: ResourceKind::Broker as i8,
        resource_name: broker.into(),
        configs: settings.iter().map(config).collect(),
        ..Default::default()
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let response = node.latest(&request).responses.remove(0);
    if response.error_code == 0 { Ok(()) } else { Err(response.error_message.unwrap().to_string()) }
}

fn assert_uses(node: &mut TestNode, location: &str, password: Option<&str>) {
    let expected = StoreConfig::File { location: location.into(), password: password.map(Into::into) };
    assert_eq!(node.reactor().view.tls_config("SSL").unwrap().key_store, expected);
}

#[test]
fn a_store_is_changed_and_its_password_stays_secret() {
    let mut node = TestNode::new();
    node.keys.choose(1);
    alter(&mut node, "1", &[(LOCATION, "new.p12"), (PASSWORD, "right")]).unwrap();
    alter(&mut node, "1", &[(LOCATION, "newer.p12")]).unwrap();
    node.keys.choose(2);
    node.advance(11);
    assert_uses(&mut node, "newer.p12", Some("right"));
    let image = node.reactor().view.image.clone();
    assert_eq!(
        image.overrides(ResourceKind::Broker, "1").unwrap()[PASSWORD],
        format!("2|broker 1: {PASSWORD}|thgir")
    );

    let resource = DescribeConfigsResource {
        resource_type: ResourceKind::Broker as i8,
        resource_name: "1".into(),
        configuration_keys: Some(vec![LOCATION.into(), PASSWORD.into()]),
        ..Default::default()
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let shown: Vec<_> =
        node.latest(&request).results.remove(0).configs.into_iter().map(|config| config.value).collect();
    assert_eq!(shown, [Some("newer.p12".into()), None]);

    assert!(alter(&mut node, "1", &[(PASSWORD, "")]).is_err(), "the store needs it");
    alter(&mut node, "1", &[(LOCATION, ""), (PASSWORD, "")]).unwrap();
    assert_uses(&mut node, "node.pem", None);
}

#[test]
fn a_change_that_cannot_work_is_refused() {
    let mut node = TestNode::new();
    let cases = [
        ("1", (LOCATION, "new.p12"), "the password is wrong"),
        ("1", (PASSWORD, "right"), "ottla.secrets.key.file"),
        ("2", (LOCATION, "new.pem"), "Unexpected broker id"),
        ("", (LOCATION, "new.pem"), "per-broker"),
        ("1", ("listener.name.login.ssl.keystore.location", "new.pem"), "no listener LOGIN with TLS"),
        ("1", ("ssl.keystore.location", "new.pem"), "listener prefix"),
        ("1", ("listener.name.ssl.ssl.client.auth", "none"), "restart"),
        ("1", ("sasl.jaas.config", "Plain required user_eve=secret;"), "restart"),
    ];
    for (broker, setting, expected) in cases {
        let refusal = alter(&mut node, broker, &[setting]).unwrap_err();
        assert!(refusal.contains(expected), "{setting:?}: {refusal}");
        assert_uses(&mut node, "node.pem", None);
    }
}
