//! `kafka-consumer-groups`

use super::connection::{self, Connection};
use super::flags::{Flags, missing, parse, unsupported};
use super::report::{joined, outcome, table};
use crate::arguments::position::LogPosition;
use crate::commands::group::reset::{self, Selection};
use crate::commands::group::{self, number};
use crate::failure::{Done, Failure};
use crate::output::{note, say};
use admin::offset_reset::{Members, Plan, Position, ResetError, Scope, require_no_members};
use client::{Admin, GroupDescription, GroupListing, GroupMember};
use cluster::config::items;
use std::time::Duration;

pub(super) const FLAGS: &[&str] = &[
    connection::FLAGS,
    "list describe delete reset-offsets group= all-groups offsets members state? timeout=",
    "topic= all-topics dry-run execute export",
    POSITIONS,
];
const POSITIONS: &str =
    "to-earliest to-latest to-current to-offset= to-datetime= by-duration= shift-by= from-file=";
const STATES: &str = "PreparingRebalance,CompletingRebalance,Stable,Dead,Empty,Assigning,Reconciling";

pub(super) async fn run(mut flags: Flags) -> Done {
    match flags.one_of(&["list", "describe", "delete", "reset-offsets"])?.0 {
        "list" => list(flags).await,
        "describe" => describe(flags).await,
        "delete" => delete(flags).await,
        _ => reset(flags).await,
    }
}

async fn connect(mut flags: Flags) -> Done<Admin> {
    let timeout: Option<u32> = flags.parsed("timeout")?;
    let mut connection = Connection::new(flags)?;
    if let Some(millis) = timeout {
        connection.timeout = Duration::from_millis(millis.into());
        connection.cluster.request_timeout = crate::connect::span(connection.timeout);
    }
    connection.wait_for(1).await
}

async fn consumer_groups(admin: &Admin) -> Done<Vec<GroupListing>> {
    let mut groups = admin.list_groups().await?;
    groups.retain(|group| matches!(&*group.protocol_type, "" | "consumer"));
    Ok(groups)
}

/// Connects, and returns the groups that the flags name.
async fn named_groups(mut flags: Flags) -> Done<(Admin, Vec<String>)> {
    let mut names = flags.all("group");
    if names.is_empty() && !flags.has("all-groups") {
        return Err(missing("group"));
    }
    let admin = connect(flags).await?;
    if names.is_empty() {
        names.extend(consumer_groups(&admin).await?.into_iter().map(|group| group.id));
    }
    Ok((admin, names))
}

async fn list(mut flags: Flags) -> Done {
    let states = flags.text("state")?;
    let is_among = |states: &str, state: &str| items(states).any(|one| one.eq_ignore_ascii_case(state));
    if let Some(state) = items(states.as_deref().unwrap_or_default()).find(|state| !is_among(STATES, state)) {
        return Err(unsupported("--state", state));
    }
    let groups = consumer_groups(&connect(flags).await?).await?;
    let Some(states) = states else { return groups.iter().try_for_each(|group| say(&group.id)) };
    let groups = groups.into_iter().filter(|group| states.is_empty() || is_among(&states, &group.state));
    let rows = Vec::from_iter(groups.map(|group| vec![group.id, group.state]));
    say(&table(&[("GROUP", 25), ("STATE", 20)], &rows, " "))
}

async fn describe(mut flags: Flags) -> Done {
    let view = ["offsets", "members", "state"].into_iter().find_map(|view| flags.among(&[view]).pop());
    let (view, value) = view.unwrap_or_default();
    if !value.is_empty() {
        return Err(Failure::usage("--state takes no value with --describe"));
    }
    let (admin, names) = named_groups(flags).await?;
    let mut failures = Vec::new();
    for name in names {
        failures.extend(describe_one(&admin, &name, view).await.err());
    }
    outcome(failures)
}

async fn describe_one(admin: &Admin, name: &str, view: &str) -> Done {
    let group = admin.describe_group(name).await?;
    if !matches!(&*group.protocol_type, "" | "consumer") {
        return Err(Failure::failed(format!("{name} is no consumer group: use `ottla group describe`")));
    }
    match &*group.state {
        "Empty" => note(&format!("\nConsumer group '{name}' has no active members.")),
        "Stable" => {}
        _ => note(&format!("\nWarning: Consumer group '{name}' is rebalancing.")),
    }
    match view {
        "members" => {
            let row = |member: &GroupMember| {
                [&[name.to_owned()][..], &member_cells(Some(member)), &[member.partitions.len().to_string()]]
                    .concat()
            };
            let columns = ["GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID", "#PARTITIONS"].map(|name| (name, 15));
            show(&columns, group.members.iter().map(row).collect())
        }
        "state" => show_state(admin, group).await,
        _ => show_offsets(admin, &group).await,
    }
}

async fn show_state(admin: &Admin, group: GroupDescription) -> Done {
    let brokers = admin.describe_cluster().await?.brokers;
    let address = brokers.iter().find(|it| it.id == group.coordinator).map(|it| it.address.to_string());
    let coordinator = format!("{}  ({})", address.unwrap_or_default(), group.coordinator);
    let assignor = if group.protocol.is_empty() { "-".to_owned() } else { group.protocol };
    show(
        &[
            ("GROUP", 15),
            ("COORDINATOR (ID)", 25),
            ("ASSIGNMENT-STRATEGY", 20),
            ("STATE", 20),
            ("#MEMBERS", 0),
        ],
        vec![vec![group.id, coordinator, assignor, group.state, group.members.len().to_string()]],
    )
}

async fn show_offsets(admin: &Admin, group: &GroupDescription) -> Done {
    let lines = group::lines(admin, group, &admin.group_offsets(&group.id).await?).await?;
    let row = |line: &group::Line| {
        let member = group.members.iter().find(|member| line.member.as_ref() == Some(&member.id));
        let partition = [group.id.clone(), line.topic.clone(), line.partition.to_string()];
        [partition, [line.committed, line.end(), line.lag()].map(number), member_cells(member)].concat()
    };
    let columns = [
        [("GROUP", 15), ("TOPIC", 15), ("PARTITION", 10)],
        [("CURRENT-OFFSET", 15), ("LOG-END-OFFSET", 15), ("LAG", 15)],
        [("CONSUMER-ID", 15), ("HOST", 15), ("CLIENT-ID", 0)],
    ];
    show(columns.as_flattened(), lines.iter().map(row).collect())?;
    group::require_leaders(&lines)
}

fn member_cells(member: Option<&GroupMember>) -> [String; 3] {
    member.map_or(["-"; 3], |member| [&*member.id, &*member.host, &*member.client_id]).map(str::to_owned)
}

fn show(columns: &[(&str, usize)], rows: Vec<Vec<String>>) -> Done {
    if rows.is_empty() { Ok(()) } else { say(&format!("\n{}", table(columns, &rows, " "))) }
}

async fn delete(flags: Flags) -> Done {
    let (admin, names) = named_groups(flags).await?;
    let (mut deleted, mut failures) = (Vec::new(), Vec::new());
    for name in names {
        match admin.delete_group(&name).await {
            Ok(()) => deleted.push(format!("'{name}'")),
            Err(error) => failures.push(error.into()),
        }
    }
    let deleted = joined(deleted, ", ");
    if failures.is_empty() {
        say(&format!("Deletion of requested consumer groups ({deleted}) was successful."))?;
    } else if !deleted.is_empty() {
        say(&format!("These consumer groups were deleted successfully: {deleted}"))?;
    }
    outcome(failures)
}

async fn reset(mut flags: Flags) -> Done {
    let name = flags.required("group")?;
    let (scope, position) = request(&mut flags, &name)?;
    let (executes, exports) = (flags.has("execute"), flags.has("export"));
    if !executes && !flags.has("dry-run") {
        note("warning: nothing is changed without --execute");
    }
    let admin = connect(flags).await?;
    let failure = |error: ResetError| Failure::failed(format!("{name}: {error}"));
    require_no_members(&admin, &name).await.map_err(failure)?;
    let plan = Plan::new(&admin, &name, &scope, &position).await.map_err(failure)?;
    for (topic, index) in plan.changes.iter().filter(|it| it.is_clamped).map(|it| &it.partition) {
        note(&format!("warning: the offset is outside of {topic}-{index}, so the nearest one is used"));
    }
    if executes {
        plan.apply(&admin, Members::Reject).await.map_err(failure)?;
    }
    let offsets = plan.changes.into_iter().map(|change| (change.partition, change.new));
    if exports {
        return say(&reset::lines(&offsets.collect()));
    }
    let rows = offsets.map(|((topic, index), new)| vec![name.clone(), topic, index.to_string(), number(new)]);
    show(&[("GROUP", 15), ("TOPIC", 15), ("PARTITION", 10), ("NEW-OFFSET", 0)], rows.collect())
}

fn request(flags: &mut Flags, group: &str) -> Done<(Scope, Position)> {
    let (flag, value) =
        flags.one_of(&Vec::from_iter(POSITIONS.split(' ').map(|flag| flag.trim_end_matches('='))))?;
    let position = match flag {
        "from-file" => return reset::request_in_file(value.as_ref(), group),
        "to-earliest" => Position::Earliest,
        "to-latest" => Position::BeforeEnd(0),
        "to-offset" => Position::Offset(parse("--to-offset", &value)?),
        "shift-by" => Position::Shift(parse("--shift-by", &value)?),
        "to-datetime" => parse::<LogPosition>("--to-datetime", &format!("@{value}"))?.into(),
        "by-duration" => ago(&value).ok_or_else(|| Failure::usage("--by-duration needs PnDTnHnMnS"))?.into(),
        _ => Position::Shift(0),
    };
    let mut topics = Vec::new();
    for text in flags.all("topic") {
        let Selection { topic, partitions } = parse("--topic", &text)?;
        topics.push((topic, partitions));
    }
    match topics.is_empty() {
        false => Ok((Scope::Topics(topics), position)),
        true if flags.has("all-topics") => Ok((Scope::Committed, position)),
        true => Err(Failure::usage("--reset-offsets needs --topic or --all-topics")),
    }
}

/// Before the `T` of ISO 8601, an `M` would be months, which Kafka does not accept either.
fn ago(duration: &str) -> Option<LogPosition> {
    let duration = duration.to_ascii_lowercase();
    let parts = duration.strip_prefix('p')?;
    let (days, time) = parts.split_once('t').unwrap_or((parts, ""));
    format!("@-{days}{time}").parse().ok().filter(|_| !days.contains('m'))
}
