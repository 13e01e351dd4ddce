//! ShareFetch and ShareAcknowledge. A request first waits until its acknowledgements are committed, and then for records.

use super::sessions::{CLOSING, Connection, OPENING, Part, SessionKey};
use super::{Context, Queues};
use crate::limits::Limit;
use crate::node::request::{EncodedFrame, RawRequest};
use crate::node::view::View;
use crate::protocol::{Access, Malformed, Need};
use crate::security::authorizer::{Operation, ResourceType};
use base::{Instant, Span};
use bytes::Bytes;
use coordinator::group::{GroupId, MemberId};
use coordinator::share::{Acknowledgement, ShareKey};
use core::ops::Range;
use std::collections::{BTreeMap, BTreeSet};
use wire::ErrorCode;

/// The permissions for both requests.
pub(crate) const NEEDS: &[Need] =
    &[Need::new(Operation::Read, ResourceType::Group), Need::new(Operation::Read, ResourceType::Topic)];
/// The most partitions of a session that do not exist, or that its client may not read.
const UNREADABLE_MAX: usize = 10_000;

/// What a member says about the records of a partition, or why that cannot be understood.
pub(crate) type Acknowledgements = Result<Vec<(Range<i64>, Acknowledgement)>, ErrorCode>;

/// How much a fetch wants.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchLimits {
    pub(crate) wait_max: Span,
    pub(crate) bytes_min: u64,
    pub(crate) bytes_max: u64,
    pub(crate) records_max: u64,
    /// Whether it gets no more than `records_max` records, even if that splits a batch.
    pub(crate) is_exact: bool,
}

/// Either request.
#[derive(Debug)]
pub(crate) struct ShareRequest {
    pub(crate) group: GroupId,
    pub(crate) member: MemberId,
    pub(crate) epoch: i32,
    pub(crate) acknowledgements: BTreeMap<Part, Acknowledgements>,
    /// The partitions that enter the session, and those that leave it.
    pub(crate) added: Vec<Part>,
    pub(crate) forgotten: Vec<Part>,
    pub(crate) limits: Option<FetchLimits>,
    /// Encodes the response.
    pub(crate) respond: Respond,
}

type Respond = fn(&View, &RawRequest, ShareResponse) -> Result<EncodedFrame, Malformed>;

/// The response for one partition.
#[derive(Debug, Default)]
pub(crate) struct PartitionOutcome {
    pub(crate) acknowledge_error: Option<ErrorCode>,
    pub(crate) fetch_error: Option<ErrorCode>,
    pub(crate) records: Bytes,
    /// The records that the member has acquired, with their delivery counts.
    pub(crate) acquired: Vec<(Range<i64>, i16)>,
}

/// Either response.
#[derive(Debug, Default)]
pub(crate) struct ShareResponse {
    pub(crate) error: Option<ErrorCode>,
    pub(crate) lock_duration: Span,
    pub(crate) partitions: BTreeMap<Part, PartitionOutcome>,
}

/// A request without a response.
#[derive(Debug)]
pub(super) struct Pending {
    raw: RawRequest,
    pub(super) session: SessionKey,
    respond: Respond,
    pub(super) response: ShareResponse,
    /// The partitions whose acknowledgements are not committed yet.
    unconfirmed: usize,
    /// What it fetches, and until when.
    pub(super) fetch: Option<(FetchLimits, Instant)>,
    pub(super) partitions: Vec<ShareKey>,
    /// The share partitions at which it waits.
    pub(super) waits_at: BTreeSet<u64>,
}

impl Queues {
    /// Handles a request whose form is checked, and whose client may read the group.
    pub(crate) fn begin(&mut self, raw: RawRequest, request: ShareRequest, cx: &mut Context<'_>) {
        let (session, epoch) = ((request.group.clone(), request.member.clone()), request.epoch);
        let (group, member) = &session;
        let mut response = ShareResponse::default();
        let partitions = match self.update_session(&raw, &request, &mut response, cx) {
            Ok(partitions) => partitions,
            Err(code) => {
                let response = ShareResponse { error: Some(code), ..ShareResponse::default() };
                return cx.fx.respond(raw.token, (request.respond)(cx.view, &raw, response));
            }
        };
        self.last += 1;
        let (number, access) = (self.last, Access::new(NEEDS, cx.view, &raw.caller));
        let mut unconfirmed = 0;
        for ((topic, partition), acknowledgements) in request.acknowledgements {
            let key = ShareKey { group: group.clone(), topic, partition };
            let applied = readable(&access, (topic, partition))
                .and(acknowledgements)
                .and_then(|ranges| self.acknowledge(&key, (member, &ranges), number, cx));
            unconfirmed += usize::from(applied.is_ok());
            response.partitions.entry((topic, partition)).or_default().acknowledge_error = applied.err();
        }
        let fetch = request.limits.filter(|_| epoch != CLOSING).map(|limits| {
            let bytes_max =
                limits.bytes_max.min(cx.shared.fetch_bytes_max(cx.view, &raw.caller, cx.now.mono).into());
            (FetchLimits { bytes_max, ..limits }, cx.now.mono + limits.wait_max)
        });
        if epoch == CLOSING {
            self.close_session(&session, None, cx);
        }
        let (raw, respond, waits_at) = (raw.without_body(), request.respond, BTreeSet::new());
        self.requests.insert(
            number,
            Pending { raw, session, respond, response, unconfirmed, fetch, partitions, waits_at },
        );
        if unconfirmed == 0 {
            self.serve(number, cx);
        }
    }

    /// Returns the partitions of the session that can be fetched, and adds the errors of the others to the response.
    fn update_session(
        &mut self,
        raw: &RawRequest,
        request: &ShareRequest,
        response: &mut ShareResponse,
        cx: &mut Context<'_>,
    ) -> Result<Vec<ShareKey>, ErrorCode> {
        let (key, connection) =
            ((request.group.clone(), request.member.clone()), (raw.token.reactor, raw.token.conn));
        let session = match request.epoch {
            OPENING if !request.acknowledgements.is_empty() => return Err(ErrorCode::InvalidRequest),
            OPENING => {
                let opened = self.sessions.open(&key, connection, cx.view.node.config.share.sessions_max);
                opened.inspect_err(|_| cx.shared.limits.note(Limit::ShareSessions))?
            }
            epoch => self.sessions.next(&key, connection, epoch)?,
        };
        let new: BTreeSet<Part> =
            request.added.iter().copied().filter(|part| session.partitions.insert(*part)).collect();
        for part in &request.forgotten {
            session.partitions.remove(part);
        }
        let access = Access::new(NEEDS, cx.view, &raw.caller);
        let mut partitions = Vec::new();
        for &(topic, partition) in session.partitions.iter().filter(|_| request.epoch != CLOSING) {
            let is_new = new.contains(&(topic, partition));
            let error = readable(&if is_new { access } else { access.silent() }, (topic, partition)).err();
            if error.is_none() {
                partitions.push(ShareKey { group: request.group.clone(), topic, partition });
            }
            if request.limits.is_some() && (is_new || error.is_some()) {
                response.partitions.entry((topic, partition)).or_default().fetch_error = error;
            }
        }
        if request.epoch != CLOSING && session.partitions.len() - partitions.len() > UNREADABLE_MAX {
            self.close_session(&key, None, cx);
            return Err(ErrorCode::InvalidRequest);
        }
        // The group may have been reset while it had no members.
        partitions
            .iter()
            .filter(|key| new.contains(&(key.topic, key.partition)))
            .for_each(|key| self.verify(key));
        Ok(partitions)
    }

    /// The acknowledgements of a request for a partition are committed, or may never be.
    pub(super) fn confirmed(
        &mut self,
        number: u64,
        part: Part,
        outcome: Result<(), ErrorCode>,
        cx: &mut Context<'_>,
    ) {
        let Some(pending) = self.requests.get_mut(&number) else { return };
        pending.response.partitions.entry(part).or_default().acknowledge_error = outcome.err();
        pending.unconfirmed -= 1;
        if pending.unconfirmed == 0 {
            self.serve(number, cx);
        }
    }

    /// Responds to a request, unless it has to wait.
    pub(super) fn serve(&mut self, number: u64, cx: &mut Context<'_>) {
        let Some(mut pending) = self.requests.remove(&number) else { return };
        let is_waiting = pending.unconfirmed > 0 || !self.fetch(number, &mut pending, cx);
        if is_waiting {
            self.requests.insert(number, pending);
            return;
        }
        self.stop_waiting(number, &mut pending);
        let Pending { raw, session: (group, _), respond, mut response, .. } = pending;
        response.lock_duration = self.lock_duration(&group, cx.view);
        cx.fx.respond(raw.token, respond(cx.view, &raw, response));
    }

    fn stop_waiting(&mut self, number: u64, pending: &mut Pending) {
        if let Some((_, until)) = pending.fetch.take() {
            self.fetch_deadlines.remove(&(until, number));
        }
        for at in core::mem::take(&mut pending.waits_at) {
            if let Some(partition) = self.partitions.get_mut(&at) {
                partition.fetches.remove(&number);
            }
        }
    }

    fn lock_duration(&self, group: &GroupId, view: &View) -> Span {
        let known =
            self.partition_numbers(group).find_map(|number| self.partitions.get(&number)?.queue.as_ref());
        known.map_or_else(
            || view.delivery_config(group.as_str()).lock_duration,
            |it| it.config().lock_duration,
        )
    }

    pub(super) fn connection_closed(&mut self, connection: Connection, cx: &mut Context<'_>) {
        for session in self.sessions.of_connection(connection) {
            self.close_session(&session, Some(cx.now.mono), cx);
        }
    }

    /// Releases the member's records, and ends its fetches.
    fn close_session(&mut self, session: &SessionKey, backoff_from: Option<Instant>, cx: &mut Context<'_>) {
        self.sessions.close(session);
        for number in self.partition_numbers(&session.0).collect::<Vec<_>>() {
            let queue = self.partitions.get_mut(&number).and_then(|partition| partition.queue.as_mut());
            if let Some(queue) = queue.filter(|queue| queue.locked() > 0) {
                queue.release_all(&session.1, backoff_from);
                self.touched.insert(number);
            }
        }
        let own: Vec<_> = self.requests.extract_if(.., |_, pending| pending.session == *session).collect();
        for (number, mut pending) in own {
            self.stop_waiting(number, &mut pending);
            self.requests.insert(number, pending);
            self.serve(number, cx);
        }
    }
}

fn readable(access: &Access<'_>, (topic, partition): Part) -> Result<(), ErrorCode> {
    if topic.0.is_zero() {
        return Err(ErrorCode::UnknownTopicId);
    }
    access.find_topic("", topic.0)?.partition(partition).map(drop).ok_or(ErrorCode::UnknownTopicOrPartition)
}
