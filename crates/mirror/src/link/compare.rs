//! Finds out up to where both clusters have the same records of a topic, so that only the rest has to be copied.
//!
//! Two clusters have the same batch at the same offset only if all batches before it were the same, too: a log only grows.
//! So the search begins at the ends of the logs, where they differ if at all, and does not read the rest. Where retention
//! or compaction has removed the common batches, the offsets that the promotion has recorded take their place.

use super::context::{Link, SourceTopics};
use super::promotion;
use crate::node::Node;
use crate::source;
use base::{EndOffset, PartitionIndex, TopicId, planted};
use broker::{AWAITS_STORE, View};
use client::TopicPartition;
use cluster::Topic;
use cluster::config::{
    Cleanup, MIRROR_COMPARING, MIRROR_LINK_KEY, MIRROR_SOURCE_KEY, MIRROR_STATE_KEY, MIRROR_STOPPED,
    Overrides, ResourceKind,
};
use cluster::mirror_link::{Compared, LinkNote};
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use wire::ErrorCode;
use wire::record::BatchHeader;

/// How often topics that have to be compared are looked for.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How often a download from the tier is checked for, and the time between two checks.
const DOWNLOAD_CHECKS_MAX: usize = 400;
const DOWNLOAD_CHECK_EVERY: Duration = Duration::from_millis(25);

/// A partition here that has to be compared.
struct Wanted {
    topic: Arc<Topic>,
    index: i32,
    /// The name of the topic in the other cluster.
    source: String,
    /// The metadata have stopped it, so its tier end no longer advances.
    is_stopped: bool,
}

/// The result for one partition.
#[derive(Clone, Default)]
struct Common {
    end: i64,
    /// The log start offset and the high watermark of the source.
    source: (i64, i64),
    start_here: i64,
}

/// What a failback does with the log here.
#[derive(Debug, PartialEq, Eq)]
enum Plan {
    /// Cuts it at the common end.
    Truncate,
    /// Cuts it at this offset, which its tier allows.
    CutTier(i64),
    /// Empties it, for this reason.
    CopyAgain(&'static str),
}

impl Common {
    /// Why truncating the log here at the common end would not make it equal to the source.
    fn why_copy_again(&self, end_here: i64, is_compacted: bool, follows_start: bool) -> Option<&'static str> {
        let (start, end) = self.source;
        if self.start_here > start {
            return Some("the source has records that were deleted here");
        }
        // Any replica here may have dropped a key's common value for one that is about to be removed, and the source may
        // have dropped a tombstone that never arrived here.
        if is_compacted && end_here.max(end) > self.end && !planted!(F7) {
            return Some("it is compacted");
        }
        (follows_start && start > self.end).then_some("the source has deleted all common records")
    }

    /// How to remove the records from `kept` on, if that is before the common end. The source has to have the common ones, unless
    /// they would be deleted here anyway.
    fn copy_from(&self, kept: i64, follows_start: bool) -> Result<Plan, String> {
        let lost = kept.max(self.start_here)..self.source.0.min(self.end);
        if lost.is_empty() && kept > self.start_here {
            Ok(Plan::CutTier(kept))
        } else if lost.is_empty() {
            Ok(Plan::CopyAgain("no object of its tier can be kept"))
        } else if follows_start {
            Ok(Plan::CopyAgain(
                "the source has deleted its earlier records, and the link deletes them here too",
            ))
        } else {
            Err(format!(
                "it has to be copied again from offset {}, and the source has deleted the records before offset {}. Back the topic \
                 up, and delete them here too with kafka-delete-records. They are then only in the backup, also those of a transaction that only this cluster has committed",
                lost.start, lost.end
            ))
        }
    }

    /// `cut_for` finds the cut for a tier, if the partition has one.
    async fn plan(
        &self,
        (end_here, cleanup): (i64, Cleanup),
        follows_start: bool,
        cut_for: Option<impl Fn() -> Result<EndOffset, ErrorCode>>,
    ) -> Result<Plan, String> {
        if let Some(why) = self.why_copy_again(end_here, cleanup.compact, follows_start) {
            // Without `delete`, the source has only removed what compaction would remove here.
            return self.copy_from(0, follows_start || !cleanup.delete).map(|_| Plan::CopyAgain(why));
        }
        match cut_for.filter(|_| (1..end_here).contains(&self.end)) {
            Some(cut_for) => self.copy_from(downloaded(cut_for).await?.0, follows_start),
            None => Ok(Plan::Truncate),
        }
    }
}

/// Repeats a lookup in a tier until its downloads have finished.
async fn downloaded<T>(look: impl Fn() -> Result<T, ErrorCode>) -> Result<T, String> {
    for _ in 0..DOWNLOAD_CHECKS_MAX {
        match look() {
            Ok(found) => return Ok(found),
            Err(AWAITS_STORE) => tokio::time::sleep(DOWNLOAD_CHECK_EVERY).await,
            Err(_) => break,
        }
    }
    Err("its tier cannot be read. See `ottla doctor`".into())
}

/// Compares until the link ends.
pub(crate) async fn follow<N: Node>(link: &Link<N>, topics: watch::Receiver<Arc<SourceTopics>>) -> String {
    // What both clusters have in common stays.
    let mut known: BTreeMap<(TopicId, i32), Common> = BTreeMap::new();
    let mut idle: Option<Arc<View>> = None;
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let view = link.node.view();
        if idle.as_ref().is_some_and(|idle| Arc::ptr_eq(idle, &view)) {
            continue;
        }
        let theirs = topics.borrow().clone();
        let (before, mut found) = (std::mem::take(&mut known), BTreeMap::new());
        let mut notes =
            BTreeMap::from([LinkNote::CopyAgain, LinkNote::CutAt].map(|kind| (kind, BTreeMap::new())));
        for wanted in wanted(&view, &link.name) {
            let key = (wanted.topic.id, wanted.index);
            let mut common_end = match before.get(&key) {
                Some(end) => Ok(end.clone()),
                None => compare(link, &view, &theirs, &wanted).await,
            };

            let replica = view.replicas.get(&(key.0, PartitionIndex(key.1)));
            let final_end = replica.and_then(|replica| replica.final_end()).filter(|_| wanted.is_stopped);
            let end = final_end.or_else(|| Some(replica?.extent().1)).map_or(-1, |end| end.0);
            if let Some((common, replica)) = common_end.clone().ok().zip(replica) {
                let name = format!("{}-{}", wanted.topic.name, wanted.index);
                let cut_for = replica.is_tiered().then_some(|| replica.cut_for(EndOffset(common.end)));
                let mut note = |kind, text: String| notes.entry(kind).or_default().insert(name.clone(), text);
                match common
                    .plan((end, replica.config().cleanup), link.settings.follows_log_start(), cut_for)
                    .await
                {
                    Ok(Plan::Truncate) => {}
                    Ok(Plan::CutTier(offset)) => drop(note(LinkNote::CutAt, offset.to_string())),
                    Ok(Plan::CopyAgain(why)) => drop(note(LinkNote::CopyAgain, why.to_owned())),
                    Err(error) => common_end = Err(error),
                }
            }
            known.extend(common_end.as_ref().ok().map(|end| (key, end.clone())));
            let common_end = common_end.map(|common| common.end);
            let compared = Compared { end, common_end, is_stopped: final_end.is_some() };
            found.insert((wanted.topic.name.clone(), wanted.index), compared);
        }
        idle = found.is_empty().then_some(view);
        link.node.links().update(&link.name, |state| {
            state.compared = found;
            state.notes.extend(notes);
        });
    }
}

fn wanted(view: &View, link: &str) -> Vec<Wanted> {
    let own = view.node.config.node_id;
    let state_of = |set: &Overrides| {
        let is_linked = set.get(MIRROR_LINK_KEY).is_some_and(|name| name == link);
        set.get(MIRROR_STATE_KEY).filter(|_| is_linked).cloned()
    };
    let mut wanted = Vec::new();
    for (resource, set) in view.image.configs_of(ResourceKind::Topic) {
        let Some(state) = state_of(set) else { continue };
        let is_compared = state == MIRROR_STOPPED || state == MIRROR_COMPARING;
        let Some(topic) = view.image.topic(&resource.name).filter(|_| is_compared) else { continue };
        let source = set.get(MIRROR_SOURCE_KEY).map_or(&*topic.name, String::as_str);
        let led = (0..).zip(&topic.partitions).filter(|(_, state)| state.leader == Some(own));
        wanted.extend(led.map(|(index, _)| Wanted {
            topic: topic.clone(),
            index,
            source: source.to_owned(),
            is_stopped: state == MIRROR_STOPPED,
        }));
    }
    wanted
}

async fn compare<N: Node>(
    link: &Link<N>,
    view: &View,
    topics: &SourceTopics,
    wanted: &Wanted,
) -> Result<Common, String> {
    let theirs = topics.get(&wanted.source);
    let theirs = theirs.ok_or_else(|| {
        format!(
            "{} is not in the source cluster, may not be read there, or is excluded from the link",
            wanted.source
        )
    })?;
    let index = usize::try_from(wanted.index).unwrap_or(usize::MAX);
    let Some(partition) = theirs.partitions.get(index) else {
        let (name, count) = (&wanted.source, wanted.topic.partitions.len());
        return Err(format!(
            "the source topic lacks this partition; run `ottla topic alter {name} --partitions {count}` there"
        ));
    };
    let leader = partition.leader.ok_or("the partition has no leader in the source cluster")?;
    let replica = view.replicas.get(&(wanted.topic.id, PartitionIndex(wanted.index)));
    let replica = replica.ok_or("the partition is not open")?;
    let part = TopicPartition { topic: wanted.source.as_str().into(), partition: wanted.index };
    let (start_there, end_there) = source::extent(&link.source, leader, &part).await?;
    let (start, end) = replica.extent();
    let shared = (start.0.max(start_there), end.0.min(end_there));
    let own_batch = |offset| async move {
        let unreadable = |error| format!("offset {offset} cannot be read here: {error}. See `ottla doctor`");
        match replica.batch_at(EndOffset(offset)).map_err(unreadable)? {
            None => downloaded(|| replica.remote_batch_at(EndOffset(offset))).await,
            local => Ok(local),
        }
    };
    let end_of_same = |offset| {
        let (link, part) = (&link, &part);
        async move {
            let own = own_batch(offset).await?;
            let theirs = source::batch(&link.source, leader, part, offset).await?;
            let same = own.zip(theirs).filter(|(own, theirs)| own.is_copy_of(theirs));
            Ok(same.map(|(own, _)| own.end_offset().0))
        }
    };
    let searched = common_end(shared, end_of_same).await;
    let own = view.image.overrides(ResourceKind::Topic, &wanted.topic.name);
    let there = promotion::ends_there(link, &wanted.source, &wanted.topic).await?;
    let [there, here] =
        [there, own.and_then(|own| promotion::ends(own, theirs.id))].map(|ends| ends?.get(index).copied());
    let mut common = match there.max(here).filter(|latest| *latest < shared.1) {
        // Nothing was mirrored after the latest promotion, so an unreadable batch there does not matter.
        Some(latest) if searched.is_err() => common_end((shared.0, latest), end_of_same).await?,
        Some(_) | None => searched?,
    };
    if let Some(promoted) = there.or(here).filter(|promoted| *promoted > common && *promoted <= shared.1) {
        // A cluster that has lost mirrored records has used their offsets again.
        let is_rewritten = promoted > shared.0 && {
            let theirs = source::batch(&link.source, leader, &part, promoted - 1).await?;
            let is_intact = |batch: &BatchHeader| batch.base_offset < promoted && !batch.is_compacted();
            let both = own_batch(promoted - 1).await?.zip(theirs);
            both.is_some_and(|(own, theirs)| {
                is_intact(&own) && is_intact(&theirs) && !own.is_copy_of(&theirs)
            })
        };
        if !is_rewritten {
            common = promoted;
        }
    }
    Ok(Common { end: common, source: (start_there, end_there), start_here: start.0 })
}

/// The end of the last batch that both logs have. `end_of_same` returns the end of the batch at an offset if both have it.
/// Without one, nothing is known to be common.
async fn common_end<F: Future<Output = Result<Option<i64>, String>>>(
    (start, end): (i64, i64),
    end_of_same: impl Fn(i64) -> F,
) -> Result<i64, String> {
    // From the end back, in steps that double, until a batch is the same.
    let (mut differs, mut step) = (end, 1);
    let mut common = loop {
        if differs <= start {
            return Ok(0);
        }
        let at = (end - step).max(start);
        match end_of_same(at).await? {
            Some(end) => break end,
            None => (differs, step) = (at, step * 2),
        }
    };
    while common < differs {
        let at = common + (differs - common) / 2;
        match end_of_same(at).await? {
            Some(end) => common = end,
            None => differs = at,
        }
    }
    Ok(common)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    /// Searches logs with batches of ten records that are the same before `common`.
    fn search(shared: (i64, i64), common: i64) -> (i64, usize) {
        let asked = Cell::new(0);
        let same = |offset: i64| {
            asked.set(asked.get() + 1);
            std::future::ready(Ok((offset < common).then_some(offset / 10 * 10 + 10)))
        };
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        (runtime.block_on(common_end(shared, same)).unwrap(), asked.get())
    }

    #[test]
    fn the_end_of_the_common_part_is_found_wherever_it_is() {
        for common in (0..=200).step_by(10) {
            assert_eq!(search((0, 200), common).0, common, "{common}");
        }
        assert_eq!(search((50, 200), 40).0, 0, "nothing that both still have is the same");
        assert_eq!(search((50, 50), 50).0, 0, "there is nothing to compare");
    }

    #[test]
    fn a_tier_is_cut_only_where_the_source_has_the_common_records_after_the_cut() {
        let plan = |start_here, source_start, kept, follows_start| {
            let common = Common { end: 100, source: (source_start, 200), start_here };
            common.copy_from(kept, follows_start).ok()
        };
        assert_eq!(plan(0, 80, 80, false), Some(Plan::CutTier(80)));
        assert_eq!(plan(0, 150, 100, false), Some(Plan::CutTier(100)));
        assert_eq!(plan(0, 81, 80, false), None);
        assert!(
            matches!(plan(0, 81, 80, true), Some(Plan::CopyAgain(why)) if why.contains("deletes them here"))
        );
        assert!(matches!(plan(90, 90, 80, false), Some(Plan::CopyAgain(why)) if why.contains("no object")));
    }

    #[test]
    fn logs_that_differ_only_at_their_ends_are_compared_there() {
        let (end, asked) = search((0, 1_000_000_000), 999_999_950);
        assert_eq!(end, 999_999_950);
        assert!(asked < 15, "{asked} batches were read");
    }
}
