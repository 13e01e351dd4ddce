//! The settings of consumer groups: those of the node, and what is set for single groups.

pub(crate) mod delivery;
pub(crate) mod membership;

use super::getter::{Getter, wrong};
use super::key::ConfigError;
use super::layers::{Layers, Overrides};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use base::Span;
use delivery::DeliveryConfig;

/// The settings of the node for consumer groups. Those of type [`Limited`] can be set for each group, too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerGroupConfig {
    /// How long a member may go without a heartbeat.
    pub session_timeout: Limited,
    /// The longest interval between heartbeats.
    pub heartbeat_interval: Limited,
    /// The shortest interval between two assignments.
    pub assignment_interval: Limited,
    /// The most members of a group.
    pub size_max: u32,
    /// The names of the assignors that members may choose, the default first.
    pub assignors: Vec<String>,
    /// Whether groups change their protocol while they have members.
    pub migration: Migration,
}

/// A time that can be set for each group within limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limited {
    /// The time in force.
    pub span: Span,
    /// The shortest that a group may set.
    pub min: Span,
    /// The longest that a group may set.
    pub max: Span,
}

/// Whether a group changes its protocol while it has members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Migration {
    /// Never. Members of the classic protocol cannot join a consumer group.
    Disabled,
    /// A classic group becomes a consumer group when a member of that protocol joins.
    Upgrade,
    /// A consumer group becomes a classic one when its last member that is not classic leaves.
    Downgrade,
    /// Both.
    Bidirectional,
}

impl ConsumerGroupConfig {
    /// The assignment interval with the changes made at run time.
    #[must_use]
    pub fn assignment_interval_with(&self, layers: &Layers<'_>) -> Limited {
        let span = Getter { layers }.checked_span("group.consumer.assignment.interval.ms");
        Limited { span, ..self.assignment_interval }
    }

    pub(super) fn resolve(get: &Getter<'_>) -> Result<Self, ConfigError> {
        const POLICY: &str = "group.consumer.migration.policy";
        let limited = |span, min, max| -> Result<_, ConfigError> {
            Ok(Limited { span: get.span(span)?, min: get.span(min)?, max: get.span(max)? })
        };
        let is_known = |name: &str| matches!(name, "uniform" | "range").then(|| name.to_string());
        let policy = get.text(POLICY);
        let migration = Migration::from_name(&policy);
        Ok(Self {
            session_timeout: limited(
                "group.consumer.session.timeout.ms",
                "group.consumer.min.session.timeout.ms",
                "group.consumer.max.session.timeout.ms",
            )?,
            heartbeat_interval: limited(
                "group.consumer.heartbeat.interval.ms",
                "group.consumer.min.heartbeat.interval.ms",
                "group.consumer.max.heartbeat.interval.ms",
            )?,
            assignment_interval: limited(
                "group.consumer.assignment.interval.ms",
                "group.consumer.min.assignment.interval.ms",
                "group.consumer.max.assignment.interval.ms",
            )?,
            size_max: get.int("group.consumer.max.size")?,
            assignors: get.list("group.consumer.assignors", "expected uniform or range", is_known)?,
            migration: migration.ok_or_else(|| {
                wrong(POLICY, &policy, "expected bidirectional, upgrade, downgrade or disabled")
            })?,
        })
    }
}

/// Checks a setting of one group or of all against the limits of a broker. Other keys pass.
pub(crate) fn check_group_setting(layers: &Layers<'_>, key: &str, value: &str) -> Result<(), ConfigError> {
    DeliveryConfig::check(layers, key, value)?;
    let Some((kind, what)) = key.trim_start_matches("group.").split_once('.') else { return Ok(()) };
    let Ok(number) = value.parse::<i64>() else { return Ok(()) };
    let limit = |bound: &str| {
        let key = format!("group.{kind}.{bound}.{}", what.trim_start_matches("num."));
        Getter { layers }.int::<i64>(&key).ok().map(|limit| (key, limit))
    };
    let why = match (limit("min"), limit("max")) {
        _ if !matches!(kind, "consumer" | "share" | "streams") => return Ok(()),
        (Some((min_key, min)), Some((max_key, max))) if !(min..=max).contains(&number) => {
            format!("Value must be between {min_key} ({min}) and {max_key} ({max})")
        }
        (None, Some((max_key, max))) if number > max => format!("Value must be at most {max_key} ({max})"),
        _ => return Ok(()),
    };
    Err(wrong(key, value, &why))
}

impl Limited {
    /// With the value of a group. One beyond the limits, which were others when it was set, becomes the limit.
    #[must_use]
    pub fn with(self, own: Option<Span>) -> Self {
        Self { span: own.map_or(self.span, |own| own.min(self.max).max(self.min)), ..self }
    }
}

impl Migration {
    /// The policy with this name, in any case.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        let all = [
            ("disabled", Self::Disabled),
            ("upgrade", Self::Upgrade),
            ("downgrade", Self::Downgrade),
            ("bidirectional", Self::Bidirectional),
        ];
        all.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name.trim())).map(|(_, policy)| policy)
    }

    /// True if classic groups become consumer groups.
    #[must_use]
    pub const fn has_upgrade(self) -> bool {
        matches!(self, Self::Upgrade | Self::Bidirectional)
    }

    /// True if consumer groups become classic ones.
    #[must_use]
    pub const fn has_downgrade(self) -> bool {
        matches!(self, Self::Downgrade | Self::Bidirectional)
    }
}

/// What is set for one consumer group. `None` means that the setting of the node applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConsumerGroupOverrides {
    /// A member without heartbeats is removed after this time.
    pub session_timeout: Option<Span>,
    /// The longest interval between heartbeats.
    pub heartbeat_interval: Option<Span>,
    /// The shortest interval between two assignments.
    pub assignment_interval: Option<Span>,
    /// Whether offsets can be set while the group has members.
    pub has_live_resets: bool,
}

impl ConsumerGroupOverrides {
    /// Reads the settings of a group. They were checked when they were set.
    #[must_use]
    pub fn resolve(group: &Overrides) -> Self {
        let span = |key: &str| {
            let millis = group.get(key)?.trim().parse().ok()?;
            Some(Span::from_wire_millis(millis))
        };
        Self {
            session_timeout: span("consumer.session.timeout.ms"),
            heartbeat_interval: span("consumer.heartbeat.interval.ms"),
            assignment_interval: span("consumer.assignment.interval.ms"),
            has_live_resets: group.get("ottla.offset.reset.live").is_some_and(|value| value.trim() == "true"),
        }
    }
}
