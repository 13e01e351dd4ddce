//! `ottla group …`

mod create;
pub(crate) mod reset;
mod share;

use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, note, say, show, table};
use admin::health::some_of;
use admin::lag::Position;
use clap::{Args, Subcommand};
use client::{Admin, GroupDescription, GroupOffset, OffsetSpec};
use std::collections::BTreeMap;
use std::ops::Range;

/// `ottla group …`
#[derive(Debug, Subcommand)]
pub(crate) enum Group {
    /// Create a group before its first member starts, so that it misses no record and has a lag.
    Create(create::Create),
    /// List groups.
    List(List),
    /// Show members, committed offsets and lag of a group.
    Describe(Describe),
    /// Reset a group's offsets.
    Reset(reset::Reset),
    /// Delete empty groups and their committed offsets.
    Delete(Delete),
}

/// `ottla group list`
#[derive(Debug, Args)]
pub(crate) struct List {
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla group describe`
#[derive(Debug, Args)]
pub(crate) struct Describe {
    /// The group.
    name: String,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla group delete`
#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// The groups.
    #[arg(required = true)]
    names: Vec<String>,
    /// Do not fail if the group does not exist.
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Group {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::Create(create) => block_on(create.run()),
            Self::List(list) => block_on(list.run()),
            Self::Describe(describe) => block_on(describe.run()),
            Self::Reset(reset) => block_on(reset.run()),
            Self::Delete(delete) => block_on(delete.run()),
        }
    }
}

impl List {
    async fn run(self) -> Done {
        let groups = self.connect.admin()?.list_groups().await?;
        let row = |group: &client::GroupListing| {
            vec![group.id.clone(), group.state.clone(), group.protocol_type.clone()]
        };
        let json = |group: &client::GroupListing| {
            Json::Object(vec![
                ("group", group.id.as_str().into()),
                ("state", group.state.as_str().into()),
                ("protocol_type", group.protocol_type.as_str().into()),
            ])
        };
        show(
            self.output,
            || table(&["group", "state", "type"], groups.iter().map(row)),
            || groups.iter().map(json).collect(),
        )
    }
}

/// A partition that the group has to do with.
pub(crate) struct Line {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) committed: Option<i64>,
    log: Option<Range<i64>>,
    is_offline: bool,
    pub(crate) member: Option<String>,
}

impl Line {
    fn position(&self) -> Option<Position> {
        Some(Position { offset: self.committed?, unfinished: None, log: self.log.clone()? })
    }

    pub(crate) fn end(&self) -> Option<i64> {
        self.log.as_ref().map(|log| log.end)
    }

    pub(crate) fn lag(&self) -> Option<i64> {
        self.position()?.lag()
    }
}

impl Describe {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let group = admin.describe_group(&self.name).await?;
        if group.protocol_type == client::SHARE_PROTOCOL {
            return share::describe(&admin, &group, self.output).await;
        }
        let offsets = admin.group_offsets(&self.name).await?;
        let lines = lines(&admin, &group, &offsets).await?;
        show(self.output, || text(&group, &lines), || json(&group, &lines))?;
        require_leaders(&lines)
    }
}

pub(crate) fn require_leaders(lines: &[Line]) -> Done {
    let offline: Vec<_> =
        lines.iter().filter(|it| it.is_offline).map(|it| format!("{}-{}", it.topic, it.partition)).collect();
    if offline.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "the lag is unknown in partitions without a leader: {}. See `ottla doctor`",
        some_of(&offline)
    )))
}

pub(crate) async fn lines(
    admin: &Admin,
    group: &GroupDescription,
    offsets: &[GroupOffset],
) -> Done<Vec<Line>> {
    let mut lines: BTreeMap<(String, i32), Line> = BTreeMap::new();
    let blank = |(topic, partition): (String, i32)| Line {
        topic,
        partition,
        committed: None,
        log: None,
        is_offline: false,
        member: None,
    };
    for offset in offsets {
        let key = (offset.topic.clone(), offset.partition);
        lines.entry(key.clone()).or_insert_with(|| blank(key)).committed = Some(offset.offset.0);
    }
    for member in &group.members {
        for key in &member.partitions {
            lines.entry(key.clone()).or_insert_with(|| blank(key.clone())).member = Some(member.id.clone());
        }
    }
    let mut topics: Vec<&str> = lines.keys().map(|(topic, _)| topic.as_str()).collect();
    topics.dedup();
    for (key, log) in extents(admin, &topics).await? {
        lines.entry(key).and_modify(|line| (line.is_offline, line.log) = (log.is_none(), log));
    }
    lines.values().for_each(|line| note_problem(&line.topic, line.partition, line.position()));
    Ok(lines.into_values().collect())
}

/// The log start offsets and high watermarks of topics. Those of a partition without a leader are unknown.
async fn extents(admin: &Admin, topics: &[&str]) -> Done<BTreeMap<(String, i32), Option<Range<i64>>>> {
    let mut logs = BTreeMap::new();
    for topic in topics {
        let partitions = match admin.describe_topics(&[topic]).await {
            // Offsets outlive their topic for a while.
            Err(error) if error.is_not_found() => continue,
            described => described?.pop().map(|topic| topic.partitions).unwrap_or_default(),
        };
        let key = |index| ((*topic).to_owned(), index);
        logs.extend(partitions.iter().map(|it| (key(it.index), None)));
        let led: Vec<_> = partitions.iter().filter(|it| it.leader.is_some()).map(|it| it.index).collect();
        let list = |spec| admin.list_offsets(topic, Some(&led), spec);
        let (starts, ends) = tokio::try_join!(list(OffsetSpec::Earliest), list(OffsetSpec::Latest))?;
        logs.extend(starts.iter().zip(ends).map(|(start, end)| {
            (key(end.partition), start.offset.zip(end.offset).map(|(start, end)| start.0..end.0))
        }));
    }
    Ok(logs)
}

fn note_problem(topic: &str, partition: i32, position: Option<Position>) {
    if let Some(problem) = position.and_then(|position| position.problem()) {
        note(&format!("{topic}-{partition}: {problem}"));
    }
}

pub(crate) fn number(n: Option<i64>) -> String {
    n.map_or_else(|| "-".to_owned(), |n| n.to_string())
}

fn text(group: &GroupDescription, lines: &[Line]) -> String {
    let row = |line: &Line| {
        let member = line.member.clone().unwrap_or_else(|| "-".to_owned());
        let (committed, end, lag) = (number(line.committed), number(line.end()), number(line.lag()));
        vec![line.topic.clone(), line.partition.to_string(), committed, end, lag, member]
    };
    let columns = ["topic", "partition", "committed offset", "log end offset", "lag", "member"];
    with_heading(group, &table(&columns, lines.iter().map(row)))
}

fn with_heading(group: &GroupDescription, partitions: &str) -> String {
    let GroupDescription { id, state, protocol, coordinator, members, .. } = group;
    let protocol = if protocol.is_empty() { "-" } else { protocol };
    let count = members.len();
    format!(
        "group {id}  {state}  members {count}  assignor {protocol}  coordinator {coordinator}\n{partitions}"
    )
}

fn json(group: &GroupDescription, lines: &[Line]) -> Json {
    let line = |line: &Line| {
        Json::Object(vec![
            ("topic", line.topic.as_str().into()),
            ("partition", line.partition.into()),
            ("committed", line.committed.into()),
            ("end_offset", line.end().into()),
            ("lag", line.lag().into()),
            ("member", line.member.as_deref().into()),
        ])
    };
    group_json(group, lines.iter().map(line).collect())
}

fn group_json(group: &GroupDescription, partitions: Json) -> Json {
    let member = |member: &client::GroupMember| {
        Json::Object(vec![
            ("member", member.id.as_str().into()),
            ("instance", member.instance_id.as_deref().into()),
            ("client_id", member.client_id.as_str().into()),
            ("host", member.host.as_str().into()),
        ])
    };
    Json::Object(vec![
        ("group", group.id.as_str().into()),
        ("state", group.state.as_str().into()),
        ("protocol_type", group.protocol_type.as_str().into()),
        ("assignor", group.protocol.as_str().into()),
        ("coordinator", group.coordinator.into()),
        ("members", group.members.iter().map(member).collect()),
        ("partitions", partitions),
    ])
}

impl Delete {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        for name in &self.names {
            match admin.delete_group(name).await {
                Ok(()) => say(&format!("deleted {name}"))?,
                Err(error) if self.if_exists && error.is_not_found() => {
                    note(&format!("{name} does not exist"))
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
