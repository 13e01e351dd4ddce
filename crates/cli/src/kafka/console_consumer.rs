//! `kafka-console-consumer`

use super::connection::{Connection, Properties};
use super::flags::{Flags, parse, unsupported};
use super::topics::matching;
use crate::commands::consume::{Out, leave, print_records};
use crate::commands::produce::Signals;
use crate::failure::{Done, Failure};
use crate::output::note;
use base::EndOffset;
use client::{
    Admin, ClusterSettings, Consumer, ConsumerRecord, ConsumerSettings, GroupProtocol, GroupSettings,
    Isolation, OffsetReset, Seek, Str, TopicPartition,
};
use std::io::Write as _;
use std::time::Duration;
use tokio::sync::Notify;
use wire::record::TimestampType;

pub(super) const FLAGS: &[&str] = &[
    "bootstrap-server= command-config|consumer.config= command-property|consumer-property=",
    "topic= include|whitelist= partition= offset= from-beginning group= isolation-level=",
    "max-messages= timeout-ms= formatter= formatter-property|property= formatter-config=",
    "key-deserializer= value-deserializer=",
];
/// What `print.…` selects, in the order of the output.
const FIELDS: [&str; 7] = ["timestamp", "partition", "offset", "epoch", "headers", "key", "value"];

/// The lines of Kafka's `DefaultMessageFormatter`.
struct Formatter {
    fields: Vec<&'static str>,
    between_fields: String,
    between_headers: String,
    line_end: String,
    null: String,
}

pub(super) async fn run(mut flags: Flags) -> Done {
    let formatter = Formatter::new(&mut flags)?;
    let (selector, name) = flags.one_of(&["topic", "include"])?;
    let from_beginning = flags.has("from-beginning");
    let start = if selector == "topic" { start(&mut flags, &name, from_beginning)? } else { None };
    // A negative number means no limit.
    let count = flags.parsed::<i64>("max-messages")?.and_then(|count| u64::try_from(count).ok());
    let idle =
        flags.parsed::<i32>("timeout-ms")?.and_then(|ms| ms.try_into().ok()).map(Duration::from_millis);
    let configs = [
        ("group.id", if start.is_none() { flags.text("group")? } else { None }),
        ("isolation.level", flags.text("isolation-level")?),
        ("auto.offset.reset", from_beginning.then(|| "earliest".to_owned())),
    ];
    let mut connection = Connection::new(flags)?;
    connection
        .properties
        .0
        .extend(configs.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))));
    connection.timeout = idle.unwrap_or(connection.timeout);
    let consumer = consumer(&mut connection, start.is_none())?;
    let topics = topics(&connection.wait_for(1).await?, selector, &name).await?;
    if let Some(start) = start {
        consumer.assign(&[start]);
        return print(&consumer, &formatter, count, idle).await;
    }
    consumer.subscribe(&topics);
    let printed = print(&consumer, &formatter, count, idle).await;
    printed.and(leave(&consumer).await)
}

/// The position of a consumer that joins no group.
fn start(flags: &mut Flags, topic: &str, from_beginning: bool) -> Done<Option<(TopicPartition, Seek)>> {
    let Some(partition) = flags.parsed("partition")? else { return Ok(None) };
    let offset = if from_beginning { Some("earliest".to_owned()) } else { flags.text("offset")? };
    let seek = match offset.map(|text| text.to_ascii_lowercase()).as_deref() {
        Some("earliest") => Seek::Beginning,
        Some("latest") | None => Seek::End,
        Some(other) if other.starts_with('-') => return Err(unsupported("--offset", other)),
        Some(offset) => Seek::Offset(EndOffset(parse("--offset", offset)?)),
    };
    Ok(Some((TopicPartition { topic: topic.into(), partition }, seek)))
}

fn consumer(Connection { cluster, properties, .. }: &mut Connection, joins: bool) -> Done<Consumer> {
    cluster.client_id.get_or_insert_with(|| "console-consumer".to_owned());
    let usual = ConsumerSettings::new(Vec::new());
    let settings = ConsumerSettings {
        cluster: ClusterSettings {
            allow_auto_create: properties.get("allow.auto.create.topics", true)?,
            ..cluster.clone()
        },
        isolation: match properties.text_or("isolation.level", "read_uncommitted").as_str() {
            "read_uncommitted" => Isolation::ReadUncommitted,
            "read_committed" => Isolation::ReadCommitted,
            other => return Err(unsupported("isolation.level", other)),
        },
        offset_reset: match properties.text_or("auto.offset.reset", "latest").as_str() {
            "earliest" => OffsetReset::Earliest,
            "latest" => OffsetReset::Latest,
            "none" => OffsetReset::None,
            other => return Err(unsupported("auto.offset.reset", other)),
        },
        partition_bytes_max: properties.get("max.partition.fetch.bytes", usual.partition_bytes_max)?,
        rack: properties.text("client.rack"),
        group: joins.then(|| group(properties)).transpose()?,
        ..usual
    };
    let protocol = match properties.get("group.protocol", "classic".to_owned())?.as_str() {
        "classic" => GroupProtocol::Classic,
        "consumer" => GroupProtocol::Consumer { assignor: properties.text("group.remote.assignor") },
        other => return Err(unsupported("group.protocol", other)),
    };
    Ok(Consumer::with_protocol(settings, protocol))
}

/// A group with a generated id commits no offsets.
fn group(properties: &mut Properties) -> Done<GroupSettings> {
    let id = properties.text("group.id");
    let commits = properties.get("enable.auto.commit", id.is_some())?;
    let random = tls::nonce().map_err(|error| Failure::failed(error.0))?;
    let usual = GroupSettings::new(&id.unwrap_or_else(|| format!("console-consumer-{random:.8}")));
    let instance_id = properties.text("group.instance.id");
    Ok(GroupSettings { auto_commit: usual.auto_commit.filter(|_| commits), instance_id, ..usual })
}

async fn topics(admin: &Admin, selector: &str, name: &str) -> Done<Vec<Str>> {
    if selector == "topic" {
        // A group would wait forever for a topic that it has no permission for.
        return match admin.describe_topics(&[name]).await {
            Err(error) if !error.is_not_found() => Err(error.into()),
            Ok(_) | Err(_) => Ok(vec![name.into()]),
        };
    }
    let topics = matching(admin, Some(name)).await?;
    let topics =
        Vec::from_iter(topics.iter().filter(|topic| !topic.is_internal).map(|topic| (&topic.name).into()));
    note("warning: --include selects only the topics that exist now");
    if topics.is_empty() { Err(Failure::not_found(format!("no topic matches {name}"))) } else { Ok(topics) }
}

async fn print(
    consumer: &Consumer,
    formatter: &Formatter,
    count: Option<u64>,
    idle: Option<Duration>,
) -> Done {
    let (mut total, printed_one, mut signals) = (0_u64, Notify::new(), Signals::new()?);
    let print = |out: &mut Out, record: &ConsumerRecord| {
        formatter.write(out, record)?;
        total += 1;
        printed_one.notify_one();
        Ok(())
    };
    let printed = tokio::select! {
        biased;
        interrupted = signals.next() => Err(interrupted),
        printed = print_records(consumer, count, None, print) => printed,
        ended = time_out(consumer, &printed_one, idle) => ended,
    };
    note(&format!("Processed a total of {total} messages"));
    printed
}

/// Ends when no record has arrived for a while. That is a success only if the partitions could be read.
async fn time_out(consumer: &Consumer, printed_one: &Notify, idle: Option<Duration>) -> Done {
    let Some(idle) = idle else { return std::future::pending().await };
    // This is polled only after the output is flushed, so the wait for a slow reader is no idle time.
    while tokio::time::timeout(idle, printed_one.notified()).await.is_ok() {}
    let partitions = consumer.assignment();
    match partitions.iter().find(|partition| consumer.fetched(partition).is_none()) {
        Some(partition) => {
            Err(Failure::unhealthy(format!("--timeout-ms passed before {partition} could be read")))
        }
        None if partitions.is_empty() => {
            Err(Failure::unhealthy("--timeout-ms passed before a partition was assigned"))
        }
        None => Ok(()),
    }
}

impl Formatter {
    fn new(flags: &mut Flags) -> Done<Self> {
        if let Some(class) =
            flags.text("formatter")?.filter(|class| !class.ends_with(".DefaultMessageFormatter"))
        {
            return Err(unsupported("--formatter", &class));
        }
        let mut properties = Properties::read(flags, "formatter-config", "formatter-property")?;
        for part in ["key", "value", "headers"] {
            let class = flags
                .text(&format!("{part}-deserializer"))?
                .or(properties.text(&format!("{part}.deserializer")));
            if let Some(class) = class.filter(|class| !class.ends_with(".StringDeserializer")) {
                return Err(unsupported("the deserializer", &class));
            }
        }
        let mut fields = Vec::new();
        for field in FIELDS {
            fields.extend(properties.get(&format!("print.{field}"), field == "value")?.then_some(field));
        }
        let formatter = Self {
            fields,
            between_fields: properties.text_or("key.separator", "\t"),
            between_headers: properties.text_or("headers.separator", ","),
            line_end: properties.text_or("line.separator", "\n"),
            null: properties.text_or("null.literal", "null"),
        };
        properties.refuse_rest().map(|()| formatter)
    }

    fn write(&self, out: &mut Out, record: &ConsumerRecord) -> Done {
        let null = self.null.as_bytes();
        for (number, field) in (1..).zip(&self.fields) {
            match *field {
                "timestamp" => match record.timestamp_type {
                    TimestampType::CreateTime => write!(out, "CreateTime:{}", record.timestamp.0),
                    TimestampType::LogAppendTime => write!(out, "LogAppendTime:{}", record.timestamp.0),
                },
                "partition" => write!(out, "Partition:{}", record.partition),
                "offset" => write!(out, "Offset:{}", record.offset.0),
                "epoch" => write!(out, "Epoch:{}", record.leader_epoch),
                "headers" if record.headers.is_empty() => write!(out, "NO_HEADERS"),
                "headers" => {
                    let headers = record
                        .headers
                        .iter()
                        .map(|it| [&*it.key, it.value.as_deref().unwrap_or(null)].join(&b':'));
                    out.write_all(&Vec::from_iter(headers).join(self.between_headers.as_bytes()))
                }
                "key" => out.write_all(record.key.as_deref().unwrap_or(null)),
                _ => out.write_all(record.value.as_deref().unwrap_or(null)),
            }?;
            let separator = if number == self.fields.len() { &self.line_end } else { &self.between_fields };
            out.write_all(separator.as_bytes())?;
        }
        Ok(())
    }
}
