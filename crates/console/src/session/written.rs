//! Looks up when records were written: in the samples of the last hour, or in the headers of their batches.

use super::Session;
use crate::node::Cluster;
use crate::state::load::Load;
use crate::state::written::Position;
use crate::tasks;
use admin::lag::fetch_request;
use base::Span;
use broker::Target;
use cluster::Image;
use std::collections::HashMap;
use wire::Records;
use wire::record::Batch;

/// How many brokers' answers may be in memory at a time; each has one batch.
const AT_ONCE: usize = 16;
/// How long a page waits for times.
const WAIT_MAX: Span = Span::from_millis(50);

impl<C: Cluster> Session<C> {
    /// When records were appended: by the figures of the last hour, and for older ones by their timestamps.
    pub(crate) async fn appended_at(
        &self,
        image: &Image,
        load: &Load,
        positions: Vec<Position>,
    ) -> HashMap<Position, i64> {
        let mut found = self.shared.history.written_at(&positions, load);
        let older = positions.into_iter().filter(|position| !found.contains_key(position)).collect();
        found.extend(self.written_at(image, older).await);
        found
    }

    /// The times of records, as far as they are found soon. The caller has to have the right to read them.
    pub(crate) async fn written_at(&self, image: &Image, positions: Vec<Position>) -> HashMap<Position, i64> {
        let (mut found, mut unknown) = (HashMap::new(), Vec::new());
        for position in positions {
            match self.shared.written.get(&position) {
                Some(time) => drop(found.insert(position, time)),
                None if !unknown.contains(&position) => unknown.push(position),
                None => {}
            }
        }
        let since = self.cluster.now().mono;
        for some in unknown.chunks(AT_ONCE) {
            if self.cluster.now().mono.since(since) > WAIT_MAX {
                break;
            }
            let look_up = |position: &Position| {
                let position = *position;
                let time = async move { (position, self.look_up(image, position).await) };
                Box::pin(time) as tasks::Boxed<'_, _>
            };
            for (position, time) in tasks::all(some.iter().map(look_up).collect()).await {
                if let Some(time) = time {
                    self.shared.written.add(position, time);
                    found.insert(position, time);
                }
            }
        }
        found
    }

    async fn look_up(&self, image: &Image, (id, partition, offset): Position) -> Option<i64> {
        let topic = image.topic_by_id(id)?;
        let leader = topic.partition(base::PartitionIndex(partition))?.leader?;
        // A fetch returns a whole batch, however little was asked for.
        let request = fetch_request(topic, vec![(partition, offset)], 1);
        let response = self.read(Target::Broker(leader), request).await.ok()?;
        let partition = response.responses.first()?.partitions.first().filter(|part| part.error_code == 0)?;
        let Some(Records::Bytes(bytes)) = &partition.records else { return None };
        let header = *Batch::parse(bytes).ok()?.header();
        // Some producers leave the max timestamp unset.
        let time = if header.max_timestamp < 0 { header.base_timestamp } else { header.max_timestamp };
        (time >= 0).then_some(time)
    }
}
