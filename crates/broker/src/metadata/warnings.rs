//! Warns the operator of dynamic settings without effect, of brokers that disagree, and of unclean elections.

use super::Metadata;
use crate::monitoring::health::{Check, Finding};
use crate::owner::effects::{Effects, Level};
use base::BrokerId;
use cluster::config::{ResourceKind, why_ineffective};
use cluster::{Delta, Image, Record, Resource};
use std::collections::BTreeMap;

const SAME_VALUE: &str =
    "Give all brokers the same value; docs/reference/config.md says which one holds until then";

impl Metadata {
    /// Reports the settings with which this node begins to serve.
    pub(super) fn warn_of_all_settings(&self, fx: &mut Effects) {
        let empty = Image::new(self.committed.cluster_id);
        self.warn_of_ineffective(&empty, self.committed.configs().map(|(resource, _)| resource), fx);
        self.warn_of_disagreement(&empty, self.committed.brokers().map(|broker| broker.id), fx);
        self.note_disagreement();
        for finding in self.of_ignored_quorum().into_iter().chain(self.view.exposure(&self.shared)) {
            fx.log(Level::Warn, finding.to_string());
        }
    }

    /// Reports what has changed since the last view.
    pub(super) fn warn_of_changed_settings(&self, delta: &Delta, fx: &mut Effects) {
        if !self.is_serving() {
            return;
        }
        let before = &self.view.image;
        self.warn_of_ineffective(before, delta.configs.iter(), fx);
        let has_broker_configs = delta.configs.iter().any(|resource| resource.kind == ResourceKind::Broker);
        if has_broker_configs || !delta.brokers.is_empty() {
            self.note_disagreement();
        }
        if has_broker_configs {
            self.warn_of_disagreement(before, self.committed.brokers().map(|broker| broker.id), fx);
        } else {
            let settings = |image: &Image, id| image.broker(id).and_then(|broker| broker.settings.clone());
            let has_changed = |id: &BrokerId| settings(before, *id) != settings(&self.committed, *id);
            self.warn_of_disagreement(before, delta.brokers.iter().copied().filter(has_changed), fx);
        }
    }

    /// Logs one line per key, however many resources have it.
    fn warn_of_ineffective<'a>(
        &self,
        before: &Image,
        resources: impl Iterator<Item = &'a Resource>,
        fx: &mut Effects,
    ) {
        let mut found: BTreeMap<String, (&Resource, usize)> = BTreeMap::new();
        for resource in resources {
            let Some(set) = self.committed.overrides(resource.kind, &resource.name) else { continue };
            let old = before.overrides(resource.kind, &resource.name);
            let changed = set.iter().filter(|(key, value)| old.and_then(|old| old.get(*key)) != Some(value));
            for warning in changed.filter_map(|(key, value)| why_ineffective(resource.kind, key, value)) {
                found.entry(warning).and_modify(|(_, more)| *more += 1).or_insert((resource, 0));
            }
        }
        for (warning, (Resource { kind, name }, more)) in found {
            let name = if name.is_empty() { "defaults" } else { name };
            let more = if more == 0 { String::new() } else { format!(" and {more} more") };
            fx.log(Level::Warn, format!("{kind:?} {name}{more}: {warning}"));
        }
    }

    /// Publishes the differences from the first later broker that has any, so that a pair is reported once.
    fn note_disagreement(&self) {
        let (own, fixed) = (self.node.config.node_id, &self.node.fixed);
        let others = self.committed.brokers().filter(|other| other.id > own && self.node.config.roles.broker);
        let mut found = others.map(|other| self.committed.disagreements(own, fixed, other.id));
        let first = found.find(|sentences| !sentences.is_empty()).unwrap_or_default();
        self.shared
            .health
            .set(Check::Settings, first.into_iter().map(|what| Finding::warning(what, SAME_VALUE)));
    }

    /// Logs the new differences from the first broker that has any.
    fn warn_of_disagreement(&self, before: &Image, others: impl Iterator<Item = BrokerId>, fx: &mut Effects) {
        let (own, fixed) = (self.node.config.node_id, &self.node.fixed);
        for other in others.filter(|other| *other != own && self.node.config.roles.broker) {
            let mut found = self.committed.disagreements(own, fixed, other);
            found.retain(|sentence| !before.disagreements(own, fixed, other).contains(sentence));
            if !found.is_empty() {
                return fx.log(Level::Warn, format!("{}. {SAME_VALUE}", found.join("; ")));
            }
        }
    }

    /// Logs the leaders that a decision takes from outside the in-sync and eligible replicas.
    pub(super) fn warn_of_unclean_elections(&self, records: &[Record], fx: &mut Effects) {
        // One decision can add a replica to the ISR, and then make it the leader in place of a demoted one.
        let mut decided = std::collections::BTreeMap::new();
        let unclean = |record: &Record| {
            let Record::Partition { topic, index, state } = record else { return None };
            let topic = self.controller.speculative.as_ref()?.topic_by_id(*topic)?;
            let earlier = decided.insert((topic.id, *index), state.clone());
            let (before, leader) = (earlier.as_ref().or_else(|| topic.partition(*index))?, state.leader?);
            // The end of a reassignment makes a replica in sync and the leader at once.
            let is_clean = before.isr.contains(&leader)
                || before.elr.contains(&leader)
                || before.replicas != state.replicas;
            (!is_clean).then(|| format!("Unclean leader election for {}-{index}: broker {leader} was out of sync, so acknowledged records may be lost", topic.name))
        };
        records.iter().filter_map(unclean).for_each(|text| fx.log(Level::Warn, text));
    }
}
