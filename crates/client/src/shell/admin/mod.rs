//! Looking at clusters and changing them: topics, configs, groups, records.

mod acls;
mod cluster;
mod configs;
mod delegation;
mod error;
mod features;
mod group_offsets;
mod groups;
mod members;
mod offsets;
mod quorum;
mod quotas;
mod reassignments;
mod retry;
mod rights;
mod topics;
mod transactions;
mod users;

pub use acls::{Acl, AclFilter};
pub use cluster::{BrokerDescription, ClusterDescription, LogDir, LogDirPartition};
pub use configs::{AlterOp, ConfigEntry, ConfigResource, ConfigSource};
pub use delegation::DelegationToken;
pub use error::AdminError;
pub use features::Features;
pub use group_offsets::GroupOffset;
pub use groups::{GroupDescription, GroupListing, GroupMember};
pub use offsets::{OffsetAt, OffsetSpec};
pub use quorum::{QuorumDescription, QuorumMember};
pub use quotas::{ClientQuota, QuotaEntity};
pub use reassignments::{OngoingReassignment, Reassignment};
pub use topics::{CreatedTopic, NewTopic, TopicDescription, TopicListing};
pub use transactions::{OpenTransaction, TransactionDescription, TransactionListing};
pub use users::ScramUser;

use super::clock::seed;
use super::driver::{Driven, Driver};
use crate::core::{Answer, CallError, CallId, Cluster, ClusterSettings, Target};
use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;
use wire::{ErrorCode, Request};

type Outcome = Result<Answer, CallError>;

impl Driven for Cluster {
    type Waiters = HashMap<CallId, oneshot::Sender<Outcome>>;

    fn settle(&mut self, waiters: &mut Self::Waiters) {
        while let Some(done) = self.poll_completion() {
            if let Some(waiter) = waiters.remove(&done.call) {
                let _unwanted = waiter.send(done.outcome);
            }
        }
    }
}

/// Looks at a cluster and changes it.
///
/// ```no_run
/// use ottla_client::{Admin, NewTopic, core::{ClusterSettings, parse_addresses}};
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let admin = Admin::new(ClusterSettings::new(parse_addresses("localhost:9092")?));
/// admin.create_topic(NewTopic { partitions: Some(3), ..NewTopic::named("orders") }).await?;
/// for topic in admin.list_topics().await? {
///     println!("{} has {} partitions", topic.name, topic.partitions);
/// }
/// # Ok(())
/// # }
/// ```
pub struct Admin {
    driver: Driver<Cluster>,
    settings: ClusterSettings,
}

impl Admin {
    /// An admin on the current runtime; it connects at the first call.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn new(settings: ClusterSettings) -> Self {
        // Looking at a topic must not create it.
        let settings = ClusterSettings { allow_auto_create: false, ..settings };
        let core = Cluster::new(settings.clone(), seed(&settings));
        Self { driver: Driver::spawn(core, settings.security.clone()), settings }
    }

    /// One call, not repeated: any request of the protocol to any broker.
    ///
    /// # Errors
    /// When no answer came or it cannot be read. What the broker refuses stands in the response.
    pub async fn call<R: Request + Send + Sync + 'static>(
        &self,
        target: Target,
        versions: RangeInclusive<i16>,
        request: R,
    ) -> Result<R::Response, CallError> {
        let (sender, receiver) = oneshot::channel();
        let timeout = self.settings.request_timeout;
        self.driver.act(|core, waiters, now| {
            waiters.insert(core.call(now, target, versions, request, timeout), sender);
        });
        let answer = receiver.await.unwrap_or(Err(CallError::TimedOut { api: R::KEY }))?;
        answer.decode::<R>()
    }

    /// Calls until the answer is final: repeats what is lost on the way, and what the broker refuses only for
    /// now. `verdict` finds the code that decides. Only for requests that may be carried out twice.
    async fn call_until<R: Request + Send + Sync + Clone + 'static>(
        &self,
        target: Target,
        versions: RangeInclusive<i16>,
        request: R,
        verdict: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, CallError> {
        // A second attempt has to be possible after a broker has not answered at all.
        let until = Instant::now() + 2 * Duration::from_nanos(self.settings.request_timeout.as_nanos());
        let mut attempts = 0;
        loop {
            attempts += 1;
            let outcome = self.call(target, versions.clone(), request.clone()).await;
            let again = match &outcome {
                Ok(response) => verdict(response).is_retriable(),
                // Nobody there at once is the answer, where the settings say so.
                Err(CallError::Unreachable { .. }) => !self.settings.fail_fast,
                Err(error) => error.is_retriable(),
            };
            let pause = Duration::from_nanos(self.settings.retry_pause(attempts).as_nanos());
            if !again || Instant::now() + pause > until {
                return outcome;
            }
            self.driver.act(|core, _, _| core.request_refresh());
            tokio::time::sleep(pause).await;
        }
    }

    fn timeout_ms(&self) -> i32 {
        i32::try_from(self.settings.request_timeout.as_millis()).unwrap_or(i32::MAX)
    }
}
