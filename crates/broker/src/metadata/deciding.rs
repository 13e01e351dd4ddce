//! The active controller: it decides commands against the speculative image and appends the records to the metadata
//! log.

use super::Metadata;
use super::forwarding::{Payload, Requester};
use crate::node::request::RawRequest;
use crate::node::view::Node;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::Mail;
use crate::protocol::{Run, ViewContext};
use base::{BrokerId, Instant, Machine, Now, Rng, Span, hit};
use bytes::Bytes;
use cluster::controller::{self, Command, Controller, DelegationCommand, DelegationState, VolatileState};
use cluster::record_codec::encode_entry;
use cluster::{Delta, Image, Record};
use quorum::ProposalId;
use std::collections::{BTreeMap, VecDeque};
use wire::EncodeError;

/// The largest decision that goes into one entry.
const ENTRY_BYTES_MAX: usize = 1 << 20;
/// How long after a change of the brokers replicas are balanced.
const BALANCE_AFTER: Span = Span::from_secs(1);
/// How long after replicas were moved their preferred leaders are elected.
const LEADERS_AFTER: Span = Span::from_secs(30);
/// The same after a degraded broker has recovered, which needs a moment to rejoin the ISRs.
const REINSTATED_AFTER: Span = Span::from_secs(10);
/// If the controller did not run for this long, heartbeats may wait in its mailbox,
const STALLED: Span = Span::from_millis(500);
/// which it reads for this long before it fences brokers.
const READS_FIRST: Span = Span::from_secs(1);
/// Records per entry of a decision that is larger.
const RECORDS_PER_ENTRY: usize = 2_000;

/// A decision that has not committed yet.
#[derive(Debug)]
pub(super) struct Pending {
    pub(super) id: ProposalId,
    pub(super) replies: Vec<(controller::Token, controller::Reply)>,
}

/// The state of the active controller besides the metadata.
#[derive(Debug)]
pub(super) struct ControllerState {
    /// The committed image with everything decided since; what decisions read. `None` unless this node is the controller.
    pub(super) speculative: Option<Image>,
    pub(super) volatile: VolatileState,
    pub(super) pending: VecDeque<Pending>,
    pub(super) requesters: BTreeMap<controller::Token, (Requester, Payload)>,
    next_token: controller::Token,
    /// When a broker's session or the time for a handover may be over.
    pub(super) sessions_due: Instant,
    /// When to look for secrets that older keys have encrypted.
    pub(super) secrets_due: Instant,
    /// When expired sessions were last looked for.
    ran_at: Instant,
    /// When replicas are balanced after a change of the brokers.
    balance_due: Option<Instant>,
    /// When replicas are balanced periodically, and preferred replicas are elected.
    leaders_due: Instant,
    /// When expired delegation tokens are removed.
    tokens_due: Instant,
}

impl ControllerState {
    pub(super) fn new(node: &Node, rng: Rng) -> Self {
        let volatile = VolatileState {
            num_partitions: node.config.controller.num_partitions,
            replication_factor: node.config.controller.default_replication_factor,
            internal_replication_factor: node.config.group_coordinator.offsets_topic_replication_factor,
            transactions_replication_factor: node.config.transaction_coordinator.topic_replication_factor,
            has_acls: node.config.authorizer.is_some(),
            delete_topics: node.config.controller.delete_topics,
            node: Some(node.config.node_id),
            fixed: node.fixed.clone(),
            session_timeout: node.config.controller.broker_session_timeout,
            delegation: DelegationState { config: node.config.delegation.clone(), ids: None },
            rng: Some(rng),
            ..VolatileState::default()
        };
        Self {
            speculative: None,
            volatile,
            pending: VecDeque::new(),
            requesters: BTreeMap::new(),
            next_token: 0,
            sessions_due: Instant::ZERO,
            secrets_due: Instant::ZERO,
            ran_at: Instant::ZERO,
            balance_due: None,
            leaders_due: Instant::ZERO,
            tokens_due: Instant::ZERO,
        }
    }

    /// True while this node is the controller.
    pub(super) const fn is_active(&self) -> bool {
        self.speculative.is_some()
    }

    /// A broker sends its next heartbeat only after the reply, which waits for earlier decisions to be flushed.
    fn renew_waiting_sessions(&mut self, now: Instant) {
        for (requester, _) in self.requesters.values() {
            let broker = match requester {
                Requester::Client(raw) if raw.head.api_key == wire::ApiKey::BrokerHeartbeat.code() => {
                    raw.caller.node
                }
                Requester::Registration => self.volatile.node,
                Requester::Client(_) | Requester::Owner { .. } | Requester::Controller => None,
            };
            if let Some(heard_at) = broker.and_then(|id| self.volatile.sessions.get_mut(&id)) {
                *heard_at = now;
            }
        }
    }

    pub(super) fn elect_preferred_soon(&mut self, now: Instant) {
        self.leaders_due = self.leaders_due.min(now + REINSTATED_AFTER);
    }

    /// This node is not the controller any more, or not yet: decisions that are not committed are void. Returns the
    /// requests without a reply.
    pub(super) fn step_down(&mut self) -> Vec<(Requester, Payload)> {
        self.speculative = None;
        self.pending.clear();
        // The next controller starts a new session for every broker.
        self.volatile.forget();
        core::mem::take(&mut self.requesters).into_values().collect()
    }
}

impl Metadata {
    /// Decides a command and proposes its records. A command without records is answered after the decisions before it.
    pub(super) fn decide(&mut self, now: Now, requester: Requester, command: Command, fx: &mut Effects) {
        let last = self.quorum.last_index();
        let Some(image) = &mut self.controller.speculative else { return };
        // The log also has entries without a decision.
        image.index = last;
        self.controller.next_token += 1;
        let token = self.controller.next_token;
        // A client's request is forwarded unchanged; others are repeated by their command.
        let payload = match &requester {
            Requester::Client(_) => Payload::Request,
            Requester::Owner { .. } | Requester::Registration | Requester::Controller => {
                Payload::Command(command.clone())
            }
        };
        let speculative = &self.controller.speculative;
        let decided = Controller::decide(speculative, &mut self.controller.volatile, now, (token, command));
        if let Some(at) = decided.wake_at {
            self.controller.sessions_due = self.controller.sessions_due.min(at);
        }
        self.controller.requesters.insert(token, (requester, payload));
        if decided.records.is_empty() {
            return self.reply_after_pending(now, decided.replies, fx);
        }
        let Ok(entries) = entries_of(&decided.records) else {
            let message = "The change cannot be stored: a name or a value is too long.".to_owned();
            let refusal = controller::Refusal { code: wire::ErrorCode::InvalidRequest, message };
            return self.reply_after_pending(now, vec![(token, controller::Reply::Done(Err(refusal)))], fx);
        };
        if let Some(id) = self.propose(&entries) {
            self.warn_of_unclean_elections(&decided.records, fx);
            self.speculate(id, &decided.records);
            self.controller.pending.push_back(Pending { id, replies: decided.replies });
        }
        // Otherwise this node is not the leader any more: the proposal is void, and the request is submitted again.
    }

    fn propose(&mut self, entries: &[Bytes]) -> Option<ProposalId> {
        let mut id = None;
        for entry in entries {
            id = Some(self.quorum.propose(entry).ok()?);
        }
        id
    }

    fn speculate(&mut self, id: ProposalId, records: &[Record]) {
        if let Some(image) = &mut self.controller.speculative {
            for record in records {
                image.replay(record, &mut Delta::default());
            }
            image.index = id.index;
        }
    }

    fn reply_after_pending(
        &mut self,
        now: Now,
        replies: Vec<(controller::Token, controller::Reply)>,
        fx: &mut Effects,
    ) {
        match self.controller.pending.back_mut() {
            Some(last) => last.replies.extend(replies),
            None => self.deliver_replies(now, replies, fx),
        }
    }

    /// Passes a reply of the controller to the origin of the request.
    pub(super) fn deliver(
        &mut self,
        now: Now,
        requester: Requester,
        result: controller::Reply,
        fx: &mut Effects,
    ) {
        match requester {
            Requester::Client(raw) => self.respond_to_client(now, &raw, result, fx),
            Requester::Owner { from, ticket } => {
                fx.send_mail(from, Mail::ControllerReply { ticket, reply: result })
            }
            Requester::Registration => self.registration_reply(now, &result, fx),
            Requester::Controller => {
                self.own_command_done(now, &result, fx);
            }
        }
    }

    /// Handles the reply to a command that the controller issued itself.
    fn own_command_done(&mut self, now: Now, result: &controller::Reply, fx: &mut Effects) {
        if let controller::Reply::Expired(Some(_)) = result {
            // There may be more.
            self.controller.sessions_due = now.mono;
            fx.wake(now.mono);
        }
        if let controller::Reply::Balanced { is_more, has_moved } = result {
            if *is_more {
                self.controller.balance_due = Some(now.mono + BALANCE_AFTER);
                fx.wake(now.mono + BALANCE_AFTER);
            }
            if *has_moved {
                self.controller.leaders_due = self.controller.leaders_due.min(now.mono + LEADERS_AFTER);
                fx.wake(self.controller.leaders_due);
            }
        }
    }

    fn respond_to_client(&self, now: Now, raw: &RawRequest, result: controller::Reply, fx: &mut Effects) {
        let row = self.rows.any(raw.head.api_key);
        let Some(Run::Controller { response, .. }) = row.map(|row| row.run) else {
            return fx.disconnect(raw.token, "the controller answered something else".into());
        };
        let cx = ViewContext::new(&self.view, &self.shared, &raw.caller, now.mono);
        self.respond(raw, response(&cx, raw, result), fx);
    }

    /// This node has become the active controller: it has committed an entry in its own term, and so has all earlier
    /// decisions (A14).
    pub(super) fn become_controller(&mut self, now: Now, fx: &mut Effects) {
        fx.log(Level::Info, format!("This node is the controller, in epoch {}", self.quorum.term()));
        self.controller.speculative = Some(self.committed.clone());
        (self.controller.sessions_due, self.controller.ran_at) = (now.mono, now.mono);
        self.controller.balance_due = Some(now.mono + BALANCE_AFTER);
        self.controller.leaders_due = now.mono + self.node.config.controller.leader_imbalance_check_interval;
        if self.open.is_some() {
            hit!(unfinished_decision_aborted);
            self.abort_open();
        }
        self.finalize_features(now, fx);
    }

    /// Aborts a decision whose leader failed before its last entry. No client received a response to it.
    fn abort_open(&mut self) {
        if let Ok(entry) = encode_entry(&[Record::Abort]) {
            // Refused only if this node does not lead any more; the next leader then aborts.
            let _refused = self.quorum.propose(&entry);
        }
    }

    /// A new cluster finalizes what this program serves. In an older one the operator does, so that the nodes can go back to
    /// the program that they ran before.
    fn finalize_features(&mut self, now: Now, fx: &mut Effects) {
        if self.committed.features().next().is_some() {
            return;
        }
        let served = controller::FEATURES.iter().filter(|(_, _, high)| *high > 0);
        let update = |(name, _, high): &(&str, i16, i16)| controller::FeatureUpdate {
            name: (*name).to_owned(),
            level: *high,
        };
        let updates: Vec<_> = served.map(update).collect();
        #[cfg(test)]
        let updates = crate::test_cluster::as_earlier_release(updates, &self.node.fixed);
        self.decide(
            now,
            Requester::Controller,
            Command::Initialize { updates, users: self.node.logins.initial_users(&self.node.config) },
            fx,
        );
    }

    /// Fences brokers whose session has expired, unless this node is the only member.
    pub(super) fn expire_sessions(&mut self, now: Now, fx: &mut Effects) {
        if !self.controller.is_active() || self.quorum.is_alone() {
            return;
        }
        let stood_still = now.mono.since(core::mem::replace(&mut self.controller.ran_at, now.mono));
        if stood_still > STALLED {
            hit!(controller_reads_before_it_fences);
            self.controller.sessions_due = self.controller.sessions_due.max(now.mono + READS_FIRST);
        }
        if self.controller.sessions_due <= now.mono {
            self.controller.sessions_due = now.mono + self.controller.volatile.session_timeout;
            self.controller.renew_waiting_sessions(now.mono);
            self.decide(now, Requester::Controller, Command::ExpireSessions, fx);
        }
        fx.wake(self.controller.sessions_due);
    }
}

impl Metadata {
    /// Removes expired delegation tokens when it is time, if there are any tokens.
    pub(super) fn expire_tokens(&mut self, now: Now, fx: &mut Effects) {
        let image = self.controller.speculative.as_ref();
        if image.is_none_or(|image| image.delegation_tokens.is_empty()) {
            return;
        }
        if self.controller.tokens_due <= now.mono {
            self.controller.tokens_due = now.mono + self.node.config.delegation.check_interval;
            self.decide(
                self.shared.clock.for_expiry(now),
                Requester::Controller,
                Command::Delegation(DelegationCommand::RemoveExpired),
                fx,
            );
        }
        fx.wake(self.controller.tokens_due);
    }

    /// Brokers were registered, unregistered or fenced: schedules a balance of the replicas, for all changes of the
    /// next second together.
    pub(super) fn brokers_changed(&mut self, brokers: &[BrokerId], now: Now, fx: &mut Effects) {
        if !self.controller.is_active() || brokers.is_empty() {
            return;
        }
        let gone = brokers.iter().copied().filter(|id| self.committed.broker(*id).is_none());
        let gone: Vec<BrokerId> = gone.collect();
        self.forget_members(&gone);
        self.controller.balance_due.get_or_insert(now.mono + BALANCE_AFTER);
        fx.wake(now.mono + BALANCE_AFTER);
    }

    /// The brokers' settings have changed, and perhaps the target replication factor with them.
    pub(super) fn broker_settings_changed(&mut self, now: Now, fx: &mut Effects) {
        if self.controller.is_active() {
            self.controller.balance_due.get_or_insert(now.mono + BALANCE_AFTER);
            fx.wake(now.mono + BALANCE_AFTER);
        }
    }

    /// Balances replicas and leaders when it is time, unless there is only one broker.
    pub(super) fn balance_when_due(&mut self, now: Now, fx: &mut Effects) {
        if !self.controller.is_active() || self.committed.brokers().nth(1).is_none() {
            return;
        }
        let is_time = self.controller.leaders_due <= now.mono;
        if is_time {
            self.controller.leaders_due =
                now.mono + self.node.config.controller.leader_imbalance_check_interval;
        }
        if is_time || self.controller.balance_due.is_some_and(|due| due <= now.mono) {
            self.controller.balance_due = None;
            let leaders = is_time && self.node.config.controller.auto_leader_rebalance;
            self.decide(now, Requester::Controller, Command::Balance { leaders }, fx);
        }
        let due = self
            .controller
            .balance_due
            .map_or(self.controller.leaders_due, |at| at.min(self.controller.leaders_due));
        fx.wake(due);
    }
}

/// The entries of a decision: one if it fits, else several between a begin and an end (KIP-868).
fn entries_of(records: &[Record]) -> Result<Vec<Bytes>, EncodeError> {
    let whole = encode_entry(records)?;
    if whole.len() <= ENTRY_BYTES_MAX {
        return Ok(vec![whole]);
    }
    let mut entries = vec![encode_entry(&[Record::Begin])?];
    for chunk in records.chunks(RECORDS_PER_ENTRY) {
        entries.push(encode_entry(chunk)?);
    }
    entries.push(encode_entry(&[Record::End])?);
    Ok(entries)
}
