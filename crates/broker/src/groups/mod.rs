//! The groups owner: the group coordinator of this node with the definition of its machine, and [`share`] groups.

mod creations;
pub(crate) mod share;
mod txn_offsets;

pub(crate) use txn_offsets::OffsetsTransaction;

use crate::limits::Limit;
use crate::monitoring::counters::{Counters, LoadTimes};
use crate::node::identity::Identity;
use crate::node::shared::Shared;
use crate::node::view::View;
use crate::owner::Owner;
use crate::owner::effects::{Effects, Input, OwnerLoop};
use crate::owner::mail::{GroupCensus, GroupsMail, Mail, OffsetsMarker, TransactionsMail};
use crate::protocol::Handlers;
use crate::runtime::{self, Coordinator, Runtime, ToOwner};
use base::{Now, Rng, Span, TopicId, hit};
use bytes::Bytes;
use cluster::OFFSETS_TOPIC;
use cluster::config::{ConsumerGroupConfig, GroupCoordinatorConfig, NodeConfig};
use coordinator::group::codec::{self, Decoded};
use coordinator::group::{
    Assignor, Command, ConsumerConfig, DeletedTopic, Event, FetchedOffset, GroupConfig, GroupMachine,
    MetadataChange, Record, Reply, Soft, TopicName,
};
use coordinator::{Encoded, Producer, Token};
use std::collections::BTreeMap;
use std::sync::Arc;
use txn_offsets::TransactionOf;
use wire::record::EndTxnMarker;
use wire::{ApiKey, DecodeError, EncodeError, ErrorCode};

/// Carries out an API of the group coordinator.
pub(crate) type Handler = runtime::Handler<GroupMachine>;
/// The commands that a request to the group coordinator needs.
pub(crate) type ShardCommands<P> = runtime::ShardCommands<GroupMachine, P>;

/// What a batch needs besides its records at most, in bytes.
const BATCH_OVERHEAD: u32 = 1_024;

/// The owner of the group coordinator.
#[derive(Debug)]
pub(crate) struct Groups {
    runtime: Runtime<GroupMachine>,
    transaction_of: TransactionOf,
    /// The ends of transactions that are not committed yet, by number: the ticket and the part of the request.
    ending: BTreeMap<u64, (u64, u32)>,
    last_ending: u64,
    commits: txn_offsets::PendingCommits,
    shared: Arc<Shared>,
    queues: share::Queues,
    creations: creations::Creations,
}

impl OwnerLoop for Groups {
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        let view =
            if let Input::Mail(Mail::View(view)) = &input { view } else { self.runtime.view() }.clone();
        let cx = &mut share::Context {
            view: &view,
            shared: &self.shared,
            creations: &mut self.creations,
            now,
            fx,
        };
        let input = self.queues.take(input, cx).unwrap_or(Input::Tick);
        self.coordinate(now, input, fx);
        loop {
            self.pass_replies_on(now, fx);
            let cx = &mut share::Context {
                view: &view,
                shared: &self.shared,
                creations: &mut self.creations,
                now,
                fx,
            };
            self.queues.run_due(cx);
            let done = self.queues.take_work_done();
            if done.is_empty() {
                return;
            }
            done.into_iter().for_each(|(shard, command)| self.runtime.notify(now, shard, command, fx));
            self.runtime.handle(now, Input::Tick, fx);
        }
    }
}

impl Groups {
    fn coordinate(&mut self, now: Now, input: Input, fx: &mut Effects) {
        match input {
            Input::Mail(Mail::ControllerReply { ticket, reply }) => {
                if let Some(((shard, group), why)) = self.creations.replied(ticket, &reply, fx) {
                    self.runtime.notify(now, shard, Command::InternalTopicsRefused(group, why), fx);
                }
                self.runtime.handle(now, Input::Tick, fx);
            }
            Input::Mail(Mail::Groups(mail)) => match mail {
                GroupsMail::Count(callback) => {
                    callback.call(self.census(now));
                    self.runtime.handle(now, Input::Tick, fx);
                }
                GroupsMail::EndTransaction(marker) => self.end_transaction(marker, now, fx),
                GroupsMail::ConnectionClosed { .. } => {}
            },
            Input::Mail(Mail::PartitionsAdded { ticket, codes }) => {
                self.partition_added(ticket, &codes, now, fx);
            }
            Input::Mail(Mail::Request(raw)) if raw.head.api_key == ApiKey::TxnOffsetCommit as i16 => {
                let token = raw.token;
                if let Err(malformed) = self.commit_in_transaction(raw, now, fx) {
                    fx.reject(token, malformed);
                }
            }
            Input::Mail(_)
            | Input::JobDone(_)
            | Input::Tick
            | Input::Connected { .. }
            | Input::Frame { .. }
            | Input::Closed { .. }
            | Input::LinkUp { .. }
            | Input::LinkFrame { .. }
            | Input::LinkDown { .. } => self.runtime.handle(now, input, fx),
        }
    }

    fn pass_replies_on(&mut self, now: Now, fx: &mut Effects) {
        for ToOwner { shard, number, outcome, .. } in self.runtime.take_replies() {
            match (number.and_then(|number| self.ending.remove(&number)), outcome) {
                (Some((ticket, part)), outcome) => {
                    let code = outcome.map_or_else(marker_refusal, |_reply| ErrorCode::None);
                    fx.send(TransactionsMail::Ended { ticket, part, code });
                }
                (None, Ok(Reply::StateWork(work))) => self.queues.begin_work(shard, work, now.mono),
                (None, Ok(Reply::InternalTopics(group, topics))) => {
                    self.creations.request(topics, Some((shard, group)), now.mono, fx);
                }
                (None, Ok(_) | Err(_)) => {}
            }
        }
    }

    pub(crate) fn new(
        view: Arc<View>,
        shared: Arc<Shared>,
        (handlers, share_handlers, transaction_of): (
            Handlers<Handler>,
            Handlers<share::Handler>,
            TransactionOf,
        ),
        identity: Identity,
        rng: Rng,
    ) -> Self {
        Self {
            queues: share::Queues::new(view.clone(), shared.clone(), share_handlers, identity, &rng.fork(1)),
            creations: creations::Creations::default(),
            runtime: Runtime::new(view, shared.clone(), handlers, rng),
            shared,
            transaction_of,
            ending: BTreeMap::new(),
            last_ending: 0,
            commits: txn_offsets::PendingCommits::default(),
        }
    }

    /// What a transaction holds of committed offsets counts from now on, or never will.
    fn end_transaction(&mut self, marker: OffsetsMarker, now: Now, fx: &mut Effects) {
        let OffsetsMarker { ticket, part, shard, producer, marker } = marker;
        self.last_ending += 1;
        self.ending.insert(self.last_ending, (ticket, part));
        let command = |token| Command::EndTransaction(token, producer, marker);
        // A marker must not wait: offsets of its transaction would pass their verification meanwhile, and be appended after it.
        self.runtime.command(now, shard, (self.last_ending, None), command, fx);
        self.runtime.handle(now, Input::Tick, fx);
    }

    fn census(&mut self, now: Now) -> GroupCensus {
        let mut census =
            GroupCensus { queues: self.queues.census(self.runtime.view(), now), ..GroupCensus::default() };
        for (hard, soft) in self.runtime.states() {
            census.count_shard(hard, soft);
        }
        census
    }
}

impl Coordinator for GroupMachine {
    const TOPIC: &'static str = OFFSETS_TOPIC;
    const OWNER: Owner = Owner::Groups;
    type Config = GroupCoordinatorConfig;

    fn config(node: &NodeConfig) -> &GroupCoordinatorConfig {
        &node.group_coordinator
    }

    fn configure(soft: &mut Soft, view: &View, batch_bytes_max: u32) {
        let config = Self::config(&view.node.config);
        soft.set_config(GroupConfig {
            session_timeout_min: config.session_timeout_min,
            session_timeout_max: config.session_timeout_max,
            initial_rebalance_delay: config.initial_rebalance_delay,
            size_max: config.size_max as usize,
            offset_metadata_max: config.offset_metadata_bytes_max as usize,
            offsets_retention: config.offsets_retention,
            append_bytes_max: batch_bytes_max.saturating_sub(BATCH_OVERHEAD) as usize,
            consumer: consumer_config(&config.consumer, view),
            rosters: view.with_layers(|layers| config.rosters.with_layers(layers)),
            ..GroupConfig::default()
        });
    }

    fn load_times(counters: &Counters) -> &LoadTimes {
        &counters.group_loads
    }

    fn encode(record: &Record) -> Result<Encoded, EncodeError> {
        codec::encode(record)
    }

    fn decode(
        key: Bytes,
        value: Option<Bytes>,
        producer: Option<Producer>,
    ) -> Result<Option<Record>, DecodeError> {
        Ok(match codec::decode(key, value, producer)? {
            Decoded::Record(record) => Some(record),
            Decoded::Foreign { .. } => {
                hit!(foreign_group_record_skipped);
                None
            }
        })
    }

    fn end_transaction(producer: Producer, marker: EndTxnMarker) -> Option<Record> {
        Some(Record::TransactionEnd { producer, marker })
    }

    fn tick() -> Command {
        Command::Tick
    }

    fn resign() -> Command {
        Command::Resign
    }

    fn metadata_changed(view: &View) -> Option<Command> {
        let image = view.image.clone();
        let mut topics: Vec<_> = view.changes.removed.iter().map(|(_, name)| (&**name).into()).collect();
        for same in view.changes.partitions.chunk_by(|(a, _), (b, _)| a == b) {
            let topic = same.first().and_then(|(id, _)| image.topic_by_id(*id));
            topics.extend(topic.map(|topic| TopicName::from(&*topic.name)));
        }
        Some(Command::MetadataChanged(MetadataChange { image, topics }))
    }

    fn topics_deleted(topics: &[(TopicId, Arc<str>)]) -> Option<Command> {
        hit!(offsets_of_deleted_topics);
        let deleted = topics.iter().map(|(id, name)| DeletedTopic { name: (&**name).into(), id: *id });
        Some(Command::TopicsDeleted(deleted.collect()))
    }

    fn expiry(config: &GroupCoordinatorConfig, token: Token) -> Option<(Span, Command)> {
        Some((config.offsets_retention_check_interval, Command::ExpireOffsets(token)))
    }

    fn reached_limit(reply: &Reply) -> Option<Limit> {
        let code = if let Reply::Join(Err(refused)) = reply {
            refused.error.into()
        } else if let Reply::ConsumerHeartbeat(Err(refused)) = reply {
            refused.error.into()
        } else if let Reply::ShareHeartbeat(Err(refused)) | Reply::StreamsHeartbeat(Err(refused)) = reply {
            refused.code
        } else {
            ErrorCode::None
        };
        (code == ErrorCode::GroupMaxSizeReached).then_some(Limit::GroupSize)
    }

    fn is_repeatable(command: &Command) -> bool {
        matches!(command, Command::FetchOffsets(_, request) if request.is_stable_required)
    }

    fn is_temporary(reply: &Reply) -> bool {
        let Reply::FetchOffsets(topics) = reply else { return false };
        topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .any(|(_, offset)| *offset == FetchedOffset::Unstable)
    }

    fn ends_wait(record: &Record, _command: &Command) -> bool {
        matches!(record, Record::TransactionEnd { .. })
    }

    fn has_more_to_expire(reply: &Reply) -> bool {
        matches!(reply, Reply::Expired { is_more: true })
    }

    /// A list without the groups of this shard would be incomplete, so the client has to ask again.
    fn lost_reply(reply: &Reply) -> ErrorCode {
        if matches!(reply, Reply::List(_)) {
            ErrorCode::CoordinatorLoadInProgress
        } else {
            ErrorCode::NotCoordinator
        }
    }

    fn take_log_lines(soft: &mut Soft) -> Vec<String> {
        soft.take_events().iter().filter_map(log_line).collect()
    }
}

fn consumer_config(config: &ConsumerGroupConfig, view: &View) -> ConsumerConfig {
    let mut assignors = config.assignors.iter().map(|name| Assignor::from_name(name));
    ConsumerConfig {
        session_timeout: config.session_timeout,
        heartbeat_interval: config.heartbeat_interval,
        assignment_interval: view.with_layers(|layers| config.assignment_interval_with(layers)),
        size_max: config.size_max as usize,
        assignors: core::array::from_fn(|_| assignors.next().flatten()),
        migration: config.migration,
    }
}

/// The coordinator of the transaction tries again wherever the group coordinator will be.
fn marker_refusal(code: ErrorCode) -> ErrorCode {
    if matches!(
        code,
        ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable | ErrorCode::CoordinatorLoadInProgress
    ) {
        ErrorCode::NotLeaderOrFollower
    } else {
        code
    }
}

/// The log line for an event. There is one per generation, not per request.
fn log_line(event: &Event) -> Option<String> {
    Some(match event {
        Event::Rebalancing { group, generation, reason } => {
            format!("Group {group}: rebalance after generation {generation}: {reason}")
        }
        Event::Formed { group, generation, members } => {
            format!("Group {group}: generation {generation} with {members} members")
        }
        Event::Lost { group, member } => format!("Group {group}: member {member} removed"),
        Event::Expired { group, offsets } => format!("Group {group}: {offsets} offsets expired"),
        Event::Assigned { .. } => return None,
    })
}

#[cfg(test)]
mod tests;
