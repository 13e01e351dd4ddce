//! Describes the batches of a partition, and the entries of the metadata log.

use super::StoppedNode;
use broker::StoppedMetadata;
use cluster::Record;
use cluster::config::ResourceKind;
use seglog::PartitionName;
use seglog::stopped::{Piece, WholeBatch};
use server::ServerError;

impl StoppedNode {
    /// Calls `print` for each batch from an offset on, and for each damage. Returns whether the log is whole.
    ///
    /// # Errors
    /// If the partition cannot be read.
    pub fn dump(
        &self,
        partition: &str,
        from: i64,
        mut print: impl FnMut(String),
    ) -> Result<bool, ServerError> {
        let name = PartitionName::parse(partition)
            .ok_or_else(|| self.failure(format!("{partition} is no partition")))?;
        let at = self.listing()?.iter().find(|(_, own)| *own == name).map_or(0, |(at, _)| *at);
        if !StoppedMetadata::is_log(&name)
            && let Ok(metadata) = StoppedMetadata::read(&self.dir)
        {
            self.note_cleanup_policies(&metadata);
        }
        let log = self.nth(at).1.verify(&name, |piece| match piece {
            Piece::Batch(batch) if batch.header.end_offset().0 <= from => {}
            Piece::Batch(batch) if StoppedMetadata::is_log(&name) => print(describe_entry(&batch)),
            Piece::Batch(batch) => print(describe(&batch)),
            Piece::Loss(loss) => print(format!("DAMAGED {loss}")),
        });
        Ok(log.map_err(|error| self.failure(error))?.losses.is_empty())
    }
}

fn describe(WholeBatch { segment, position, header, .. }: &WholeBatch<'_>) -> String {
    let mut fields = vec![
        format!("offsets={}-{} records={}", header.base_offset, header.last_offset().0, header.record_count),
        format!("segment={segment} position={position} bytes={}", header.total_bytes()),
        format!("leader-epoch={}", header.partition_leader_epoch),
    ];
    fields.extend((header.max_timestamp >= 0).then(|| format!("timestamp={}", header.max_timestamp)));
    fields.extend(header.has_producer().then(|| {
        format!(
            "producer={} producer-epoch={} sequence={}",
            header.producer_id, header.producer_epoch, header.base_sequence
        )
    }));
    fields.extend(header.attributes.is_transactional().then(|| "transactional".to_owned()));
    fields.extend(header.attributes.is_control().then(|| "marker".to_owned()));
    fields.join(" ")
}

fn describe_entry(batch: &WholeBatch<'_>) -> String {
    let head = format!("offset={} term={}", batch.header.base_offset, batch.header.partition_leader_epoch);
    let records = StoppedMetadata::records(batch)
        .map_or_else(|error| vec![error.to_string()], |all| all.iter().map(without_secrets).collect());
    [vec![head], records].concat().join("\n  ")
}

fn without_secrets(record: &Record) -> String {
    match record {
        Record::Config { resource, key, value: Some(_) } if resource.kind != ResourceKind::Topic => {
            format!("Config {{ resource: {resource:?}, key: {key:?}, .. }}")
        }
        Record::ScramUser { user, credential: Some(_), .. } => format!("ScramUser {{ user: {user:?}, .. }}"),
        Record::DelegationToken(_) => "DelegationToken(..)".to_owned(),
        Record::RegisterBroker(broker) => {
            format!("RegisterBroker {{ id: {}, epoch: {}, .. }}", broker.id, broker.epoch)
        }
        Record::Topic { name, id, .. } => format!("Topic {{ name: {name:?}, id: {id} }}"),
        Record::RemoveTopic { id } => format!("RemoveTopic {{ id: {id} }}"),
        Record::Partition { topic, index, state } => {
            format!("Partition {{ topic: {topic}, index: {index}, state: {state:?} }}")
        }
        Record::Config { .. }
        | Record::FeatureLevel { .. }
        | Record::ProducerIds { .. }
        | Record::BrokerFence { .. }
        | Record::Acl { .. }
        | Record::RemoveAcl { .. }
        | Record::Begin
        | Record::End
        | Record::Abort
        | Record::UnregisterBroker { .. }
        | Record::ScramUser { .. }
        | Record::Quota { .. }
        | Record::Tier(_)
        | Record::RemoveDelegationToken { .. } => format!("{record:?}"),
    }
}
