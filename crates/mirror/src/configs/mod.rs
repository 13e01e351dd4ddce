//! Reads and changes the settings of many topics at once.

mod follow;

pub use follow::restored_settings;
pub(crate) use follow::{Retention, Rules};

use crate::node::{Node, TIMEOUT};
use client::Transport as _;
use client::core::Target;
use client::{Admin, CallError, ErrorCode};
use cluster::config::{Overrides, ResourceKind, Source};
use std::collections::BTreeMap;
use wire::config_operation::{DELETE, SET};
use wire::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResult};
use wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};

/// Topics in one request.
pub const TOPICS_MAX: usize = 200;

/// Keys with their new values. `None` removes a key.
pub(crate) type Changes = Vec<(String, Option<String>)>;
/// The topics whose change was rejected, with the error code and the reason.
pub type Rejected = BTreeMap<String, (ErrorCode, String)>;

/// The settings of a topic.
#[derive(Clone, Debug, Default)]
pub(crate) struct Configs {
    /// The values in effect, wherever they are set.
    pub(crate) effective: Overrides,
    /// Those that are set on the topic itself.
    pub(crate) explicit: Overrides,
}

/// The settings of topics, or the error of each. `None` for all keys.
pub(crate) async fn describe(
    admin: &Admin,
    target: Target,
    topics: &[&str],
    keys: Option<&[&str]>,
) -> Result<BTreeMap<String, Result<Configs, ErrorCode>>, CallError> {
    let resource = |topic: &&str| DescribeConfigsResource {
        resource_type: ResourceKind::Topic as i8,
        resource_name: (*topic).into(),
        configuration_keys: keys.map(|keys| keys.iter().map(|key| (*key).into()).collect()),
        ..DescribeConfigsResource::default()
    };
    let mut all = BTreeMap::new();
    for some in topics.chunks(TOPICS_MAX) {
        let request =
            DescribeConfigsRequest { resources: some.iter().map(resource).collect(), ..Default::default() };
        match admin.call(target, 1..=4, request).await {
            Err(CallError::UnsupportedVersion { .. }) => {
                all.extend(
                    some.iter().map(|topic| ((*topic).to_owned(), Err(ErrorCode::UnsupportedVersion))),
                );
            }
            response => all.extend(
                response?.results.iter().map(|result| (result.resource_name.to_string(), read(result))),
            ),
        }
    }
    Ok(all)
}

fn read(result: &DescribeConfigsResult) -> Result<Configs, ErrorCode> {
    if result.error_code != 0 {
        return Err(ErrorCode::from_code(result.error_code));
    }
    let mut configs = Configs::default();
    for config in &result.configs {
        let Some(value) = &config.value else { continue };
        configs.effective.insert(config.name.to_string(), value.trim().to_owned());
        if config.config_source == Source::Topic as i8 {
            configs.explicit.insert(config.name.to_string(), value.trim().to_owned());
        }
    }
    Ok(configs)
}

/// The part of a request that changes one topic.
#[must_use]
pub fn altered(topic: &str, changes: Changes) -> AlterConfigsResource {
    let config = |(key, value): (String, Option<String>)| AlterableConfig {
        name: key.into(),
        config_operation: if value.is_some() { SET } else { DELETE },
        value: value.map(Into::into),
        ..AlterableConfig::default()
    };
    AlterConfigsResource {
        resource_type: ResourceKind::Topic as i8,
        resource_name: topic.into(),
        configs: changes.into_iter().map(config).collect(),
        ..AlterConfigsResource::default()
    }
}

/// The topics that a response rejects.
#[must_use]
pub fn rejected(response: IncrementalAlterConfigsResponse) -> Rejected {
    let failed = response.responses.into_iter().filter(|result| result.error_code != 0);
    failed
        .map(|result| {
            let code = ErrorCode::from_code(result.error_code);
            let reason = result.error_message.map_or_else(|| code.to_string(), |text| text.to_string());
            (result.resource_name.to_string(), (code, reason))
        })
        .collect()
}

/// Changes topics of this cluster.
pub(crate) async fn alter_each<N: Node>(
    node: &N,
    resources: Vec<AlterConfigsResource>,
) -> Result<Rejected, String> {
    if resources.is_empty() {
        return Ok(Rejected::new());
    }
    let request = IncrementalAlterConfigsRequest { resources, ..IncrementalAlterConfigsRequest::default() };
    node.gateway().call(Target::Any, request, TIMEOUT).await.map(rejected).map_err(|error| error.to_string())
}

/// Changes one topic of this cluster.
pub(crate) async fn alter<N: Node>(node: &N, topic: &str, changes: Changes) -> Result<(), String> {
    let failed = alter_each(node, vec![altered(topic, changes)]).await?.remove(topic);
    failed.map_or(Ok(()), |(_, reason)| Err(format!("the settings of {topic} are not changed: {reason}")))
}
