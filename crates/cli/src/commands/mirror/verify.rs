//! `ottla mirror verify`: compares mirror topics with their sources.

use super::link::{Source, own_settings};
use super::list::known;
use super::selection::Selection;
use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::{note, say, table};
use clap::Args;
use client::core::ClusterSettings;
use client::{Admin, ConfigResource};
use cluster::config::{MIRROR_SOURCE_KEY, Overrides};
use mirror::admin::{Verified, Verifier};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// `ottla mirror verify`
#[derive(Debug, Args)]
pub(crate) struct Verify {
    #[command(flatten)]
    selection: Selection,
    /// A file with Kafka client settings for the source cluster. Default: the one that the link names.
    #[arg(long, value_name = "FILE")]
    client_config: Option<PathBuf>,
    #[command(flatten)]
    connect: Connect,
}

impl Verify {
    pub(super) async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let (topics, status) = self.selection.resolve(&admin).await?;
        let (mut rows, mut failed) = (Vec::new(), Vec::new());
        for link in status.topics.values().map(|topic| &topic.link).collect::<BTreeSet<_>>() {
            let set = own_settings(&admin, link).await?;
            let set = set.into_iter().filter_map(|entry| Some((entry.name, entry.value?))).collect();
            let source = self.source(link, &set)?;
            if self.selection.is_whole_link() {
                // The link looks for new topics only every few seconds, and not while it is paused.
                let all = Admin::new(source.clone()).describe_all_topics().await?;
                let selected = mirror::selected_topics(&set, &all).map_err(Failure::failed)?;
                for topic in status.unnoticed(link, selected) {
                    note(&format!("{topic} is left out: it is not mirrored yet"));
                    failed.push(topic);
                }
            }
            let verifier = Verifier::new(self.connect.settings()?, source, self.connect.patience());
            for topic in status.topics_of(link) {
                let found = verify(&admin, &verifier, &topic).await;
                rows.extend(found.iter().flatten().map(|found| row(&topic, found)));
                let mut remarks = status.differences(&topic);
                if !found.as_ref().is_ok_and(|found| found.iter().all(|part| part.failures.is_empty())) {
                    remarks.extend(
                        found
                            .err()
                            .map(|error| format!("not verified: {error}"))
                            .or_else(|| status.error(&topic)),
                    );
                    failed.push(topic.clone());
                }
                remarks.iter().for_each(|remark| note(&format!("{topic}: {remark}")));
            }
        }
        say(&table(&["topic", "partition", "from", "to", "bytes", "records"], rows))?;
        let covered = self.selection.check_covered(&admin, &topics).await;
        if failed.is_empty() {
            return covered;
        }
        Err(Failure::unhealthy(format!(
            "not verified as equal to the source: {}. Wait for a topic that lags; delete one that differs to copy it again",
            failed.join(", ")
        )))
    }

    fn source(&self, link: &str, set: &Overrides) -> Done<ClusterSettings> {
        let value = |key: &str| set.get(key).cloned();
        let source = Source {
            from: value("bootstrap.servers")
                .ok_or_else(|| Failure::not_found(format!("the link {link} was deleted")))?,
            client_config: self
                .client_config
                .clone()
                .or_else(|| value("client.config.file").map(PathBuf::from)),
        };
        source.settings()
    }
}

async fn verify(admin: &Admin, verifier: &Verifier, topic: &str) -> Done<Vec<Verified>> {
    let set =
        admin.describe_configs(&ConfigResource::Topic(topic.to_owned()), Some(&[MIRROR_SOURCE_KEY])).await?;
    let source = set.first().and_then(|entry| entry.value.as_deref()).unwrap_or(topic);
    Ok(verifier.verify(topic, source).await?)
}

fn row(topic: &str, found: &Verified) -> Vec<String> {
    let mut result = found.failures.clone();
    if result.is_empty() {
        result.push(if found.by_keys { "same last value for each key" } else { "same" }.to_owned());
    }
    result.extend(found.kept_from.map(|start| format!("the mirror begins earlier, at offset {start}")));
    let (start, end) = found.range.unzip();
    vec![
        topic.to_owned(),
        found.partition.to_string(),
        known(start),
        known(end),
        found.bytes.to_string(),
        result.join("; "),
    ]
}
