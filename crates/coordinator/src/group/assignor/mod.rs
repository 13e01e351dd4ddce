//! Assignors: which member reads which partition.
//!
//! Both assignors spread partitions evenly and leave as many as possible where they are. If members and brokers name their
//! racks, a member gets partitions with a replica in its rack, as far as the spread stays even. The same input always gives
//! the same result, and the result as input is not changed any more. The cost grows with the number of partitions and of
//! subscriptions, not with their product.
//!
//! - `uniform` spreads all partitions: members with equal subscriptions differ by one partition at most.
//! - `range` spreads each topic. Topics with the same number of partitions and the same subscribers are assigned together: a
//!   member that has partition 3 of one has partition 3 of all, as joins need it. New members get neighbouring partitions.
//!   Kafka moves about half of all partitions if a member joins, so that each range stays in one piece. Here only the
//!   partitions of the new member move.
//!
//! Members, topics and partitions are numbers here. [`Spec`] has the input and the result.

mod even;
mod pool;
mod racks;
mod spread;

pub(super) use even::distribute;

use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;
use pool::pools;
use spread::Spread;

/// A server-side assignor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Spreads all partitions evenly.
    Uniform,
    /// Spreads each topic evenly, and topics with as many partitions alike.
    Range,
}

/// A group and the topics to which it subscribes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Spec {
    /// The rack of each member, if it has named one.
    pub(super) members: Vec<Option<Rack>>,
    /// The distinct subscriptions. Each member has one.
    pub(super) subscriptions: Vec<Subscription>,
    /// The partitions of each topic.
    pub(super) topics: Vec<Range<usize>>,
    /// All partitions.
    pub(super) partitions: Vec<Partition>,
}

/// The members that subscribe to the same topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Subscription {
    /// In ascending order.
    pub(super) members: Vec<usize>,
    /// In ascending order.
    pub(super) topics: Vec<usize>,
}

/// A partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Partition {
    /// The member that has it, or shall have it.
    pub(super) member: Option<usize>,
    /// The racks of its replicas; empty if they are not known.
    pub(super) racks: Vec<Rack>,
}

/// A rack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rack(pub(super) usize);

/// Members with different subscriptions are levelled out topic by topic, and this often at most.
const PASSES_MAX: usize = 8;

impl Assignor {
    /// All assignors.
    pub const ALL: &[Self] = &[Self::Uniform, Self::Range];

    /// Kafka's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// The assignor with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|assignor| assignor.name() == name)
    }

    /// Gives each partition to which a member subscribes to one of its subscribers.
    pub(super) fn assign(self, spec: &mut Spec) {
        let pools = pools(self, spec);
        let mut load = vec![0; spec.members.len()];
        spec.partitions.iter().filter_map(|partition| partition.member).for_each(|member| load[member] += 1);
        for _ in 0..PASSES_MAX {
            let mut has_changed = false;
            for pool in &pools {
                has_changed |= Spread::new(self, spec, pool, &load).level(spec, &mut load);
            }
            // One pool is level after one pass.
            if !has_changed || pools.len() == 1 {
                break;
            }
        }
    }
}

#[cfg(test)]
mod tests;
