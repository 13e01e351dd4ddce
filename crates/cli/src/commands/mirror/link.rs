//! `ottla mirror link …`

use super::client_file;
use super::list::known;
use crate::clock::now;
use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, say, show, table};
use clap::{Args, Subcommand};
use client::{Admin, AlterOp, ConfigEntry, ConfigResource, ConfigSource, Security};
use cluster::config::{MIRROR_CLIENT_KEY, ResourceKind};
use mirror::admin::{LinkState, Status, link, links, status};
use server::settings;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How often the state is looked at.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// `ottla mirror link …`
#[derive(Debug, Subcommand)]
pub(crate) enum Link {
    /// Create a link, which mirrors topics from a source cluster.
    Create(Create),
    /// Test the connection from this machine to a source cluster.
    Test(Source),
    /// List the links.
    List(List),
    /// Show the settings of a link, and what it fails to mirror.
    Describe(Named),
    /// Change settings of a link.
    Set(Set),
    /// Pause mirroring.
    Pause(Change),
    /// Resume mirroring.
    Resume(Change),
    /// Remove a link. Its topics stay as they are: promote them, or delete them.
    Delete(Change),
}

/// The other cluster.
#[derive(Debug, Args)]
pub(crate) struct Source {
    /// Bootstrap servers of the source cluster, separated by commas.
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) from: String,
    /// A file with Kafka client settings for the source cluster. The link stores them encrypted.
    #[arg(long, value_name = "FILE")]
    pub(super) client_config: Option<PathBuf>,
}

/// `ottla mirror link create`
#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The name of the link.
    name: String,
    #[command(flatten)]
    source: Source,
    /// Patterns of the topics to mirror, separated by commas. Default: all.
    #[arg(long, value_name = "PATTERNS")]
    topics: Option<String>,
    /// Patterns of topics not to mirror.
    #[arg(long, value_name = "PATTERNS")]
    exclude: Option<String>,
    /// A prefix for the names of the mirror topics, to aggregate several source clusters.
    #[arg(long)]
    prefix: Option<String>,
    /// Other settings; `ottla mirror link describe` shows all.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla mirror link list`
#[derive(Debug, Args)]
pub(crate) struct List {
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla mirror link describe`
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The name of the link.
    name: String,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// A change that needs no more than the name.
#[derive(Debug, Args)]
pub(crate) struct Change {
    /// The name of the link.
    name: String,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla mirror link set`
#[derive(Debug, Args)]
pub(crate) struct Set {
    /// The name of the link.
    name: String,
    /// The settings. An empty value restores the default.
    #[arg(required_unless_present = "client_config", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// A file with new Kafka client settings for the source cluster, for instance after a change of the password.
    #[arg(long, value_name = "FILE")]
    client_config: Option<PathBuf>,
    #[command(flatten)]
    connect: Connect,
}

impl Link {
    pub(crate) async fn run(self) -> Done {
        match self {
            Self::Create(create) => create.run().await,
            Self::Test(source) => source.test().await,
            Self::List(list) => list.run().await,
            Self::Describe(named) => named.describe().await,
            Self::Set(set) => set.run().await,
            Self::Pause(change) => change.set_paused(true).await,
            Self::Resume(change) => change.set_paused(false).await,
            Self::Delete(change) => change.delete().await,
        }
    }
}

fn resource(name: &str) -> ConfigResource {
    ConfigResource::Other(ResourceKind::MirrorLink as i8, name.to_owned())
}

/// The settings in a file, as a link stores them.
fn stored(client_config: Option<&Path>) -> Done<Option<String>> {
    let set = client_config.map(client_file::read).transpose()?;
    let set = set.map(::mirror::without_files).transpose().map_err(Failure::usage)?;
    set.as_ref().map(settings::to_properties).map(client_file::check_size).transpose()
}

fn pairs(settings: &[String]) -> Done<Vec<(String, AlterOp)>> {
    let pair = |text: &String| {
        let (key, value) =
            text.split_once('=').ok_or_else(|| Failure::usage(format!("{text} is not KEY=VALUE")))?;
        let change = match (key, value) {
            (_, "") => AlterOp::Delete,
            ("replication.throttled.rate", rate) if rate != "-1" => AlterOp::Set(
                input::rate(rate).map_err(|error| Failure::usage(format!("{key}: {error}")))?.to_string(),
            ),
            _ => AlterOp::Set(value.to_owned()),
        };
        Ok((key.to_owned(), change))
    };
    settings.iter().map(pair).collect()
}

fn check_patterns(changes: &[(String, AlterOp)]) -> Done {
    let set = changes.iter().filter_map(|(key, change)| {
        if let AlterOp::Set(value) = change { Some((key.clone(), value.clone())) } else { None }
    });
    let selected = ::mirror::selected_topics(&set.collect(), &[]);
    selected.map(drop).map_err(|error| Failure::usage(format!("{error}. Commas separate patterns")))
}

impl Source {
    /// How a client reaches the other cluster.
    pub(super) fn settings(&self) -> Done<client::ClusterSettings> {
        let set = self.client_config.as_deref().map(client_file::read).transpose()?.unwrap_or_default();
        let security = Security::from_settings(&set).map_err(|error| Failure::usage(error.to_string()))?;
        let servers = client::core::parse_addresses(&self.from);
        let servers = servers.map_err(|error| Failure::usage(format!("--from: {error}")))?;
        Ok(client::ClusterSettings { security, fail_fast: true, ..client::ClusterSettings::new(servers) })
    }

    async fn test(self) -> Done {
        let source = Admin::new(self.settings()?);
        let cluster = source.cluster_id().await?;
        let topics = source.describe_all_topics().await?;
        let topics = topics.iter().filter(|topic| !topic.is_internal).count();
        say(&format!("cluster {cluster} responds: {topics} topics"))
    }
}

impl Create {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        if links(&admin).await?.contains_key(&self.name) {
            let text = format!("there is a link {} already; `ottla mirror link set` changes it", self.name);
            return Err(Failure::failed(text));
        }
        let given = [
            (MIRROR_CLIENT_KEY, stored(self.source.client_config.as_deref())?),
            ("topics", self.topics),
            ("topics.exclude", self.exclude),
            ("topics.prefix", self.prefix),
        ];
        let given = given.into_iter().filter_map(|(key, value)| Some((key.to_owned(), AlterOp::Set(value?))));
        let mut changes = vec![("bootstrap.servers".to_owned(), AlterOp::Set(self.source.from))];
        changes.extend(given);
        changes.extend(pairs(&self.settings)?);
        check_patterns(&changes)?;
        admin.alter_configs(&resource(&self.name), &changes).await?;
        say(&format!("created link {}; `ottla mirror list` shows the lag", self.name))
    }
}

impl Set {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let _exists = link(&admin, &self.name).await?;
        let mut changes = pairs(&self.settings)?;
        check_patterns(&changes)?;
        let client = stored(self.client_config.as_deref())?;
        changes.extend(client.map(|client| (MIRROR_CLIENT_KEY.to_owned(), AlterOp::Set(client))));
        admin.alter_configs(&resource(&self.name), &changes).await?;
        say(&format!("changed link {}", self.name))
    }
}

impl Change {
    async fn set_paused(self, paused: bool) -> Done {
        let admin = self.connect.admin()?;
        let _exists = link(&admin, &self.name).await?;
        let change = if paused { AlterOp::Set("true".to_owned()) } else { AlterOp::Delete };
        admin.alter_configs(&resource(&self.name), &[("paused".to_owned(), change)]).await?;
        let until = now() + self.connect.patience();
        while link(&admin, &self.name).await?.is_paused() != paused {
            if now() >= until {
                return Err(Failure::unhealthy(format!(
                    "link {} is changed, but not every broker has applied that yet",
                    self.name
                )));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        say(&format!("link {} {}", self.name, if paused { "is paused" } else { "is resumed" }))
    }

    async fn delete(self) -> Done {
        let admin = self.connect.admin()?;
        let _exists = link(&admin, &self.name).await?;
        let topics = status(&admin).await?.topics_of(&self.name);
        let set = own_settings(&admin, &self.name).await?;
        let changes: Vec<_> = set.into_iter().map(|entry| (entry.name, AlterOp::Delete)).collect();
        admin.alter_configs(&resource(&self.name), &changes).await?;
        let hint = match topics.len() {
            0 => String::new(),
            count => format!(
                "; clients cannot write to its {count} topics before `ottla mirror failover` makes them ordinary ones"
            ),
        };
        say(&format!("deleted link {}{hint}", self.name))
    }
}

pub(super) async fn own_settings(admin: &Admin, name: &str) -> Done<Vec<ConfigEntry>> {
    let mut set = admin.describe_configs(&resource(name), None).await?;
    set.retain(|entry| entry.source != ConfigSource::Default);
    Ok(set)
}

impl List {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let status = status(&admin).await?;
        let links = &status.links;
        let row = |(name, state): (&String, &LinkState)| {
            let (topics, missing) = totals(&status, name);
            vec![
                name.clone(),
                state.word().to_owned(),
                state.source_cluster.clone().unwrap_or_else(|| "-".to_owned()),
                topics.to_string(),
                known(missing),
            ]
        };
        let json = |(name, state): (&String, &LinkState)| {
            let (topics, missing) = totals(&status, name);
            Json::Object(vec![
                ("name", name.as_str().into()),
                ("state", state.word().into()),
                ("source_cluster", state.source_cluster.clone().into()),
                ("topics", topics.into()),
                ("missing_records", missing.into()),
            ])
        };
        show(
            self.output,
            || table(&["link", "state", "from cluster", "topics", "lag"], links.iter().map(row)),
            || links.iter().map(json).collect(),
        )
    }
}

/// How many topics are copied, and how many records are missing.
fn totals(status: &Status, link: &str) -> (usize, Option<i64>) {
    (status.topics_of(link).len(), status.totals_of(link).missing)
}

impl Named {
    async fn describe(self) -> Done {
        let admin = self.connect.admin()?;
        let state = link(&admin, &self.name).await?;
        let settings = admin.describe_configs(&resource(&self.name), None).await?;
        let status = status(&admin).await?;
        show(
            self.output,
            || text(&self.name, &state, &status, &settings),
            || json(&self.name, &state, &status, &settings),
        )
    }
}

/// What is left out on purpose, or differs from the source without being a failure.
fn remarks(state: &LinkState, status: &Status, link: &str) -> Vec<(String, String)> {
    status.omitted(link).into_iter().chain(state.differing_settings()).collect()
}

fn text(name: &str, state: &LinkState, status: &Status, settings: &[ConfigEntry]) -> String {
    let (topics, missing) = totals(status, name);
    let missing = known(missing);
    let cluster = state.source_cluster.as_deref().unwrap_or("not reached yet");
    let row = |entry: &ConfigEntry| {
        let source = if entry.source == ConfigSource::Default { "default" } else { "set" };
        vec![entry.name.clone(), entry.value.clone().unwrap_or_default(), source.to_owned()]
    };
    let settings = table(&["setting", "value", "from"], settings.iter().map(row));
    let head = format!(
        "link {name}  {}  from cluster {cluster}  {topics} topics  {missing} records missing\n{settings}",
        state.word()
    );
    let problems = [status.problems(name), remarks(state, status, name)].concat();
    if problems.is_empty() {
        return head;
    }
    let rows = problems.into_iter().map(|(what, why)| vec![what, why]);
    format!("{head}\n\n{}", table(&["not copied", "reason"], rows))
}

fn json(name: &str, state: &LinkState, status: &Status, settings: &[ConfigEntry]) -> Json {
    let (topics, missing) = totals(status, name);
    let set = |entry: &ConfigEntry| (entry.name.clone(), entry.value.clone().into());
    let problem =
        |(what, why): (String, String)| Json::Object(vec![("subject", what.into()), ("reason", why.into())]);
    Json::Object(vec![
        ("name", name.into()),
        ("state", state.word().into()),
        ("source_cluster", state.source_cluster.clone().into()),
        ("topics", topics.into()),
        ("missing_records", missing.into()),
        ("settings", Json::Map(settings.iter().map(set).collect())),
        ("problems", status.problems(name).into_iter().map(problem).collect()),
        ("remarks", remarks(state, status, name).into_iter().map(problem).collect()),
    ])
}
