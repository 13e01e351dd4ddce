//! `ottla redrive`: dead letters go back to the topic that they were sent to, or to the job that has rejected them.

mod originals;
mod progress;
mod readers;
mod sender;

use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{note, say, table};
use admin::queues::REDRIVE_GROUP;
use base::EndOffset;
use clap::Args;
use client::{Admin, ConfigResource, ConsumerRecord, Header, Seek, TopicPartition};
use cluster::config::DEAD_LETTER_TOPIC_KEY;
use progress::Progress;
use sender::Sender;
use std::time::Duration;

/// Resend records from a dead letter queue to their original topic.
///
/// Reads the topic dlq.TOPIC from where the last redrive ended to its present end. Records that are still not accepted
/// return there. For sql.JOB, only that job processes the records again, and it sends the rows that its target has rejected.
#[derive(Debug, Args)]
pub(crate) struct Redrive {
    /// The topic that the records were first sent to.
    topic: String,
    /// Resend the records that this share group has given up, from its dead-letter topic.
    #[arg(short = 'G', long, value_name = "NAME")]
    group: Option<String>,
    /// Resend a share group's records although other groups or jobs read TOPIC, and so get them a second time.
    #[arg(long, requires = "group")]
    all_readers: bool,
    /// Only show the records and why they were rejected.
    #[arg(long)]
    dry_run: bool,
    /// Give up the letters that earlier runs could not send, instead of trying them again.
    #[arg(long)]
    skip_refused: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Begins the names of topics with dead letters.
const PREFIX: &str = "dlq.";
/// Begins the keys of the headers that were added to dead letters.
const HEADERS: &[u8] = b"__dlq.";
/// Records per poll.
const POLL_MAX: usize = 1_000;
/// How long to wait for records that are there.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

impl Redrive {
    pub(crate) fn run(self) -> Done {
        block_on(self.redrive())
    }

    async fn redrive(self) -> Done {
        let admin = self.connect.admin()?;
        let job = self.find_job(&admin).await?;
        if let Some(job) = job.as_ref().filter(|_| !self.dry_run) {
            let operation = jobs::Operation::Redrive;
            if self.skip_refused {
                note(&format!("--skip-refused has no effect on a job: use `ottla job dismiss {}`", job.name));
            }
            return crate::commands::job::command::run(&self.connect, job, operation).await;
        }
        let from = self.find_dead_letters(&admin).await?;
        if let Some(group) = self.group.as_ref().filter(|_| !self.dry_run && !self.all_readers) {
            readers::require_only(&admin, &self.topic, group).await?;
        }
        self.resend(&admin, &from, job).await
    }

    /// Sends or lists the letters of the topic `from`.
    async fn resend(&self, admin: &Admin, from: &str, job: Option<jobs::Job>) -> Done {
        // A share group's topic may also have the letters of other groups and topics.
        let group = self.group.as_ref().map_or_else(
            || REDRIVE_GROUP.to_owned(),
            |group| format!("{REDRIVE_GROUP}:{group}:{}", self.topic),
        );
        let mut progress = Progress::read(admin, from, group).await?;
        if let Some(offset) = job.as_ref().and_then(|job| job.status.redriven_to) {
            progress.pass(0, offset);
        }
        if self.skip_refused {
            note(&format!("{} refused letters are skipped", progress.forget_all()));
            if !self.dry_run {
                progress.commit(admin).await?;
            }
        }
        let (consumer, producer) = self.connect.clients()?;
        let compressing = self.connect.producer(client::Codec::Zstd)?;
        let (mut open, mut sender) =
            (progress.ranges(), Sender::new(admin, producer, compressing, &self.topic));
        let name = |partition: i32| TopicPartition { topic: from.into(), partition };
        let starts: Vec<_> =
            open.iter().map(|(index, range)| (name(*index), Seek::Offset(EndOffset(range.start)))).collect();
        consumer.assign(&starts);
        let (mut rows, mut of_groups, mut gone) = (Vec::new(), 0, 0);
        while !open.is_empty() {
            let polled = tokio::time::timeout(READ_TIMEOUT, consumer.poll(POLL_MAX)).await;
            let polled =
                polled.map_err(|_| Failure::unhealthy(format!("{from} cannot be read at the moment")))?;
            let mut records = polled.records;
            records.retain(|letter| progress.is_unsent(letter));
            of_groups +=
                records.iter().filter(|it| self.group.is_none() && header(it, "group").is_some()).count();
            records.retain(|letter| self.is_meant(letter));
            if self.dry_run {
                rows.extend(records.iter().map(row));
            } else {
                for at in originals::fill_in(&self.connect, &self.topic, &mut records).await? {
                    gone += 1;
                    progress.forget(at);
                }
                let sent = sender.send(records, &mut progress).await;
                for index in open.keys().filter(|_| sent.is_ok()) {
                    progress.pass(*index, consumer.position(&name(*index)).map_or(0, |at| at.0));
                }
                progress.commit(admin).await?;
                sent?;
            }
            open.retain(|index, range| consumer.position(&name(*index)).is_none_or(|at| at.0 < range.end));
        }
        let count = rows.len() + sender.sent;
        if self.dry_run {
            say(table(&["PARTITION", "OFFSET", "SENT TO", "REASON"], rows).trim_end())?;
        }
        let done = if self.dry_run { "to send again" } else { "sent again" };
        say(&format!("{count} records of {from} {done}"))?;
        if of_groups > 0 {
            note(&format!(
                "{of_groups} records of share groups were left out: name their group with --group"
            ));
        }
        if let Some(jobs::Job { name, status, .. }) = job
            && let Some(count @ 1..) = status.rejected_rows
        {
            say(&format!(
                "job {name} would send {count} kept rows to its target, including those that an earlier redrive has tried"
            ))?;
        }
        self.conclude(&sender, gone)
    }

    /// The job whose letters these are.
    async fn find_job(&self, admin: &Admin) -> Done<Option<jobs::Job>> {
        let Some(name) = self.topic.strip_prefix("sql.").filter(|_| self.group.is_none()) else {
            return Ok(None);
        };
        Ok(jobs::describe(admin, Some(name)).await?.pop())
    }

    /// Fails if a letter was not sent.
    fn conclude(&self, sender: &Sender<'_>, gone: usize) -> Done {
        if sender.restamped > 0 {
            note(&format!(
                "{} records have got the current time, so that retention does not delete them early",
                sender.restamped
            ));
        }
        let (topic, remedy) = (&self.topic, progress::REMEDY);
        let keeps = "errors.deadletterqueue.copy.record.enable=true keeps one";
        let all = [
            (gone, format!("have no copy of their record, which {topic} no longer has; {keeps}")),
            (sender.of_jobs, "belong to a job that is deleted, or that you may not see".to_owned()),
            (sender.refused, format!("were refused. {remedy}")),
        ];
        let problems: Vec<_> = all
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, what)| format!("{count} dead letters {what}"))
            .collect();
        if problems.is_empty() { Ok(()) } else { Err(Failure::failed(problems.join(". "))) }
    }

    fn is_meant(&self, letter: &ConsumerRecord) -> bool {
        header(letter, "group") == self.group
            && (self.group.is_none() || header(letter, "topic").as_ref() == Some(&self.topic))
    }

    /// The topic with the dead letters. Fails if there is none, and says how one comes to be.
    async fn find_dead_letters(&self, admin: &Admin) -> Done<String> {
        if let Some(group) = &self.group {
            admin.describe_topics(&[&self.topic]).await?;
            let configs = admin
                .describe_configs(&ConfigResource::Group(group.clone()), Some(&[DEAD_LETTER_TOPIC_KEY]))
                .await?;
            let name = configs.into_iter().find_map(|config| config.value).filter(|name| !name.is_empty());
            let name = name.unwrap_or_else(|| cluster::dead_letters::topic_of(&self.topic));
            return match admin.describe_topics(&[&name]).await {
                Err(error) if error.is_not_found() => Err(Failure::not_found(format!(
                    "the group {group} has no dead letters of {}: the topic {name} does not exist",
                    self.topic
                ))),
                described => Ok(described.map(|_| name.clone())?),
            };
        }
        let from = format!("{PREFIX}{}", self.topic);
        match admin.describe_topics(&[&from]).await {
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error.into()),
            Ok(_) => return Ok(from),
        }
        let topic = &self.topic;
        if self.find_job(admin).await?.is_some() {
            return Err(Failure::not_found(format!(
                "{topic} has no dead letters: the topic {from} does not exist"
            )));
        }
        admin.describe_topics(&[topic]).await?;
        Err(Failure::not_found(format!(
            "{topic} has no dead letters: the topic {from} does not exist. The broker creates it when {topic} has \
             ottla.schema.dead.letters.enable=true and a record fails schema validation. For those of a share group, add --group"
        )))
    }
}

fn row(record: &ConsumerRecord) -> Vec<String> {
    let shown = |name: &str| header(record, name).unwrap_or_default();
    let sent_to = format!("{}-{}", shown("topic"), shown("partition"));
    vec![record.partition.to_string(), record.offset.0.to_string(), sent_to, shown("message")]
}

/// The value of the header `__dlq.errors.NAME`.
fn header(record: &ConsumerRecord, name: &str) -> Option<String> {
    let key = format!("__dlq.errors.{name}");
    // The broker adds its headers last.
    let header = record.headers.iter().rfind(|header| header.key == key.as_bytes())?;
    header.value.as_deref().map(|value| String::from_utf8_lossy(value).into_owned())
}

/// False for headers that were added to the dead letter.
fn is_own(header: &Header) -> bool {
    !header.key.starts_with(HEADERS)
}
