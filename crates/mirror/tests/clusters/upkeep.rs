//! Retention, compaction, changes of settings and resets of offsets, on two topics beside the one that the clients use.

use crate::clients::{EPOCH_MS, Shared, admin, consumer, repeat};
use crate::sites::Sites;
use base::{EndOffset, Rng, Timestamp};
use client::{
    Admin, AdminError, AlterOp, ConfigResource, GroupOffset, OffsetSpec, Producer, ProducerRecord,
    ProducerSettings, Seek, TopicPartition,
};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Its records are a month old. Only a broker-level setting of the first cluster keeps them.
pub(crate) const ARCHIVE: &str = "archive";
/// A compacted topic.
pub(crate) const TABLE: &str = "table";
pub(crate) const TABLE_SETTINGS: [(&str, &str); 3] =
    [("cleanup.policy", "compact"), ("segment.ms", "100"), ("min.cleanable.dirty.ratio", "0.01")];
/// A group without members, which the operator moves back and forth in the archive.
const AUDIT: &str = "audit";
const MONTH_MS: i64 = 30 * 86_400_000;
/// How long the slowest cleaner of a simulated node takes to run.
const CLEANED_WITHIN: Duration = Duration::from_secs(3);

/// How long the clusters get to become equal while nodes fail, and then without faults.
const EQUAL_WITHIN: [Duration; 2] = [Duration::from_secs(30), Duration::from_secs(70)];

/// What has to be equal in both clusters.
#[derive(Debug, PartialEq, Eq)]
struct Seen {
    archive: (i64, i64),
    settings: Vec<Option<String>>,
    audit: Option<i64>,
    /// The offset of each key's last value.
    table: BTreeMap<String, i64>,
}

pub(crate) struct Upkeep {
    sites: Shared<Sites>,
    rng: Rng,
    started: Instant,
    /// Each round writes keys of its own, so that no later write hides a lost one.
    round: u32,
}

impl Upkeep {
    pub(crate) fn new(sites: Shared<Sites>, seed: u64) -> Self {
        Self { sites, rng: Rng::new(seed).fork(21), started: Instant::now(), round: 0 }
    }

    /// Changes the active cluster twice, and waits each time until the other one is equal.
    pub(crate) async fn churn(&mut self, active: usize) -> Result<(), String> {
        self.round += 1;
        let (admin, archive) = (admin(&self.sites, active), ConfigResource::Topic(ARCHIVE.to_owned()));
        let change = async |key: &str, change: AlterOp| {
            let changes = [(key.to_owned(), change)];
            repeat("a setting is not changed", async || admin.alter_configs(&archive, &changes).await).await
        };
        self.write(active, ARCHIVE, 0..6).await?;
        self.write(active, TABLE, 0..6).await?;
        change("max.message.bytes", AlterOp::Set("70000".to_owned())).await?;
        let end = self.move_audit(active, 0).await?;
        self.await_equal(active).await?;

        change("max.message.bytes", AlterOp::Delete).await?;
        self.move_audit(active, 4).await?;
        if self.rng.chance(1, 2) {
            repeat("no records are deleted", async || {
                admin.delete_records(ARCHIVE, 0, EndOffset(end - 3)).await
            })
            .await?;
        } else {
            // The usual way to empty a topic. The records that follow must stay.
            change("retention.bytes", AlterOp::Set("0".to_owned())).await?;
            sleep(2 * CLEANED_WITHIN).await;
            change("retention.bytes", AlterOp::Delete).await?;
            self.write(active, ARCHIVE, 0..3).await?;
        }
        self.await_equal(active).await
    }

    /// Overwrites keys that are mirrored, and lets compaction remove their old values.
    pub(crate) async fn overwrite_keys(&self, cluster: usize) -> Result<(), String> {
        self.write(cluster, TABLE, 0..4).await?;
        sleep(CLEANED_WITHIN).await;
        Ok(())
    }

    /// Commits an offset `back` records before the end of the archive, and returns it.
    pub(crate) async fn move_audit(&self, cluster: usize, back: i64) -> Result<i64, String> {
        let admin = admin(&self.sites, cluster);
        let offset =
            repeat("the archive has no end", async || offset(&admin, ARCHIVE, OffsetSpec::Latest).await)
                .await?
                - back;
        self.commit_audit(cluster, offset).await.map(|()| offset)
    }

    async fn commit_audit(&self, cluster: usize, offset: i64) -> Result<(), String> {
        let admin = admin(&self.sites, cluster);
        let offsets = [GroupOffset {
            topic: ARCHIVE.into(),
            partition: 0,
            offset: EndOffset(offset),
            metadata: String::new(),
        }];
        repeat("an offset is not reset", async || admin.set_group_offsets(AUDIT, &offsets).await).await
    }

    /// After a planned move, the group is where it was in the old cluster, unless it has expired there.
    pub(crate) async fn check_audit(&self, old: usize) -> Result<(), String> {
        let audit = async |cluster| {
            let admin = admin(&self.sites, cluster);
            repeat("the offsets of the group", async || admin.group_offsets(AUDIT).await).await
        };
        let (here, there) = (audit(1 - old).await?, audit(old).await?);
        if there.is_empty() || here == there {
            Ok(())
        } else {
            Err(format!("a planned move has made {here:?} of {there:?}"))
        }
    }

    pub(crate) async fn await_equal(&self, source: usize) -> Result<(), String> {
        let (mut difference, mut ahead) = (String::new(), None);
        for patience in EQUAL_WITHIN {
            let until = Instant::now() + patience;
            while Instant::now() < until {
                difference = match (self.see(source).await, self.see(1 - source).await) {
                    (Ok(theirs), Ok(mut own)) => {
                        // Offsets that have expired at the source stay.
                        own.audit = theirs.audit.and(own.audit);
                        if own == theirs {
                            return Ok(());
                        }
                        if let (Some(from), Some(to), None) = (ahead, theirs.audit, own.audit)
                            && patience == EQUAL_WITHIN[1]
                        {
                            // The offset has expired in the mirror, which would hide a reset that was not followed.
                            self.check_follows(source, [from, to]).await?;
                        }
                        ahead = own.audit.filter(|_| own.audit > theirs.audit);
                        if let Some(offset) = theirs.audit {
                            // They must not expire while they differ.
                            self.commit_audit(source, offset).await?;
                        }
                        format!("the mirror has {own:?}, and the source {theirs:?}")
                    }
                    (Err(error), _) | (_, Err(error)) => error,
                };
                sleep(Duration::from_secs(1)).await;
            }
            self.sites.borrow_mut().end_faults();
        }
        Err(difference)
    }

    /// Without faults, the mirror follows each of these commits before an offset can expire.
    async fn check_follows(&self, source: usize, offsets: [i64; 2]) -> Result<(), String> {
        for offset in offsets {
            self.commit_audit(source, offset).await?;
            let until = Instant::now() + Duration::from_secs(45);
            while !self.see(1 - source).await.is_ok_and(|seen| seen.audit == Some(offset)) {
                if Instant::now() > until {
                    return Err(format!("the mirror does not follow a reset to offset {offset}"));
                }
                sleep(Duration::from_secs(1)).await;
            }
        }
        Ok(())
    }

    async fn write(&self, cluster: usize, topic: &str, keys: std::ops::Range<u32>) -> Result<(), String> {
        let settings = self.sites.borrow().client(cluster);
        let producer = Producer::new(ProducerSettings {
            cluster: settings.clone(),
            ..ProducerSettings::new(settings.bootstrap)
        });
        for key in keys {
            let now = EPOCH_MS + i64::try_from(self.started.elapsed().as_millis()).unwrap();
            let record = ProducerRecord {
                topic: topic.into(),
                key: Some(format!("{}.{key}", self.round).into()),
                value: Some(now.to_string().into()),
                timestamp: Some(Timestamp(if topic == ARCHIVE { now - MONTH_MS } else { now })),
                ..ProducerRecord::default()
            };
            repeat("a record is not written", async || {
                let delivery = producer.send(record.clone()).await.map_err(|error| error.to_string())?;
                delivery.await.map_err(|error| error.to_string())
            })
            .await?;
            sleep(Duration::from_millis(150)).await;
        }
        Ok(())
    }

    async fn see(&self, cluster: usize) -> Result<Seen, String> {
        let (admin, text) = (admin(&self.sites, cluster), |error: AdminError| error.to_string());
        let keys = ["max.message.bytes", "retention.bytes", "retention.ms"];
        let settings = admin
            .describe_configs(&ConfigResource::Topic(ARCHIVE.to_owned()), Some(&keys))
            .await
            .map_err(text)?;
        Ok(Seen {
            archive: (
                offset(&admin, ARCHIVE, OffsetSpec::Earliest).await?,
                offset(&admin, ARCHIVE, OffsetSpec::Latest).await?,
            ),
            settings: settings.into_iter().map(|entry| entry.value).collect(),
            audit: admin.group_offsets(AUDIT).await.map_err(text)?.first().map(|at| at.offset.0),
            table: self.read_table(cluster, offset(&admin, TABLE, OffsetSpec::Latest).await?).await?,
        })
    }

    async fn read_table(&self, cluster: usize, end: i64) -> Result<BTreeMap<String, i64>, String> {
        let (consumer, part) =
            (consumer(&self.sites, cluster), TopicPartition { topic: TABLE.into(), partition: 0 });
        consumer.assign(&[(part.clone(), Seek::Beginning)]);
        let mut table = BTreeMap::new();
        for _ in 0..100 {
            let polled = timeout(Duration::from_millis(200), consumer.poll(1_000)).await;
            for record in polled.into_iter().flat_map(|polled| polled.records) {
                table.insert(String::from_utf8_lossy(&record.key.unwrap()).into_owned(), record.offset.0);
            }
            if consumer.position(&part) >= Some(EndOffset(end)) {
                return Ok(table);
            }
        }
        Err(format!("the table of cluster {cluster} cannot be read"))
    }
}

async fn offset(admin: &Admin, topic: &str, spec: OffsetSpec) -> Result<i64, String> {
    let found = admin.list_offsets(topic, None, spec).await.map_err(|error| error.to_string())?;
    found.first().and_then(|found| found.offset).map(|offset| offset.0).ok_or_else(|| "no offset".to_owned())
}
