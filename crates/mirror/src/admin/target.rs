//! Reads the links and the mirror topics of the target cluster.

use super::{LinkState, MirrorError, MirrorTopic, Outcome, Status};
use crate::configs;
use client::core::Target;
use client::{Admin, AdminError, ConfigResource, ConfigSource, ErrorCode};
use cluster::config::{MIRROR_LINK_KEY, Overrides, ResourceKind};
use std::collections::BTreeMap;
use std::time::Duration;
use wire::describe_mirror_links::DescribeMirrorLinksRequest;

/// How long a broker may take to report, so that a dead one does not hold up a failover.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The links and the mirror topics.
///
/// # Errors
/// As [`links`].
pub async fn status(admin: &Admin) -> Outcome<Status> {
    let links = links(admin).await?;
    let all = admin.describe_all_topics().await?;
    let names: Vec<&str> = all.iter().map(|topic| topic.name.as_str()).collect();
    let described = configs::describe(admin, Target::Any, &names, Some(&MirrorTopic::KEYS)).await?;
    let mut topics = BTreeMap::new();
    for topic in &all {
        if let Some(Ok(set)) = described.get(&topic.name) {
            let leaders = topic.partitions.iter().map(|part| part.leader);
            topics.extend(MirrorTopic::new(&set.explicit, leaders).map(|found| (topic.name.clone(), found)));
        }
    }
    // Topics whose settings the user may not read are known from the reports alone.
    for (name, link) in &links {
        let set = Overrides::from([(MIRROR_LINK_KEY.to_owned(), name.clone())]);
        let counts: BTreeMap<&String, i32> =
            link.partitions.keys().map(|(topic, index)| (topic, index + 1)).collect();
        for (topic, count) in
            counts.into_iter().filter(|(topic, _)| !matches!(described.get(*topic), Some(Ok(_))))
        {
            topics
                .extend(MirrorTopic::new(&set, (0..count).map(|_| None)).map(|found| (topic.clone(), found)));
        }
    }
    Ok(Status { links, topics })
}

/// The links of the cluster, by name. A broker that does not respond is an error of each link.
///
/// # Errors
/// If the cluster does not respond, or has no links because it is not Ottla.
pub async fn links(admin: &Admin) -> Outcome<BTreeMap<String, LinkState>> {
    let names = match admin.list_config_resources(ResourceKind::MirrorLink as i8).await {
        Err(error) if error.code() == ErrorCode::UnsupportedVersion => {
            return Err(MirrorError::Refused(
                "this cluster has no links: only Ottla copies topics from other clusters".to_owned(),
            ));
        }
        names => names?,
    };
    let mut links: BTreeMap<String, LinkState> =
        names.into_iter().map(|name| (name, LinkState::default())).collect();
    admin.connect().await?;
    for broker in admin.describe_cluster().await?.brokers.iter().filter(|broker| !broker.is_fenced) {
        let request = DescribeMirrorLinksRequest { links: None, ..DescribeMirrorLinksRequest::default() };
        let call = admin.call(Target::Broker(broker.id), 0..=0, request);
        let Ok(Ok(response)) = tokio::time::timeout(REPORT_TIMEOUT, call).await else {
            links.values_mut().for_each(|link| link.add_silent(broker.id));
            continue;
        };
        let code = ErrorCode::from_code(response.error_code);
        if !code.is_none() {
            return Err(AdminError::Refused { code, subject: String::new(), message: None }.into());
        }
        for link in response.links {
            if let Some(state) = links.get_mut(link.name.as_str()) {
                state.add(broker.id, link);
            }
        }
    }
    Ok(links)
}

/// One link.
///
/// # Errors
/// As [`links`], and if there is no such link.
pub async fn link(admin: &Admin, name: &str) -> Outcome<LinkState> {
    let unknown =
        || MirrorError::NotFound(format!("there is no link {name}; `ottla mirror link list` shows all"));
    links(admin).await?.remove(name).ok_or_else(unknown)
}

/// Whether a topic is copied from another cluster.
///
/// # Errors
/// If the cluster does not answer.
pub async fn is_copy(admin: &Admin, topic: &str) -> Outcome<bool> {
    let resource = ConfigResource::Topic(topic.to_owned());
    let set = admin.describe_configs(&resource, Some(&[MIRROR_LINK_KEY])).await?;
    Ok(set.iter().any(|entry| entry.source == ConfigSource::Topic))
}
