//! What has to hold for tiered topics after the last fault.

use super::oracle::image_of;
use super::{Span, World};
use base::{EndOffset, PartitionIndex, TopicId};
use broker::tier::tier_folder;
use cluster::config::Durability;
use cluster::tier::Phase;
use replica::{Isolation, Replica};
use std::collections::BTreeMap;
use std::sync::Arc;

impl World {
    /// The tiered replicas that can upload all of their stable records.
    fn uploadable_replicas(&self) -> impl Iterator<Item = Arc<Replica>> {
        let views = self.nodes.iter().filter_map(|node| Some(node.booted()?.view()));
        views.flat_map(|view| Vec::from_iter(view.replicas.values().cloned())).filter(|replica| {
            let partition = (self.history.incarnations.latest(&replica.name), replica.index.0);
            replica.tier_metrics().is_some()
                && replica.config().durability == Durability::Flushed
                && !self.history.is_damaged(&partition)
        })
    }

    /// Runs until `obstacle` finds none, and fails with the last one.
    fn run_until_none(
        &mut self,
        limit: Span,
        obstacle: impl Fn(&Self) -> Option<String>,
    ) -> Result<(), String> {
        let until = self.now + limit;
        while let Some(reason) = obstacle(self) {
            if self.now > until {
                return Err(reason);
            }
            let next_look = self.now + Span::from_millis(100);
            while self.now < next_look {
                self.step()?;
            }
        }
        Ok(())
    }

    /// An object that a purge has neither deleted nor reported.
    fn unpurged_object(&self) -> Option<String> {
        let image = self.nodes.iter().find_map(image_of)?;
        let findings =
            self.nodes.iter().flat_map(|node| node.booted()).flat_map(|it| it.shared.health.findings());
        let reports = Vec::from_iter(findings.map(|(_, finding)| finding.what));
        let purging = image.tiers.iter().filter(|tier| tier.phase == Phase::Purging);
        let mut folders = purging.map(|tier| tier_folder(tier.id));
        let path = folders.find_map(|folder| {
            let is_spared = reports.iter().any(|it| it.contains(&folder) || it.ends_with("and others"));
            self.store.objects.0.keys().find(|path| !is_spared && path.contains(&folder))
        })?;
        Some(format!("the purge has left {path}"))
    }

    /// Uploads reach the present last stable offsets, and purges finish.
    pub(super) fn check_tiers(&mut self) -> Result<(), String> {
        let stable = |replica: Arc<Replica>| {
            Some((
                (replica.topic, replica.index),
                replica.latest(Isolation::ReadCommitted, false).ok()?.offset,
            ))
        };
        let targets: BTreeMap<(TopicId, PartitionIndex), EndOffset> =
            self.uploadable_replicas().filter_map(stable).collect();
        let lag = |replica: Arc<Replica>| {
            let (end, target) =
                (replica.tier_metrics()?.tier_end, targets.get(&(replica.topic, replica.index))?);
            (end < target.0).then(|| {
                format!("the uploads of {}-{} stay at offset {end} of {target}", replica.name, replica.index)
            })
        };
        self.run_until_none(Span::from_secs(60), |world| world.uploadable_replicas().find_map(lag))?;
        // An upload that lands late waits for the next listing.
        self.run_until_none(Span::from_secs(180), Self::unpurged_object)
    }
}
