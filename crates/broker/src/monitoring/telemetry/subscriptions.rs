//! What the settings of client metrics ask of a client.

use crate::security::caller::Caller;
use base::{Span, Uuid};
use cluster::Image;
use cluster::config::{ClientAttribute, ClientMetrics, Overrides, ResourceKind};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wire::record::crc32c;

/// Stands for all metrics.
const ALL: &str = "*";
/// Names a client library that does not name itself.
const UNKNOWN: &str = "unknown";

/// What a client is to push, and how often.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Subscription {
    /// Changes with the rest, so that a client that pushes by an old subscription is noticed.
    pub(crate) id: i32,
    pub(crate) metrics: Vec<String>,
    pub(crate) interval: Span,
}

/// The settings of client metrics, parsed.
#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    /// What they were parsed from.
    sets: Vec<Arc<Overrides>>,
    parsed: Vec<ClientMetrics>,
}

impl Subscriptions {
    /// What a client is to push: all that any of the matching settings ask for, at the shortest of their intervals.
    pub(super) fn of(
        &mut self,
        image: &Image,
        instance: Uuid,
        attributes: &BTreeMap<ClientAttribute, String>,
    ) -> Subscription {
        self.refresh(image);
        let matching: Vec<_> = self.parsed.iter().filter(|one| one.has_client(attributes)).collect();
        let metrics: BTreeSet<&String> = matching.iter().flat_map(|one| &one.metrics).collect();
        let has_all = metrics.iter().any(|name| *name == ALL);
        let metrics = if has_all { vec![ALL.to_owned()] } else { metrics.into_iter().cloned().collect() };
        let interval = matching
            .iter()
            .map(|one| one.interval)
            .fold(ClientMetrics::INTERVAL, |one, other| one.min(other));
        let text = format!("{instance} {} {}", interval.as_millis(), metrics.join(","));
        Subscription { id: crc32c(text.as_bytes()).cast_signed(), metrics, interval }
    }

    fn refresh(&mut self, image: &Image) {
        let sets = || image.configs_of(ResourceKind::ClientMetrics).map(|(_, set)| set);
        if !sets().map(Arc::as_ptr).eq(self.sets.iter().map(Arc::as_ptr)) {
            self.sets = sets().cloned().collect();
            // They were checked when they were set.
            self.parsed = self.sets.iter().filter_map(|set| ClientMetrics::resolve(set).ok()).collect();
        }
    }
}

/// By what a client can be chosen.
pub(super) fn attributes(caller: &Caller, instance: Uuid) -> BTreeMap<ClientAttribute, String> {
    let software = caller.software.as_ref();
    let mut attributes = BTreeMap::from([
        (ClientAttribute::InstanceId, instance.to_string()),
        (ClientAttribute::SoftwareName, software.map_or(UNKNOWN, |software| &software.name).to_owned()),
        (ClientAttribute::SoftwareVersion, software.map_or(UNKNOWN, |software| &software.version).to_owned()),
        (ClientAttribute::SourceAddress, caller.host.to_string()),
        (ClientAttribute::SourcePort, caller.port.to_string()),
    ]);
    if let Some(id) = &caller.client_id {
        attributes.insert(ClientAttribute::ClientId, id.to_string());
    }
    attributes
}
