//! The metrics that clients have pushed to this node, with labels that name the client.

use super::page::{Labelled, Page};
use broker::PushedMetrics;
use std::collections::BTreeMap;
use std::fmt;

pub(super) fn write(clients: &[PushedMetrics], page: &mut Page<'_>) -> fmt::Result {
    let help = "Clients that push metrics to this node";
    page.gauge("ottla_client_metrics_clients", help, clients.len() as u64)?;
    let left_out = clients.iter().filter(|client| client.is_left_out).count();
    let help = "Clients whose metrics are not listed, because there are too many";
    page.gauge("ottla_client_metrics_left_out", help, left_out as u64)?;
    let instances: Vec<String> = clients.iter().map(|client| client.instance.to_string()).collect();
    // A page has all values of a metric together.
    let mut by_name: BTreeMap<&str, Vec<Labelled<'_>>> = BTreeMap::new();
    for (client, instance) in clients.iter().zip(&instances) {
        for (series, value) in client.samples.iter() {
            let own: [(&str, &str); 3] =
                [("client_id", &client.client_id), ("client_instance_id", instance), ("user", &client.user)];
            let others = series.labels.iter().map(|(name, value)| (&**name, &**value));
            by_name.entry(&series.name).or_default().push((own.into_iter().chain(others).collect(), value));
        }
    }
    by_name.iter().try_for_each(|(name, rows)| page.unknown(name, rows))
}
