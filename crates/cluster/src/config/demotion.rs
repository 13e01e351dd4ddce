//! The keys that keep leaderships away from a broker: one for the operator, and one for the controller.

use super::layers::{Layers, Overrides};

/// The key that `ottla cluster demote` sets.
pub const DEMOTED_KEY: &str = "ottla.demoted";
/// The key in which the controller records why it routes around a broker.
pub const DEGRADED_KEY: &str = "ottla.degraded";
/// The key that allows the controller to do so.
pub(super) const AUTO_DEMOTION_KEY: &str = "ottla.auto.demotion.enable";

/// Why the controller routes around a broker, in ascending severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// Its clock disagrees with the majority.
    Clock,
    /// Other brokers cannot reach it.
    Unreachable,
    /// Its flushes are much slower than those of the other brokers.
    SlowDisk,
    /// Its process pauses repeatedly.
    Pauses,
    /// It cannot reach other brokers.
    Partitioned,
    /// Its disk has no space for records, while another broker's has.
    FullDisk,
    /// A flush does not return.
    StalledDisk,
}

/// Why a broker should not lead. Of two in-sync replicas, the one with the lower value is the better leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Demotion {
    /// The controller's diagnosis.
    pub cause: Option<Cause>,
    /// The operator has demoted it.
    pub is_manual: bool,
}

impl Cause {
    /// All causes.
    pub const ALL: [Self; 7] = [
        Self::Clock,
        Self::Unreachable,
        Self::SlowDisk,
        Self::Pauses,
        Self::Partitioned,
        Self::FullDisk,
        Self::StalledDisk,
    ];
    pub(super) const NAMES: [&str; 7] =
        ["clock", "unreachable", "slow-disk", "pauses", "partitioned", "full-disk", "stalled-disk"];

    /// The value of [`DEGRADED_KEY`].
    #[must_use]
    pub const fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// Whether the broker also delays writes as a follower, and so has to leave the ISRs.
    #[must_use]
    pub const fn delays_replication(self) -> bool {
        !matches!(self, Self::Clock | Self::Unreachable)
    }
}

impl Demotion {
    /// Reads the dynamic settings of one broker.
    pub(crate) fn of(set: &Overrides) -> Option<Self> {
        let value = |key| set.get(key).map(|value| value.trim());
        let cause = Cause::ALL.into_iter().find(|cause| value(DEGRADED_KEY) == Some(cause.name()));
        let demotion = Self { cause, is_manual: value(DEMOTED_KEY) == Some("true") };
        (demotion != Self::default()).then_some(demotion)
    }
}

/// Whether the controller may demote this broker by itself.
#[must_use]
pub fn allows_auto_demotion(layers: &Layers<'_>) -> bool {
    layers.broker_value(AUTO_DEMOTION_KEY).0.is_some_and(|value| value.trim() == "true")
}
