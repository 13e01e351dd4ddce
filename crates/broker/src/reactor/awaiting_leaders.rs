//! Metadata requests that wait for new leaders of partitions whose leader has failed.

use super::Reactor;
use crate::node::effects::Effects;
use crate::node::request::{RawRequest, Token};
use base::{Instant, Now};
use std::collections::BTreeSet;

/// The waiting requests: deadline, token, and whether the controller has replied for them. The connections keep the
/// requests; bounded by the requests in flight.
#[derive(Debug, Default)]
pub(super) struct AwaitingLeaders(BTreeSet<(Instant, Token, bool)>);

impl AwaitingLeaders {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.0.first().map(|(until, ..)| *until)
    }
}

impl Reactor {
    /// Keeps a request until `until`, or a view with other leaders.
    pub(super) fn await_leaders(&mut self, raw: RawRequest, until: Instant, controller_replied: bool) {
        let token = raw.token;
        let Some(connection) = self.connections.get_mut(&token.conn) else { return };
        connection.keep(raw);
        self.awaiting_leaders.0.insert((until, token, controller_replied));
    }

    /// There is a new view: handles the requests again. They wait again if a leader is still missing.
    pub(super) fn recheck_awaiting_leaders(&mut self, now: Now, fx: &mut Effects) {
        for (_, token, controller_replied) in core::mem::take(&mut self.awaiting_leaders.0) {
            self.run_kept(now, token, controller_replied, fx);
        }
    }

    /// Answers the requests that have waited long enough with the known leaders.
    pub(super) fn expire_awaiting_leaders(&mut self, now: Now, fx: &mut Effects) {
        while self.awaiting_leaders.next_deadline().is_some_and(|until| until <= now.mono)
            && let Some((_, token, controller_replied)) = self.awaiting_leaders.0.pop_first()
        {
            self.run_kept(now, token, controller_replied, fx);
        }
    }
}
