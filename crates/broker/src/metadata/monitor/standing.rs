//! Decides whether this broker has to send its clients away (I8). A broker that gets no metadata, or cannot
//! store it, never learns that it has lost its partitions, and would hold their clients until they refresh.

use super::{Measured, Metadata};
use crate::monitoring::health::status::Standing;
use crate::owner::effects::Effects;
use crate::owner::mail::ReactorMail;
use base::{BrokerId, Instant, Span, planted};

/// A broker is superseded if it applies no metadata for this long after others have seen it sidelined,
const SUPERSEDED_AFTER: Span = Span::from_secs(1);
/// and unready after this long.
const UNREADY_AFTER: Span = Span::from_secs(15);
/// Nodes are silent after a broker session, but not before they have missed two probes.
const SILENCE_MIN: Span = Span::from_secs(5);
/// Clients that come back are served for this long, because the other brokers may really be down.
const DISCONNECT_EVERY: Span = Span::from_secs(5);

impl Metadata {
    pub(super) fn update_standing(
        &mut self,
        now: Instant,
        measured: &Measured,
        fx: &mut Effects,
    ) -> Standing {
        if !self.node.config.roles.broker || !self.is_serving() || planted!(I8) {
            return Standing::Connected;
        }
        let session = self.node.config.controller.broker_session_timeout.max(SILENCE_MIN);
        let standing = match self.stuck_for(now, measured) {
            span if span >= SUPERSEDED_AFTER => Standing::Superseded { is_lasting: span >= UNREADY_AFTER },
            _ if self.is_outnumbered(|node| self.monitor.prober.is_silent(node, now, session)) => {
                Standing::Isolated
            }
            _ if self.is_outnumbered(|node| self.monitor.prober.is_failing(node, now, session)) => {
                Standing::Refused
            }
            _ => return Standing::Connected,
        };
        if self.monitor.next_disconnect <= now {
            self.monitor.next_disconnect = now + DISCONNECT_EVERY;
            (0..self.monitor.reactors).for_each(|id| fx.send_to_reactor(id, ReactorMail::DisconnectClients));
        }
        standing
    }

    /// How long this broker's view has stood still since a working broker has seen it fenced or degraded.
    fn stuck_for(&mut self, now: Instant, measured: &Measured) -> Span {
        let own = self.node.config.node_id;
        // What the storage owner has not published is in no view.
        let applied = if self.handover.is_stalled() { 0 } else { self.committed.index };
        let is_behind = measured.reports.iter().any(|(node, (_, report))| {
            let is_working = self.committed.broker(*node).is_some() && !report.sidelined.contains(node);
            is_working && report.index > applied && report.sidelined.contains(&own)
        });
        let unchanged = self.monitor.stuck_at.filter(|(index, _)| *index == applied);
        self.monitor.stuck_at = is_behind.then(|| unchanged.unwrap_or((applied, now)));
        self.monitor.stuck_at.map_or(Span::ZERO, |(_, since)| now.since(since))
    }

    /// Whether the absent nodes can have a quorum, and at least half of the brokers.
    fn is_outnumbered(&self, is_absent: impl Fn(BrokerId) -> bool) -> bool {
        let voters = self.voters().filter(|(node, _)| is_absent(*node)).count();
        let brokers = self.live_brokers().filter(|node| is_absent(*node)).count();
        !self.has_controller()
            && 2 * voters > self.vote_count()
            && 2 * brokers >= self.live_brokers().count().max(1)
    }
}
