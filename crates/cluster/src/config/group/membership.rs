//! The settings for the members of share groups and streams groups.

use super::Limited;
use crate::config::getter::Getter;
use crate::config::layers::{Layers, Overrides};
use alloc::format;
use base::Span;
use core::str::FromStr;

/// The sessions and assignments of one type of group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MembershipConfig {
    /// The type, as it appears in the keys.
    kind: &'static str,
    /// How long a member may go without a heartbeat.
    pub session_timeout: Limited,
    /// The longest interval between heartbeats.
    pub heartbeat_interval: Limited,
    /// The shortest interval between two assignments.
    pub assignment_interval: Limited,
    /// The most members of a group.
    pub size_max: u64,
}

/// The settings of share groups and streams groups that the group coordinator reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RosterConfig {
    /// Share groups.
    pub share: MembershipConfig,
    /// Streams groups.
    pub streams: MembershipConfig,
    initial_rebalance_delay: Span,
    standby_replicas: u64,
    standby_replicas_max: u64,
}

/// A value that is set for a group.
pub(in crate::config) fn own<T: FromStr>(group: &Overrides, key: &str) -> Option<T> {
    group.get(key)?.trim().parse().ok()
}

/// A number of milliseconds that is set for a group.
pub(in crate::config) fn own_span(group: &Overrides, key: &str) -> Option<Span> {
    own(group, key).map(Span::from_wire_millis)
}

/// The time `group.KIND.WHAT` with its limits.
pub(in crate::config) fn limited(get: &Getter<'_>, kind: &str, what: &str) -> Limited {
    let span = |bound: &str| get.checked_span(&format!("group.{kind}.{bound}{what}"));
    Limited { span: span(""), min: span("min."), max: span("max.") }
}

impl MembershipConfig {
    fn resolve(get: &Getter<'_>, kind: &'static str) -> Self {
        Self {
            kind,
            session_timeout: limited(get, kind, "session.timeout.ms"),
            heartbeat_interval: limited(get, kind, "heartbeat.interval.ms"),
            assignment_interval: limited(get, kind, "assignment.interval.ms"),
            size_max: get.checked_count(&format!("group.{kind}.max.size")),
        }
    }

    /// With what is set for a group.
    #[must_use]
    pub fn with(self, group: &Overrides) -> Self {
        if group.is_empty() {
            return self;
        }
        let own = |what: &str| own_span(group, &format!("{}.{what}", self.kind));
        Self {
            session_timeout: self.session_timeout.with(own("session.timeout.ms")),
            heartbeat_interval: self.heartbeat_interval.with(own("heartbeat.interval.ms")),
            assignment_interval: self.assignment_interval.with(own("assignment.interval.ms")),
            ..self
        }
    }
}

impl RosterConfig {
    pub(in crate::config) fn resolve(get: &Getter<'_>) -> Self {
        Self {
            share: MembershipConfig::resolve(get, "share"),
            streams: MembershipConfig::resolve(get, "streams"),
            initial_rebalance_delay: get.checked_span("group.streams.initial.rebalance.delay.ms"),
            standby_replicas: get.checked_count("group.streams.num.standby.replicas"),
            standby_replicas_max: get.checked_count("group.streams.max.standby.replicas"),
        }
    }

    /// With the changes made at run time.
    #[must_use]
    pub fn with_layers(mut self, layers: &Layers<'_>) -> Self {
        let get = Getter { layers };
        self.share.assignment_interval.span = get.checked_span("group.share.assignment.interval.ms");
        self.streams.assignment_interval.span = get.checked_span("group.streams.assignment.interval.ms");
        self
    }

    /// How long an empty streams group waits for more members before it assigns tasks.
    #[must_use]
    pub fn initial_rebalance_delay(&self, group: &Overrides) -> Span {
        own_span(group, "streams.initial.rebalance.delay.ms").unwrap_or(self.initial_rebalance_delay)
    }

    /// The number of standby tasks for each stateful task of a streams group.
    #[must_use]
    pub fn standby_replicas(&self, group: &Overrides) -> u64 {
        own(group, "streams.num.standby.replicas")
            .unwrap_or(self.standby_replicas)
            .min(self.standby_replicas_max)
    }
}

impl Default for RosterConfig {
    fn default() -> Self {
        let none = Overrides::new();
        Self::resolve(&Getter { layers: &Layers { broker: &none, cluster: &none, fixed: &none } })
    }
}
