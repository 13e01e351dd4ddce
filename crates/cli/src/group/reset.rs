//! `ottla group reset`: computes new offsets, shows them, saves the old ones, and sets the new ones.

use crate::clock::now;
use crate::connect::{Connect, Done, Failure};
use crate::output::{Json, Output, note, show, table};
use crate::place::Place;
use base::EndOffset;
use clap::{ArgGroup, Args};
use client::{Admin, AdminError, AlterOp, ConfigResource, ConfigSource, ErrorCode, GroupOffset, OffsetSpec};
use formats::files::RecordFile;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The setting of a group that allows `--live`.
const LIVE: &str = "ottla.offset.reset.live";
const LIVE_TRIES: usize = 50;
const LIVE_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// `ottla group reset`
#[derive(Debug, Args)]
#[command(
    group = ArgGroup::new("where").required(true).args(["to", "to_committed", "shift_by", "from_file"]),
    after_help = "The old offsets are saved in a file first; `ottla group reset GROUP --from-file FILE` brings them back."
)]
pub(crate) struct Reset {
    /// The group. It must have no members, unless --live is given.
    name: String,
    /// The topics, or TOPIC:0,1 for some partitions of one. Without any: all partitions that have a committed offset.
    topics: Vec<Selection>,
    /// The new position: beginning, end, an offset, -N for the last N of each partition, or @TIME: milliseconds since
    /// 1970, 2026-12-20T10:00+01:00 (UTC without a zone), or @-90m for so long ago.
    #[arg(long, allow_hyphen_values = true, value_name = "WHERE")]
    to: Option<Place>,
    /// Set the committed offsets again, for instance so that they do not expire.
    #[arg(long)]
    to_committed: bool,
    /// So many records forward, or back if negative.
    #[arg(long, allow_hyphen_values = true, value_name = "N")]
    shift_by: Option<i64>,
    /// The positions in a file of lines TOPIC,PARTITION,OFFSET, which Kafka's tool also writes and reads.
    #[arg(long, value_name = "FILE", conflicts_with = "topics")]
    from_file: Option<PathBuf>,
    /// Also if the group has members. They give up the partitions, get them again, and continue at the new offsets.
    #[arg(long)]
    live: bool,
    /// Only show what would change.
    #[arg(short = 'n', long)]
    dry_run: bool,
    /// Where to save the old offsets. Default: a new file GROUP-TIME.csv in the current directory.
    #[arg(long, value_name = "FILE")]
    undo_file: Option<PathBuf>,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// A topic, or some of its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Selection {
    topic: String,
    partitions: Option<Vec<i32>>,
}

impl std::str::FromStr for Selection {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((topic, partitions)) = text.split_once(':') else {
            return Ok(Self { topic: text.to_owned(), partitions: None });
        };
        let partitions: Result<Vec<i32>, _> = partitions.split(',').map(str::parse).collect();
        let partitions = partitions.map_err(|_| format!("{text:?}: expected TOPIC or TOPIC:0,1,2"))?;
        Ok(Self { topic: topic.to_owned(), partitions: Some(partitions) })
    }
}

type Partition = (String, i32);

/// A partition's committed offset, and the new one. `None` stands for no committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Change {
    partition: Partition,
    old: Option<i64>,
    new: Option<i64>,
}

impl Reset {
    pub(super) async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let committed = self.committed(&admin).await?;
        let wanted = match &self.from_file {
            Some(file) => {
                parse(&input::text::read(file).map_err(|error| unreadable(file, &error))?, &self.name)
                    .map_err(|line| Failure::usage(format!("{}: {line}", file.display())))?
            }
            None => self.wanted(&admin, &committed).await?,
        };
        let changes = within_logs(&admin, &committed, wanted).await?;
        if changes.is_empty() {
            return Err(Failure::not_found(format!(
                "{} has no committed offsets: name the topics that it should read",
                self.name
            )));
        }
        if !self.dry_run {
            self.carry_out(&admin, &committed, &changes).await?;
        }
        show(self.output, || text(&changes), || changes.iter().map(json).collect())?;
        if self.dry_run {
            note("nothing was changed (--dry-run)");
        }
        Ok(())
    }

    /// Refuses groups with members, which would commit over what is set here, unless they are made to give up the partitions.
    async fn committed(&self, admin: &Admin) -> Done<BTreeMap<Partition, GroupOffset>> {
        match admin.describe_group(&self.name).await {
            Ok(group) if !group.members.is_empty() && !self.dry_run && !self.live => {
                return Err(has_members(&self.name, group.members.len()));
            }
            Ok(_) => {}
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error.into()),
        }
        let offsets = admin.stable_group_offsets(&self.name).await.map_err(|error| {
            if error.code() != ErrorCode::UnstableOffsetCommit {
                return error.into();
            }
            Failure::failed(format!(
                "an open transaction is about to commit offsets of {}: try again when it has ended (`ottla txn list`)",
                self.name
            ))
        })?;
        Ok(offsets.into_iter().map(|offset| ((offset.topic.clone(), offset.partition), offset)).collect())
    }

    /// The partitions that were asked for, with their new positions.
    async fn wanted(
        &self,
        admin: &Admin,
        committed: &BTreeMap<Partition, GroupOffset>,
    ) -> Done<BTreeMap<Partition, Option<i64>>> {
        let mut wanted = BTreeMap::new();
        for (topic, partitions) in self.partitions(admin, committed).await? {
            let found = match self.to {
                Some(place) => place.offsets(admin, &topic, &partitions).await?,
                None => BTreeMap::new(),
            };
            for partition in partitions {
                let key = (topic.clone(), partition);
                let old = committed.get(&key).map(|offset| offset.offset.0);
                let new = match (self.to, old) {
                    (Some(_), _) => found.get(&partition).copied(),
                    (None, Some(old)) => Some(old.saturating_add(self.shift_by.unwrap_or(0))),
                    (None, None) => {
                        let missing = format!("{topic}-{partition} has no committed offset: use --to");
                        return Err(Failure::usage(missing));
                    }
                };
                wanted.insert(key, new);
            }
        }
        Ok(wanted)
    }

    async fn partitions(
        &self,
        admin: &Admin,
        committed: &BTreeMap<Partition, GroupOffset>,
    ) -> Done<BTreeMap<String, Vec<i32>>> {
        let mut all: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        if self.topics.is_empty() {
            for (topic, partition) in committed.keys() {
                all.entry(topic.clone()).or_default().push(*partition);
            }
        }
        for Selection { topic, partitions } in &self.topics {
            let described = admin.describe_topics(&[topic]).await?;
            let known: Vec<i32> = described.iter().flat_map(|t| &t.partitions).map(|p| p.index).collect();
            let partitions = partitions.as_ref().unwrap_or(&known);
            if let Some(missing) = partitions.iter().find(|index| !known.contains(index)) {
                return Err(Failure::not_found(format!("{topic} has no partition {missing}")));
            }
            all.entry(topic.clone()).or_default().extend(partitions);
        }
        Ok(all)
    }

    async fn carry_out(
        &self,
        admin: &Admin,
        committed: &BTreeMap<Partition, GroupOffset>,
        changes: &[Change],
    ) -> Done {
        let file = self.undo_file.clone().unwrap_or_else(|| undo_file(&self.name));
        let old = changes.iter().map(|change| (change.partition.clone(), change.old)).collect();
        std::fs::write(&file, lines(&old)).map_err(|error| {
            Failure::failed(format!("{}: {error}; choose another --undo-file", file.display()))
        })?;
        let offset = |change: &Change| {
            let metadata = committed.get(&change.partition).map(|offset| offset.metadata.clone());
            let (topic, partition) = change.partition.clone();
            let offset = EndOffset(change.new?);
            Some(GroupOffset { topic, partition, offset, metadata: metadata.unwrap_or_default() })
        };
        let set: Vec<_> = changes.iter().filter_map(offset).collect();
        let deleted = changes.iter().filter(|change| change.new.is_none() && change.old.is_some());
        let deleted: Vec<_> = deleted.map(|change| change.partition.clone()).collect();
        if !set.is_empty() {
            self.set(admin, &set).await?;
        }
        if !deleted.is_empty() {
            admin.delete_group_offsets(&self.name, &deleted).await.map_err(|error| self.refused(error))?;
        }
        note(&format!("undo: ottla group reset {} --from-file {}", self.name, file.display()));
        Ok(())
    }

    async fn set(&self, admin: &Admin, offsets: &[GroupOffset]) -> Done {
        if !self.live {
            let outcome = admin.set_group_offsets(&self.name, offsets).await;
            return outcome.map_err(|error| self.refused(error));
        }
        let group = ConfigResource::Group(self.name.clone());
        let known = admin.describe_configs(&group, Some(&[LIVE])).await?;
        let before = known.into_iter().find(|config| config.source == ConfigSource::Group);
        let allow = AlterOp::Set("true".to_owned());
        admin.alter_configs(&group, &[(LIVE.to_owned(), allow)]).await.map_err(unsupported)?;
        let outcome = self.set_live(admin, offsets).await;
        let restore = before.and_then(|config| config.value).map_or(AlterOp::Delete, AlterOp::Set);
        admin.alter_configs(&group, &[(LIVE.to_owned(), restore)]).await?;
        outcome
    }

    /// The coordinator may learn of the group's setting a moment later.
    async fn set_live(&self, admin: &Admin, offsets: &[GroupOffset]) -> Done {
        for _ in 0..LIVE_TRIES {
            match admin.set_group_offsets(&self.name, offsets).await {
                Ok(()) => return Ok(()),
                Err(error) if error.code() == ErrorCode::UnknownMemberId => {}
                Err(error) if error.code() == ErrorCode::UnstableOffsetCommit => {
                    return Err(Failure::failed(format!(
                        "a member of {} has an open transaction with offsets: try again",
                        self.name
                    )));
                }
                Err(error) => return Err(error.into()),
            }
            tokio::time::sleep(LIVE_AGAIN_AFTER).await;
        }
        Err(Failure::failed(format!(
            "{} cannot be reset while it has members: its assignor, such as that of Kafka Streams, adds data to assignments. \
             Stop the members first",
            self.name
        )))
    }

    fn refused(&self, error: AdminError) -> Failure {
        // A member has joined since the group was described.
        if error.code() == ErrorCode::UnknownMemberId { has_members(&self.name, 1) } else { error.into() }
    }
}

fn has_members(group: &str, count: usize) -> Failure {
    let members = if count == 1 { "a member".to_owned() } else { format!("{count} members") };
    Failure::failed(format!(
        "{group} has {members}: stop them first, let them continue at the new offsets with --live, or look with --dry-run"
    ))
}

/// Apache Kafka and earlier versions of Ottla do not know the setting.
fn unsupported(error: AdminError) -> Failure {
    if error.code() == ErrorCode::InvalidConfig {
        Failure::failed(
            "this cluster cannot set offsets while the group has members, because it runs Apache Kafka or an earlier version \
             of Ottla: stop the members first",
        )
    } else {
        error.into()
    }
}

fn unreadable(file: &Path, error: &std::io::Error) -> Failure {
    Failure::usage(format!("{} cannot be read: {error}", file.display()))
}

/// Moves positions outside of a log to its nearest end, as Kafka's tool does.
async fn within_logs(
    admin: &Admin,
    committed: &BTreeMap<Partition, GroupOffset>,
    wanted: BTreeMap<Partition, Option<i64>>,
) -> Done<Vec<Change>> {
    let mut topics: BTreeMap<String, Vec<(i32, Option<i64>)>> = BTreeMap::new();
    for ((topic, partition), new) in wanted {
        topics.entry(topic).or_default().push((partition, new));
    }
    let mut changes = Vec::new();
    for (topic, partitions) in topics {
        let indexes: Vec<i32> = partitions.iter().map(|(index, _)| *index).collect();
        let starts = admin.list_offsets(&topic, Some(&indexes), OffsetSpec::Earliest).await?;
        let ends = admin.list_offsets(&topic, Some(&indexes), OffsetSpec::Latest).await?;
        let of = |found: &[client::OffsetAt], index: i32| {
            found.iter().find(|at| at.partition == index).and_then(|at| at.offset).map(|offset| offset.0)
        };
        for (index, new) in partitions {
            let (start, end) = (of(&starts, index).unwrap_or(0), of(&ends, index).unwrap_or(i64::MAX));
            let within = new.map(|new| new.clamp(start, end.max(start)));
            if within != new {
                note(&format!("{topic}-{index} has offsets {start} to {end}"));
            }
            let partition = (topic.clone(), index);
            let old = committed.get(&partition).map(|offset| offset.offset.0);
            changes.push(Change { partition, old, new: within });
        }
    }
    Ok(changes)
}

/// A name that no earlier reset has used.
fn undo_file(group: &str) -> PathBuf {
    let plain = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' };
    let time = humantime::format_rfc3339_millis(now()).to_string().replace(':', "");
    PathBuf::from(format!("{}-{time}.csv", group.chars().map(plain).collect::<String>()))
}

/// Kafka's format for offsets of one group; `-` is ours, and means no committed offset.
fn lines(offsets: &BTreeMap<Partition, Option<i64>>) -> String {
    offsets.iter().fold(String::new(), |mut text, ((topic, partition), offset)| {
        let _infallible = match offset {
            Some(offset) => writeln!(text, "{topic},{partition},{offset}"),
            None => writeln!(text, "{topic},{partition},-"),
        };
        text
    })
}

/// Also reads what a spreadsheet saves: semicolons or tabs, a header, empty rows and empty last columns. If a column names
/// groups, the rows of other groups are skipped.
fn parse(text: &str, group: &str) -> Result<BTreeMap<Partition, Option<i64>>, String> {
    let separator = RecordFile::separator(text);
    let (mut header, mut group_column) = (None, None);
    let mut offsets = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !RecordFile::is_preamble(line)) {
        let wrong = || format!("line {number} is not TOPIC,PARTITION,OFFSET: {line}");
        let mut fields: Vec<&str> =
            line.split(separator).map(|field| field.trim().trim_matches('"')).collect();
        while fields.pop_if(|field| field.is_empty()).is_some() {}
        let column = |name| fields.iter().position(|field| field.eq_ignore_ascii_case(name));
        if let [Some(topic), Some(partition), Some(offset)] = ["topic", "partition", "offset"].map(column) {
            header = Some(([topic, partition, offset], fields.len()));
            group_column =
                ["group", "group id", "group_id", "group.id", "groupid"].into_iter().find_map(column);
            continue;
        }
        match group_column.map(|at| fields.get(at).copied().unwrap_or_default()) {
            Some("") => return Err(format!("line {number} names no group")),
            Some(other) if other != group => continue,
            Some(_) | None => {}
        }
        let (columns, width) = header.unwrap_or(([0, 1, 2], 3));
        let cells = columns
            .map(|at| fields.get(at).copied().filter(|cell| !cell.is_empty() && fields.len() <= width));
        let [Some(topic), Some(partition), Some(offset)] = cells else { return Err(wrong()) };
        let offset =
            if offset == "-" { None } else { Some(RecordFile::whole_number(offset).ok_or_else(wrong)?) };
        let earlier = offsets
            .insert((topic.to_owned(), RecordFile::whole_number(partition).ok_or_else(wrong)?), offset);
        if earlier.is_some_and(|earlier| earlier != offset) {
            return Err(format!("line {number}: an earlier line has another offset for {topic}-{partition}"));
        }
    }
    if offsets.is_empty() { Err(format!("the file has no offsets for {group}")) } else { Ok(offsets) }
}

fn text(changes: &[Change]) -> String {
    let number = |n: Option<i64>| n.map_or_else(|| "-".to_owned(), |n| n.to_string());
    let row = |change: &Change| {
        let (topic, partition) = change.partition.clone();
        vec![topic, partition.to_string(), number(change.old), number(change.new)]
    };
    table(&["topic", "partition", "old", "new"], changes.iter().map(row))
}

fn json(change: &Change) -> Json {
    let (topic, partition) = &change.partition;
    Json::Object(vec![
        ("topic", topic.as_str().into()),
        ("partition", (*partition).into()),
        ("old", change.old.into()),
        ("new", change.new.into()),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<BTreeMap<Partition, Option<i64>>, String> {
        super::parse(text, "billing")
    }

    #[test]
    fn rows_of_other_groups_are_skipped() {
        let text = "Group,topic,partition,offset\nbilling,a,0,7\naudit,a,0,8\naudit,a,1,9\n";
        assert_eq!(lines(&parse(text).unwrap()), "a,0,7\n");
        assert_eq!(parse(&text.replace("billing", "x")).unwrap_err(), "the file has no offsets for billing");
        assert_eq!(parse(&text.replace("audit", "")).unwrap_err(), "line 3 names no group");
    }

    #[test]
    fn offsets_are_saved_in_kafkas_format() {
        let offsets = BTreeMap::from([(("a".to_owned(), 0), Some(7)), (("b".to_owned(), 11), None)]);
        assert_eq!(lines(&offsets), "a,0,7\nb,11,-\n");
        assert_eq!(parse(&lines(&offsets)), Ok(offsets));
        assert_eq!(parse("\"a\", 0, 7\n\n").unwrap().len(), 1);
        for wrong in ["a,0", ",0,1", "a,b,1", "a,0,x", "g,a,0,1"] {
            assert!(parse(wrong).unwrap_err().starts_with("line 1 is not TOPIC,PARTITION,OFFSET"));
        }
    }

    #[test]
    fn partitions_are_named_behind_their_topic() {
        let some = Selection { topic: "a".to_owned(), partitions: Some(vec![0, 2]) };
        assert_eq!("a:0,2".parse(), Ok(some));
        assert_eq!("a".parse(), Ok(Selection { topic: "a".to_owned(), partitions: None }));
        assert!("a:".parse::<Selection>().is_err());
    }

    #[test]
    fn offsets_from_a_spreadsheet_are_read() {
        for text in [
            "Topic;Partition;Offset;\na;0;7;\n;;;\n",
            "a\t0\t7",
            "sep=;\na;0;7",
            "offset,note,topic,partition\n7.0,x,a,0",
        ] {
            assert_eq!(lines(&parse(text).unwrap()), "a,0,7\n");
        }
        assert!(parse("a,0,7\na,0,8").unwrap_err().starts_with("line 2: an earlier line"));
        assert!(parse("topic,partition,offset\na,0,1,000").is_err() && parse("a;0;1,000").is_err());
    }
}
