//! `ottla group reset`: computes new offsets, shows them, saves the old ones, and sets the new ones.

use crate::arguments::position::LogPosition;
use crate::clock::now;
use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, note, show, table};
use admin::offset_reset::{self, Change, Members, Partition, Plan, Position, ResetError, Scope};
use clap::{ArgGroup, Args};
use formats::files::RecordFile;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// `ottla group reset`
#[derive(Debug, Args)]
#[command(
    group = ArgGroup::new("where").required(true).args(["to", "to_committed", "shift_by", "from_file"]),
    after_help = "The old offsets are saved in a file first; `ottla group reset GROUP --from-file FILE` restores them."
)]
pub(crate) struct Reset {
    /// The group. It must have no members, unless --live is given.
    name: String,
    /// The topics, or TOPIC:0,1 for some partitions of one. Without any: all partitions that have a committed offset.
    topics: Vec<Selection>,
    /// The new offset: beginning, end, an offset, -N for the last N of each partition, or @TIME: milliseconds since
    /// 1970, 2026-12-20T10:00+01:00 (UTC without a zone), or @-90m for 90 minutes ago.
    #[arg(long, allow_hyphen_values = true, value_name = "WHERE")]
    to: Option<LogPosition>,
    /// Set the committed offsets again, for instance so that they do not expire.
    #[arg(long)]
    to_committed: bool,
    /// Shift the committed offsets by N, which may be negative.
    #[arg(long, allow_hyphen_values = true, value_name = "N")]
    shift_by: Option<i64>,
    /// The offsets in a file of lines TOPIC,PARTITION,OFFSET, which Kafka's tool also writes and reads.
    #[arg(long, value_name = "FILE", conflicts_with = "topics")]
    from_file: Option<PathBuf>,
    /// Reset even if the group has members. They rebalance and continue at the new offsets.
    #[arg(long)]
    live: bool,
    /// Show the new offsets and change nothing.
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
pub(crate) struct Selection {
    pub(crate) topic: String,
    pub(crate) partitions: Option<Vec<i32>>,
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

impl Reset {
    pub(super) async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let (scope, position) = self.request()?;
        let failure = |error| self.failure(error);
        if !self.dry_run && !self.live {
            offset_reset::require_no_members(&admin, &self.name).await.map_err(failure)?;
        }
        let plan = Plan::new(&admin, &self.name, &scope, &position).await.map_err(failure)?;
        if plan.changes.is_empty() {
            return Err(Failure::not_found(format!(
                "{} has no committed offsets: name the topics that it should read",
                self.name
            )));
        }
        for change in plan.changes.iter().filter(|change| change.is_clamped) {
            let ((topic, index), (start, end)) = (&change.partition, change.log.unwrap_or_default());
            note(&format!("{topic}-{index} has offsets {start} to {end}"));
        }
        if !self.dry_run {
            let file = self.save(&plan.changes)?;
            let members = if self.live { Members::Rebalance } else { Members::Reject };
            let file = file.to_string_lossy();
            let [group, file] = [&*self.name, &file].map(salvage::node::shell_word);
            note(&format!("undo: ottla group reset {group} --from-file {file}"));
            plan.apply(&admin, members).await.map_err(failure)?;
        }
        show(self.output, || text(&plan.changes), || plan.changes.iter().map(json).collect())?;
        if self.dry_run {
            note("nothing was changed (--dry-run)");
        }
        Ok(())
    }

    fn request(&self) -> Done<(Scope, Position)> {
        if let Some(file) = &self.from_file {
            return request_in_file(file, &self.name);
        }
        let topics: Vec<_> =
            self.topics.iter().map(|one| (one.topic.clone(), one.partitions.clone())).collect();
        let scope = if topics.is_empty() { Scope::Committed } else { Scope::Topics(topics) };
        let position = self.to.map_or(Position::Shift(self.shift_by.unwrap_or(0)), Position::from);
        Ok((scope, position))
    }

    /// Writes the old offsets to the undo file.
    fn save(&self, changes: &[Change]) -> Done<PathBuf> {
        let file = self.undo_file.clone().unwrap_or_else(|| undo_file(&self.name));
        let old = changes.iter().map(|change| (change.partition.clone(), change.old)).collect();
        std::fs::write(&file, lines(&old)).map_err(|error| {
            Failure::failed(format!("{}: {error}; choose another --undo-file", file.display()))
        })?;
        Ok(file)
    }

    fn failure(&self, error: ResetError) -> Failure {
        let advice = match error {
            ResetError::Request(error) => return error.into(),
            ResetError::UnknownPartition(_) => return Failure::not_found(error.to_string()),
            ResetError::NotCommitted(_) => return Failure::usage(format!("{error}: use --to")),
            ResetError::HasMembers(_) => {
                "stop them first, let them continue at the new offsets with --live, or look with --dry-run"
            }
            ResetError::UnknownOffsets(_) => "try again",
            ResetError::StillLive(_) => "set it to false with `ottla config set --group`",
            ResetError::Partial(..) => "the undo file has their previous offsets",
            ResetError::OpenTransaction => "try again when it has ended (`ottla txn list`)",
            ResetError::OpaqueAssignor | ResetError::LiveUnsupported => "stop the members first",
        };
        Failure::failed(format!("{}: {error}; {advice}", self.name))
    }
}

/// The reset to the offsets in a file.
pub(crate) fn request_in_file(file: &Path, group: &str) -> Done<(Scope, Position)> {
    let offsets = parse(&input::text::read(file).map_err(|error| unreadable(file, &error))?, group)
        .map_err(|line| Failure::usage(format!("{}: {line}", file.display())))?;
    Ok((Scope::Partitions(offsets.keys().cloned().collect()), Position::Offsets(offsets)))
}

fn unreadable(file: &Path, error: &std::io::Error) -> Failure {
    Failure::usage(format!("{} cannot be read: {error}", file.display()))
}

/// A name that no earlier reset has used.
fn undo_file(group: &str) -> PathBuf {
    let plain = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' };
    let time = humantime::format_rfc3339_millis(now()).to_string().replace(':', "");
    PathBuf::from(format!("{}-{time}.csv", group.chars().map(plain).collect::<String>()))
}

/// Kafka's format for offsets of one group; `-` is ours, and means no committed offset.
pub(crate) fn lines(offsets: &BTreeMap<Partition, Option<i64>>) -> String {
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
