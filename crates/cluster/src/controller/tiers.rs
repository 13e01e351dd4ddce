//! The life cycle of tiers, and the commits of their leaders.

use super::brokers::registration_in_epoch;
use super::settings::with_layers;
use super::{Outcome, Refusal, VolatileState, suspension};
use crate::config::{
    Cut, EPOCH_MARGIN, MIRROR_LINK_KEY, Mirroring, Overrides, REMOTE_URL_KEY, ResourceKind, TIERING_KEY,
    TopicConfig, check_disabling, check_tier_compaction, check_tiering, is_purge_suspended,
    is_tiering_requested,
};
use crate::image::{Delta, Image, Topic};
use crate::partition::PartitionState;
use crate::record::Record;
use crate::tier::{Phase, Tier, TierAction, TierChange, TierId, TierPoint, TierRecord};
use crate::topic_names::{SCHEMAS_TOPIC, is_internal};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use base::{BrokerId, LeaderEpoch, PartitionIndex, Rng, TopicId, planted};
use wire::ErrorCode;
use wire::record::crc32c;

/// A topic whose settings change.
pub(super) struct Reconfigured<'a> {
    pub(super) name: &'a str,
    pub(super) id: TopicId,
    pub(super) before: &'a Overrides,
    pub(super) after: &'a Overrides,
    /// The request names `remote.storage.enable`.
    pub(super) is_named: bool,
    /// The change follows a source topic, whose retention also limits the local one.
    pub(super) is_from_link: bool,
}

/// Begins or retires the tier of a topic.
pub(super) fn configure(
    image: &Image,
    soft: &VolatileState,
    topic: &Reconfigured<'_>,
) -> Outcome<Option<Record>> {
    let invalid = |message| Refusal::new(ErrorCode::InvalidConfig, message);
    let rules = if topic.is_from_link { check_tier_compaction } else { check_tiering };
    let check =
        || with_layers(image, soft, |layers| rules(layers, topic.after)).map_err(|error| invalid(error.0));
    let tier = match (image.tiers.active(topic.id), is_tiering_requested(topic.after)) {
        (Some(_), true) => return check().map(|()| None),
        (Some(tier), false) => {
            check_disabling(topic.after).map_err(|error| invalid(error.0))?;
            Tier { phase: retired(image, soft, topic.after), is_disabled: true, ..*tier }
        }
        (None, true) if topic.is_named => match check_possible(image, topic.name).and_then(|()| check()) {
            Ok(()) => Tier {
                id: new_id(image, soft, topic.id),
                topic: topic.id,
                phase: Phase::Active,
                is_disabled: false,
            },
            // Tools send back what they have read, and an earlier release has accepted the key without an effect.
            Err(_) if is_tiering_requested(topic.before) => return Ok(None),
            Err(refusal) => return Err(refusal),
        },
        (None, _) => return Ok(None),
    };
    Ok(Some(Record::Tier(TierRecord::Tier(tier))))
}

fn retired(image: &Image, soft: &VolatileState, settings: &Overrides) -> Phase {
    Phase::Retired(with_layers(image, soft, |layers| {
        TopicConfig::resolve(layers, settings).file_delete_delay
    }))
}

/// A recovery gives the quorum another id, so an index that is used again yields another tier id. The time does that
/// for a controller that is resumed from a snapshot of its memory.
fn new_id(image: &Image, soft: &VolatileState, topic: TopicId) -> TierId {
    let seed = u64::from(crc32c(&image.cluster_id.0)) << 32 | u64::from(crc32c(&topic.0.0));
    let rng = Rng::new(seed).fork(soft.time_jumps.ran_at().as_nanos());
    TierId(rng.fork(image.index).fork(image.tiers.of(topic).count() as u64).uuid())
}

fn check_possible(image: &Image, topic: &str) -> Outcome<()> {
    let refuse = |why: String| {
        Err(Refusal::new(
            ErrorCode::InvalidConfig,
            format!("Invalid value true for configuration {TIERING_KEY}: {why}"),
        ))
    };
    if is_internal(topic) || topic == SCHEMAS_TOPIC || topic.starts_with("__sql.") {
        return refuse(format!(
            "{topic} holds state that has to load without the store. Leave it on local disks"
        ));
    }
    let urls = image.brokers().map(|broker| {
        let url = broker.settings.as_ref().and_then(|settings| settings.by_key().get(REMOTE_URL_KEY));
        (broker.id, url.map_or("", |url| url.trim().trim_end_matches('/')))
    });
    let urls: Vec<_> = urls.collect();
    if let Some((id, _)) = urls.iter().find(|(_, url)| url.is_empty()) {
        return refuse(format!(
            "Broker {id} has no store. Set {REMOTE_URL_KEY} on all brokers, and restart them"
        ));
    }
    if let Some([(one, _), (other, _)]) = urls.array_windows().find(|[one, next]| one.1 != next.1) {
        return refuse(format!(
            "Brokers {one} and {other} have different stores. Give all the same {REMOTE_URL_KEY}"
        ));
    }
    Ok(())
}

/// The tiers of a deleted topic stay for as long as it can be restored.
pub(super) fn of_deleted(image: &Image, soft: &VolatileState, id: TopicId, name: &str) -> Vec<Record> {
    let settings = image.overrides(ResourceKind::Topic, name).cloned().unwrap_or_default();
    let retire = |tier: &Tier| Tier { phase: retired(image, soft, &settings), ..*tier };
    image.tiers.of(id).map(|tier| Record::Tier(TierRecord::Tier(retire(tier)))).collect()
}

/// Hands the tiers of a deleted topic to the topic that restores it.
pub(super) fn of_restored(image: &Image, deleted: TopicId, id: TopicId) -> Outcome<Vec<Record>> {
    let hand_over = |tier: &Tier| match tier.phase {
        _ if tier.is_disabled => Ok(Tier { topic: id, ..*tier }),
        Phase::Active | Phase::Retired(_) | Phase::Scheduled(_) => {
            Ok(Tier { topic: id, phase: Phase::Active, ..*tier })
        }
        Phase::Purging | Phase::Purged => Err(Refusal::new(
            ErrorCode::InvalidRequest,
            "The topic's remote records are being purged, because its file.delete.delay.ms is over.",
        )),
    };
    let tiers = image.tiers.of(deleted).filter(|_| image.topic_by_id(deleted).is_none());
    tiers.map(|tier| Ok(Record::Tier(TierRecord::Tier(hand_over(tier)?)))).collect()
}

/// Lowers the ends of a partition's tiers to the cut of a failback, which nothing else does. The leader then truncates the manifest
/// before it serves.
pub(super) fn cut(image: &Image, topic: &Topic, cut: &Cut) -> Outcome<Vec<Record>> {
    let (index, end) = (cut.partition, cut.offset);
    let points =
        image.tiers.of(topic.id).filter_map(|tier| Some((tier, *image.tiers.point(tier.id, index)?)));
    let lower = |(tier, old): (&Tier, TierPoint)| {
        let is_active = tier.phase == Phase::Active;
        if is_active && old.start < end && !cut.is_for_tier {
            let message = format!(
                "{}-{index} is tiered up to offset {}, and cannot be cut at {end}: use the ottla mirror failback of the brokers' release.",
                topic.name, old.end
            );
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        let point = TierPoint {
            start: old.start.min(end),
            end,
            last_epoch: LeaderEpoch::UNKNOWN,
            cleaned_to: old.cleaned_to.min(end),
            is_unverified: is_active && !planted!(T20),
            ..old
        };
        Ok(Record::Tier(TierRecord::Point((tier.id, index), point)))
    };
    points.filter(|(_, point)| end < point.end).map(lower).collect()
}

/// A failback chooses its cuts by the tier ends, which therefore do not advance while it runs.
fn is_failing_back(image: &Image, topic: &Topic) -> bool {
    let settings = image.overrides(ResourceKind::Topic, &topic.name);
    settings.is_some_and(|set| set.contains_key(MIRROR_LINK_KEY) && Mirroring::of(set) == Mirroring::Stopped)
}

/// What a recovery or a repair adds, because it may have lost commits, terms and restores.
#[must_use]
pub fn distrust_tiers(image: &Image) -> Vec<Record> {
    let mut records = Vec::new();
    for (tier, topic) in image.tiers.iter().filter_map(|tier| Some((tier, image.topic_by_id(tier.topic)?))) {
        for index in
            (0..).map(PartitionIndex).take(topic.partitions.len()).filter(|_| tier.phase == Phase::Active)
        {
            let floor = TierPoint::at(image.tiers.floor(topic.id, index));
            let point = image.tiers.point(tier.id, index).copied().unwrap_or(floor);
            let term = point.term + u64::from(EPOCH_MARGIN.unsigned_abs());
            let point = TierPoint { term, claim: 0, is_unverified: !planted!(T14), ..point };
            records.push(Record::Tier(TierRecord::Point((tier.id, index), point)));
        }
    }
    if image.tiers.iter().any(|tier| !matches!(tier.phase, Phase::Active | Phase::Purged)) {
        records.push(suspension::record());
    }
    records
}

/// Decides each proposal after those before it. One that is outdated or repeated changes nothing.
pub(super) fn alter(
    image: &Image,
    soft: &VolatileState,
    (broker, epoch): (BrokerId, i64),
    changes: &[TierChange],
    records: &mut Vec<Record>,
) -> Outcome<()> {
    registration_in_epoch(image, broker, epoch)?;
    let is_suspended = with_layers(image, soft, is_purge_suspended) || suspension::is_due(image, soft);
    let mut image = image.clone();
    for change in changes {
        let Some(tier) = image.tiers.get(change.tier).copied() else { continue };
        let decided = match change.partition {
            Some(partition) => of_leader(&image, &tier, (broker, partition), change.action),
            None if is_suspended && matches!(change.action, TierAction::Purge(_)) => None,
            None => purge_step(&image, tier, change.action).map(|record| alloc::vec![Record::Tier(record)]),
        };
        for record in decided.unwrap_or_default() {
            image.replay(&record, &mut Delta::default());
            records.push(record);
        }
    }
    Ok(())
}

fn purge_step(image: &Image, tier: Tier, action: TierAction) -> Option<TierRecord> {
    let phase = match (tier.phase, action) {
        (Phase::Retired(_), TierAction::Schedule(at)) => Phase::Scheduled(at),
        (Phase::Scheduled(at), TierAction::Purge(due)) if at == due => Phase::Purging,
        (Phase::Purging, TierAction::Purged) if image.topic_by_id(tier.topic).is_none() && !planted!(T7) => {
            return Some(TierRecord::Remove(tier.id));
        }
        (Phase::Purging, TierAction::Purged) => Phase::Purged,
        _ => return None,
    };
    Some(TierRecord::Tier(Tier { phase, ..tier }))
}

fn of_leader(
    image: &Image,
    tier: &Tier,
    (broker, (index, epoch)): (BrokerId, (PartitionIndex, LeaderEpoch)),
    action: TierAction,
) -> Option<Vec<Record>> {
    let topic = image.topic_by_id(tier.topic).filter(|_| tier.phase == Phase::Active)?;
    let state =
        topic.partition(index).filter(|state| (state.leader, state.leader_epoch) == (Some(broker), epoch))?;
    let old = image.tiers.point(tier.id, index).copied();
    let point = match (action, old) {
        (TierAction::Marker, _) if !image.tiers.has_marker => {
            return Some(alloc::vec![Record::Tier(TierRecord::Marker)]);
        }
        (TierAction::Trim(start), None) => TierPoint::at(start),
        (TierAction::Trim(start), Some(old)) if !old.is_unverified => old.trimmed(start),
        (TierAction::Claim { token, above }, Some(old)) if old.claim != token => {
            TierPoint { term: old.term.max(above).saturating_add(1), claim: token, ..old }
        }
        (TierAction::Commit { next, .. }, Some(old))
            if next.end > old.end
                && !old.is_unverified
                && is_failing_back(image, topic)
                && !planted!(T19) =>
        {
            return None;
        }
        (TierAction::Commit { previous, next }, Some(old))
            if (old.manifest, old.term, old.claim) == (previous, next.term, next.claim) =>
        {
            next.trimmed(old.start)
        }
        _ => return None,
    };
    let record = (old != Some(point)).then_some(Record::Tier(TierRecord::Point((tier.id, index), point)));
    let is_adopted = old.is_some_and(|old| old.is_unverified) && !point.is_unverified;
    let raised = epoch_above(topic, (index, state), point.last_epoch).filter(|_| is_adopted);
    Some(record.into_iter().chain(raised).collect())
}

/// After a second recovery, the adopted records can have a later leader epoch than the metadata.
fn epoch_above(
    topic: &Topic,
    (index, state): (PartitionIndex, &PartitionState),
    last: LeaderEpoch,
) -> Option<Record> {
    let (leader_epoch, partition_epoch) = (LeaderEpoch(last.0.saturating_add(1)), state.partition_epoch + 1);
    let raised = PartitionState { leader_epoch, partition_epoch, ..state.clone() };
    (last >= state.leader_epoch).then_some(Record::Partition { topic: topic.id, index, state: raised })
}
