//! `ottla topic …`

mod extents;
mod relocate;
mod restore;
mod tiers;

use self::extents::{available_extents, extents};
use super::config::warn_of_ineffective;
use super::moves;
use crate::arguments::key_value;
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, list, note, say, show, table};
use admin::reassignment::{Layout, Plan};
use clap::{Args, Subcommand};
use client::{Admin, AlterOp, ConfigResource, CreatedTopic, ErrorCode, NewTopic, TopicDescription};
use cluster::config::{ResourceKind, is_tiering_requested};
use std::collections::BTreeMap;

/// `ottla topic …`
#[derive(Debug, Subcommand)]
pub(crate) enum Topic {
    /// Create topics.
    Create(Create),
    /// List topics.
    List(List),
    /// Show the configs of topics, and the leader, ISR and offsets of their partitions.
    Describe(Describe),
    /// Change a topic's configs (such as retention), partition count or replication factor.
    Alter(Alter),
    /// Reassign a topic's replicas to other brokers.
    Move(relocate::Relocate),
    /// Delete topics and all their records.
    Delete(Delete),
    /// Bring back a deleted topic with its records and configs, within its file.delete.delay.ms.
    Restore(restore::Restore),
}

/// `ottla topic create`
#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The topics.
    #[arg(required = true)]
    names: Vec<String>,
    /// The number of partitions. Default: the cluster's num.partitions.
    #[arg(short, long, value_name = "N")]
    partitions: Option<i32>,
    /// The replication factor. Default: the cluster's default.replication.factor, which is 3, as far as there are brokers.
    #[arg(short, long, value_name = "N")]
    replication_factor: Option<i16>,
    /// A topic config, such as retention.ms=86400000. May be repeated.
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = key_value)]
    config: Vec<(String, String)>,
    /// Do not fail if the topic exists.
    #[arg(long)]
    if_not_exists: bool,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla topic list`
#[derive(Debug, Args)]
pub(crate) struct List {
    /// Include internal topics.
    #[arg(long)]
    internal: bool,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla topic describe`
#[derive(Debug, Args)]
pub(crate) struct Describe {
    /// The topics.
    #[arg(required = true)]
    names: Vec<String>,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla topic alter`
#[derive(Debug, Args)]
pub(crate) struct Alter {
    /// The topic.
    name: String,
    /// The new number of partitions; it can only increase.
    #[arg(short, long, value_name = "N")]
    partitions: Option<i32>,
    /// The new replication factor.
    #[arg(short, long, value_name = "N")]
    replication_factor: Option<u16>,
    /// Wait until the reassignment is complete.
    #[arg(long)]
    wait: bool,
    /// Throttle replication from and to each broker to this many bytes per second, such as 10M.
    #[arg(long, value_name = "BYTES", value_parser = input::rate)]
    throttle: Option<u64>,
    /// A config to set. May be repeated.
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = key_value)]
    config: Vec<(String, String)>,
    /// A config to reset to its default. May be repeated.
    #[arg(long, value_name = "KEY")]
    delete_config: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla topic delete`
#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// The topics.
    #[arg(required = true)]
    names: Vec<String>,
    /// Do not fail if the topic does not exist.
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Topic {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::Create(create) => block_on(create.run()),
            Self::List(list) => block_on(list.run()),
            Self::Describe(describe) => block_on(describe.run()),
            Self::Alter(alter) => block_on(alter.run()),
            Self::Move(relocate) => block_on(relocate.run()),
            Self::Delete(delete) => block_on(delete.run()),
            Self::Restore(restore) => block_on(restore.run()),
        }
    }
}

impl Create {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let mut created = Vec::new();
        for name in &self.names {
            let topic = NewTopic {
                name: name.clone(),
                partitions: self.partitions,
                replication_factor: self.replication_factor,
                configs: self.config.clone(),
            };
            match admin.create_topic(topic).await {
                Ok(topic) => created.push(topic),
                Err(error) if self.if_not_exists && error.code() == ErrorCode::TopicAlreadyExists => {
                    note(&format!("{name} exists"));
                }
                Err(error) => return Err(error.into()),
            }
        }
        warn_of_ineffective(ResourceKind::Topic, &self.config);
        show(self.output, || created_table(&created), || created.iter().map(created_json).collect())
    }
}

fn created_table(created: &[CreatedTopic]) -> String {
    let count = |n: Option<i64>| n.map_or_else(|| "?".to_owned(), |n| n.to_string());
    let row = |topic: &CreatedTopic| {
        let replicas = topic.replication_factor.map(i64::from);
        vec![
            topic.name.clone(),
            count(topic.partitions.map(i64::from)),
            count(replicas),
            topic.id.to_string(),
        ]
    };
    table(&["created", "partitions", "replicas", "id"], created.iter().map(row))
}

fn created_json(topic: &CreatedTopic) -> Json {
    Json::Object(vec![
        ("name", topic.name.as_str().into()),
        ("id", topic.id.to_string().into()),
        ("partitions", topic.partitions.into()),
        ("replication_factor", topic.replication_factor.map(i32::from).into()),
    ])
}

impl List {
    async fn run(self) -> Done {
        let mut topics = self.connect.admin()?.list_topics().await?;
        topics.retain(|topic| self.internal || !topic.is_internal);
        let row = |topic: &client::TopicListing| {
            vec![topic.name.clone(), topic.partitions.to_string(), topic.replication_factor.to_string()]
        };
        let json = |topic: &client::TopicListing| {
            Json::Object(vec![
                ("name", topic.name.as_str().into()),
                ("id", topic.id.to_string().into()),
                ("internal", topic.is_internal.into()),
                ("partitions", topic.partitions.into()),
                ("replication_factor", topic.replication_factor.into()),
            ])
        };
        show(
            self.output,
            || table(&["topic", "partitions", "replicas"], topics.iter().map(row)),
            || topics.iter().map(json).collect(),
        )
    }
}

impl Describe {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let names: Vec<_> = self.names.iter().map(String::as_str).collect();
        let topics = admin.describe_topics(&names).await?;
        let mut described = Vec::new();
        for topic in &topics {
            described.push(Described::read(&admin, topic).await?);
        }
        let text = || described.iter().map(Described::text).collect::<Vec<_>>().join("\n\n");
        show(self.output, text, || described.iter().map(Described::json).collect())?;
        let unread: Vec<_> = described.iter().flat_map(Described::unread).collect();
        if unread.is_empty() {
            return Ok(());
        }
        Err(Failure::unhealthy(format!(
            "the leaders of these partitions give no offsets: {}; `ottla doctor` shows why",
            admin::health::some_of(&unread)
        )))
    }
}

/// A topic with all that is shown of it.
struct Described<'a> {
    topic: &'a TopicDescription,
    /// First and next offset, by place in `topic.partitions`; `None` without a leader.
    ends: Vec<Option<(i64, i64)>>,
    configs: Vec<(String, String)>,
    /// `None` unless the topic is tiered.
    tiers: Option<BTreeMap<i32, tiers::Usage>>,
}

impl<'a> Described<'a> {
    async fn read(admin: &Admin, topic: &'a TopicDescription) -> Done<Self> {
        let led: Vec<i32> = topic.partitions.iter().filter(|p| p.leader.is_some()).map(|p| p.index).collect();
        let found = match extents(admin, &topic.name, &led).await {
            Err(error) if matches!(error, client::AdminError::Call(_)) || error.code().is_retriable() => {
                available_extents(admin, &topic.name, &led).await
            }
            found => found?,
        };
        let ends = topic.partitions.iter().map(|p| found.get(&p.index).copied()).collect();
        let configs = admin.describe_configs(&ConfigResource::Topic(topic.name.clone()), None).await?;
        let set = configs.into_iter().filter(|config| config.source == client::ConfigSource::Topic);
        let configs: Vec<_> = set.map(|config| (config.name, config.value.unwrap_or_default())).collect();
        let is_tiered = is_tiering_requested(&configs.iter().cloned().collect());
        let tiers = if is_tiered { Some(tiers::usage(admin, topic).await) } else { None };
        Ok(Self { topic, ends, configs, tiers })
    }

    /// The partitions that have a leader, and no offsets.
    fn unread(&self) -> impl Iterator<Item = String> {
        let all = self.topic.partitions.iter().zip(&self.ends);
        let unread = all.filter(|(partition, ends)| partition.leader.is_some() && ends.is_none());
        unread.map(|(partition, _)| format!("{}-{}", self.topic.name, partition.index))
    }

    fn text(&self) -> String {
        let topic = self.topic;
        let configs: Vec<_> = self.configs.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let configs = if configs.is_empty() { "all at their defaults".to_owned() } else { configs.join(" ") };
        let row = |(p, ends): (&client::core::PartitionMetadata, &Option<(i64, i64)>)| {
            let ends = ends.map_or(("-".to_owned(), "-".to_owned()), |(a, b)| (a.to_string(), b.to_string()));
            let leader = p.leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string());
            let mut row = vec![p.index.to_string(), leader, list(&p.replicas), list(&p.isr), ends.0, ends.1];
            row.extend(self.tiers.iter().flat_map(|usage| tiers::cells(usage.get(&p.index))));
            row
        };
        let rows = topic.partitions.iter().zip(&self.ends).map(row);
        let mut header = vec!["partition", "leader", "replicas", "isr", "log start offset", "log end offset"];
        header.extend(self.tiers.iter().flat_map(|_| tiers::COLUMNS));
        let partitions = table(&header, rows);
        format!("{}  id {}\nconfigs: {configs}\n{partitions}", topic.name, topic.id)
    }

    fn json(&self) -> Json {
        let partition = |(p, ends): (&client::core::PartitionMetadata, &Option<(i64, i64)>)| {
            let mut fields = vec![
                ("partition", p.index.into()),
                ("leader", p.leader.into()),
                ("leader_epoch", p.leader_epoch.into()),
                ("replicas", p.replicas.iter().copied().collect()),
                ("isr", p.isr.iter().copied().collect()),
                ("start_offset", ends.map(|ends| ends.0).into()),
                ("end_offset", ends.map(|ends| ends.1).into()),
            ];
            fields.extend(
                self.tiers.iter().map(|usage| ("tier", usage.get(&p.index).map_or(Json::Null, tiers::json))),
            );
            Json::Object(fields)
        };
        let configs = self.configs.iter().map(|(key, value)| (key.clone(), value.as_str().into())).collect();
        Json::Object(vec![
            ("name", self.topic.name.as_str().into()),
            ("id", self.topic.id.to_string().into()),
            ("internal", self.topic.is_internal.into()),
            ("partitions", self.topic.partitions.iter().zip(&self.ends).map(partition).collect()),
            ("configs", Json::Map(configs)),
        ])
    }
}

impl Alter {
    async fn run(self) -> Done {
        let counts = self.partitions.is_some() || self.replication_factor.is_some();
        if !counts && self.config.is_empty() && self.delete_config.is_empty() {
            return Err(Failure::usage(
                "nothing to change: give --partitions, --replication-factor, --config or --delete-config",
            ));
        }
        let admin = self.connect.admin()?;
        let set = self.config.iter().map(|(key, value)| (key.clone(), AlterOp::Set(value.clone())));
        let delete = self.delete_config.iter().map(|key| (key.clone(), AlterOp::Delete));
        let changes: Vec<_> = set.chain(delete).collect();
        if !changes.is_empty() {
            admin.alter_configs(&ConfigResource::Topic(self.name.clone()), &changes).await?;
            warn_of_ineffective(ResourceKind::Topic, &self.config);
        }
        if let Some(total) = self.partitions {
            admin.create_partitions(&self.name, total).await?;
            self.warn_of_moving_keys(&admin).await;
        }
        if let Some(factor) = self.replication_factor {
            self.move_replicas(&admin, factor.into()).await?;
        }
        say(&format!("changed {}", self.name))
    }

    async fn warn_of_moving_keys(&self, admin: &Admin) {
        let resource = ConfigResource::Topic(self.name.clone());
        let configs = admin.describe_configs(&resource, Some(&["cleanup.policy"])).await.unwrap_or_default();
        if configs.into_iter().filter_map(|config| config.value).any(|policy| policy.contains("compact")) {
            note(&format!(
                "warning: {} is compacted, and keys will move to other partitions. Their old records stay, so consumers \
                 see both, and can see a deleted key again. In SQL, declare a PRIMARY KEY to get the later record",
                self.name
            ));
        }
    }

    async fn move_replicas(&self, admin: &Admin, factor: usize) -> Done {
        if factor == 0 {
            return Err(Failure::usage("--replication-factor 0: the minimum is 1"));
        }
        let plan = Plan::replication_factor(&Layout::describe(admin).await?, &self.name, factor)?;
        moves::apply(admin, &plan, self.wait, self.throttle).await
    }
}

impl Delete {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        for name in &self.names {
            match admin.delete_topic(name).await {
                Ok(()) if name == cluster::SCHEMAS_TOPIC => {
                    note(&format!(
                        "warning: all schemas are deleted, so records that use them cannot be decoded. To undo that, run `ottla topic restore {name}` now"
                    ));
                    say(&format!("deleted {name}"))?;
                }
                Ok(()) => say(&format!("deleted {name}"))?,
                Err(error) if self.if_exists && error.is_not_found() => {
                    note(&format!("{name} does not exist"))
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
