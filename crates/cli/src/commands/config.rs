//! `ottla config …`

use crate::arguments::key_value;
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, note, say, show, table};
use clap::{Args, Subcommand};
use client::{AlterOp, ConfigEntry, ConfigResource};
use cluster::config::{ResourceKind, why_ineffective};
use std::path::PathBuf;

/// `ottla config …`
#[derive(Debug, Subcommand)]
pub(crate) enum Config {
    /// Validate a node's configuration without starting it: file, environment variables and key stores.
    Check {
        /// The config file.
        #[arg(env = "OTTLA_CONFIG", hide_env_values = true)]
        file: Option<PathBuf>,
        /// A setting that overrides the file. May be repeated.
        #[arg(long, value_name = "KEY=VALUE")]
        set: Vec<String>,
    },
    /// Show the configs of a topic, a broker or all brokers.
    Get(Get),
    /// Change dynamic configs.
    Set(Set),
}

/// What has configs.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct Of {
    /// A topic.
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// A broker by its id.
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// The cluster-wide defaults for brokers.
    #[arg(long)]
    brokers: bool,
    /// The log levels of a broker, by its id: keys are loggers.
    #[arg(long, value_name = "ID")]
    loggers: Option<i32>,
    /// A group.
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
}

/// `ottla config get`
#[derive(Debug, Args)]
pub(crate) struct Get {
    /// The keys; all that were set if none is given.
    keys: Vec<String>,
    #[command(flatten)]
    of: Of,
    /// Show defaults too.
    #[arg(short, long)]
    all: bool,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla config set`
#[derive(Debug, Args)]
pub(crate) struct Set {
    /// The configs to set.
    #[arg(value_name = "KEY=VALUE", value_parser = key_value)]
    changes: Vec<(String, String)>,
    /// A key to reset to its default. May be repeated.
    #[arg(short, long, value_name = "KEY")]
    delete: Vec<String>,
    #[command(flatten)]
    of: Of,
    #[command(flatten)]
    connect: Connect,
}

impl Config {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::Check { file, set } => {
                crate::commands::serve::check(file, &set).map_err(|error| Failure::failed(error.to_string()))
            }
            Self::Get(get) => block_on(get.run()),
            Self::Set(set) => block_on(set.run()),
        }
    }
}

/// Warns of settings that Ottla stores and ignores.
pub(crate) fn warn_of_ineffective(kind: ResourceKind, settings: &[(String, String)]) {
    for warning in settings.iter().filter_map(|(key, value)| why_ineffective(kind, key, value)) {
        note(&format!("warning: {warning}"));
    }
}

impl Of {
    const fn kind(&self) -> ResourceKind {
        match (&self.topic, self.loggers, &self.group) {
            (Some(_), ..) => ResourceKind::Topic,
            (None, Some(_), _) => ResourceKind::BrokerLogger,
            (None, None, Some(_)) => ResourceKind::Group,
            (None, None, None) => ResourceKind::Broker,
        }
    }

    fn resource(&self) -> ConfigResource {
        match (&self.topic, self.broker, self.loggers, &self.group) {
            (Some(topic), ..) => ConfigResource::Topic(topic.clone()),
            (None, Some(id), ..) => ConfigResource::Broker(id),
            (None, None, Some(id), _) => ConfigResource::BrokerLogger(id),
            (None, None, None, Some(group)) => ConfigResource::Group(group.clone()),
            (None, None, None, None) => ConfigResource::Brokers,
        }
    }
}

impl Get {
    async fn run(self) -> Done {
        let keys: Vec<_> = self.keys.iter().map(String::as_str).collect();
        let wanted = (!keys.is_empty()).then_some(keys.as_slice());
        let mut configs = self.connect.admin()?.describe_configs(&self.of.resource(), wanted).await?;
        if let Some(missing) = keys.iter().find(|key| !configs.iter().any(|config| config.name == **key)) {
            return Err(Failure::not_found(format!("there is no config {missing}; --all lists all configs")));
        }
        configs.retain(|config| self.all || wanted.is_some() || is_set(config));
        configs.sort_by(|a, b| a.name.cmp(&b.name));
        let row =
            |config: &ConfigEntry| vec![config.name.clone(), value(config), config.source.name().to_owned()];
        show(
            self.output,
            || table(&["key", "value", "source"], configs.iter().map(row)),
            || configs.iter().map(json).collect(),
        )
    }
}

/// Whether somebody chose the value.
fn is_set(config: &ConfigEntry) -> bool {
    config.source != client::ConfigSource::Default
}

fn value(config: &ConfigEntry) -> String {
    let hidden = if config.is_sensitive { "(hidden)" } else { "(none)" };
    config.value.clone().unwrap_or_else(|| hidden.to_owned())
}

fn json(config: &ConfigEntry) -> Json {
    Json::Object(vec![
        ("key", config.name.as_str().into()),
        ("value", config.value.as_deref().into()),
        ("source", config.source.name().into()),
        ("read_only", config.is_read_only.into()),
        ("sensitive", config.is_sensitive.into()),
    ])
}

impl Set {
    async fn run(self) -> Done {
        if self.changes.is_empty() && self.delete.is_empty() {
            return Err(Failure::usage("nothing to change: give KEY=VALUE or --delete KEY"));
        }
        let set = self.changes.iter().map(|(key, value)| (key.clone(), AlterOp::Set(value.clone())));
        let delete = self.delete.iter().map(|key| (key.clone(), AlterOp::Delete));
        let changes: Vec<_> = set.chain(delete).collect();
        self.connect.admin()?.alter_configs(&self.of.resource(), &changes).await?;
        warn_of_ineffective(self.of.kind(), &self.changes);
        let keys: Vec<_> = changes.iter().map(|(key, _)| key.as_str()).collect();
        say(&format!("changed {}", keys.join(", ")))
    }
}
