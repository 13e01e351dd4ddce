//! Lets a partition whose directory is lost begin empty, so that the rest of its topic need not be deleted.

use super::{Repair, Step, StoppedNode, dependents};
use admin::health::some_of;
use broker::health::Finding;
use cluster::Image;
use seglog::PartitionName;
use seglog::dir::PartitionKey;
use seglog::stopped::Verified;
use server::ServerError;

/// The end of a partition's uploaded records, which no loss of files affects.
pub(super) fn tier_end(image: &Image, key: PartitionKey) -> Option<i64> {
    let point = image.tiers.point(image.tiers.active(key.topic)?.id, key.partition)?;
    point.has_records().then_some(point.end.0)
}

/// What becomes of the last replica without its files. `remedy` is for one that has no tier.
pub(super) fn loss_of_files(image: &Image, name: &str, key: PartitionKey, remedy: &str) -> String {
    match tier_end(image, key) {
        Some(end) => format!(
            "{name} keeps its uploaded records, and loses any from offset {end} on: reset the consumer groups that are beyond that"
        ),
        None => format!("{name} loses all records, and begins again at offset 0: {remedy}"),
    }
}

impl StoppedNode {
    /// Gives up a partition that cannot be examined, if it has no directory and the operator has named it.
    pub(super) fn give_up_missing(
        &mut self,
        (name, cause): &(String, String),
        image: &Image,
        how: Repair<'_>,
        mut tell: impl FnMut(Step),
    ) -> Result<(), ServerError> {
        let is_lost = how.last_replicas.contains(name) && !self.partitions()?.contains(name);
        let key = PartitionName::parse(name).filter(|_| is_lost).and_then(|name| {
            Some(PartitionKey { topic: image.topic(name.topic())?.id, partition: name.partition() })
        });
        let Some(key) = key else {
            tell(Step::Leaves(format!("{name} is not repaired: {cause}")));
            return Ok(());
        };
        let remedy = "fill it with `ottla backup restore --partition`, or reset its consumer groups";
        tell(Step::Repairs(loss_of_files(image, name, key, remedy)));
        dependents::warning(image, name).into_iter().for_each(|text| tell(Step::Warning(text)));
        if how.is_dry_run {
            return Ok(());
        }
        self.record_lost_positions(name)?;
        for at in 0..=self.more.len() {
            self.nth_mut(at).forget(key).map_err(|error| self.failure(error))?;
        }
        Ok(())
    }

    /// Names the partitions whose topic is lost from both the metadata and their own directory, so that a repair cannot adopt them.
    pub(super) fn report_forgotten(
        &self,
        logs: &[Verified],
        image: &Image,
        how: Repair<'_>,
        mut tell: impl FnMut(Step),
    ) -> Result<(), ServerError> {
        let forgotten =
            logs.iter().filter(|log| log.topic.is_none() && image.topic(log.name.topic()).is_none());
        let names = Vec::from_iter(forgotten.map(|log| log.name.to_string()));
        for name in &names {
            tell(Step::Warning(format!(
                "{name} is lost: neither the metadata nor its directory have its topic id"
            )));
            dependents::warning(image, name).into_iter().for_each(|text| tell(Step::Warning(text)));
        }
        if names.is_empty() || how.is_dry_run {
            return Ok(());
        }
        let finding = Finding::warning(
            format!("A repair could not recover {}", some_of(&names)),
            "Restore their topics from a backup",
        );
        server::record_past_loss(self.path.clone(), "forgotten", finding).map_err(ServerError)
    }
}
