//! `kafka-topics`

use super::connection::{self, RETRY_BACKOFF, admin};
use super::flags::{Flags, missing, parse};
use super::report::joined;
use crate::failure::{Done, Failure};
use crate::output::{list, say};
use client::core::Target;
use client::{
    Admin, AdminError, ConfigResource, ConfigSource, ErrorCode, NewTopic, OngoingReassignment,
    TopicDescription,
};
use cluster::config::{Overrides, ResourceKind};
use wire::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponsePartition as Partition, TopicRequest,
};

pub(super) const FLAGS: &[&str] = &[
    connection::FLAGS,
    "list create describe alter delete topic= if-exists if-not-exists exclude-internal",
    "partitions= replication-factor= replica-assignment= config= topics-with-overrides",
    FILTERS,
];
const FILTERS: &str =
    "under-replicated-partitions unavailable-partitions under-min-isr-partitions at-min-isr-partitions";
/// Setup scripts count on the seconds that a JVM takes to start, in which the other brokers register.
const CREATE_ATTEMPTS: usize = 40;

/// The topics that the flags name.
struct Selection {
    pattern: Option<String>,
    excludes_internal: bool,
    may_be_empty: bool,
}

pub(super) async fn run(mut flags: Flags) -> Done {
    let (action, _) = flags.one_of(&["list", "create", "describe", "alter", "delete"])?;
    if action == "create" {
        return create(flags).await;
    }
    let selection = Selection {
        pattern: flags.text("topic")?,
        excludes_internal: flags.has("exclude-internal"),
        may_be_empty: flags.has("if-exists") || action == "list",
    };
    match action {
        "list" => {
            let topics = selection.resolve(&admin(flags).await?).await?;
            say(&joined(topics.into_iter().map(|topic| topic.name), "\n"))
        }
        "describe" => describe(flags, &selection).await,
        _ if selection.pattern.is_none() => Err(missing("topic")),
        "alter" => {
            let total = parse("--partitions", &flags.required("partitions")?)?;
            let admin = admin(flags).await?;
            for topic in selection.resolve(&admin).await? {
                admin.create_partitions(&topic.name, total).await.map_err(refused)?;
            }
            Ok(())
        }
        _ => {
            let admin = admin(flags).await?;
            for topic in selection.resolve(&admin).await? {
                admin.delete_topic(&topic.name).await.map_err(refused)?;
            }
            Ok(())
        }
    }
}

/// The topics whose whole name matches one of the regular expressions in a list, in order of name.
pub(super) async fn matching(admin: &Admin, patterns: Option<&str>) -> Done<Vec<TopicDescription>> {
    let mut topics = admin.describe_all_topics().await?;
    let Some(patterns) = patterns else { return Ok(topics) };
    // A mirror link selects by such a list too, but leaves out internal topics.
    let link =
        [("topics", patterns.trim_matches(['"', '\''])), ("topics.exclude", ""), ("topics.prefix", "")];
    let link = Overrides::from(link.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let all =
        Vec::from_iter(topics.iter().map(|topic| TopicDescription { is_internal: false, ..topic.clone() }));
    let names = mirror::selected_topics(&link, &all).map_err(Failure::usage)?;
    topics.retain(|topic| names.binary_search(&topic.name).is_ok());
    Ok(topics)
}

impl Selection {
    async fn resolve(&self, admin: &Admin) -> Done<Vec<TopicDescription>> {
        let mut topics = matching(admin, self.pattern.as_deref()).await?;
        topics.retain(|topic| !(self.excludes_internal && topic.is_internal));
        match self.pattern.as_ref().filter(|_| topics.is_empty() && !self.may_be_empty) {
            Some(name) => Err(failed(&format!("Topic '{name}' does not exist as expected"))),
            None => Ok(topics),
        }
    }
}

async fn create(mut flags: Flags) -> Done {
    let mut topic = NewTopic::named(&flags.required("topic")?);
    topic
        .configs
        .extend(flags.pairs("config")?.iter().map(|(key, value)| (key.trim().into(), value.trim().into())));
    let mut replicas = Vec::new();
    if let Some(assignment) = flags.text("replica-assignment")? {
        for partition in assignment.split(',') {
            replicas
                .push(partition.split(':').map(|id| parse("--replica-assignment", id)).collect::<Done<_>>()?);
        }
    } else {
        topic.partitions = flags.parsed("partitions")?;
        topic.replication_factor = flags.parsed("replication-factor")?;
    }
    let may_exist = flags.has("if-not-exists");
    let admin = admin(flags).await?;
    let mut attempts = 1..CREATE_ATTEMPTS;
    while let Err(error) = admin.create_topic_on(topic.clone(), &replicas).await {
        if error.code() == ErrorCode::TopicAlreadyExists && may_exist {
            return Ok(());
        }
        let is_early = matches!(error.code(), ErrorCode::InvalidReplicationFactor | ErrorCode::NotController);
        if !is_early || attempts.next().is_none() {
            return Err(refused(error));
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
    crate::commands::config::warn_of_ineffective(ResourceKind::Topic, &topic.configs);
    say(&format!("Created topic {}.", topic.name))
}

async fn describe(mut flags: Flags, selection: &Selection) -> Done {
    let filters = flags.among(&Vec::from_iter(FILTERS.split(' ')));
    let only_overrides = filters.is_empty() && flags.has("topics-with-overrides");
    let admin = admin(flags).await?;
    let topics = selection.resolve(&admin).await?;
    let moves = match admin.list_reassignments().await {
        // Describing a topic needs no permission on the cluster.
        Err(error) if error.code() == ErrorCode::ClusterAuthorizationFailed => Vec::new(),
        moves => moves?,
    };
    for TopicDescription { name, id, .. } in topics {
        let configs =
            admin.describe_configs(&ConfigResource::Topic(name.clone()), None).await.map_err(refused)?;
        let partitions = partitions(&admin, &name).await?;
        let moving = |partition: &Partition| {
            moves.iter().find(|it| it.topic == name && it.partition == partition.partition_index)
        };
        let factor = |partition: &Partition| {
            partition.replica_nodes.len().saturating_sub(moving(partition).map_or(0, |it| it.adding.len()))
        };
        let set = configs.iter().filter(|config| config.source != ConfigSource::Default);
        let set = joined(set.map(|it| format!("{}={}", it.name, it.value.as_deref().unwrap_or("null"))), ",");
        if filters.is_empty() && !(only_overrides && set.is_empty()) {
            let (count, factor) = (partitions.len(), partitions.first().map_or(0, factor));
            say(&format!(
                "Topic: {name}\tTopicId: {id}\tPartitionCount: {count}\tReplicationFactor: {factor}\tConfigs: {set}"
            ))?;
        }
        let min_isr = configs.iter().find(|config| config.name == "min.insync.replicas");
        let min_isr: usize = min_isr.and_then(|config| config.value.as_ref()?.parse().ok()).unwrap_or(1);
        for partition in partitions.iter().filter(|_| !only_overrides) {
            let (isr, is_offline) = (partition.isr_nodes.len(), partition.leader_id < 0);
            let passes = |(filter, _): &(&str, String)| match *filter {
                "under-replicated-partitions" => isr < factor(partition),
                "under-min-isr-partitions" => is_offline || isr < min_isr,
                "at-min-isr-partitions" => isr == min_isr,
                _ => is_offline,
            };
            if filters.is_empty() || filters.iter().any(passes) {
                say(&line(&name, partition, moving(partition)))?;
            }
        }
    }
    Ok(())
}

/// Unlike Metadata, this API has the eligible leader replicas (KIP-966).
async fn partitions(admin: &Admin, topic: &str) -> Done<Vec<Partition>> {
    let topics = vec![TopicRequest { name: topic.into(), ..TopicRequest::default() }];
    let (mut request, mut all) =
        (DescribeTopicPartitionsRequest { topics, ..Default::default() }, Vec::new());
    loop {
        let response = admin.call(Target::Any, 0..=0, request.clone()).await?;
        for found in response.topics {
            if found.error_code != 0 {
                return Err(failed(&format!(
                    "{topic}: {}",
                    ErrorCode::from_code(found.error_code).message()
                )));
            }
            all.extend(found.partitions);
        }
        request.cursor = response.next_cursor;
        if request.cursor.is_none() {
            return Ok(all);
        }
    }
}

fn line(topic: &str, partition: &Partition, moving: Option<&OngoingReassignment>) -> String {
    let optional = |ids: &Option<Vec<i32>>| list(ids.as_deref().unwrap_or_default());
    let moving = moving.map(|it| {
        format!("\tAdding Replicas: {}\tRemoving Replicas: {}", list(&it.adding), list(&it.removing))
    });
    format!(
        "\tTopic: {topic}\tPartition: {}\tLeader: {}\tReplicas: {}\tIsr: {}{}\tElr: {}\tLastKnownElr: {}",
        partition.partition_index,
        if partition.leader_id < 0 { "none".to_owned() } else { partition.leader_id.to_string() },
        list(&partition.replica_nodes),
        list(&partition.isr_nodes),
        moving.unwrap_or_default(),
        optional(&partition.eligible_leader_replicas),
        optional(&partition.last_known_elr),
    )
}

fn refused(error: AdminError) -> Failure {
    let AdminError::Refused { code, message, .. } = &error else { return failed(&error.to_string()) };
    // Scripts look for the name of this exception.
    let name = if *code == ErrorCode::TopicAlreadyExists { "TopicExistsException" } else { code.name() };
    Failure::failed(format!("{name}: {}", failed(message.as_deref().unwrap_or(code.message()))))
}

/// Kafka's tool also reports on standard output.
fn failed(cause: &str) -> Failure {
    say(&format!("Error while executing topic command : {cause}"))
        .err()
        .unwrap_or_else(|| Failure::failed(cause))
}
