//! The group machine: it passes each command to the module that handles it.

use super::command::{Command, DeletedTopic, MetadataChange};
use super::hard::Hard;
use super::offsets::CommitOffsets;
use super::record::Record;
use super::reply::Reply;
use super::shard::Shard;
use super::share::Share;
use super::soft::Soft;
use super::streams::Streams;
use super::{admin, offsets};
use crate::{Producer, Token};
use base::{Decision, Machine, Now};

/// The groups and the committed offsets of one partition of `__consumer_offsets`.
#[derive(Debug)]
pub struct GroupMachine;

impl Machine for GroupMachine {
    type Hard = Hard;
    type Soft = Soft;
    type Command = Command;
    type Record = Record;
    type Reply = Reply;
    type Token = Token;

    fn decide(hard: &Hard, soft: &mut Soft, now: Now, command: Command) -> Decision<Record, Token, Reply> {
        soft.events.clear();
        let mut shard = Shard { hard, soft, now, out: Decision::default() };
        shard.soft.load(hard, now, &mut shard.out);
        shard.handle(command);
        shard.out.wake_at = shard.soft.wake_at();
        shard.out
    }

    fn replay(hard: &mut Hard, record: &Record) {
        hard.replay(record);
    }
}

impl Shard<'_> {
    fn handle(&mut self, command: Command) {
        match command {
            Command::Join(token, request) => self.join(token, request),
            Command::Sync(token, request) => self.sync(token, request),
            Command::Heartbeat(token, request) => {
                let result = self.heartbeat(&request);
                self.add_reply(token, Reply::Heartbeat(result));
            }
            Command::Leave(token, request) => self.leave(token, request),
            Command::ConsumerHeartbeat(token, request) => self.consumer_heartbeat(token, &request),
            Command::DescribeConsumers(token, groups) => self.describe_consumers(token, groups),
            Command::ShareHeartbeat(token, request) => {
                self.reply_with(token, |shard| Reply::ShareHeartbeat(shard.share_heartbeat(&request)));
            }
            Command::DescribeShareGroups(token, ids) => self.reply_with(token, |shard| {
                Reply::DescribeShareGroups(ids.iter().map(|id| shard.describe_share_group(id)).collect())
            }),
            Command::ShareOffsets(token, id, request) => self.share_offsets(token, &id, request),
            Command::StateWorkDone(work, results) => self.state_work_done(&work, results),
            Command::StreamsHeartbeat(token, request) => {
                self.reply_with(token, |shard| Reply::StreamsHeartbeat(shard.streams_heartbeat(&request)));
            }
            Command::DescribeStreamsGroups(token, ids) => self.reply_with(token, |shard| {
                Reply::DescribeStreamsGroups(ids.iter().map(|id| shard.describe_streams_group(id)).collect())
            }),
            Command::DescribeTopology(token, (id, member), epoch, nodes) => self.reply_with(token, |shard| {
                Reply::TopologyDescribed(shard.describe_topology((&id, &member), epoch, nodes))
            }),
            Command::InternalTopicsRefused(id, message) => self.internal_topics_refused(&id, message),
            Command::CommitOffsets(token, request) => self.commit(token, None, &request),
            Command::StageOffsets(token, producer, request) => self.commit(token, Some(producer), &request),
            Command::EndTransaction(token, producer, marker) => {
                self.out.record(Record::TransactionEnd { producer, marker });
                self.add_reply(token, Reply::TransactionEnded);
            }
            Command::FetchOffsets(token, request) => {
                let reply = offsets::fetch(self.hard, request);
                self.add_reply(token, reply.map_or_else(Reply::FetchOffsetsRefused, Reply::FetchOffsets));
            }
            Command::List(token, filter) => {
                self.add_reply(token, Reply::List(admin::list(self.hard, self.soft, &filter)));
            }
            Command::Describe(token, groups) => {
                self.add_reply(token, Reply::Describe(admin::describe(self.hard, self.soft, groups)));
            }
            Command::Delete(token, groups) => {
                let results = admin::delete(self.hard, self.soft, groups, &mut self.out);
                self.delete_share_states(token, results);
            }
            Command::DeleteOffsets(token, request) => {
                let result = offsets::delete(self.hard, self.soft, &request, &mut self.out);
                self.add_reply(token, Reply::DeleteOffsets(result));
            }
            Command::Tick => self.tick(),
            Command::MetadataChanged(change) => self.take_metadata(&change),
            Command::TopicsDeleted(topics) => self.topics_deleted(&topics),
            Command::ExpireOffsets(token) => self.expire(token),
            Command::Resign => self.soft.resign(&mut self.out),
        }
    }

    fn reply_with(&mut self, token: Token, reply: impl FnOnce(&mut Self) -> Reply) {
        let reply = reply(self);
        self.add_reply(token, reply);
    }

    fn tick(&mut self) {
        self.soft.tick(self.hard, self.now, &mut self.out);
        for id in self.soft.consumers.due(self.now.mono) {
            self.on_consumers(&id, |turn| turn.tick());
        }
        self.tick_rosters::<Share>();
        self.tick_rosters::<Streams>();
        self.expire_share_requests();
        self.restore_share_states();
    }

    fn take_metadata(&mut self, change: &MetadataChange) {
        let restored = offsets::newly_restored(self.soft.consumers.topics_mut().image(), change);
        self.soft.consumers.take_metadata(change);
        self.soft.rosters.metadata_version += 1;
        // Their sessions depend on settings in the metadata.
        if self.soft.rosters.metadata_version == 1 {
            self.load_rosters::<Share>();
            self.load_rosters::<Streams>();
        }
        restored.iter().for_each(|topic| self.restore_offsets(topic));
        // The replies to the first change are dropped, so work for share coordinators waits for the tick that follows it.
        self.soft.restored.extend(restored);
        if self.soft.rosters.metadata_version > 1 {
            self.restore_share_states();
        }
    }

    fn topics_deleted(&mut self, topics: &[DeletedTopic]) {
        offsets::topics_deleted(self.hard, topics, self.now.wall, &mut self.out);
        self.sweep_share_states();
    }

    fn expire(&mut self, token: Token) {
        let is_more = offsets::expire(self.hard, self.soft, self.now, &mut self.out);
        if !is_more {
            self.expire_retained_offsets();
            self.sweep_share_states();
        }
        self.add_reply(token, Reply::Expired { is_more });
    }

    fn commit(&mut self, token: Token, producer: Option<Producer>, request: &CommitOffsets) {
        let is_reset = producer.is_none() && self.is_live_reset(request);
        let ask = offsets::Commit { request, producer, is_reset };
        let verdicts = offsets::commit(self.hard, self.soft, self.now, ask, &mut self.out);
        if is_reset {
            self.take_back(request, &verdicts);
        }
        self.add_reply(token, Reply::CommitOffsets(verdicts));
    }
}
