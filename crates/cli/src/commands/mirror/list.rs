//! `ottla mirror list`

use crate::connect::Connect;
use crate::failure::Done;
use crate::output::{Json, Output, note, show, table};
use clap::Args;
use cluster::config::MIRROR_NOT_A_COPY;
use mirror::admin::{CopyState, LinkState, MirrorTopic, Status, status};

/// `ottla mirror list`
#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only these topics.
    topics: Vec<String>,
    /// A line for each partition.
    #[arg(long)]
    partitions: bool,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

impl List {
    pub(super) async fn run(self) -> Done {
        let mut status = status(&self.connect.admin()?).await?;
        let is_wanted = |subject: &str| {
            self.topics.is_empty()
                || self.topics.iter().any(|topic| subject.rsplit(' ').next() == Some(topic))
        };
        let mut left_out = Vec::new();
        for (name, link) in &status.links {
            let of_link = link.errors.values().next().filter(|_| status.topics_of(name).is_empty());
            left_out.extend(of_link.map(|why| vec!["all topics".to_owned(), name.clone(), why.clone()]));
            // After a failback, the link's last report can be older than the metadata.
            let is_current = |(topic, why): &(String, String)| {
                why != MIRROR_NOT_A_COPY || !status.topics.contains_key(topic)
            };
            let topics = link.conflicts.clone().into_iter().filter(is_current).chain(status.omitted(name));
            left_out.extend(
                topics.filter(|(what, _)| is_wanted(what)).map(|(what, why)| vec![what, name.clone(), why]),
            );
        }
        let left_out = (!left_out.is_empty()).then(|| table(&["not copied", "link", "reason"], left_out));
        status.topics.retain(|topic, _| is_wanted(topic));
        let text = || {
            let topics = if self.partitions { partition_table(&status) } else { topic_table(&status) };
            [topics].into_iter().chain(left_out.clone()).collect::<Vec<_>>().join("\n\n")
        };
        let json = || {
            // The array has mirror topics only.
            left_out.iter().for_each(|text| note(text));
            if self.partitions {
                partitions(&status).map(partition_json).collect()
            } else {
                status.topics.iter().map(|topic| topic_json(&status, topic)).collect()
            }
        };
        show(self.output, text, json)
    }
}

/// A number that may be unknown.
pub(super) fn known(number: Option<i64>) -> String {
    number.filter(|number| *number >= 0).map_or_else(|| "unknown".to_owned(), |number| number.to_string())
}

fn is_throttled(status: &Status, topic: &MirrorTopic) -> bool {
    status.links.get(&topic.link).is_some_and(LinkState::is_throttled)
}

fn state(error: Option<String>, is_throttled: bool, skipped: &[String]) -> String {
    let mut state = error.unwrap_or_else(|| "copies".to_owned());
    if is_throttled {
        state += "; throttled by the source";
    }
    for (index, range) in skipped.iter().filter_map(|range| range.split_once(':')) {
        state = format!("{state}; skipped offsets {range} of partition {index}");
    }
    state
}

fn topic_table(status: &Status) -> String {
    let row = |(name, topic): (&String, &MirrorTopic)| {
        let totals = status.totals([name]);
        vec![
            name.clone(),
            topic.link.clone(),
            topic.leaders.len().to_string(),
            known(totals.missing),
            totals
                .lag_ms
                .map_or_else(|| known(None), |lag| format!("{}.{} s", lag / 1_000, lag % 1_000 / 100)),
            state(status.error(name), is_throttled(status, topic), &topic.skipped),
        ]
    };
    table(&["topic", "link", "partitions", "lag", "time lag", "state"], status.topics.iter().map(row))
}

fn topic_json(status: &Status, (name, topic): (&String, &MirrorTopic)) -> Json {
    let totals = status.totals([name]);
    Json::Object(vec![
        ("topic", name.as_str().into()),
        ("link", topic.link.as_str().into()),
        ("partitions", topic.leaders.len().into()),
        ("missing_records", totals.missing.into()),
        ("lag_ms", totals.lag_ms.into()),
        ("error", status.error(name).into()),
        ("throttled", is_throttled(status, topic).into()),
        ("skipped", topic.skipped.iter().cloned().collect()),
    ])
}

type Partition<'a> = (&'a String, &'a MirrorTopic, i32, CopyState);

fn partitions(status: &Status) -> impl Iterator<Item = Partition<'_>> {
    status.topics.iter().flat_map(|(name, topic)| {
        status.partitions(name).into_iter().map(move |(index, part)| (name, topic, index, part))
    })
}

fn skipped(topic: &MirrorTopic, index: i32) -> Vec<String> {
    topic.skipped.iter().filter(|range| range.starts_with(&format!("{index}:"))).cloned().collect()
}

pub(super) fn partition_table(status: &Status) -> String {
    let row = |(name, topic, index, part): Partition<'_>| {
        vec![
            name.clone(),
            index.to_string(),
            topic.link.clone(),
            known(Some(part.end)),
            known(Some(part.source_end)),
            known(part.missing()),
            state(part.error, is_throttled(status, topic), &skipped(topic, index)),
        ]
    };
    table(
        &["topic", "partition", "link", "end offset", "source end offset", "lag", "state"],
        partitions(status).map(row),
    )
}

fn partition_json((name, topic, index, part): Partition<'_>) -> Json {
    Json::Object(vec![
        ("topic", name.as_str().into()),
        ("partition", index.into()),
        ("link", topic.link.as_str().into()),
        ("end_offset", part.end.into()),
        ("source_end_offset", part.source_end.into()),
        ("missing_records", part.missing().into()),
        ("lag_ms", Some(part.lag_ms).filter(|lag| *lag >= 0).into()),
        ("error", part.error.into()),
        ("skipped", skipped(topic, index).into_iter().collect()),
    ])
}
