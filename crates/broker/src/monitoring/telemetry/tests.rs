use super::samples::{Samples, Unusable};
use crate::test_node::TestNode;
use base::{Span, Uuid};
use codec::{Codec, compress};
use wire::ErrorCode;
use wire::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use wire::push_telemetry::PushTelemetryRequest;

/// A field with text or a message.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut bytes = vec![number << 3 | 2];
    let mut length = content.len();
    while length > 0x7f {
        bytes.push(length.to_le_bytes()[0] | 0x80);
        length >>= 7;
    }
    bytes.push(length.to_le_bytes()[0]);
    [&bytes, content].concat()
}

fn attribute(name: &str, value: &str) -> Vec<u8> {
    [field(1, name.as_bytes()), field(2, &field(1, value.as_bytes()))].concat()
}

/// A message with one metric, which has one value.
fn message(name: &str, value: f64, resource: &[u8]) -> Vec<u8> {
    let point = [&[4 << 3 | 1][..], &value.to_le_bytes(), &field(7, &attribute("node-id", "1"))].concat();
    let metric = [field(1, name.as_bytes()), field(5, &field(1, &point))].concat();
    field(1, &[field(1, &field(1, resource)), field(2, &field(2, &metric))].concat())
}

fn subscribe(node: &mut TestNode, instance: Uuid) -> GetTelemetrySubscriptionsResponse {
    let request = GetTelemetrySubscriptionsRequest { client_instance_id: instance, ..Default::default() };
    node.call(0, &request)
}

fn set(node: &mut TestNode, configs: &[(&str, &str)]) {
    let config = |(name, value): &(&str, &str)| AlterableConfig {
        name: (*name).into(),
        value: Some((*value).into()),
        ..Default::default()
    };
    let configs = configs.iter().map(config).collect();
    let resource = AlterConfigsResource {
        resource_type: 16,
        resource_name: "all".into(),
        configs,
        ..Default::default()
    };
    let response =
        node.call(1, &IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() });
    assert_eq!(response.responses[0].error_code, 0);
}

#[test]
fn a_client_pushes_what_it_is_asked_for_until_it_ends() {
    let mut node = TestNode::new();
    let asked = subscribe(&mut node, Uuid::ZERO);
    let instance = asked.client_instance_id;
    assert!(!instance.is_zero());
    assert_eq!((asked.requested_metrics.len(), asked.push_interval_ms), (0, 300_000));
    let throttled = ErrorCode::ThrottlingQuotaExceeded.code();
    assert_eq!(subscribe(&mut node, instance).error_code, throttled, "nothing has changed");

    set(&mut node, &[("metrics", "org.apache.kafka.producer."), ("interval.ms", "1000")]);
    let asked = subscribe(&mut node, instance);
    assert_eq!((&*asked.requested_metrics[0], asked.push_interval_ms), ("org.apache.kafka.producer.", 1000));

    let metrics = message("org.apache.kafka.producer.rate", 2.5, &attribute("client_id", "another"));
    let push = PushTelemetryRequest {
        client_instance_id: instance,
        subscription_id: asked.subscription_id,
        compression_type: 4,
        metrics: compress(Codec::Zstd, None, &metrics).unwrap().into(),
        ..Default::default()
    };
    node.pass(Span::from_millis(500));
    assert_eq!(node.call(0, &push).error_code, 0, "the first push may be early");
    assert_eq!(node.call(0, &push).error_code, throttled);
    let pushed = node.shared().telemetry.pushed(node.now.mono);
    let (series, value) = pushed[0].samples.iter().next().unwrap();
    assert_eq!((&*series.name, value, pushed[0].instance), ("org_apache_kafka_producer_rate", 2.5, instance));
    assert_eq!(series.labels, [("node_id".to_owned(), "1".to_owned())].into(), "client_id is the node's");

    let last = PushTelemetryRequest { terminating: true, ..push.clone() };
    assert_eq!(node.call(0, &last).error_code, 0, "the last push may be early");
    node.pass(Span::from_secs(2));
    assert_eq!(node.call(0, &push).error_code, ErrorCode::InvalidRequest.code());
    node.pass(Span::from_secs(61));
    assert!(node.shared().telemetry.pushed(node.now.mono).is_empty(), "the client is silent");
}

#[test]
fn pushes_that_cannot_be_used_are_refused() {
    let mut node = TestNode::new();
    set(&mut node, &[("metrics", "*"), ("interval.ms", "100")]);
    let asked = subscribe(&mut node, Uuid::ZERO);
    let good = PushTelemetryRequest {
        client_instance_id: asked.client_instance_id,
        subscription_id: asked.subscription_id,
        ..Default::default()
    };
    let zeros = compress(Codec::Gzip, None, &[0; 2 << 20]).unwrap();
    for (push, code) in [
        (PushTelemetryRequest { client_instance_id: Uuid::ZERO, ..good.clone() }, ErrorCode::InvalidRequest),
        (PushTelemetryRequest { subscription_id: 1, ..good.clone() }, ErrorCode::UnknownSubscriptionId),
        (PushTelemetryRequest { compression_type: 9, ..good.clone() }, ErrorCode::UnsupportedCompressionType),
        (
            PushTelemetryRequest { metrics: vec![0; (1 << 20) + 1].into(), ..good.clone() },
            ErrorCode::TelemetryTooLarge,
        ),
        (
            PushTelemetryRequest { compression_type: 1, metrics: zeros.into(), ..good.clone() },
            ErrorCode::TelemetryTooLarge,
        ),
        (
            PushTelemetryRequest { metrics: b"no message"[..].into(), ..good.clone() },
            ErrorCode::InvalidRecord,
        ),
        (good.clone(), ErrorCode::None),
    ] {
        node.pass(Span::from_millis(100));
        assert_eq!(node.call(0, &push).error_code, code.code(), "{code:?}");
    }
    // A client whose subscription is unknown asks again at once.
    node.pass(Span::from_millis(100));
    node.call(0, &PushTelemetryRequest { subscription_id: 1, ..good });
    assert_eq!(subscribe(&mut node, asked.client_instance_id).error_code, 0);
}

#[test]
fn labels_that_are_repeated_for_each_value_do_not_take_all_memory() {
    let resource = field(1, &attribute("long", &"x".repeat(190)));
    let point = [&[4 << 3 | 1][..], &1f64.to_le_bytes()].concat();
    let points = field(1, &point).repeat(50_000);
    let metric = [field(1, b"many"), field(5, &points)].concat();
    let whole = field(1, &[field(1, &resource), field(2, &field(2, &metric))].concat());
    assert!(whole.len() < 1 << 20);
    assert_eq!(Samples::read(Codec::None, &whole, 1 << 20).err(), Some(Unusable::TooLarge));
}

#[test]
fn a_metric_cannot_pass_for_one_of_the_node() {
    let samples = Samples::read(Codec::None, &message("ottla.connections", 1.0, b""), 1 << 20).unwrap();
    assert_eq!(samples.iter().next().unwrap().0.name, "client_ottla_connections");
}

#[test]
fn the_telemetry_apis_are_advertised_only_with_a_subscription() {
    let advertised = |node: &mut TestNode| {
        let response = node.call(0, &wire::api_versions::ApiVersionsRequest::default());
        [wire::ApiKey::GetTelemetrySubscriptions, wire::ApiKey::PushTelemetry]
            .map(|key| response.api_keys.iter().any(|api| api.api_key == key as i16))
    };
    let mut node = TestNode::new();
    assert_eq!(advertised(&mut node), [false; 2]);
    set(&mut node, &[("metrics", "*")]);
    assert_eq!(advertised(&mut node), [true; 2]);
}
