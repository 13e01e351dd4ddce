//! What brokers report of their traffic, and the request and the result of balancing leaders by it.
//!
//! Request and result are tagged fields of an ElectLeaders request without partitions, which Kafka answers
//! without any effect. All rates are bytes per second from producers and to consumers.

use alloc::string::String;
use alloc::vec::Vec;
use base::{BrokerId, PartitionIndex, TopicId};
use bytes::Bytes;
use core::cmp::Reverse;
use wire::{Reader, Writer};

/// How many partitions a broker reports.
pub const BUSIEST_MAX: usize = 128;
/// A partition below this rate is not worth a leader change.
const BUSY_FROM: u64 = 256;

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
    /// The field `BalanceByTraffic` of the request.
    #[must_use]
    pub fn encode(self) -> Bytes {
        Bytes::copy_from_slice(&[self.is_dry_run.into(), self.includes_manual.into()])
    }

    /// The reverse of [`Self::encode`].
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let [is_dry_run, includes_manual] = bytes.first_chunk()?.map(|byte| byte != 0);
        Some(Self { is_dry_run, includes_manual })
    }
}

impl Plan {
    /// The highest rate of a broker before and after the moves.
    #[must_use]
    pub fn peaks(&self) -> [u64; 2] {
        [0, 1].map(|when| self.brokers.iter().map(|(_, rates)| rates[when]).max().unwrap_or(0))
    }

    /// The field `TrafficPlan` of the response.
    #[must_use]
    pub fn encode(&self) -> Option<Bytes> {
        let mut w = Writer::with_capacity(64 * self.moves.len());
        let [brokers, moves] =
            [self.brokers.len(), self.moves.len()].map(|it| u32::try_from(it).unwrap_or(0));
        [self.manual, self.immovable, brokers, moves].into_iter().for_each(|count| w.uvarint(count));
        for (id, rates) in &self.brokers {
            w.i32(id.0);
            rates.iter().for_each(|rate| w.i64(rate.cast_signed()));
        }
        for LeaderMove { topic, index, from, to, rate } in &self.moves {
            w.string(true, &topic.as_str().into());
            [index.0, from.0, to.0].into_iter().for_each(|number| w.i32(number));
            w.i64(rate.cast_signed());
        }
        w.finish().ok().map(|encoded| encoded.bytes)
    }

    /// The reverse of [`Self::encode`].
    ///
    /// # Errors
    /// If the bytes are no plan.
    pub fn decode(bytes: Bytes) -> Result<Self, wire::DecodeError> {
        let r = &mut Reader::new(bytes);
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
