//! The owners of a node, and their interface: inputs, [`effects`] and [`mail`].

pub(crate) mod effects;
mod follow_up;
pub(crate) mod mail;

use crate::monitoring::loggers::{GROUPS, METADATA, NETWORK, REPLICATION, SCHEMAS, TRANSACTIONS};
use replica::Waiter;

/// A part of the node that one thread drives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Owner {
    /// Owns connections.
    Reactor(u16),
    /// Owns the quorum, the controller and the image.
    Metadata,
    /// Owns the group coordinators.
    Groups,
    /// Owns replication from other leaders, and changes of the in-sync replicas of partitions that this node leads.
    Replication,
    /// Owns the transaction coordinators, and the markers of transactions.
    Transactions,
    /// Owns the schema registry.
    Schemas,
    /// Owns the requests of HTTP clients to brokers.
    Gateway,
    /// Owns the partitions' files: opening, retention, compaction and repair. It publishes the views.
    Storage,
}

impl Owner {
    /// The owners apart from the reactors, with the names of their threads and their loggers.
    const OTHERS: &[(Self, &str, &str)] = &[
        (Self::Metadata, "metadata", METADATA),
        (Self::Groups, "groups", GROUPS),
        (Self::Replication, "replication", REPLICATION),
        (Self::Transactions, "transactions", TRANSACTIONS),
        (Self::Schemas, "schemas", SCHEMAS),
        (Self::Gateway, "gateway", NETWORK),
        (Self::Storage, "storage", METADATA),
    ];
    /// The number of the first of them.
    const AFTER_REACTORS: u32 = u16::MAX as u32 + 1;

    /// All owners apart from the reactors.
    pub fn others() -> impl Iterator<Item = Self> {
        Self::OTHERS.iter().map(|(owner, ..)| *owner)
    }

    /// The name of its thread.
    #[must_use]
    pub fn name(self) -> &'static str {
        Self::OTHERS.iter().find(|(owner, ..)| *owner == self).map_or("reactor", |(_, name, _)| name)
    }

    /// The logger of its log lines.
    #[must_use]
    pub fn logger(self) -> &'static str {
        Self::OTHERS.iter().find(|(owner, ..)| *owner == self).map_or(NETWORK, |(.., logger)| logger)
    }

    /// The number by which replicas know this owner. They notify waiters in the order of these numbers.
    fn number(self) -> u32 {
        if let Self::Reactor(id) = self {
            return u32::from(id);
        }
        let listed = (Self::AFTER_REACTORS..).zip(Self::others()).find(|(_, owner)| *owner == self);
        listed.expect("every owner is listed").0
    }

    pub(crate) fn of_number(number: u32) -> Option<Self> {
        match u16::try_from(number) {
            Ok(id) => Some(Self::Reactor(id)),
            Err(_) => Self::others().nth((number - Self::AFTER_REACTORS) as usize),
        }
    }

    /// Identifies something of this owner that waits for a partition.
    pub(crate) fn waiter(self, ticket: u64, part: u32) -> Waiter {
        Waiter { recipient: self.number(), ticket, part }
    }
}
