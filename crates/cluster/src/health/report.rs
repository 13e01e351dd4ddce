//! The health reports that nodes exchange, and their encoding in a tagged field. A later
//! release may append to the encoding, because trailing bytes are ignored.

use super::finding::NodeFinding;
use super::vitals::Vitals;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use base::{BrokerId, Span, Timestamp};
use bytes::{Buf as _, BufMut as _, Bytes};

/// The bytes of a text that are sent at most.
const TEXT_BYTES_MAX: usize = 2_000;

/// A full-size probe has at least this many bytes, which is more than an Ethernet frame.
const PADDED_BYTES: usize = 1_600;

/// The size of a health probe and of its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeSize {
    /// Without findings, so that it fits into a small packet.
    Small,
    /// At least one full-size packet.
    Full,
}

/// What a node sends with each probe, and in each response to one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Its clock at the moment of sending.
    pub wall: Timestamp,
    /// Its measurements.
    pub vitals: Vitals,
    /// It reaches a controller.
    pub has_controller: bool,
    /// It has been unable to apply metadata for so long that it is unready.
    pub is_superseded: bool,
    /// The last metadata entry that it has applied.
    pub index: u64,
    /// The brokers that are fenced or degraded as of that entry.
    pub sidelined: Vec<BrokerId>,
    /// Its worst findings.
    pub findings: Vec<NodeFinding>,
}

impl Report {
    /// The fields `HealthReport` and `Padding` of a PeerHello.
    #[must_use]
    pub fn into_fields(mut self, size: ProbeSize) -> (Option<Bytes>, Option<Bytes>) {
        if size == ProbeSize::Small {
            self.findings.clear();
        }
        let content = self.encode();
        let padding = (size == ProbeSize::Full).then(|| vec![0; PADDED_BYTES.saturating_sub(content.len())]);
        (Some(content.into()), padding.map(Bytes::from))
    }

    fn encode(&self) -> Vec<u8> {
        let Vitals { flush_latency, flush_age, pauses, unreachable, clock_offset, is_disk_full } =
            &self.vitals;
        let mut out = Vec::new();
        out.put_i64(self.wall.0);
        out.put_u64(flush_latency.unwrap_or(Span::MAX).as_nanos());
        out.put_u64(flush_age.as_nanos());
        out.put_u8(*pauses);
        put_list(&mut out, unreachable, |id, out| out.put_i32(id.0));
        out.put_i64(clock_offset.unwrap_or(i64::MIN));
        out.put_slice(&[self.has_controller.into(), self.is_superseded.into()]);
        out.put_u64(self.index);
        put_list(&mut out, &self.sidelined, |id, out| out.put_i32(id.0));
        put_list(&mut out, &self.findings, NodeFinding::put);
        out.put_u8((*is_disk_full).into());
        out
    }

    /// Reads the field `HealthReport`. `None` if it is truncated.
    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let bytes = &mut bytes;
        let span = |bytes: &mut &[u8]| bytes.try_get_u64().ok().map(Span::from_nanos);
        let mut report = Self {
            wall: Timestamp(bytes.try_get_i64().ok()?),
            vitals: Vitals {
                flush_latency: Some(span(bytes)?).filter(|span| *span != Span::MAX),
                flush_age: span(bytes)?,
                pauses: bytes.try_get_u8().ok()?,
                unreachable: get_list(bytes, get_id)?,
                clock_offset: Some(bytes.try_get_i64().ok()?).filter(|millis| *millis != i64::MIN),
                is_disk_full: false,
            },
            has_controller: get_bool(bytes)?,
            is_superseded: get_bool(bytes)?,
            index: bytes.try_get_u64().ok()?,
            sidelined: get_list(bytes, get_id)?,
            findings: get_list(bytes, NodeFinding::get)?,
        };
        // Earlier builds end here.
        report.vitals.is_disk_full = get_bool(bytes).unwrap_or(false);
        Some(report)
    }
}

impl NodeFinding {
    /// The field `ClusterFindings` of a DescribeHealth response.
    #[must_use]
    pub fn encode_all(findings: &[Self]) -> Bytes {
        let mut out = Vec::new();
        put_list(&mut out, findings, Self::put);
        out.into()
    }

    /// Reads that field.
    #[must_use]
    pub fn decode_all(mut bytes: &[u8]) -> Option<Vec<Self>> {
        get_list(&mut bytes, Self::get)
    }

    fn put(&self, out: &mut Vec<u8>) {
        out.put_i32(self.node.0);
        out.put_u8(self.is_fault.into());
        for text in [&self.check, &self.what, &self.remedy] {
            let bytes = &text.as_bytes()[..text.floor_char_boundary(TEXT_BYTES_MAX)];
            put_list(out, bytes, |byte, out| out.put_u8(*byte));
        }
    }

    fn get(bytes: &mut &[u8]) -> Option<Self> {
        let (node, is_fault) = (get_id(bytes)?, get_bool(bytes)?);
        let mut text = || String::from_utf8(get_list(bytes, |bytes| bytes.try_get_u8().ok())?).ok();
        Some(Self { node, is_fault, check: text()?, what: text()?, remedy: text()? })
    }
}

fn put_list<T>(out: &mut Vec<u8>, items: &[T], put: impl Fn(&T, &mut Vec<u8>)) {
    let count = u16::try_from(items.len()).unwrap_or(u16::MAX);
    out.put_u16(count);
    items.iter().take(count.into()).for_each(|item| put(item, out));
}

fn get_list<T>(bytes: &mut &[u8], get: impl Fn(&mut &[u8]) -> Option<T>) -> Option<Vec<T>> {
    (0..bytes.try_get_u16().ok()?).map(|_| get(bytes)).collect()
}

fn get_id(bytes: &mut &[u8]) -> Option<BrokerId> {
    bytes.try_get_i32().ok().map(BrokerId)
}

fn get_bool(bytes: &mut &[u8]) -> Option<bool> {
    Some(bytes.try_get_u8().ok()? != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_survives_trailing_bytes_and_a_truncated_one_is_unknown() {
        let (check, what, remedy) = ("flush".into(), "/données hangs".into(), "Wait".into());
        let report = Report {
            wall: Timestamp(7),
            vitals: Vitals {
                flush_latency: Some(Span::ZERO),
                flush_age: Span::from_secs(6),
                pauses: 2,
                unreachable: vec![BrokerId(3)],
                clock_offset: Some(-5),
                is_disk_full: true,
            },
            has_controller: true,
            is_superseded: false,
            index: 9,
            sidelined: vec![BrokerId(1), BrokerId(4)],
            findings: vec![NodeFinding { node: BrokerId(2), check, is_fault: true, what, remedy }],
        };
        for report in [report, Report::default()] {
            let bytes = report.encode();
            assert!((0..bytes.len() - 1).all(|end| Report::decode(&bytes[..end]).is_none()));
            assert_eq!(Report::decode(&[bytes, vec![0; 9]].concat()), Some(report));
        }
    }
}
