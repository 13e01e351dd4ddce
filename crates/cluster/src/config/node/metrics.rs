//! Metrics of the node, and those that clients push.

use crate::config::key::{ConfigKey, Effect, Kind, Update, Valid, row};

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("kafka.metrics.polling.interval.secs", Kind::Int, Some("10"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("kafka.metrics.reporters", Kind::List, Some(""), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("metric.reporters", Kind::List, Some("org.apache.kafka.common.metrics.JmxReporter"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("metrics.num.samples", Kind::Int, Some("2"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("metrics.recording.level", Kind::String, Some("INFO"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("metrics.sample.window.ms", Kind::Long, Some("30000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("telemetry.max.bytes", Kind::Int, Some("1048576"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The maximum size of one push of client metrics, compressed and decompressed.")),
];
