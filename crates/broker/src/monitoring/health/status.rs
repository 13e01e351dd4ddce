//! The measured part of a node's health. The metadata owner publishes it once a second, and reactors, probes and
//! the metrics read it. No lock here is ever held while a thread waits for the disk.

use base::{BrokerId, Instant, Span, Timestamp};
use cluster::health::{Demotions, NodeFinding, Report, Vitals};
use replica::FlushTimes;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// A node whose last report is older than this is unknown.
const FRESH_FOR: Span = Span::from_secs(10);

/// The latest report of each other node, and when it arrived.
pub(crate) type Reports = BTreeMap<BrokerId, (Instant, Arc<Report>)>;

/// Whether a node's metadata can be trusted to name the current leaders.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Standing {
    /// It follows the controller, or no other part of the cluster can have one.
    #[default]
    Connected,
    /// The nodes that it cannot reach may have elected other leaders. They may also be powered off.
    Isolated,
    /// They refuse connections, so they are probably down. A firewall that rejects packets looks the same.
    Refused,
    /// Other brokers report that it is fenced or demoted, and it cannot apply that change.
    Superseded {
        /// It has lasted longer than a slow disk explains.
        is_lasting: bool,
    },
}

/// A node's latest measurements.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// Whether it should keep its clients.
    pub standing: Standing,
    /// The flush times by log directory.
    pub flushes: Vec<(String, FlushTimes)>,
    /// The nodes that it probes, and whether they respond.
    pub peers: BTreeMap<BrokerId, bool>,
    /// The demoted brokers of the cluster.
    pub demotions: Demotions,
    /// What the other nodes report, and what this one has found about them.
    pub of_others: Vec<NodeFinding>,
    /// The other nodes whose flushes are slow, and not stalled.
    pub(crate) slow: Vec<BrokerId>,
    pub(crate) report: Report,
}

/// Where the status and the reports of other nodes are kept.
#[derive(Debug, Default)]
pub struct StatusBoard {
    status: Mutex<Arc<Status>>,
    /// The standing is not [`Standing::Connected`]. Every produce request reads this.
    is_cut_off: AtomicBool,
    /// Bounded by the nodes that have reported within [`FRESH_FOR`].
    reports: Mutex<Reports>,
}

impl Standing {
    /// Why the node should get no new clients, as the readiness probe reports it.
    #[must_use]
    pub const fn unreadiness(self) -> Option<&'static str> {
        match self {
            Self::Connected | Self::Refused | Self::Superseded { is_lasting: false } => None,
            Self::Isolated => Some("isolated"),
            Self::Superseded { is_lasting: true } => Some("superseded"),
        }
    }
}

impl Status {
    /// What the controller compares.
    #[must_use]
    pub const fn vitals(&self) -> &Vitals {
        &self.report.vitals
    }
}

impl StatusBoard {
    /// The latest status.
    #[must_use]
    pub fn status(&self) -> Arc<Status> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn publish(&self, status: Status) {
        self.is_cut_off.store(status.standing != Standing::Connected, Ordering::Relaxed);
        *self.status.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(status);
    }

    /// Whether other brokers may have taken over this node's replicated partitions.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.is_cut_off.load(Ordering::Relaxed)
    }

    /// Whether they are known to have done so.
    pub(crate) fn is_superseded(&self) -> bool {
        self.is_cut_off() && matches!(self.status().standing, Standing::Superseded { .. })
    }

    /// This node's report, to be sent now.
    pub(crate) fn report(&self, wall: Timestamp) -> Report {
        Report { wall, ..self.status().report.clone() }
    }

    pub(crate) fn received(&self, from: BrokerId, now: Instant, report: Report) {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner).insert(from, (now, Arc::new(report)));
    }

    /// Drops outdated reports, and returns the others.
    pub(crate) fn fresh_reports(&self, now: Instant) -> Reports {
        let mut reports = self.reports.lock().unwrap_or_else(PoisonError::into_inner);
        reports.retain(|_, (at, _)| now.since(*at) <= FRESH_FOR);
        reports.clone()
    }
}
