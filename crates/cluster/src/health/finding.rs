//! The findings of health checks: what is wrong with a node, and the remedy.

use alloc::format;
use alloc::string::String;
use base::BrokerId;

/// What a finding is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Check {
    /// The node reaches a controller.
    Quorum,
    /// It follows the controller that the other nodes have.
    Isolation,
    /// Its flushes return in time.
    Flush,
    /// It reaches the other brokers.
    Peers,
    /// Its clock agrees with the other nodes.
    Clock,
    /// Its process runs without pauses.
    Pauses,
    /// Its coordinators can load their partitions.
    Coordinators,
    /// It may lead partitions.
    Demotion,
    /// Its replicas are undamaged.
    Damage,
    /// Its disk has space.
    Disk,
    /// It can open more files.
    Files,
    /// Its certificates are valid.
    Certificates,
    /// Its settings are those of the other brokers.
    Settings,
    /// Its groups lose no records, and are not held up.
    Groups,
    /// It and the other brokers accept each other.
    Trust,
    /// It has room for more connections and producers.
    Limits,
    /// The leaders share the traffic evenly.
    Traffic,
    /// Its tiered partitions reach their store.
    Tier,
    /// The store has the records of its former replicas.
    Retained,
}

/// Something that is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Whether clients are affected now. Otherwise it is a warning.
    pub is_fault: bool,
    /// A sentence without a full stop.
    pub what: String,
    /// What the operator can do, likewise.
    pub remedy: String,
}

/// A finding with the node that it is about.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeFinding {
    /// The node.
    pub node: BrokerId,
    /// The name of the check, which may be one of a later release.
    pub check: String,
    /// Whether clients are affected now.
    pub is_fault: bool,
    /// A sentence without a full stop.
    pub what: String,
    /// What the operator can do, likewise.
    pub remedy: String,
}

impl Check {
    /// All of them.
    pub const ALL: [Self; 19] = [
        Self::Quorum,
        Self::Isolation,
        Self::Flush,
        Self::Peers,
        Self::Clock,
        Self::Pauses,
        Self::Coordinators,
        Self::Demotion,
        Self::Damage,
        Self::Disk,
        Self::Files,
        Self::Certificates,
        Self::Settings,
        Self::Groups,
        Self::Trust,
        Self::Limits,
        Self::Traffic,
        Self::Tier,
        Self::Retained,
    ];

    /// Its name in responses and metrics.
    #[must_use]
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

impl Finding {
    /// Something that affects clients now.
    pub fn fault(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { is_fault: true, what: what.into(), remedy: remedy.into() }
    }

    /// Something that may affect them later.
    pub fn warning(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { is_fault: false, ..Self::fault(what, remedy) }
    }

    /// Adds the node that it is about, and the check that has made it.
    #[must_use]
    pub fn about(self, node: BrokerId, check: Check) -> NodeFinding {
        let Self { is_fault, what, remedy } = self;
        NodeFinding { node, check: check.name(), is_fault, what, remedy }
    }
}

impl core::fmt::Display for Finding {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}. {}", self.what, self.remedy)
    }
}
