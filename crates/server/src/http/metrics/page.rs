//! Writes samples in OpenMetrics text.

use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use std::fmt;

/// Labels by name, and the value that has them.
pub(super) type Labelled<'a> = (Vec<(&'a str, &'a str)>, f64);

/// A page in the making.
pub(super) struct Page<'a>(pub(super) DescriptorEncoder<'a>);

impl Page<'_> {
    /// `name` gets the `_total` that counters have.
    pub(super) fn counter(&mut self, name: &str, help: &str, value: impl Number) -> fmt::Result {
        let mut metric = self.0.encode_descriptor(name, help, None, MetricType::Counter)?;
        metric.encode_counter::<[(&str, &str); 0], f64, f64>(&value.number(), None)
    }

    pub(super) fn gauge(&mut self, name: &str, help: &str, value: impl Number) -> fmt::Result {
        self.0.encode_descriptor(name, help, None, MetricType::Gauge)?.encode_gauge(&value.number())
    }

    pub(super) fn counters<'l>(
        &mut self,
        name: &str,
        help: &str,
        rows: impl Iterator<Item = ([(&'l str, &'l str); 1], u64)>,
    ) -> fmt::Result {
        let mut metric = self.0.encode_descriptor(name, help, None, MetricType::Counter)?;
        for (labels, value) in rows {
            let mut metric = metric.encode_family(&labels)?;
            metric.encode_counter::<[(&str, &str); 0], u64, f64>(&value, None)?;
        }
        Ok(())
    }

    /// Values of which only the sender knows what they are.
    pub(super) fn unknown(&mut self, name: &str, rows: &[Labelled<'_>]) -> fmt::Result {
        let help = "Pushed by clients";
        let mut metric = self.0.encode_descriptor(name, help, None, MetricType::Unknown)?;
        rows.iter().try_for_each(|(labels, value)| metric.encode_family(labels)?.encode_gauge(value))
    }

    pub(super) fn gauges<'l, const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        rows: impl Iterator<Item = ([(&'l str, String); N], impl Number)>,
    ) -> fmt::Result {
        let mut metric = self.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (labels, value) in rows {
            metric.encode_family(&labels)?.encode_gauge(&value.number())?;
        }
        Ok(())
    }
}

/// What a sample can be: Prometheus has nothing but doubles.
pub(super) trait Number {
    fn number(self) -> f64;
}

impl Number for f64 {
    fn number(self) -> f64 {
        self
    }
}

impl Number for u64 {
    #[expect(
        clippy::cast_precision_loss,
        reason = "beyond 2^53 a sample is a rounded one, as Prometheus stores it"
    )]
    fn number(self) -> f64 {
        self as f64
    }
}
