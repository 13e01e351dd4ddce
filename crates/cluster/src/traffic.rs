//! What brokers report of their traffic, and the request and the result of balancing leaders by it.
//!
//! Request and result are tagged fields of an ElectLeaders request without partitions, which Kafka and earlier
//! releases answer without any effect. All rates are bytes per second from producers and to consumers.

use alloc::string::String;
use alloc::vec::Vec;
use base::{BrokerId, PartitionIndex, TopicId};
use bytes::Bytes;
use core::cmp::Reverse;
use wire::{Reader, UnknownTags, Writer};

/// The `ottla.version` from which partitions store the origin of their preferred leader.
pub const TRAFFIC_LEVEL: i16 = 11;
/// How many partitions a broker reports.
pub const BUSIEST_MAX: usize = 128;
/// A partition below this rate is not worth a leader change.
const BUSY_FROM: u64 = 256;

/// In an ElectLeaders request the options, and in its response the plan.
const BALANCE: u32 = 10_001;
/// In the response: why there is no plan, as text.
const REFUSAL: u32 = 10_002;
/// In DescribeLogDirs: in the request, the response, and each partition that is being read.
const READ_RATE: u32 = 10_001;

/// A partition.
pub type Key = (TopicId, PartitionIndex);

/// The recent traffic of one broker as a leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Its busiest partitions, including those that it has just stopped leading.
    pub busiest: Vec<(Key, u64)>,
    /// The other partitions that it leads, together.
    pub rest: u64,
}

/// How leaders are balanced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// Nothing changes.
    pub is_dry_run: bool,
    /// Manually assigned partitions move too.
    pub includes_manual: bool,
}

/// The leader changes that even out the traffic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The changes.
    pub moves: Vec<LeaderMove>,
    /// Each broker with its rate before and after them.
    pub brokers: Vec<(BrokerId, [u64; 2])>,
    /// The busy partitions that stay because they were assigned manually.
    pub manual: u32,
    /// Those that stay because they have one replica or an incomplete ISR, are being reassigned, or wait for a
    /// demoted or cordoned broker.
    pub immovable: u32,
}

/// One of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderMove {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub index: PartitionIndex,
    /// Its leader.
    pub from: BrokerId,
    /// Its new leader.
    pub to: BrokerId,
    /// Its traffic.
    pub rate: u64,
}

impl Traffic {
    /// From the rates of a broker's replicas.
    pub fn of(rates: impl Iterator<Item = (Key, u64)>, is_led: impl Fn(Key) -> bool) -> Self {
        let mut busiest: Vec<_> = rates.filter(|(_, rate)| *rate > 0).collect();
        busiest.sort_unstable_by_key(|(key, rate)| (Reverse(*rate), *key));
        let others =
            busiest.split_off(busiest.partition_point(|(_, rate)| *rate >= BUSY_FROM).min(BUSIEST_MAX));
        Self { busiest, rest: others.iter().filter(|(key, _)| is_led(*key)).map(|(_, rate)| rate).sum() }
    }
}

impl Options {
    /// The tagged fields of the request.
    #[must_use]
    pub fn to_tags(self) -> UnknownTags {
        only(BALANCE, &[self.is_dry_run.into(), self.includes_manual.into()])
    }

    /// `None` for an ordinary election.
    #[must_use]
    pub fn from_tags(tags: &UnknownTags) -> Option<Self> {
        let [is_dry_run, includes_manual] = tagged(tags, BALANCE)?.first_chunk()?.map(|byte| byte != 0);
        Some(Self { is_dry_run, includes_manual })
    }
}

impl Plan {
    /// The highest rate of a broker before and after the moves.
    #[must_use]
    pub fn peaks(&self) -> [u64; 2] {
        [0, 1].map(|when| self.brokers.iter().map(|(_, rates)| rates[when]).max().unwrap_or(0))
    }

    /// The tagged fields of the response.
    #[must_use]
    pub fn to_tags(outcome: Result<&Self, &str>) -> UnknownTags {
        let plan = match outcome {
            Ok(plan) => plan,
            Err(cause) => return only(REFUSAL, cause.as_bytes()),
        };
        let mut w = Writer::with_capacity(64 * plan.moves.len());
        let [brokers, moves] =
            [plan.brokers.len(), plan.moves.len()].map(|it| u32::try_from(it).unwrap_or(0));
        [plan.manual, plan.immovable, brokers, moves].into_iter().for_each(|count| w.uvarint(count));
        for (id, rates) in &plan.brokers {
            w.i32(id.0);
            rates.iter().for_each(|rate| w.i64(rate.cast_signed()));
        }
        for LeaderMove { topic, index, from, to, rate } in &plan.moves {
            w.string(true, &topic.as_str().into());
            [index.0, from.0, to.0].into_iter().for_each(|number| w.i32(number));
            w.i64(rate.cast_signed());
        }
        w.finish().map(|encoded| only(BALANCE, &encoded.bytes)).unwrap_or_default()
    }

    /// `None` from a controller that does not balance by traffic.
    #[must_use]
    pub fn from_tags(tags: &UnknownTags) -> Option<Result<Self, String>> {
        match tagged(tags, REFUSAL) {
            Some(cause) => Some(Err(String::from_utf8_lossy(cause).into())),
            None => {
                Self::decode(&mut Reader::new(Bytes::copy_from_slice(tagged(tags, BALANCE)?))).ok().map(Ok)
            }
        }
    }

    fn decode(r: &mut Reader) -> Result<Self, wire::DecodeError> {
        let mut plan = Self { manual: r.uvarint()?, immovable: r.uvarint()?, ..Self::default() };
        let (brokers, moves) = (r.uvarint()?, r.uvarint()?);
        for _ in 0..brokers {
            plan.brokers.push((BrokerId(r.i32()?), [r.i64()?, r.i64()?].map(i64::cast_unsigned)));
        }
        for _ in 0..moves {
            plan.moves.push(LeaderMove {
                topic: r.string(true)?.as_str().into(),
                index: PartitionIndex(r.i32()?),
                from: BrokerId(r.i32()?),
                to: BrokerId(r.i32()?),
                rate: r.i64()?.cast_unsigned(),
            });
        }
        Ok(plan)
    }
}

/// The tagged field of DescribeLogDirs with the rate of a replica's consumers. In a request, any rate asks for them.
#[must_use]
pub fn read_rate_to_tags(rate: u64) -> UnknownTags {
    only(READ_RATE, &rate.to_be_bytes())
}

/// `None` if the field is missing.
#[must_use]
pub fn read_rate_from_tags(tags: &UnknownTags) -> Option<u64> {
    Some(u64::from_be_bytes(*tagged(tags, READ_RATE)?.first_chunk()?))
}

pub(crate) fn tagged(tags: &UnknownTags, wanted: u32) -> Option<&[u8]> {
    tags.as_slice().iter().find(|(tag, _)| *tag == wanted).map(|(_, content)| &content[..])
}

fn only(tag: u32, content: &[u8]) -> UnknownTags {
    let mut tags = UnknownTags::default();
    tags.insert(tag, Bytes::copy_from_slice(content));
    tags
}
