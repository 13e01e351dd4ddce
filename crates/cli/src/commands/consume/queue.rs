//! `ottla consume --share`: printing as a member of a share group.

use super::{Consume, Decoder, POLL_MAX};
use crate::failure::{Done, Failure};
use crate::output::note;
use client::{Acknowledgement, Admin, ConfigResource, ConfigSource, ShareConsumer};
use cluster::config::SHARE_RESET_KEY;
use std::io::{self, Write as _};
use std::time::Duration;

const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);

impl Consume {
    pub(super) async fn consume_queue(&self, group: &str) -> Done {
        crate::connect::client_settings::warn_of_unused(&self.connect.client_settings()?, &[]);
        let (admin, names) = (self.connect.admin()?, Vec::from_iter(self.topics.iter().map(String::as_str)));
        let partitions =
            admin.describe_topics(&names).await?.iter().map(|topic| topic.partitions.len()).sum();
        if starts_at_the_end(&admin, group, &self.topics).await {
            note(&format!(
                "{group} has no position yet, and gets only new records. For a new group that gets all, first run: \
                 ottla group create NAME TOPIC --share --offset beginning"
            ));
        }
        let mut consumer = ShareConsumer::new(self.connect.settings()?, group, &names);
        let printed = self.print_queue(&mut consumer, (&admin, group, partitions)).await;
        let left = tokio::time::timeout(LEAVE_TIMEOUT, consumer.close()).await;
        printed?;
        Ok(left.map_err(|_| Failure::unhealthy("the group coordinator does not respond"))??)
    }

    async fn print_queue(
        &self,
        consumer: &mut ShareConsumer,
        (admin, group, partitions): (&Admin, &str, usize),
    ) -> Done {
        let (mut left, mut schemas) = (self.count.unwrap_or(u64::MAX), self.schemas()?);
        let mut out = io::BufWriter::with_capacity(64 << 10, io::stdout().lock());
        let mut interrupt = std::pin::pin!(tokio::signal::ctrl_c());
        let mut unconfirmed = 0;
        while left > 0 {
            let most = usize::try_from(left).unwrap_or(POLL_MAX).min(POLL_MAX);
            let mut records = tokio::select! {
                polled = consumer.poll(most) => polled?,
                _ = &mut interrupt => break,
            };
            if records.is_empty() && self.exit {
                let offsets = admin.share_offsets(group).await?;
                if offsets.iter().filter(|at| self.topics.contains(&at.topic) && at.lag == Some(0)).count()
                    >= partitions
                {
                    break;
                }
            }
            records.truncate(most);
            records.iter().try_for_each(|it| self.print(&mut out, &it.record, &mut schemas))?;
            out.flush()?;
            left -= records.len() as u64;
            records.iter().for_each(|record| consumer.acknowledge(record, Acknowledgement::Accept));
            if let Err(error) = consumer.commit().await {
                unconfirmed += records.len();
                note(&format!("{} printed records may be delivered again: {error}", records.len()));
            }
        }
        if unconfirmed > 0 && left == 0 {
            return Err(Failure::failed(format!(
                "the acknowledgements of {unconfirmed} printed records were not confirmed"
            )));
        }
        Decoder::finish(schemas)
    }
}

/// True if the group will skip the records that are there. False if that cannot be found out.
async fn starts_at_the_end(admin: &Admin, group: &str, topics: &[String]) -> bool {
    let Ok(offsets) = admin.share_start_offsets(group).await else { return false };
    if topics.iter().all(|topic| offsets.iter().any(|at| at.topic == *topic)) {
        return false;
    }
    let configs =
        admin.describe_configs(&ConfigResource::Group(group.to_owned()), Some(&[SHARE_RESET_KEY])).await;
    configs.is_ok_and(|configs| configs.iter().all(|config| config.source != ConfigSource::Group))
}
