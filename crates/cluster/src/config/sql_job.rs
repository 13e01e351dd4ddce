//! A SQL job as the metadata has it: the configs of a resource of the kind [`SqlJob`](super::ResourceKind::SqlJob).

use super::layers::Overrides;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::IpAddr;

/// The keys of a former revision are `former.REVISION.KEY`.
const FORMER: &str = "former.";

/// The client that has created or last replaced a job, as the ACLs see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobOwner {
    /// Such as `User:alice`.
    pub principal: String,
    /// The groups that its token named.
    pub groups: Vec<String>,
    /// Its address.
    pub host: IpAddr,
}

/// A job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SqlJob {
    /// Its name.
    pub name: String,
    /// It runs with the permissions of this client.
    pub owner: JobOwner,
    /// What its worker plans.
    pub definition: String,
    /// The encrypted secrets of its connector.
    pub secrets: Option<String>,
    /// The topics that it reads, and the URLs of tables in other systems.
    pub inputs: Vec<String>,
    /// The topic that it writes, or a description of its connector.
    pub output: String,
    /// Whether it writes to another system.
    pub is_connector: bool,
    /// The columns of the topic that it writes.
    pub declaration: Option<String>,
    /// Whether it is paused.
    pub is_paused: bool,
    /// It grows with each change.
    pub revision: i64,
    /// The id of its state topic.
    pub state_topic_id: String,
    /// The last generation that has committed input. If its state topic has no checkpoint, the state is lost.
    pub committed_generation: Option<u64>,
    /// What an operator has asked its worker to do. Any other change of the job withdraws it.
    pub command: Option<String>,
    /// Earlier revisions whose replication slots are not dropped yet. Their inputs are only those that it no longer reads.
    pub former: Vec<Self>,
}

impl SqlJob {
    /// The key with the encrypted secrets.
    pub const SECRETS_KEY: &str = "secrets";

    /// The name of the topic with a job's state. The job runs on the leader of its only partition.
    #[must_use]
    pub fn state_topic_name(name: &str) -> String {
        format!("__{}", Self::client_name(name))
    }

    /// A job's group and transactional id.
    #[must_use]
    pub fn client_name(name: &str) -> String {
        format!("sql.{name}")
    }

    /// Whether an input is a topic, whose name cannot be a URL.
    #[must_use]
    pub fn is_topic(input: &str) -> bool {
        !input.contains("://") || input.contains(char::is_control)
    }

    /// Whether a key has the encrypted secrets of a job, or of a former revision.
    pub(crate) fn is_secret(key: &str) -> bool {
        former_key(key).map_or(key, |(_, key)| key) == Self::SECRETS_KEY
    }

    /// This revision with only the databases that its successor does not read. `None` if there are none.
    #[must_use]
    pub fn released_by(&self, successor: Option<&Self>) -> Option<Self> {
        let is_kept =
            |input: &String| Self::is_topic(input) || successor.is_some_and(|new| new.inputs.contains(input));
        let inputs: Vec<_> = self.inputs.iter().filter(|input| !is_kept(input)).cloned().collect();
        (!inputs.is_empty()).then(|| Self { inputs, command: None, former: Vec::new(), ..self.clone() })
    }

    /// Where a job's secrets are stored. They cannot be decrypted in another place.
    #[must_use]
    pub fn secrets_place(name: &str) -> String {
        format!("job {name}: {}", Self::SECRETS_KEY)
    }

    pub(crate) fn read(name: &str, set: &Overrides) -> Option<Self> {
        let text = |key: &str| set.get(key).cloned();
        let list = |key: &str| {
            set.get(key).into_iter().flat_map(|list| list.lines()).map(ToString::to_string).collect()
        };
        let mut former = BTreeMap::<_, Overrides>::new();
        for ((revision, key), value) in set.iter().filter_map(|(key, value)| Some((former_key(key)?, value)))
        {
            former.entry(revision).or_default().insert(key.into(), value.clone());
        }
        Some(Self {
            former: former.values().filter_map(|set| Self::read(name, set)).collect(),
            name: name.into(),
            owner: JobOwner {
                principal: text("owner")?,
                groups: list("owner.groups"),
                host: text("owner.host")?.parse().ok()?,
            },
            definition: text("definition")?,
            secrets: text(Self::SECRETS_KEY),
            inputs: list("inputs"),
            output: text("output.topic").or_else(|| text("output.connector"))?,
            is_connector: set.contains_key("output.connector"),
            declaration: text("declaration"),
            is_paused: set.contains_key("paused"),
            revision: text("revision")?.parse().ok()?,
            state_topic_id: text("state.topic.id")?,
            committed_generation: text("committed.generation").and_then(|number| number.parse().ok()),
            command: text("command"),
        })
    }

    pub(crate) fn into_configs(self) -> Overrides {
        let groups: Vec<_> =
            self.owner.groups.into_iter().filter(|group| !group.contains(['\r', '\n'])).collect();
        let all = [
            ("owner", Some(self.owner.principal)),
            ("owner.groups", Some(groups.join("\n"))),
            ("owner.host", Some(self.owner.host.to_string())),
            ("definition", Some(self.definition)),
            (Self::SECRETS_KEY, self.secrets),
            ("inputs", Some(self.inputs.join("\n"))),
            (if self.is_connector { "output.connector" } else { "output.topic" }, Some(self.output)),
            ("declaration", self.declaration),
            ("paused", self.is_paused.then(|| "true".into())),
            ("revision", Some(self.revision.to_string())),
            ("state.topic.id", Some(self.state_topic_id)),
            ("committed.generation", self.committed_generation.map(|number| number.to_string())),
            ("command", self.command),
        ];
        let former = self.former.into_iter().flat_map(|job| {
            let revision = job.revision;
            job.into_configs()
                .into_iter()
                .map(move |(key, value)| (format!("{FORMER}{revision}.{key}"), value))
        });
        all.into_iter().filter_map(|(key, value)| Some((key.into(), value?))).chain(former).collect()
    }
}

/// The revision and its own key.
fn former_key(key: &str) -> Option<(&str, &str)> {
    key.strip_prefix(FORMER)?.split_once('.')
}
