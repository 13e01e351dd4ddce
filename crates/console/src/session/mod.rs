//! A request's user, and what all handlers need: Kafka requests, rights, and the answers that pages share.

mod figures;
mod groups;
mod history;
mod load;
mod schemas;
mod written;

use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::state::changes::Changes;
use crate::state::facts::{Facts, TopicFacts};
use crate::state::figures::LatestFigures;
use crate::state::findings::FirstSeen;
use crate::state::history::History;
use crate::state::kept::Kept;
use crate::state::mirrors::Mirrors;
use crate::state::responses::Responses;
use crate::state::schemas::SchemaCache;
use crate::state::written::WrittenAt;
use crate::state::{Missing, User};
use crate::tasks;
use base::{BrokerId, Instant, Span};
use broker::{Caller, GatewayError, Target};
use client::{Admin, Transport as _};
use cluster::acl::{Operation, ResourceType};
use cluster::{Image, Topic};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::Semaphore;
use wire::{ErrorCode, Request};

/// How long a broker may take to answer for a page.
const READ_TIMEOUT: Span = Span::from_secs(1);
/// For how long a broker that has not responded is not asked again.
const SILENT_FOR: Span = Span::from_secs(3);
/// How long a change may take.
const CHANGE_TIMEOUT: Span = Span::from_secs(15);
/// How long a change takes to get to this broker at most, and how often that is looked up.
const SEEN_WITHIN: Span = Span::from_secs(2);
const SEEN_EVERY: Span = Span::from_millis(10);
/// How old figures of copies may be.
const MIRRORS_AGE_MAX: Span = Span::from_secs(3);
/// How many searches run at a time.
const SEARCHES_MAX: usize = 4;
/// How many live views there are at a time.
const TAILS_MAX: usize = 32;

/// The state of the console on this node. All of it can be requested again.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) figures: LatestFigures,
    pub(crate) responses: Responses,
    pub(crate) mirrors: Kept<User, Mirrors>,
    pub(crate) history: History,
    pub(crate) changes: Changes,
    silent: Mutex<HashMap<BrokerId, Instant>>,
    pub(crate) facts: Mutex<Option<Arc<Facts>>>,
    pub(crate) written: WrittenAt,
    pub(crate) schemas: SchemaCache,
    pub(crate) first_seen: FirstSeen,
    pub(crate) searches: Arc<Semaphore>,
    pub(crate) tails: Arc<Semaphore>,
}

impl Default for Shared {
    fn default() -> Self {
        Self {
            figures: LatestFigures::default(),
            responses: Responses::default(),
            mirrors: Kept::new(MIRRORS_AGE_MAX),
            history: History::default(),
            changes: Changes::default(),
            silent: Mutex::default(),
            facts: Mutex::default(),
            written: WrittenAt::default(),
            schemas: SchemaCache::default(),
            first_seen: FirstSeen::default(),
            searches: Arc::new(Semaphore::new(SEARCHES_MAX)),
            tails: Arc::new(Semaphore::new(TAILS_MAX)),
        }
    }
}

/// A request's user at the cluster.
#[derive(Clone)]
pub(crate) struct Session<C> {
    pub(crate) cluster: C,
    pub(crate) caller: Arc<Caller>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) is_read_only: bool,
}

impl<C: Cluster> Session<C> {
    /// An admin client with the user's permissions, for changes.
    pub(crate) fn admin(&self) -> Admin<C::Gateway> {
        Admin::over(self.cluster.gateway(&self.caller), CHANGE_TIMEOUT)
    }

    /// The same with the shorter timeout of a page.
    pub(crate) fn reader(&self) -> Admin<C::Gateway> {
        Admin::over(self.cluster.gateway(&self.caller), READ_TIMEOUT)
    }

    async fn send<R: Request + Send + Sync + 'static>(
        &self,
        target: Target,
        request: R,
        timeout: Span,
    ) -> Result<R::Response, GatewayError> {
        let gateway = self.cluster.gateway(&self.caller);
        let broker = match target {
            Target::Own => None,
            Target::Broker(id) => Some(id.0),
            Target::Group(group) => gateway.group_coordinator(&group),
        };
        let target = broker.map_or(client::core::Target::Any, client::core::Target::Broker);
        gateway.call(target, request, timeout).await.map_err(|failure| failure.error)
    }

    /// Sends a request that changes nothing.
    pub(crate) async fn read<R: Request + Send + Sync + 'static>(
        &self,
        target: Target,
        request: R,
    ) -> Result<R::Response, GatewayError> {
        self.read_within(READ_TIMEOUT, target, request).await
    }

    /// The same for a request that may take longer.
    pub(crate) async fn read_within<R: Request + Send + Sync + 'static>(
        &self,
        timeout: Span,
        target: Target,
        request: R,
    ) -> Result<R::Response, GatewayError> {
        if let Target::Broker(id) = &target
            && self.is_silent(*id)
        {
            return Err(GatewayError::Unavailable(*id));
        }
        let answered = self.send(target, request, timeout).await;
        if let Err(GatewayError::Unavailable(id)) = &answered {
            let now = self.cluster.now().mono;
            self.shared.silent.lock().unwrap_or_else(PoisonError::into_inner).insert(*id, now);
        }
        answered
    }

    /// Whether a broker has not responded a moment ago. A page waits for it once.
    fn is_silent(&self, id: BrokerId) -> bool {
        let now = self.cluster.now().mono;
        let mut silent = self.shared.silent.lock().unwrap_or_else(PoisonError::into_inner);
        silent.retain(|_, since| now.since(*since) < SILENT_FOR);
        silent.contains_key(&id)
    }

    /// Sends a request that changes something.
    pub(crate) async fn change<R: Request + Send + Sync + 'static>(
        &self,
        target: Target,
        request: R,
    ) -> Result<R::Response, Problem> {
        let response = self.send(target, request, CHANGE_TIMEOUT).await;
        // The next page shows the change.
        self.shared.mirrors.outdate(&self.user());
        Ok(response?)
    }

    /// Waits until this broker has a change, because the page that comes next shows it.
    pub(crate) async fn wait_until(&self, is_there: impl Fn(&Image) -> bool + Send + Sync) {
        let since = self.cluster.now().mono;
        while !is_there(&self.cluster.image()) && self.cluster.now().mono.since(since) < SEEN_WITHIN {
            self.cluster.sleep(SEEN_EVERY).await;
        }
    }

    /// Sends a request to each of several brokers at once. Those without an answer are added to `missing`.
    pub(crate) async fn read_all<R: Request + Send + Sync + 'static>(
        &self,
        requests: Vec<(BrokerId, R)>,
        missing: &mut Missing,
    ) -> Vec<(BrokerId, R::Response)>
    where
        R::Response: Send,
    {
        let ask = |(id, request): (BrokerId, R)| {
            let answer = async move { (id, self.read(Target::Broker(id), request).await) };
            Box::pin(answer) as tasks::Boxed<'_, _>
        };
        let answers = tasks::all(requests.into_iter().map(ask).collect()).await;
        let keep = |(id, answer): (BrokerId, Result<R::Response, GatewayError>)| match answer {
            Ok(answer) => Some((id, answer)),
            Err(_) => {
                missing.insert(id.0);
                None
            }
        };
        answers.into_iter().filter_map(keep).collect()
    }

    /// Waits as a Kafka client does that is over its quota.
    pub(crate) async fn wait_for_quota(&self, millis: i32) {
        if millis > 0 {
            self.cluster.sleep(Span::from_wire_millis(millis.into())).await;
        }
    }

    pub(crate) fn user(&self) -> User {
        (self.caller.principal.to_string(), self.caller.host)
    }

    pub(crate) fn may(&self, operation: Operation, resource: ResourceType, name: &str) -> bool {
        self.cluster.allows(&self.caller, operation, resource, &[name]) == [true]
    }

    pub(crate) fn require(
        &self,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> Result<(), Problem> {
        if self.may(operation, resource, name) {
            return Ok(());
        }
        self.cluster.refused(&self.caller, operation, resource, name);
        Err(Problem::denied(&self.caller, operation, resource, name))
    }

    /// The topics that the user may see.
    pub(crate) fn topics<'a>(&self, image: &'a Image) -> Vec<&'a Arc<Topic>> {
        let all: Vec<&Arc<Topic>> = image.topics().collect();
        let names: Vec<&str> = all.iter().map(|topic| &*topic.name).collect();
        let allowed = self.cluster.allows(&self.caller, Operation::Describe, ResourceType::Topic, &names);
        all.into_iter().zip(allowed).filter(|(_, is_allowed)| *is_allowed).map(|(topic, _)| topic).collect()
    }

    /// A topic that the user may see.
    pub(crate) fn topic(&self, image: &Image, name: &str) -> Result<Arc<Topic>, Problem> {
        self.require(Operation::Describe, ResourceType::Topic, name)?;
        let missing = || {
            let text = format!("There is no topic {name}");
            Problem::kafka(ErrorCode::UnknownTopicOrPartition, Some(&text))
        };
        image.topic(name).cloned().ok_or_else(missing)
    }

    /// The facts about topics that follow from their settings.
    pub(crate) fn facts(&self, image: &Image) -> Arc<Facts> {
        let mut kept = self.shared.facts.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(facts) = &*kept
            && facts.index == image.index
        {
            return facts.clone();
        }
        let of = |name: &str| TopicFacts::from(&self.cluster.topic_config(image, name));
        let facts = Arc::new(Facts::new(image, of));
        *kept = Some(facts.clone());
        facts
    }
}
