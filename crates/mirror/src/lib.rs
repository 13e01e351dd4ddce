//! Copies topics from other Kafka clusters over links, whose settings are in the metadata.
//!
//! Each node copies the partitions that it leads, as a consumer of the other cluster, and stores the batches as they are. What
//! is done once for a link (topics, their settings, the offsets of groups) is done by the broker with the lowest id. Nothing
//! is remembered here: after a failure another node finds in the logs and in the metadata how far the copies are.
#![forbid(unsafe_code)]

pub mod admin;
mod configs;
mod group_list;
mod link;
mod node;
mod offsets;
mod settings;
mod source;
mod views;

pub use group_list::GroupList;
pub use link::access::acls::to_rule;
pub use node::Node;
pub use settings::{selected_topics, without_files};

use broker::View;
use cluster::config::{Overrides, ResourceKind};
use link::promotion;
use node::is_in_charge;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use views::NewViews;

/// How often lags are brought up to date, and an unfinished promotion is tried again.
const TICK: Duration = Duration::from_millis(500);

/// A link whose work runs on this node.
struct Running {
    settings: Arc<Overrides>,
    work: tokio::task::AbortHandle,
}

/// Copies over all links, as long as the node runs. Has to be called in a `LocalSet`.
pub async fn run<N: Node>(node: N) {
    let mut running: BTreeMap<String, Running> = BTreeMap::new();
    let mut work = JoinSet::new();
    let mut seen: Option<Arc<View>> = None;
    let mut views = NewViews::of(&node);
    loop {
        let (began, view) = (node.now(), node.view());
        // Nothing is looked through as long as the metadata are the same.
        if seen.as_ref().is_none_or(|seen| !Arc::ptr_eq(seen, &view)) {
            follow_links(&node, (&view, &views), &mut running, &mut work);
            let is_finished = !is_in_charge(&view) || promotion::finish(&node, &view).await;
            seen = is_finished.then_some(view);
        }
        for name in running.keys() {
            let now = node.now();
            node.links().update(name, |state| state.partitions.values_mut().for_each(|copy| copy.age(now)));
        }
        // Links end when they are aborted; there is nothing to learn from it.
        while work.try_join_next().is_some() {}
        tokio::select! {
            biased;
            () = views.next_after_work(began, node.now()) => {}
            () = tokio::time::sleep(TICK), if !running.is_empty() || seen.is_none() => {}
        }
    }
}

/// Starts the work of new links, and ends that of links that are gone or have other settings.
fn follow_links<N: Node>(
    node: &N,
    (view, views): (&View, &NewViews),
    running: &mut BTreeMap<String, Running>,
    work: &mut JoinSet<()>,
) {
    let links = view.image.configs_of(ResourceKind::MirrorLink);
    let wanted: BTreeMap<String, Arc<Overrides>> =
        links.map(|(resource, set)| (resource.name.to_string(), set.clone())).collect();
    running.retain(|name, link| {
        let stays = wanted.get(name) == Some(&link.settings);
        if !stays {
            link.work.abort();
            node.links().remove(name);
        }
        stays
    });
    for (name, settings) in wanted {
        running.entry(name).or_insert_with_key(|name| {
            let link = link::run(node.clone(), name.as_str().into(), settings.clone(), views.clone());
            Running { settings, work: work.spawn_local(link) }
        });
    }
}
