//! New topics, placement, quotas and the settings of a node as a whole.

use super::requests::{batch, create_request, produce_request};
use super::{Case, Site, Trial, case, check};
use base::BrokerId;
use cluster::config::ResourceKind;
use wire::ErrorCode;
use wire::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};
use wire::get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest;
use wire::record::BatchMeta;

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("auto.create.topics.enable", "False", |t| auto_created(t).is_none()),
    case("num.partitions", "4", |t| auto_created(t) == Some((4, 2))),
    case("default.replication.factor", "1", |t| auto_created(t) == Some((1, 1))),
    case("delete.topic.enable", "FALSE", |t| t.node().delete("t") == ErrorCode::TopicDeletionDisabled as i16),
    case("ottla.balancer.enable", "false", new_broker_stays_empty),
    case("broker.rack", "east", |t| t.node().look_up("t").brokers[0].rack.as_deref() == Some("east")),
    case("quota.window.num quota.window.size.seconds", "100", burst_of_bytes_passes),
    case("controller.quota.window.num controller.quota.window.size.seconds", "100", burst_of_topics_passes),
    case("telemetry.max.bytes", "500", telemetry_is_limited),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

#[test]
fn a_broker_that_is_marked_for_removal_is_unregistered_once_it_stops() {
    let mut site = Site::start(&["", "", ""]);
    site.set(ResourceKind::Broker, "2", "ottla.unregister.when.stopped=true");
    site.take_down(2);
    site.take_down(3);
    site.run(20_000);
    assert_eq!([2, 3].map(|id| site.image().broker(BrokerId(id)).is_some()), [false, true]);
}

fn auto_created(trial: &Trial) -> Option<(usize, usize)> {
    let mut site = trial.cluster(2, "", &[1], "");
    site.look_up("new");
    site.shape("new")
}

fn new_broker_stays_empty(trial: &Trial) -> bool {
    let mut site = trial.with_file("num.partitions=6 default.replication.factor=1");
    site.look_up("wide");
    site.join("");
    site.run(5_000);
    site.node(2).unwrap().view().replicas.is_empty()
}

fn with_quota(trial: &Trial, key: &str, value: f64) -> Site {
    let mut site = trial.node();
    let entity =
        vec![EntityData { entity_type: "client-id".into(), entity_name: None, ..Default::default() }];
    let entries = vec![RequestEntryData {
        entity,
        ops: vec![OpData { key: key.into(), value, ..Default::default() }],
        ..Default::default()
    }];
    assert_eq!(
        site.ask(1, &AlterClientQuotasRequest { entries, ..Default::default() }).entries[0].error_code,
        0
    );
    site
}

fn burst_of_bytes_passes(trial: &Trial) -> bool {
    let mut site = with_quota(trial, "producer_byte_rate", 1_000.0);
    let request = produce_request(batch(BatchMeta::default(), site.now(), &[0; 30_000], None).finish());
    site.ask(9, &request).throttle_time_ms == 0
}

fn burst_of_topics_passes(trial: &Trial) -> bool {
    let mut site = with_quota(trial, "controller_mutation_rate", 1.0);
    (0..20).all(|n| site.ask(7, &create_request(&format!("t{n}"), &[1], "")).throttle_time_ms == 0)
}

fn telemetry_is_limited(trial: &Trial) -> bool {
    let mut site = trial.node();
    site.set(ResourceKind::ClientMetrics, "all", "metrics=*");
    site.ask(0, &GetTelemetrySubscriptionsRequest::default()).telemetry_max_bytes == 500
}
