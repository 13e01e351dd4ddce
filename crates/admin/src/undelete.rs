//! Restores a deleted topic from the files that brokers still have. Each broker knows the topic as it was, and its own files.

use base::{Span, Uuid};
use client::core::Target;
use client::{Admin, AdminError, CallError, ErrorCode, Transport};
use std::collections::BTreeMap;
use wire::describe_deleted_topics::{DescribeDeletedTopicsRequest, RetainedTopic};
use wire::restore_topic::{RestoreTopicRequest, RestoredConfig, RestoredPartition};

/// How long a broker may take: the files expire meanwhile.
const PATIENCE: Span = Span::from_secs(3);

/// What the brokers have of deleted topics.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// In the order of their deletion.
    pub topics: Vec<Deleted>,
    /// The brokers that are fenced, or have not told.
    pub silent: Vec<i32>,
    /// The others.
    answered: Vec<i32>,
}

/// A deleted topic, as each broker with files of it reports it. Never empty.
#[derive(Clone, Debug)]
pub struct Deleted(Vec<(i32, RetainedTopic)>);

/// Whose files count for each partition.
#[derive(Clone, Debug)]
pub struct Plan {
    /// By partition.
    pub parts: Vec<Part>,
    request: RestoreTopicRequest,
}

/// A partition of a [`Plan`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    /// The broker, and the end of its log; `None` if the partition begins empty.
    pub source: Option<(i32, i64)>,
    /// That broker had all committed records.
    pub is_complete: bool,
}

impl Survey {
    /// Asks all brokers, for one name or for all.
    ///
    /// # Errors
    /// If the cluster does not respond, or the user lacks Alter on it.
    pub async fn take<T: Transport>(admin: &Admin<T>, name: Option<&str>) -> Result<Self, AdminError> {
        let (mut survey, mut topics) = (Self::default(), BTreeMap::<Uuid, Vec<_>>::new());
        let brokers = admin.describe_cluster().await?.brokers;
        admin.transport().ready(PATIENCE).await?;
        for broker in brokers {
            let request = DescribeDeletedTopicsRequest { name: name.map(Into::into), ..Default::default() };
            let response = match broker.is_fenced {
                true => None,
                false => {
                    Some(admin.transport().send(Target::Broker(broker.id), 0..=0, request, PATIENCE).await)
                }
            };
            match response.map(|response| response.map_err(Into::into)) {
                Some(Ok(response)) => {
                    refuse(response.error_code, "deleted topics", None)?;
                    survey.answered.push(broker.id);
                    response
                        .topics
                        .into_iter()
                        .for_each(|topic| topics.entry(topic.topic_id).or_default().push((broker.id, topic)));
                }
                Some(Err(CallError::UnsupportedVersion { .. })) => {
                    let message = format!("broker {} does not keep the files of deleted topics", broker.id);
                    refuse(ErrorCode::UnsupportedVersion.code(), "deleted topics", Some(message))?;
                }
                Some(Err(_)) | None => survey.silent.push(broker.id),
            }
        }
        survey.topics = topics.into_values().map(Deleted).collect();
        survey.topics.sort_by_key(Deleted::times);
        Ok(survey)
    }
}

impl Deleted {
    /// The report of a broker that has seen the last state of the topic, if there is one.
    fn last(&self) -> &RetainedTopic {
        let is_current = |(_, topic): &&(i32, RetainedTopic)| {
            topic.partitions.iter().any(|partition| !partition.complete.is_empty())
        };
        &self.0.iter().find(is_current).unwrap_or(&self.0[0]).1
    }

    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.last().name
    }

    /// The id that it had.
    #[must_use]
    pub fn id(&self) -> Uuid {
        self.last().topic_id
    }

    /// Its number of partitions.
    #[must_use]
    pub fn partitions(&self) -> usize {
        self.last().partitions.len()
    }

    /// When it was deleted, and when the first broker removes its files, in milliseconds since 1970.
    #[must_use]
    pub fn times(&self) -> (i64, i64) {
        let earliest =
            |time: fn(&RetainedTopic) -> i64| self.0.iter().map(|(_, topic)| time(topic)).min().unwrap_or(0);
        (earliest(|topic| topic.deleted_at_ms), earliest(|topic| topic.expires_at_ms))
    }
}

impl Plan {
    /// Chooses for each partition the longest log among those with all committed records, or else among all.
    #[must_use]
    pub fn new(deleted: &Deleted, survey: &Survey) -> Self {
        let last = deleted.last();
        let (mut parts, mut partitions) = (Vec::new(), Vec::new());
        for (index, partition) in last.partitions.iter().enumerate() {
            let reports = || {
                deleted.0.iter().filter_map(|(broker, topic)| Some((*broker, topic.partitions.get(index)?)))
            };
            let preferred = partition.replicas.first().copied();
            let files = reports()
                .filter(|(_, own)| own.end_offset >= 0)
                .map(|(broker, own)| (broker, own.end_offset));
            let source = files.max_by_key(|(broker, end)| {
                (partition.complete.contains(broker), *end, Some(*broker) == preferred)
            });
            let mut replicas = partition.replicas.clone();
            replicas.retain(|id| survey.answered.contains(id) || survey.silent.contains(id));
            let is_led = source.is_some() || replicas.iter().any(|id| survey.answered.contains(id));
            let leader =
                source.map(|(broker, _)| broker).or(survey.answered.first().copied().filter(|_| !is_led));
            if !is_led {
                replicas.pop();
            }
            replicas.extend(leader.filter(|leader| !replicas.contains(leader)));
            parts.push(Part {
                source,
                is_complete: source.is_some_and(|(broker, _)| partition.complete.contains(&broker)),
            });
            let leader_epoch = reports().map(|(_, own)| own.leader_epoch).max().unwrap_or(0);
            partitions.push(RestoredPartition {
                replicas,
                source: source.map_or(-1, |(broker, _)| broker),
                leader_epoch,
                ..Default::default()
            });
        }
        let configs = last.configs.iter().map(|config| RestoredConfig {
            name: config.name.clone(),
            value: config.value.clone(),
            ..Default::default()
        });
        let request = RestoreTopicRequest {
            deleted_topic_id: last.topic_id,
            implicit_factor: last.implicit_factor,
            configs: configs.collect(),
            partitions,
            ..Default::default()
        };
        Self { parts, request }
    }

    /// The partitions that may lack committed records.
    #[must_use]
    pub fn incomplete(&self) -> Vec<i32> {
        (0..).zip(&self.parts).filter(|(_, part)| !part.is_complete).map(|(index, _)| index).collect()
    }

    /// Creates the topic under a name.
    ///
    /// # Errors
    /// What the controller refuses.
    pub async fn apply<T: Transport>(
        &self,
        admin: &Admin<T>,
        name: &str,
        validate_only: bool,
    ) -> Result<(), AdminError> {
        let request = RestoreTopicRequest { name: name.into(), validate_only, ..self.request.clone() };
        let response = admin.call(Target::Controller, 0..=0, request).await?;
        refuse(response.error_code, name, response.error_message.map(|message| message.to_string()))
    }
}

fn refuse(code: i16, subject: &str, message: Option<String>) -> Result<(), AdminError> {
    if code == 0 {
        return Ok(());
    }
    Err(AdminError::Refused { code: ErrorCode::from_code(code), subject: subject.to_owned(), message })
}
