//! Offsets, sizes and rates of all partitions.

use super::Missing;
use base::{BrokerId, Instant, Now, PartitionIndex, Span, TopicId};
use cluster::Topic;
use cluster::tier::{Field as _, TierUsage};
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;
use wire::describe_log_dirs::DescribeLogDirsResponse;
use wire::list_offsets::ListOffsetsResponse;

/// Over how long rates are taken at least.
const RATE_SPAN: Span = Span::from_secs(5);
/// The timestamp in ListOffsets for the end of a log.
pub(crate) const LATEST: i64 = -1;
/// The one for its start.
pub(crate) const EARLIEST: i64 = -2;

/// A partition at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PartitionSize {
    /// The high watermark.
    pub(crate) end: Option<i64>,
    /// The size of the leader's log.
    pub(crate) bytes: Option<i64>,
}

/// The same in half of the memory: negative values are not known.
#[derive(Clone, Copy, Debug)]
struct Stored {
    end: i64,
    bytes: i64,
}

/// A new partition.
const EMPTY: PartitionSize = PartitionSize { end: Some(0), bytes: Some(0) };

/// All partitions at one time.
#[derive(Debug)]
struct Snapshot {
    at: Instant,
    /// Where the partitions of each topic are. Snapshots of the same topics share it.
    topics: Arc<HashMap<TopicId, Range<usize>>>,
    partitions: Vec<Stored>,
    tiers: Tiers,
}

/// What the leaders of tiered partitions report.
type Tiers = BTreeMap<(TopicId, i32), TierUsage>;

/// All partitions now, with an earlier time to compare with.
#[derive(Clone, Debug)]
pub(crate) struct Load {
    /// False for a user without the right to see sizes.
    has_sizes: bool,
    now: Arc<Snapshot>,
    /// Two earlier times. Rates are taken since the first one.
    earlier: [Arc<Snapshot>; 2],
    /// When the figures were taken.
    pub(crate) taken_at: i64,
    /// Brokers that have not answered.
    pub(crate) missing: Missing,
    /// The disk of each broker: used bytes and all. Empty without the right to describe the cluster.
    pub(crate) disks: BTreeMap<BrokerId, (i64, i64)>,
    /// Bytes written per second, by leader. Empty without the same right.
    pub(crate) written: BTreeMap<BrokerId, f64>,
    /// Bytes read per second, of the topics that are being read. `None` unless all brokers have reported them.
    read: Option<Arc<HashMap<TopicId, u64>>>,
}

/// Offsets by partition.
pub(crate) type Offsets = HashMap<(TopicId, i32), i64>;

/// What is written to a partition or a topic per second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Rate {
    pub(crate) bytes: Option<f64>,
    pub(crate) records: Option<f64>,
}

impl Snapshot {
    fn of(&self, topic: TopicId) -> &[Stored] {
        self.topics.get(&topic).map_or(&[], |range| &self.partitions[range.clone()])
    }
}

impl Load {
    pub(crate) fn without_sizes(&self) -> Self {
        Self {
            has_sizes: false,
            disks: BTreeMap::new(),
            written: BTreeMap::new(),
            read: None,
            ..self.clone()
        }
    }

    /// A copy that does not keep the earlier times in memory.
    pub(crate) fn without_rates(&self) -> Self {
        Self { earlier: [self.now.clone(), self.now.clone()], ..self.clone() }
    }

    /// When the figures were taken, by the monotonic clock.
    pub(crate) fn at(&self) -> Instant {
        self.now.at
    }

    pub(crate) fn partition_count(&self) -> usize {
        self.now.partitions.len()
    }

    fn size(&self, Stored { end, bytes }: Stored) -> PartitionSize {
        PartitionSize {
            end: (end >= 0).then_some(end),
            bytes: (self.has_sizes && bytes >= 0).then_some(bytes),
        }
    }

    /// The partitions of a topic, as far as they are known.
    pub(crate) fn sizes(&self, topic: TopicId) -> impl Iterator<Item = PartitionSize> {
        self.now.of(topic).iter().map(|stored| self.size(*stored))
    }

    pub(crate) fn partition(&self, topic: TopicId, index: usize) -> PartitionSize {
        self.now.of(topic).get(index).map(|stored| self.size(*stored)).unwrap_or_default()
    }

    /// The tiered partitions of a topic, by index.
    pub(crate) fn tiers(&self, topic: TopicId) -> impl Iterator<Item = (i32, &TierUsage)> {
        let own = self.now.tiers.range((topic, 0)..=(topic, i32::MAX));
        own.filter(|_| self.has_sizes).map(|((_, index), tier)| (*index, tier))
    }

    /// The size of a topic, without its other replicas.
    pub(crate) fn bytes(&self, topic: &Topic) -> Option<i64> {
        self.sizes(topic.id).filter_map(|size| size.bytes).reduce(|sum, bytes| sum + bytes)
    }

    /// What is written per second to each partition. Deleted segments hide what was written in the same seconds.
    pub(crate) fn rates(&self, topic: &Topic) -> impl Iterator<Item = Rate> {
        let [before, _] = &self.earlier;
        let (old, new) = (before.of(topic.id), self.now.of(topic.id));
        let span = self.now.at.since(before.at);
        let seconds = seconds(span);
        let rate = move |old: Option<i64>, new: Option<i64>| Some(number((new? - old?).max(0)) / seconds);
        (0..topic.partitions.len()).map(move |index| {
            let Some(new) = new.get(index).filter(|_| span > Span::ZERO) else { return Rate::default() };
            // A partition that did not exist was empty.
            let (old, new) = (old.get(index).map_or(EMPTY, |old| self.size(*old)), self.size(*new));
            Rate { bytes: rate(old.bytes, new.bytes), records: rate(old.end, new.end) }
        })
    }

    /// The bytes that consumers read from a topic per second, from any replica.
    pub(crate) fn read_rate(&self, topic: TopicId) -> Option<f64> {
        Some(number(self.read.as_ref()?.get(&topic).map_or(0, |rate| rate.cast_signed())))
    }

    fn by_leader(&self, topics: &[&Arc<Topic>]) -> BTreeMap<BrokerId, f64> {
        let mut written = BTreeMap::new();
        for (state, rate) in topics.iter().flat_map(|topic| topic.partitions.iter().zip(self.rates(topic))) {
            if let (Some(leader), Some(bytes)) = (state.leader, rate.bytes) {
                *written.entry(leader).or_default() += bytes;
            }
        }
        written
    }

    /// By how much each partition of a topic has grown since an earlier time.
    pub(crate) fn growth(&self, earlier: &Self, topic: TopicId) -> Vec<Option<i64>> {
        let before = earlier.sizes(topic).chain(std::iter::repeat(EMPTY));
        self.sizes(topic).zip(before).map(|(now, old)| Some(now.bytes? - old.bytes?)).collect()
    }

    /// Whether the topic existed.
    pub(crate) fn has(&self, topic: TopicId) -> bool {
        self.now.topics.contains_key(&topic)
    }
}

impl Rate {
    pub(crate) fn sum(rates: impl Iterator<Item = Self>) -> Self {
        rates.fold(Self::default(), |sum, rate| Self {
            bytes: add(sum.bytes, rate.bytes),
            records: add(sum.records, rate.records),
        })
    }
}

/// The sum of what is known.
pub(crate) fn add(a: Option<f64>, b: Option<f64>) -> Option<f64> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a + b),
        (one, None) | (None, one) => one,
    }
}

#[expect(clippy::cast_precision_loss, reason = "figures for people")]
pub(crate) const fn number(value: i64) -> f64 {
    value as f64
}

#[expect(clippy::cast_precision_loss, reason = "figures for people")]
pub(crate) fn seconds(span: Span) -> f64 {
    (span.as_millis() as f64 / 1_000.0).max(0.001)
}

/// The results of a round of requests, apart from those about partitions.
pub(crate) struct Measurement {
    pub(crate) at: Now,
    pub(crate) missing: Missing,
    pub(crate) disks: BTreeMap<BrokerId, (i64, i64)>,
    /// Whether all brokers have reported their read rates.
    pub(crate) has_read_rates: bool,
}

/// A snapshot to which responses are still added.
pub(crate) struct Draft<'a> {
    /// By name.
    topics: &'a [&'a Arc<Topic>],
    /// Where the partitions of each of them are.
    ranges: Vec<Range<usize>>,
    partitions: Vec<Stored>,
    read: HashMap<TopicId, u64>,
    tiers: Tiers,
    /// The place after the topic that was found last.
    next: usize,
}

impl<'a> Draft<'a> {
    pub(crate) fn new(topics: &'a [&'a Arc<Topic>]) -> Self {
        let mut count = 0;
        let range = |topic: &&Arc<Topic>| {
            let first = count;
            count += topic.partitions.len();
            first..count
        };
        let ranges = topics.iter().map(range).collect();
        Self {
            topics,
            ranges,
            partitions: vec![Stored { end: -1, bytes: -1 }; count],
            read: HashMap::new(),
            tiers: Tiers::new(),
            next: 0,
        }
    }

    pub(crate) fn add_ends(&mut self, response: &ListOffsetsResponse) {
        for topic in &response.topics {
            let Some(place) = self.find(&topic.name) else { continue };
            for partition in topic.partitions.iter().filter(|partition| partition.error_code == 0) {
                if let Some(stored) = self.partition(place, partition.partition_index) {
                    stored.end = partition.offset;
                }
            }
        }
    }

    pub(crate) fn add_sizes(&mut self, broker: BrokerId, response: &DescribeLogDirsResponse) {
        for topic in response.results.iter().flat_map(|directory| &directory.topics) {
            let Some(place) = self.find(&topic.name) else { continue };
            for partition in topic.partitions.iter().filter(|partition| !partition.is_future_key) {
                if let Ok(rate @ 1..) = u64::try_from(partition.read_rate) {
                    *self.read.entry(self.topics[place].id).or_default() += rate;
                }
                let state = self.topics[place].partition(PartitionIndex(partition.partition_index));
                if state.is_some_and(|state| state.leader == Some(broker))
                    && let Some(stored) = self.partition(place, partition.partition_index)
                {
                    stored.bytes = partition.partition_size;
                    let key = (self.topics[place].id, partition.partition_index);
                    let tier = partition.tier_usage.clone().and_then(TierUsage::decoded);
                    self.tiers.extend(tier.map(|tier| (key, tier)));
                }
            }
        }
    }

    /// Rates are taken since `earlier`.
    pub(crate) fn finish(mut self, measurement: Measurement, earlier: Option<&Load>) -> Load {
        let Measurement { at, missing, disks, has_read_rates } = measurement;
        let (topics, taken_at) = (self.topics, at.wall.0);
        let read = has_read_rates.then(|| Arc::new(std::mem::take(&mut self.read)));
        let now = Arc::new(self.into_snapshot(at.mono, earlier));
        let earlier = match earlier.map(|load| load.earlier.clone()) {
            Some([_, newer]) if now.at.since(newer.at) >= RATE_SPAN => [newer, now.clone()],
            Some(earlier) => earlier,
            None => [now.clone(), now.clone()],
        };
        let load =
            Load { has_sizes: true, now, earlier, taken_at, missing, disks, written: BTreeMap::new(), read };
        Load { written: load.by_leader(topics), ..load }
    }

    fn into_snapshot(self, at: Instant, earlier: Option<&Load>) -> Snapshot {
        let ranges = || self.topics.iter().map(|topic| topic.id).zip(self.ranges.iter().cloned());
        let known = earlier.map(|load| &load.now.topics).filter(|known| {
            known.len() == self.topics.len() && ranges().all(|(id, range)| known.get(&id) == Some(&range))
        });
        let topics = known.cloned().unwrap_or_else(|| Arc::new(ranges().collect()));
        Snapshot { at, topics, partitions: self.partitions, tiers: self.tiers }
    }

    fn partition(&mut self, place: usize, index: i32) -> Option<&mut Stored> {
        self.partitions[self.ranges[place].clone()].get_mut(usize::try_from(index).ok()?)
    }

    /// The place of a topic. Those of a response mostly come in order, so that the next one is that after the last.
    fn find(&mut self, name: &str) -> Option<usize> {
        let is_next = self.topics.get(self.next).is_some_and(|topic| *topic.name == *name);
        let found = if is_next {
            self.next
        } else {
            self.topics.binary_search_by(|topic| (*topic.name).cmp(name)).ok()?
        };
        self.next = found + 1;
        Some(found)
    }
}
