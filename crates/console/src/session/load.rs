//! Requests the offsets and sizes of partitions from the brokers.

use super::Session;
use crate::node::Cluster;
use crate::state::Missing;
use crate::state::load::{Draft, LATEST, Load, Measurement, Offsets};
use admin::lag::offset_requests;
use base::{BrokerId, TopicId};
use cluster::Topic;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use wire::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use wire::list_offsets::ListOffsetsRequest;

/// For how many topics per broker the ends are requested at a time. A reactor serves no producer while it handles a request.
const TOPICS_AT_ONCE: usize = 100;

impl<C: Cluster> Session<C> {
    /// The offsets of the first records at or after a time. It is -1 where there is none.
    pub(crate) async fn offsets_at(
        &self,
        partitions: &[(Arc<Topic>, i32)],
        timestamp: i64,
        missing: &mut Missing,
    ) -> Offsets {
        let wanted = partitions
            .iter()
            .filter_map(|(topic, partition)| Some((&**topic, usize::try_from(*partition).ok()?, timestamp)));
        let answers = self.read_all(offset_requests(wanted), missing).await;
        let ids: HashMap<&str, TopicId> =
            partitions.iter().map(|(topic, _)| (&*topic.name, topic.id)).collect();
        let mut offsets = Offsets::new();
        for topic in answers.into_iter().flat_map(|(_, response)| response.topics) {
            let Some(id) = ids.get(&*topic.name) else { continue };
            let known = topic.partitions.iter().filter(|partition| partition.error_code == 0);
            offsets.extend(known.map(|partition| ((*id, partition.partition_index), partition.offset)));
        }
        offsets
    }

    /// Asks all brokers. Rates are taken since `earlier`.
    pub(crate) async fn measure(&self, earlier: Option<Arc<Load>>) -> Load {
        let image = self.cluster.image();
        let topics: Vec<&Arc<Topic>> = image.topics().collect();
        let brokers: Vec<BrokerId> =
            image.brokers().filter(|broker| !broker.fenced).map(|broker| broker.id).collect();
        let (mut draft, mut missing, mut disks) = (Draft::new(&topics), Missing::new(), BTreeMap::new());
        for some in topics.chunks(TOPICS_AT_ONCE * brokers.len().max(1)) {
            for (_, response) in self.read_all(end_requests(some), &mut missing).await {
                draft.add_ends(&response);
            }
        }
        // One broker at a time, because each response lists all of its replicas.
        let mut without_rates = brokers.len();
        for id in brokers {
            let tier_usage = Some(bytes::Bytes::new());
            let request =
                DescribeLogDirsRequest { topics: None, read_rate: 0, tier_usage, ..Default::default() };
            for (_, response) in self.read_all(vec![(id, request)], &mut missing).await {
                disks.extend(disk(&response).map(|disk| (id, disk)));
                draft.add_sizes(id, &response);
                without_rates -= usize::from(response.read_rate >= 0);
            }
        }
        let has_read_rates = without_rates == 0;
        draft.finish(
            Measurement { at: self.cluster.now(), missing, disks, has_read_rates },
            earlier.as_deref(),
        )
    }
}

/// Requests to the leaders for the ends of their partitions.
fn end_requests(topics: &[&Arc<Topic>]) -> Vec<(BrokerId, ListOffsetsRequest)> {
    offset_requests(topics.iter().flat_map(|topic| {
        let indexes = 0..topic.partitions.len();
        indexes.map(move |index| (&***topic, index, LATEST))
    }))
}

/// The used and all bytes of a broker's disks.
fn disk(response: &DescribeLogDirsResponse) -> Option<(i64, i64)> {
    let known = response.results.iter().filter(|directory| directory.total_bytes > 0);
    let both = known.map(|directory| (directory.total_bytes - directory.usable_bytes, directory.total_bytes));
    both.reduce(|sum, disk| (sum.0 + disk.0, sum.1 + disk.1))
}
