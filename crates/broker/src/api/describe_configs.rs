//! DescribeConfigs (32): the settings of topics, brokers and groups with where each comes from.
//!
//! Version notes: version 0 has a flag for defaults in place of the source. It is always false, as in Kafka 3.9.

use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext, broker_loggers};
use cluster::config::{self, Described, Layers, Overrides, ResourceKind, Source, Synonym, Update};
use cluster::controller::{Outcome, Refusal, check_topic_name};
use wire::ErrorCode;
use wire::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResponse,
    DescribeConfigsResult, DescribeConfigsSynonym,
};

pub(super) struct DescribeConfigs;

impl Api for DescribeConfigs {
    type Request = DescribeConfigsRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::DescribeConfigs, ResourceType::Topic),
        Need::new(Operation::DescribeConfigs, ResourceType::Group),
        Need::new(Operation::DescribeConfigs, ResourceType::Cluster).only("for brokers"),
    ];
}

impl OnView for DescribeConfigs {
    fn handle(cx: &ViewContext<'_>, mut request: DescribeConfigsRequest) -> Handled<DescribeConfigsResponse> {
        super::limit_repetitions(&mut request.resources, |one| {
            (one.resource_type, one.resource_name.clone())
        });
        let results = request.resources.iter().map(|resource| response_for(cx, &request, resource)).collect();
        Handled::Response(DescribeConfigsResponse { results, ..DescribeConfigsResponse::default() })
    }
}

fn response_for(
    cx: &ViewContext<'_>,
    request: &DescribeConfigsRequest,
    resource: &DescribeConfigsResource,
) -> DescribeConfigsResult {
    let described = describe(cx, request, resource);
    let (error_code, error_message) = super::outcome(&described);
    let wanted = |config: &DescribeConfigsResourceResult| match &resource.configuration_keys {
        // No keys are all keys.
        Some(keys) if !keys.is_empty() => keys.contains(&config.name),
        Some(_) | None => true,
    };
    let names_keys = resource.configuration_keys.as_ref().is_some_and(|keys| !keys.is_empty());
    let configs = described.unwrap_or_default().into_iter().filter(wanted);
    let configs = configs.filter(|item| names_keys || !config::is_described_by_name_only(&item.name));
    DescribeConfigsResult {
        error_code,
        error_message,
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        configs: configs.collect(),
        ..DescribeConfigsResult::default()
    }
}

fn describe(
    cx: &ViewContext<'_>,
    request: &DescribeConfigsRequest,
    resource: &DescribeConfigsResource,
) -> Outcome<Vec<DescribeConfigsResourceResult>> {
    let name = resource.resource_name.as_str();
    let refuse = |code, message: String| Err(Refusal { code, message });
    let kind = ResourceKind::from_wire(resource.resource_type);
    if let Some(kind) = kind {
        cx.access::<DescribeConfigs>().configs(kind, name)?;
    }
    let kept = match kind {
        Some(ResourceKind::Topic) => describe_topic(cx, name),
        Some(ResourceKind::Broker) => {
            let known = describe_broker(cx, name)?.into_iter().map(|item| result(request, item));
            return Ok(known.chain(describe_stores(cx, request, name)).collect());
        }
        Some(ResourceKind::Group) if name.is_empty() => {
            refuse(ErrorCode::InvalidRequest, "The name of the group is empty.".into())
        }
        Some(ResourceKind::Group) => {
            Ok(describe_named(cx, (ResourceKind::Group, name), Source::Group, config::group_keys()))
        }
        Some(ResourceKind::MirrorLink) => Ok(describe_named(
            cx,
            (ResourceKind::MirrorLink, name),
            Source::MirrorLink,
            config::mirror_link_keys(),
        )),
        Some(ResourceKind::Role) => return Ok(describe_role(cx, name)),
        Some(ResourceKind::BrokerLogger) => return broker_loggers::describe(cx, name),
        Some(ResourceKind::ClientMetrics) if name.is_empty() => {
            refuse(ErrorCode::InvalidRequest, "The name of the client metrics is empty.".into())
        }
        Some(ResourceKind::ClientMetrics) => Ok(describe_client_metrics(cx, name)),
        Some(ResourceKind::SqlJob | ResourceKind::ConsoleUser | ResourceKind::MirroredAcls) | None => refuse(
            ErrorCode::InvalidRequest,
            format!("Unsupported resource type: {}", resource.resource_type),
        ),
    };
    Ok(kept?.into_iter().map(|item| result(request, item)).collect())
}

fn describe_topic(cx: &ViewContext<'_>, name: &str) -> Outcome<Vec<Described>> {
    check_topic_name(name)?;
    let topic = cx.view.image.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let default = cx.view.image.default_min_isr();
    let min_isr = topic.partitions.iter().map(|state| default.of(state)).min().unwrap_or(1);
    let none = Overrides::new();
    let own = cx.view.image.overrides(ResourceKind::Topic, name).map_or(&none, |set| set);
    let described = cx.view.with_layers(|layers| {
        config::topic_keys()
            .map(|key| layers.describe_topic(own, key).with_default_min_isr(min_isr))
            .collect()
    });
    Ok(without_unset_defaults(described))
}

fn describe_broker(cx: &ViewContext<'_>, name: &str) -> Outcome<Vec<Described>> {
    if name.is_empty() {
        return Ok(cluster_defaults(cx));
    }
    let own = cx.view.node.config.node_id;
    match name.parse::<i32>() {
        Ok(id) if id == own.0 => {
            Ok(without_unset_defaults(cx.view.with_layers(|layers| {
                config::broker_keys().map(|key| layers.describe_broker(key)).collect()
            })))
        }
        Ok(_) => Err(Refusal {
            code: ErrorCode::InvalidRequest,
            message: format!("Unexpected broker id, expected {own} or empty string, but received {name}"),
        }),
        Err(_) => Err(Refusal {
            code: ErrorCode::InvalidRequest,
            message: format!("Broker id must be an integer, but it is: {name}"),
        }),
    }
}

/// The settings of stores that were changed at run time. Their names have the prefix of a listener.
fn describe_stores(
    cx: &ViewContext<'_>,
    request: &DescribeConfigsRequest,
    broker: &str,
) -> Vec<DescribeConfigsResourceResult> {
    let describe = |(name, value): (&String, &String)| {
        let (_, key) = config::store_key(name)?;
        let value = (!key.is_sensitive()).then(|| value.clone());
        let item = Described { key, value, source: Source::DynamicBroker, synonyms: Vec::new() };
        Some(DescribeConfigsResourceResult { name: name.into(), ..result(request, item) })
    };
    let set = cx.view.image.overrides(ResourceKind::Broker, broker);
    set.into_iter().flat_map(|set| set.iter()).filter_map(describe).collect()
}

/// Kafka does not list some keys before they are set, and has no default for them.
fn without_unset_defaults(mut described: Vec<Described>) -> Vec<Described> {
    described.retain(|item| item.source != Source::Default || !config::is_hidden_unset(item.key));
    for item in described.iter_mut().filter(|item| config::is_hidden_unset(item.key)) {
        item.synonyms.retain(|synonym| synonym.source != Source::Default);
    }
    described
}

/// The dynamic defaults of all brokers: only what was set.
fn cluster_defaults(cx: &ViewContext<'_>) -> Vec<Described> {
    let none = Overrides::new();
    let set = cx.view.image.overrides(ResourceKind::Broker, "").map_or(&none, |set| set);
    let layers = Layers { broker: &none, cluster: set, fixed: &none };
    let keys = config::broker_keys().filter(|key| set.contains_key(key.name));
    let mut described: Vec<_> = keys.map(|key| layers.describe_broker(key)).collect();
    for item in &mut described {
        item.synonyms.retain(|synonym| synonym.source == Source::DynamicDefaultBroker);
    }
    described
}

/// The settings of what needs not exist: its own and defaults.
fn describe_named(
    cx: &ViewContext<'_>,
    (kind, name): (ResourceKind, &str),
    own_source: Source,
    keys: impl Iterator<Item = &'static config::ConfigKey>,
) -> Vec<Described> {
    let none = Overrides::new();
    let set = cx.view.image.overrides(kind, name).map_or(&none, |set| set);
    let describe = |key: &'static config::ConfigKey| {
        let own = set.get(key.name).cloned();
        let of_broker = key.broker_key.and_then(config::broker_key);
        let (default, inherited) =
            match of_broker.map(|key| cx.view.with_layers(|layers| layers.describe_broker(key))) {
                Some(described) => (described.value, described.source),
                None if kind == ResourceKind::Group => {
                    let default = config::group_default(key.name, set, cx.view.image.has_level_17());
                    (default.map(ToOwned::to_owned), Source::Default)
                }
                None => (key.default.map(ToOwned::to_owned), Source::Default),
            };
        let source = if own.is_some() { own_source } else { inherited };
        let synonyms = vec![Synonym { name: key.name, value: default.clone(), source: inherited }];
        // Not even the encrypted form of a secret is shown.
        let value = own.or(default).filter(|_| !key.is_sensitive());
        Described { key, value, source, synonyms }
    };
    keys.map(describe).collect()
}

/// The members of a role. There is no table of such keys.
fn describe_role(cx: &ViewContext<'_>, name: &str) -> Vec<DescribeConfigsResourceResult> {
    let set = cx.view.image.overrides(ResourceKind::Role, name);
    let entry = |(key, value): (&String, &String)| DescribeConfigsResourceResult {
        name: key.into(),
        value: Some(value.into()),
        config_source: Source::Role as i8,
        config_type: config::Kind::String as i8,
        ..DescribeConfigsResourceResult::default()
    };
    set.into_iter().flat_map(|set| set.iter()).map(entry).collect()
}

/// The same, with the places that Kafka names.
fn describe_client_metrics(cx: &ViewContext<'_>, name: &str) -> Vec<Described> {
    let resource = (ResourceKind::ClientMetrics, name);
    let mut described = describe_named(cx, resource, Source::ClientMetrics, config::client_metrics_keys());
    for item in &mut described {
        item.synonyms.clear();
        if item.source == Source::ClientMetrics {
            item.synonyms.push(Synonym {
                name: item.key.name,
                value: item.value.clone(),
                source: item.source,
            });
        }
    }
    described
}

fn result(request: &DescribeConfigsRequest, item: Described) -> DescribeConfigsResourceResult {
    let synonym = |synonym: Synonym| DescribeConfigsSynonym {
        name: synonym.name.into(),
        value: synonym.value.map(Into::into),
        source: synonym.source as i8,
        ..DescribeConfigsSynonym::default()
    };
    let synonyms = if request.include_synonyms { item.synonyms } else { Vec::new() };
    DescribeConfigsResourceResult {
        name: item.key.name.into(),
        value: item.value.map(Into::into),
        read_only: item.key.update == Update::ReadOnly,
        config_source: item.source as i8,
        is_sensitive: item.key.is_sensitive(),
        synonyms: synonyms.into_iter().map(synonym).collect(),
        config_type: item.key.kind as i8,
        documentation: request.include_documentation.then(|| item.key.documentation().into()),
        ..DescribeConfigsResourceResult::default()
    }
}
