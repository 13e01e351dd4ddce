//! RestoreTopic (20017, Ottla's own): creates a topic from the files that brokers still have of a deleted one.
//!
//! It gives the records of any deleted topic a name that the caller chooses, so it is for administrators.

use super::{Api, Handled, Need, OnController, Operation, ResourceType, ResponseOf, ViewContext, outcome};
use base::{BrokerId, LeaderEpoch, TopicId};
use cluster::controller::{Command, Reply, RestoredPartition, RestoredTopic};
use wire::restore_topic::{RestoreTopicRequest, RestoreTopicResponse};

pub(super) struct RestoreTopic;

impl Api for RestoreTopic {
    type Request = RestoreTopicRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

impl OnController for RestoreTopic {
    fn command(_: &ViewContext<'_>, request: RestoreTopicRequest) -> Handled<ResponseOf<Self>> {
        let partitions = request.partitions.iter().map(|partition| RestoredPartition {
            replicas: partition.replicas.iter().copied().map(BrokerId).collect(),
            source: (partition.source >= 0)
                .then_some((BrokerId(partition.source), LeaderEpoch(partition.leader_epoch))),
        });
        let configs =
            request.configs.iter().map(|config| (config.name.to_string(), Some(config.value.to_string())));
        Handled::Command(Command::RestoreTopic(RestoredTopic {
            name: request.name.to_string(),
            deleted: TopicId(request.deleted_topic_id),
            implicit_factor: request.implicit_factor,
            partitions: partitions.collect(),
            configs: configs.collect(),
            validate_only: request.validate_only,
        }))
    }

    fn response(_: &ViewContext<'_>, _: RestoreTopicRequest, reply: Reply) -> RestoreTopicResponse {
        let created = if let Reply::Created(topics) = &reply { topics.first().cloned() } else { None };
        let created = created.unwrap_or_else(|| Err(super::refusal_code(&reply).into()));
        let (error_code, error_message) = outcome(&created);
        let topic_id = created.map(|topic| topic.id.0).unwrap_or_default();
        RestoreTopicResponse { error_code, error_message, topic_id, ..RestoreTopicResponse::default() }
    }
}
