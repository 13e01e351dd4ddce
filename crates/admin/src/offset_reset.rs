//! Resets the committed offsets of a group. The metadata that was committed with an offset stays.

use base::{EndOffset, Span, Timestamp};
use client::{
    Admin, AdminError, AlterOp, ConfigResource, ConfigSource, ErrorCode, GroupOffset, OffsetSpec, Transport,
};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The group config that allows a reset while the group has members.
const LIVE_KEY: &str = "ottla.offset.reset.live";
const LIVE_TRIES: usize = 50;
const LIVE_BACKOFF: Span = Span::from_millis(100);

/// A topic and the number of a partition.
pub type Partition = (String, i32);

/// The partitions to reset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All that have a committed offset.
    Committed,
    /// These, each of which has to have a committed offset.
    CommittedAmong(BTreeSet<Partition>),
    /// Topics, each with some of its partitions or all.
    Topics(Vec<(String, Option<Vec<i32>>)>),
    /// Exactly these.
    Partitions(BTreeSet<Partition>),
}

/// The new offset of each partition. One outside of the log becomes the log start offset or the log end offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Position {
    /// The log start offset.
    Earliest,
    /// This many records before the log end offset.
    BeforeEnd(i64),
    /// This offset.
    Offset(i64),
    /// The first record with this or a later timestamp, or else the log end offset.
    Time(Timestamp),
    /// The committed offset plus this number.
    Shift(i64),
    /// An offset for each partition; `None` deletes the committed offset. Other partitions keep theirs.
    Offsets(BTreeMap<Partition, Option<i64>>),
}

/// What a reset does if the group has members, which would overwrite the new offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Members {
    /// It fails.
    Reject,
    /// The members give up their partitions, get them again, and continue at the new offsets.
    Rebalance,
}

/// The new offsets of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    group: String,
    /// In order of topic and partition.
    pub changes: Vec<Change>,
}

/// The reset of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The partition.
    pub partition: Partition,
    /// The committed offset, if there is one.
    pub old: Option<i64>,
    /// The new one; `None` deletes it.
    pub new: Option<i64>,
    /// The log start offset and the log end offset. `None` in a confirmed plan.
    pub log: Option<(i64, i64)>,
    /// Whether the requested offset is outside of the log.
    pub is_clamped: bool,
    metadata: String,
}

/// Why a reset is not planned or not applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResetError {
    /// A named partition does not exist.
    UnknownPartition(Partition),
    /// A named partition has no committed offset.
    NotCommitted(Partition),
    /// The leader of a partition has not returned its log start offset or its log end offset.
    UnknownOffsets(Partition),
    /// The group has this many members.
    HasMembers(usize),
    /// An open transaction is about to commit offsets of the group.
    OpenTransaction,
    /// The assignor of the members adds its own data to assignments, so the coordinator cannot rebalance them.
    OpaqueAssignor,
    /// The cluster has no reset for groups with members.
    LiveUnsupported,
    /// A request has failed after this many partitions were reset.
    Partial(usize, AdminError),
    /// The offsets are reset, but the config that has allowed it is still set.
    StillLive(AdminError),
    /// A request has failed.
    Request(AdminError),
}

/// The offsets of a partition that a position is relative to.
#[derive(Clone, Copy)]
struct Log {
    start: i64,
    end: i64,
    /// The first one at or after the time of the position.
    at_time: Option<i64>,
}

type Committed = BTreeMap<Partition, GroupOffset>;

impl Plan {
    /// Looks up the committed offsets and computes the new ones.
    ///
    /// # Errors
    /// If a partition does not exist or has no offset to shift, or a transaction is about to commit offsets.
    pub async fn new<T: Transport>(
        admin: &Admin<T>,
        group: &str,
        scope: &Scope,
        position: &Position,
    ) -> Result<Self, ResetError> {
        let committed = committed(admin, group).await?;
        if let (Scope::Committed | Scope::CommittedAmong(_), Position::Offsets(named)) = (scope, position) {
            require_committed(named.keys(), &committed)?;
        }
        let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for (topic, index) in partitions(admin, scope, &committed).await? {
            topics.entry(topic).or_default().push(index);
        }
        let mut changes = Vec::new();
        for (topic, indexes) in topics {
            for (index, log) in position.look_up(admin, &topic, &indexes).await? {
                let Log { start, end, .. } = log;
                let change = Change::new((topic.clone(), index), None, &committed);
                let wanted = position.offset(&change.partition, change.old, log)?;
                let new = wanted.map(|offset| offset.clamp(start, end));
                changes.push(Change { new, log: Some((start, end)), is_clamped: new != wanted, ..change });
            }
        }
        Ok(Self { group: group.to_owned(), changes })
    }

    /// A plan that was shown earlier, from the partition, the old offset and the new offset of each change. `None` if the
    /// group has committed other offsets since.
    ///
    /// # Errors
    /// If the committed offsets cannot be read.
    pub async fn confirm<T: Transport>(
        admin: &Admin<T>,
        group: &str,
        changes: Vec<(Partition, Option<i64>, Option<i64>)>,
    ) -> Result<Option<Self>, ResetError> {
        let committed = committed(admin, group).await?;
        let confirmed = changes.into_iter().map(|(partition, old, new)| {
            Some(Change::new(partition, new, &committed)).filter(|change| change.old == old)
        });
        Ok(confirmed.collect::<Option<_>>().map(|changes| Self { group: group.to_owned(), changes }))
    }

    /// Commits the new offsets, and deletes those that the plan deletes.
    ///
    /// # Errors
    /// If the group has members that cannot or must not be rebalanced, or a request fails.
    pub async fn apply<T: Transport>(&self, admin: &Admin<T>, members: Members) -> Result<(), ResetError> {
        let error = match self.commit(admin, members).await {
            Err(ResetError::Request(error)) => error,
            outcome => return outcome,
        };
        // The coordinator accepts or rejects each partition on its own.
        let Ok(now) = committed(admin, &self.group).await else { return Err(ResetError::Request(error)) };
        let is_reset =
            |one: &&Change| one.new != one.old && now.get(&one.partition).map(|now| now.offset.0) == one.new;
        Err(match self.changes.iter().filter(is_reset).count() {
            0 => ResetError::Request(error),
            count => ResetError::Partial(count, error),
        })
    }

    async fn commit<T: Transport>(&self, admin: &Admin<T>, members: Members) -> Result<(), ResetError> {
        let set: Vec<GroupOffset> = self.changes.iter().filter_map(Change::new_offset).collect();
        let deleted = self.changes.iter().filter(|change| change.new.is_none() && change.old.is_some());
        let deleted: Vec<Partition> = deleted.map(|change| change.partition.clone()).collect();
        if is_share_group(admin, &self.group).await {
            return self.commit_share(admin, &set, &deleted).await;
        }
        if !set.is_empty() {
            match admin.set_group_offsets(&self.group, &set).await.map_err(ResetError::from) {
                Err(ResetError::HasMembers(_)) if members == Members::Rebalance => {
                    self.set_live(admin, &set).await?
                }
                outcome => outcome?,
            }
        }
        if !deleted.is_empty() {
            admin.delete_group_offsets(&self.group, &deleted).await?;
        }
        Ok(())
    }

    /// A share group deletes its offsets by topic, so those that stay are set again.
    async fn commit_share<T: Transport>(
        &self,
        admin: &Admin<T>,
        set: &[GroupOffset],
        deleted: &[Partition],
    ) -> Result<(), ResetError> {
        require_no_members(admin, &self.group).await?;
        let mut set = set.to_vec();
        if !deleted.is_empty() {
            let topics: BTreeSet<&str> = deleted.iter().map(|(topic, _)| topic.as_str()).collect();
            let is_changed = |at: &GroupOffset| {
                self.changes.iter().any(|it| it.partition == (at.topic.clone(), at.partition))
            };
            let present = admin.share_start_offsets(&self.group).await?;
            set.extend(
                present.into_iter().filter(|at| topics.contains(at.topic.as_str()) && !is_changed(at)),
            );
            admin.delete_share_offsets(&self.group, &Vec::from_iter(topics)).await?;
        }
        if !set.is_empty() {
            admin.set_share_offsets(&self.group, &set).await?;
        }
        Ok(())
    }

    /// Allows the reset in the group's config, and restores the config afterwards.
    async fn set_live<T: Transport>(
        &self,
        admin: &Admin<T>,
        offsets: &[GroupOffset],
    ) -> Result<(), ResetError> {
        let group = ConfigResource::Group(self.group.clone());
        let configs = admin.describe_configs(&group, Some(&[LIVE_KEY])).await?;
        let before = configs.into_iter().find(|config| config.source == ConfigSource::Group);
        match admin.alter_configs(&group, &[(LIVE_KEY.to_owned(), AlterOp::Set("true".to_owned()))]).await {
            Err(error) if error.code() == ErrorCode::InvalidConfig => {
                return Err(ResetError::LiveUnsupported);
            }
            outcome => outcome?,
        }
        let outcome = self.set_when_allowed(admin, offsets).await;
        let restore = before.and_then(|config| config.value).map_or(AlterOp::Delete, AlterOp::Set);
        let restored = admin.alter_configs(&group, &[(LIVE_KEY.to_owned(), restore)]).await;
        outcome.and(restored.map_err(ResetError::StillLive))
    }

    /// The coordinator may get the group's config a moment later.
    async fn set_when_allowed<T: Transport>(
        &self,
        admin: &Admin<T>,
        offsets: &[GroupOffset],
    ) -> Result<(), ResetError> {
        for _ in 0..LIVE_TRIES {
            match admin.set_group_offsets(&self.group, offsets).await.map_err(ResetError::from) {
                Err(ResetError::HasMembers(_)) => admin.transport().sleep(LIVE_BACKOFF).await,
                outcome => return outcome,
            }
        }
        Err(ResetError::OpaqueAssignor)
    }
}

/// Checks before a reset with [`Members::Reject`] that it can succeed. A group that does not exist has no members.
///
/// # Errors
/// If the group has members, or a request fails.
pub async fn require_no_members<T: Transport>(admin: &Admin<T>, group: &str) -> Result<(), ResetError> {
    match admin.describe_group(group).await {
        Ok(group) if !group.members.is_empty() => Err(ResetError::HasMembers(group.members.len())),
        Err(error) if !error.is_not_found() => Err(error.into()),
        Ok(_) | Err(_) => Ok(()),
    }
}

impl Position {
    /// The offset in each of some partitions, for a reader without committed offsets.
    ///
    /// # Errors
    /// If a request fails, or the position needs a committed offset.
    pub async fn resolve<T: Transport>(
        &self,
        admin: &Admin<T>,
        topic: &str,
        indexes: &[i32],
    ) -> Result<BTreeMap<i32, i64>, ResetError> {
        let resolve = |(index, log)| {
            let partition = (topic.to_owned(), index);
            Ok((index, self.offset(&partition, None, log)?.ok_or(ResetError::NotCommitted(partition))?))
        };
        self.look_up(admin, topic, indexes).await?.into_iter().map(resolve).collect()
    }

    async fn look_up<T: Transport>(
        &self,
        admin: &Admin<T>,
        topic: &str,
        indexes: &[i32],
    ) -> Result<Vec<(i32, Log)>, ResetError> {
        let starts = offsets(admin, topic, indexes, OffsetSpec::Earliest).await?;
        let ends = offsets(admin, topic, indexes, OffsetSpec::Latest).await?;
        let mut at_time = BTreeMap::new();
        if let Self::Time(time) = self {
            // Negative timestamps have other meanings in ListOffsets.
            at_time = offsets(admin, topic, indexes, OffsetSpec::At(Timestamp(time.0.max(0)))).await?;
        }
        let log = |index: &i32| {
            let known = starts.get(index).zip(ends.get(index));
            let (&start, &end) =
                known.ok_or_else(|| ResetError::UnknownOffsets((topic.to_owned(), *index)))?;
            Ok((*index, Log { start, end: end.max(start), at_time: at_time.get(index).copied() }))
        };
        indexes.iter().map(log).collect()
    }

    fn offset(&self, partition: &Partition, old: Option<i64>, log: Log) -> Result<Option<i64>, ResetError> {
        Ok(match self {
            Self::Earliest => Some(log.start),
            Self::BeforeEnd(count) => Some(log.end.saturating_sub(*count).max(log.start)),
            Self::Offset(offset) => Some(*offset),
            Self::Time(_) => Some(log.at_time.unwrap_or(log.end).max(log.start)),
            Self::Shift(count) => {
                Some(old.ok_or_else(|| ResetError::NotCommitted(partition.clone()))?.saturating_add(*count))
            }
            Self::Offsets(offsets) => offsets.get(partition).copied().unwrap_or(old),
        })
    }
}

impl Change {
    fn new(partition: Partition, new: Option<i64>, committed: &Committed) -> Self {
        let old = committed.get(&partition);
        let metadata = old.map(|old| old.metadata.clone()).unwrap_or_default();
        Self { partition, old: old.map(|old| old.offset.0), new, log: None, is_clamped: false, metadata }
    }

    fn new_offset(&self) -> Option<GroupOffset> {
        let (topic, partition) = self.partition.clone();
        Some(GroupOffset { topic, partition, offset: EndOffset(self.new?), metadata: self.metadata.clone() })
    }
}

impl From<AdminError> for ResetError {
    fn from(error: AdminError) -> Self {
        if matches!(error.code(), ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup) {
            // The response to a commit from outside does not say how many there are.
            Self::HasMembers(1)
        } else if error.code() == ErrorCode::UnstableOffsetCommit {
            Self::OpenTransaction
        } else {
            Self::Request(error)
        }
    }
}

impl fmt::Display for ResetError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownPartition((topic, index)) => write!(f, "{topic} has no partition {index}"),
            Self::NotCommitted((topic, index)) => write!(f, "{topic}-{index} has no committed offset"),
            Self::UnknownOffsets((topic, index)) => write!(f, "the log end offset of {topic}-{index} is unknown"),
            Self::StillLive(error) => write!(f, "the offsets are reset, but the group's {LIVE_KEY} is still true: {error}"),
            Self::HasMembers(1) => f.write_str("the group has a member"),
            Self::HasMembers(count) => write!(f, "the group has {count} members"),
            Self::OpenTransaction => f.write_str("an open transaction is about to commit offsets of the group"),
            Self::OpaqueAssignor => f.write_str(
                "the group cannot be reset while it has members: its assignor, such as that of Kafka Streams, adds data to assignments",
            ),
            Self::LiveUnsupported => f.write_str(
                "this cluster cannot set offsets while the group has members, because it runs Apache Kafka or an earlier version of Ottla",
            ),
            Self::Partial(count, error) => write!(f, "only {count} partitions were reset: {error}"),
            Self::Request(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for ResetError {}

/// False as well if that cannot be found out. A share group then refuses the commit.
async fn is_share_group<T: Transport>(admin: &Admin<T>, group: &str) -> bool {
    admin.describe_share_group(group).await.is_ok()
}

async fn committed<T: Transport>(admin: &Admin<T>, group: &str) -> Result<Committed, ResetError> {
    let mut offsets = admin.stable_group_offsets(group).await?;
    if offsets.is_empty() && is_share_group(admin, group).await {
        offsets = admin.share_start_offsets(group).await?;
    }
    Ok(offsets.into_iter().map(|offset| ((offset.topic.clone(), offset.partition), offset)).collect())
}

fn require_committed<'a>(
    named: impl IntoIterator<Item = &'a Partition>,
    committed: &Committed,
) -> Result<(), ResetError> {
    let missing = named.into_iter().find(|one| !committed.contains_key(one));
    missing.map_or(Ok(()), |one| Err(ResetError::NotCommitted(one.clone())))
}

async fn partitions<T: Transport>(
    admin: &Admin<T>,
    scope: &Scope,
    committed: &Committed,
) -> Result<BTreeSet<Partition>, ResetError> {
    let topics = match scope {
        Scope::Committed => return Ok(committed.keys().cloned().collect()),
        Scope::CommittedAmong(some) => {
            require_committed(some, committed)?;
            return Ok(some.clone());
        }
        Scope::Partitions(all) => return Ok(all.clone()),
        Scope::Topics(topics) => topics,
    };
    let mut all = BTreeSet::new();
    for (topic, some) in topics {
        let described = admin.describe_topics(&[topic]).await?;
        let known: Vec<i32> =
            described.iter().flat_map(|topic| &topic.partitions).map(|one| one.index).collect();
        for index in some.as_ref().unwrap_or(&known) {
            if !known.contains(index) {
                return Err(ResetError::UnknownPartition((topic.clone(), *index)));
            }
            all.insert((topic.clone(), *index));
        }
    }
    Ok(all)
}

async fn offsets<T: Transport>(
    admin: &Admin<T>,
    topic: &str,
    indexes: &[i32],
    spec: OffsetSpec,
) -> Result<BTreeMap<i32, i64>, AdminError> {
    let found = admin.list_offsets(topic, Some(indexes), spec).await?;
    Ok(found.iter().filter_map(|at| Some((at.partition, at.offset?.0))).collect())
}
