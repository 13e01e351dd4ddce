//! Reads what clients push: metrics in the format of OpenTelemetry (OTLP), of which clients use gauges and sums.

use super::message::{Broken, Fields, Value, all, text};
use crate::monitoring::connected::label;
use codec::{Codec, CodecError, decompress};
use std::collections::BTreeMap;

/// The most memory for the values of one client. What it pushes can need far more memory than it has bytes, because
/// labels are repeated for each value.
const CLIENT_BYTES_MAX: usize = 4 << 20;
/// What a label or a value needs beside its text.
const OVERHEAD: usize = 64;
/// The names of the labels that say which client it is.
const OWN_LABELS: [&str; 3] = ["client_id", "client_instance_id", "user"];
/// What the names of the metrics of Kafka's clients begin with. No metric of a node does.
const KAFKA: &str = "org_apache_kafka_";
/// Precedes all other names.
const OTHER: &str = "client_";

/// The values that a client has pushed last.
#[derive(Debug, Default)]
pub struct Samples {
    by_series: BTreeMap<Series, f64>,
    bytes: usize,
}

/// A metric with its labels, by names that Prometheus accepts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series {
    /// The name.
    pub name: String,
    /// The labels, sorted by name.
    pub labels: BTreeMap<String, String>,
}

/// Why metrics are not used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unusable {
    Broken,
    TooLarge,
}

impl From<Broken> for Unusable {
    fn from(_: Broken) -> Self {
        Self::Broken
    }
}

/// The numbers of the fields, by message.
mod field {
    pub(super) const RESOURCE_METRICS: u64 = 1;
    pub(super) const RESOURCE: u64 = 1;
    pub(super) const SCOPE_METRICS: u64 = 2;
    pub(super) const METRICS: u64 = 2;
    pub(super) const RESOURCE_ATTRIBUTES: u64 = 1;
    pub(super) const NAME: u64 = 1;
    pub(super) const GAUGE: u64 = 5;
    pub(super) const SUM: u64 = 7;
    pub(super) const POINTS: u64 = 1;
    pub(super) const TEMPORALITY: u64 = 2;
    pub(super) const DOUBLE: u64 = 4;
    pub(super) const INTEGER: u64 = 6;
    pub(super) const POINT_ATTRIBUTES: u64 = 7;
    pub(super) const KEY: u64 = 1;
    pub(super) const VALUE: u64 = 2;
}

/// The temporality of sums that count from the previous push.
const DELTA: u64 = 1;

impl Samples {
    /// The memory that the values take, roughly.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// All values.
    pub fn iter(&self) -> impl Iterator<Item = (&Series, f64)> {
        self.by_series.iter().map(|(series, value)| (series, *value))
    }

    /// Reads a message `MetricsData`, which may have at most `bytes_max` bytes.
    pub(super) fn read(codec: Codec, pushed: &[u8], bytes_max: usize) -> Result<Self, Unusable> {
        if pushed.is_empty() {
            return Ok(Self::default());
        }
        let data = decompress(codec, pushed, bytes_max as u64).map_err(|error| match error {
            CodecError::TooLarge { .. } | CodecError::Disproportionate { .. } => Unusable::TooLarge,
            CodecError::Corrupt { .. } | CodecError::InvalidLevel { .. } | CodecError::Failed { .. } => {
                Unusable::Broken
            }
        })?;
        let mut samples = Self::default();
        for resource_metrics in all(&data, field::RESOURCE_METRICS) {
            let resource_metrics = resource_metrics?;
            let mut shared = BTreeMap::new();
            for resource in all(resource_metrics, field::RESOURCE) {
                add_labels(resource?, field::RESOURCE_ATTRIBUTES, &mut shared)?;
            }
            for scope in all(resource_metrics, field::SCOPE_METRICS) {
                for metric in all(scope?, field::METRICS) {
                    samples.add(metric?, &shared)?;
                }
            }
        }
        Ok(samples)
    }

    fn add(&mut self, metric: &[u8], shared: &BTreeMap<String, String>) -> Result<(), Unusable> {
        let name = text(metric, field::NAME)?.ok_or(Unusable::Broken)?;
        let name = metric_name(core::str::from_utf8(name).map_err(|_| Unusable::Broken)?);
        for values in all(metric, field::GAUGE).chain(all(metric, field::SUM)) {
            let values = values?;
            // Clients are asked for totals. The sum of what arrives would not be one.
            if Fields(values).any(|field| field == Ok((field::TEMPORALITY, Value::Varint(DELTA)))) {
                continue;
            }
            for point in all(values, field::POINTS) {
                self.add_point(&name, point?, shared)?;
            }
        }
        Ok(())
    }

    fn add_point(
        &mut self,
        name: &str,
        point: &[u8],
        shared: &BTreeMap<String, String>,
    ) -> Result<(), Unusable> {
        let mut value = None;
        for field in Fields(point) {
            match field? {
                (field::DOUBLE, Value::Fixed(bits)) => value = Some(f64::from_bits(bits)),
                (field::INTEGER, Value::Fixed(bits)) => value = Some(integer(bits)),
                _ => {}
            }
        }
        let Some(value) = value else { return Ok(()) };
        let mut labels = shared.clone();
        add_labels(point, field::POINT_ATTRIBUTES, &mut labels)?;
        let label_bytes: usize = labels.iter().map(|(name, value)| name.len() + value.len() + OVERHEAD).sum();
        self.bytes += name.len() + label_bytes + OVERHEAD;
        if self.bytes > CLIENT_BYTES_MAX {
            return Err(Unusable::TooLarge);
        }
        self.by_series.insert(Series { name: name.to_owned(), labels }, value);
        Ok(())
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "beyond 2^53 a sample is a rounded one, as Prometheus stores it"
)]
const fn integer(bits: u64) -> f64 {
    bits.cast_signed() as f64
}

fn add_labels(message: &[u8], number: u64, labels: &mut BTreeMap<String, String>) -> Result<(), Unusable> {
    for attribute in all(message, number) {
        let attribute = attribute?;
        let key = text(attribute, field::KEY)?.unwrap_or_default();
        let value = text(attribute, field::VALUE)?.unwrap_or_default();
        let name = plain(&String::from_utf8_lossy(key));
        if !OWN_LABELS.contains(&&*name) {
            labels.insert(name, value_text(value)?);
        }
    }
    Ok(())
}

/// The value of an attribute as text. Lists are left empty.
fn value_text(value: &[u8]) -> Result<String, Unusable> {
    const TEXT: u64 = 1;
    const BOOL: u64 = 2;
    const INTEGER: u64 = 3;
    const DOUBLE: u64 = 4;
    Ok(match Fields(value).last().transpose()? {
        Some((TEXT, Value::Bytes(text))) => label(&String::from_utf8_lossy(text)),
        Some((BOOL, Value::Varint(flag))) => (flag != 0).to_string(),
        Some((INTEGER, Value::Varint(number))) => number.cast_signed().to_string(),
        Some((DOUBLE, Value::Fixed(bits))) => f64::from_bits(bits).to_string(),
        _ => String::new(),
    })
}

/// The name as Prometheus accepts it. The names of a node's own metrics remain its own.
fn metric_name(name: &str) -> String {
    let name = plain(name);
    if name.starts_with(KAFKA) { name } else { format!("{OTHER}{name}") }
}

fn plain(name: &str) -> String {
    let is_plain = |sign: char| sign.is_ascii_alphanumeric() || sign == '_';
    let name: String = label(name).chars().map(|sign| if is_plain(sign) { sign } else { '_' }).collect();
    if name.starts_with(|sign: char| sign.is_ascii_digit()) || name.is_empty() {
        format!("_{name}")
    } else {
        name
    }
}
