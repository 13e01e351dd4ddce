//! A coordinator for tests: counters by name, in a topic of their own.
//!
//! Its API is OffsetDelete, because that is sent to the groups owner, whose place the runtime takes in these tests, and
//! because it has a field for everything: the name of a topic is that of a counter, its partition is what to add, and the
//! partition in the response is the new total.

use crate::monitoring::counters::{self, LoadTimes};
use crate::node::view::View;
use crate::owner::Owner;
use crate::protocol::{Api, Need};
use crate::runtime::{Coordinator, CoordinatorContext, OnCoordinator, ShardCommands};
use base::{Decision, Machine, Now};
use bytes::Bytes;
use cluster::config::NodeConfig;
use coordinator::{Encoded, Producer, Token};
use std::collections::BTreeMap;
use wire::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use wire::{DecodeError, EncodeError, ErrorCode, Reader, Str};

pub(super) const TOPIC: &str = "counters";

#[derive(Debug)]
pub(super) struct Counters;

#[derive(Clone, Debug)]
pub(super) enum Command {
    /// Adds to a counter, and replies with its total.
    Add(Token, String, i32),
    /// There are no deadlines, and no request waits: there is nothing to do.
    Nothing,
}

/// The total of a counter from now on.
#[derive(Debug)]
pub(super) struct Total(String, i32);

impl Machine for Counters {
    type Hard = BTreeMap<String, i32>;
    type Soft = ();
    type Command = Command;
    type Record = Total;
    type Reply = i32;
    type Token = Token;

    fn decide(hard: &Self::Hard, _soft: &mut (), _now: Now, command: Command) -> Decision<Total, Token, i32> {
        let Command::Add(token, name, amount) = command else { return Decision::default() };
        let total = hard.get(&name).copied().unwrap_or(0) + amount;
        let mut decision = Decision::reply(token, total);
        if amount != 0 {
            decision.record(Total(name, total));
        }
        decision
    }

    fn replay(hard: &mut Self::Hard, Total(name, total): &Total) {
        hard.insert(name.clone(), *total);
    }
}

impl Coordinator for Counters {
    const TOPIC: &'static str = TOPIC;
    const OWNER: Owner = Owner::Groups;
    type Config = ();

    fn config(_node: &NodeConfig) -> &() {
        &()
    }

    fn configure(_soft: &mut (), _view: &View, _batch_bytes_max: u32) {}

    fn load_times(counters: &counters::Counters) -> &LoadTimes {
        &counters.group_loads
    }

    fn encode(Total(name, total): &Total) -> Result<Encoded, EncodeError> {
        let value = Some(Bytes::copy_from_slice(&total.to_be_bytes()));
        Ok(Encoded::Plain { key: Bytes::copy_from_slice(name.as_bytes()), value })
    }

    fn decode(
        key: Bytes,
        value: Option<Bytes>,
        _producer: Option<Producer>,
    ) -> Result<Option<Total>, DecodeError> {
        let total = Reader::new(value.unwrap_or_default()).i32()?;
        Ok(Some(Total(String::from_utf8_lossy(&key).into_owned(), total)))
    }

    fn tick() -> Command {
        Command::Nothing
    }

    fn resign() -> Command {
        Command::Nothing
    }
}

pub(super) struct Add;

impl Api for Add {
    type Request = OffsetDeleteRequest;
    const NEEDS: &'static [Need] = &[];
}

impl OnCoordinator<Counters> for Add {
    type Part = Str;

    fn start(
        _cx: &mut CoordinatorContext<'_>,
        request: OffsetDeleteRequest,
        commands: &mut ShardCommands<Counters, Str>,
    ) -> OffsetDeleteResponse {
        for topic in request.topics {
            let shard = commands.shard_of(&topic.name);
            let (name, amount) = (topic.name.to_string(), topic.partitions[0].partition_index);
            commands.add(shard, topic.name, |token| Command::Add(token, name, amount));
        }
        OffsetDeleteResponse::default()
    }

    fn add_reply(
        _view: &View,
        response: &mut OffsetDeleteResponse,
        name: Str,
        outcome: Result<i32, ErrorCode>,
    ) {
        let (partition_index, error_code) = outcome.map_or_else(|code| (-1, code.code()), |total| (total, 0));
        let partitions = vec![OffsetDeleteResponsePartition { partition_index, error_code }];
        response.topics.push(OffsetDeleteResponseTopic { name, partitions });
    }
}
