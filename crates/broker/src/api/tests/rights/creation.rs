//! CreateTopics, whose rights depend on the settings of the topic.

use super::requests::{Told, latest};
use super::*;
use wire::create_topics::{CreatableTopic, CreateTopicsRequest};

pub(super) fn create_topics(guarded: &mut Guarded) -> Told {
    let link = wire::create_topics::CreatableTopicConfig {
        name: "ottla.mirror.link".into(),
        value: Some("east".into()),
        ..Default::default()
    };
    let configs = Vec::from_iter((guarded.need.right.1 == ResourceType::Cluster).then_some(link));
    let topic = CreatableTopic {
        name: "new".into(),
        num_partitions: 1,
        replication_factor: 1,
        configs,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], validate_only: true, ..Default::default() };
    let mut codes_found =
        latest(guarded, "topic", &request, |r| r.topics.into_iter().map(|topic| topic.error_code));
    let configs = |r: wire::create_topics::CreateTopicsResponse| {
        r.topics.into_iter().map(|topic| topic.topic_config_error_code)
    };
    codes_found.extend(latest(guarded, "configs", &request, configs));
    codes_found
}
