//! The connection to the cluster, and what the worker asks it about topics.

use crate::stop::Stop;
use base::Span;
use client::core::parse_addresses;
use client::{
    Address, Admin, AdminError, ClusterSettings, ConfigResource, Dial, Dialled, ErrorCode, NewTopic,
    OffsetSpec, Security, Stream, TopicDescription,
};
use jobs::protocol;
use sql::{Error, Result};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::runtime::Runtime;

/// The remedy when the level of the cluster is too low.
pub const FINALIZE: &str = "run `ottla cluster upgrade --finalize`";
/// An offset for each partition of a topic.
pub type Offsets = BTreeMap<i32, i64>;

/// The worker's connection to the cluster.
pub struct Cluster {
    /// The clients make progress only while it blocks on something.
    pub runtime: Runtime,
    /// The settings for its producers and consumers.
    pub settings: ClusterSettings,
    /// It gives up for good when no broker can be reached, so it is replaced after such an error.
    admin: Cell<Option<Admin>>,
}

/// Reaches all brokers through the node that has started this worker.
#[derive(Debug)]
struct ThroughNode(String);

impl Dial for ThroughNode {
    fn dial<'a>(&'a self, Address { host, port }: &'a Address) -> Dialled<'a> {
        Box::pin(async move {
            let stream = UnixStream::connect_addr(&SocketAddr::from_abstract_name(&self.0)?)?;
            stream.set_nonblocking(true)?;
            let mut stream = tokio::net::UnixStream::from_std(stream)?;
            stream.write_all(format!("{host} {port}\n").as_bytes()).await?;
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }
}

impl Cluster {
    /// It connects when it is first used.
    pub fn new(cluster: &protocol::Cluster) -> Result<Self> {
        let failed = |error: &dyn std::fmt::Display| Error::new(error.to_string());
        let security = Security::from_settings(&cluster.settings).map_err(|error| failed(&error))?;
        let settings = ClusterSettings {
            client_id: Some("ottla-sql".to_owned()),
            request_timeout: Span::from_millis(cluster.timeout_ms),
            allow_auto_create: false,
            security: match &cluster.socket {
                Some(socket) => security.over(Arc::new(ThroughNode(socket.clone()))),
                None => security,
            },
            ..ClusterSettings::new(parse_addresses(&cluster.bootstrap).map_err(|error| failed(&error))?)
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| failed(&error))?;
        Ok(Self { runtime, settings, admin: Cell::new(None) })
    }

    /// The request timeout.
    pub const fn timeout(&self) -> Duration {
        Duration::from_nanos(self.settings.request_timeout.as_nanos())
    }

    /// Waits while the clients keep running.
    pub fn sleep(&self, time: Duration) {
        self.runtime.block_on(async { tokio::time::sleep(time).await });
    }

    /// Runs requests of the admin client to their end.
    pub fn ask<T>(&self, ask: impl AsyncFnOnce(&Admin) -> Result<T, AdminError>) -> Result<T, AdminError> {
        let new = || Admin::new(ClusterSettings { fail_fast: true, ..self.settings.clone() });
        self.runtime.block_on(async {
            let admin = self.admin.take().unwrap_or_else(new);
            let outcome = ask(&admin).await;
            self.admin.set((!matches!(outcome, Err(AdminError::Call(_)))).then_some(admin));
            outcome
        })
    }

    /// The names of all topics that are not internal.
    pub fn topics(&self) -> Result<Vec<String>, Stop> {
        let topics = self.ask(async |admin| admin.list_topics().await)?;
        Ok(topics
            .into_iter()
            .filter(|topic| !topic.is_internal && !topic.name.starts_with("__sql."))
            .map(|topic| topic.name)
            .collect())
    }

    /// `None` without the permission DescribeConfigs.
    pub fn config(&self, topic: &str, key: &str) -> Result<Option<String>, Stop> {
        let resource = ConfigResource::Topic(topic.to_owned());
        match self.ask(async |admin| admin.describe_configs(&resource, Some(&[key])).await) {
            Err(error) if error.code() == ErrorCode::TopicAuthorizationFailed => Ok(None),
            configs => Ok(Some(configs?.into_iter().find_map(|config| config.value).unwrap_or_default())),
        }
    }

    /// `None` without the permission DescribeConfigs.
    pub fn is_compacted(&self, topic: &str) -> Result<Option<bool>, Stop> {
        Ok(self.config(topic, "cleanup.policy")?.map(|policy| policy.contains("compact")))
    }

    /// The id and the partitions of a topic.
    pub fn describe(&self, topic: &str) -> Result<TopicDescription, AdminError> {
        self.ask(async |admin| Ok(admin.describe_topics(&[topic]).await?.remove(0)))
    }

    /// `None` if there is no such topic.
    pub fn find(&self, topic: &str) -> Result<Option<TopicDescription>, Stop> {
        match self.describe(topic) {
            Err(error) if error.is_not_found() || error.code() == ErrorCode::InvalidTopicException => {
                Ok(None)
            }
            described => Ok(Some(described?)),
        }
    }

    /// The highest one of some topics, unless that is 1, where the cluster's default applies.
    pub fn replication_factor<'a>(
        &self,
        topics: impl IntoIterator<Item = &'a str>,
    ) -> Result<Option<i16>, Stop> {
        let mut highest = 0;
        for topic in topics {
            highest = highest.max(
                self.find(topic)?
                    .and_then(|found| Some(found.partitions.first()?.replicas.len()))
                    .unwrap_or(0),
            );
        }
        Ok(i16::try_from(highest).ok().filter(|count| *count > 1))
    }

    /// Creates a topic, unless it exists, and waits until the metadata has it.
    pub fn create(&self, topic: NewTopic) -> Result<(), Stop> {
        const ATTEMPTS: usize = 100;
        let name = topic.name.clone();
        match self.ask(async |admin| admin.create_derived_topic(topic).await) {
            Err(error) if error.code() != ErrorCode::TopicAlreadyExists => {
                return Err(Stop::Retry(format!("cannot create the topic {error}")));
            }
            Ok(_) | Err(_) => {}
        }
        for _ in 0..ATTEMPTS {
            if self.find(&name)?.is_some() {
                break;
            }
            self.sleep(Duration::from_millis(20));
        }
        Ok(())
    }

    /// The finalized `ottla.version`.
    pub fn level(&self) -> Result<i16, Stop> {
        let ask = async |admin: &Admin| {
            let mut last = Ok(0);
            for broker in admin.describe_cluster().await?.brokers {
                last = admin
                    .describe_features(broker.id)
                    .await
                    .map(|features| features.finalized.get("ottla.version").copied().unwrap_or(0));
                if last.is_ok() {
                    break;
                }
            }
            last
        };
        Ok(self.ask(ask)?)
    }

    /// Whether any partition of a topic is not empty.
    pub fn has_records(&self, topic: &str) -> Result<bool, Stop> {
        Ok(self.offsets(topic, OffsetSpec::Earliest)? != self.offsets(topic, OffsetSpec::Latest)?)
    }

    /// The log start offsets, or the high watermarks.
    pub fn offsets(&self, topic: &str, spec: OffsetSpec) -> Result<Offsets, Stop> {
        let offsets = self.ask(async |admin| admin.list_offsets(topic, None, spec).await)?;
        Ok(offsets.into_iter().map(|at| (at.partition, at.offset.map_or(0, |offset| offset.0))).collect())
    }
}
