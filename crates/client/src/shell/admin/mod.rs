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
mod producers;
mod quorum;
mod quotas;
mod reassignments;
mod retry;
mod rights;
mod share_groups;
mod topics;
mod transactions;
mod transport;
mod users;

pub use acls::{Acl, AclFilter};
pub use cluster::{BrokerDescription, ClusterDescription, LogDir, LogDirPartition};
pub use configs::{AlterOp, ConfigEntry, ConfigResource, ConfigSource};
pub use delegation::DelegationToken;
pub use error::AdminError;
pub use features::Features;
pub use group_offsets::GroupOffset;
pub(super) use groups::GROUP;
pub use groups::{GroupDescription, GroupListing, GroupMember};
pub use offsets::{OffsetAt, OffsetSpec};
pub use producers::{ActiveProducer, ProducerListing};
pub use quorum::{QuorumDescription, QuorumMember};
pub use quotas::{ClientQuota, QuotaEntity};
pub use reassignments::{OngoingReassignment, Reassignment};
pub use share_groups::{SHARE_PROTOCOL, ShareOffset};
pub use topics::{CreatedTopic, NewTopic, TopicDescription, TopicListing};
pub use transactions::{OpenTransaction, TransactionDescription, TransactionListing};
pub use transport::{Sockets, Transport};
pub use users::ScramUser;

use crate::core::{CallError, ClusterSettings, Target};
use base::Span;
use std::ops::RangeInclusive;
use wire::{ErrorCode, Request};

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
pub struct Admin<T = Sockets> {
    transport: T,
    settings: ClusterSettings,
}

impl Admin {
    /// An admin on the current runtime; it connects at the first call.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn new(settings: ClusterSettings) -> Self {
        Self { transport: Sockets::new(&settings), settings }
    }
}

impl<T: Transport> Admin<T> {
    /// An admin on another transport than its own connections.
    #[must_use]
    pub fn over(transport: T, request_timeout: Span) -> Self {
        Self { transport, settings: ClusterSettings { request_timeout, ..ClusterSettings::new(Vec::new()) } }
    }

    /// The transport, which also has the clock for waiting between requests.
    pub const fn transport(&self) -> &T {
        &self.transport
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
        self.transport
            .send(target, versions, request, self.settings.request_timeout)
            .await
            .map_err(Into::into)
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
        let until = self.transport.now() + self.settings.request_timeout * 2;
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
            let pause = self.settings.retry_pause(attempts);
            if !again || self.transport.now() + pause > until {
                return outcome;
            }
            self.transport.refresh();
            self.transport.sleep(pause).await;
        }
    }

    fn timeout_ms(&self) -> i32 {
        i32::try_from(self.settings.request_timeout.as_millis()).unwrap_or(i32::MAX)
    }
}
