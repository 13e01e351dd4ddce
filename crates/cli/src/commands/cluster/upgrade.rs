//! `ottla cluster upgrade`: shows the feature levels, and finalizes them once all nodes run a new release.
//!
//! The controller checks a level against its own release only. This command therefore asks every broker first.

use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, list, show, table};
use clap::Args;
use client::{Admin, ClusterDescription, Features, QuorumDescription};
use cluster::controller::OTTLA_VERSION;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const NO_ROLLBACK: &str = "nodes cannot go back to a release that does not support these levels";

/// `ottla cluster upgrade`
#[derive(Debug, Args)]
pub(crate) struct Upgrade {
    /// Raise all features to the highest level that the nodes support. A rollback is not possible afterwards.
    #[arg(long, group = "change")]
    finalize: bool,
    /// Raise only this feature, such as share.version=2. May be repeated. Levels cannot be lowered.
    #[arg(long, group = "change", value_name = "NAME=LEVEL", value_parser = level)]
    feature: Vec<(String, i16)>,
    /// Validate the levels without changing them.
    #[arg(long, requires = "change")]
    dry_run: bool,
    /// Upgraded nodes whose release cannot be queried, separated by commas: dedicated controllers or stopped
    /// nodes.
    #[arg(long, value_delimiter = ',', value_name = "ID")]
    without: Vec<i32>,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// The feature levels of a cluster.
#[derive(Debug, Default)]
pub(super) struct Levels {
    brokers: BTreeMap<i32, Features>,
    /// The nodes whose release is not known.
    unknown: BTreeSet<i32>,
}

/// New levels by feature.
type Changes = BTreeMap<String, i16>;

impl Upgrade {
    pub(super) async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let cluster = admin.describe_cluster().await?;
        let mut levels = Levels::read(&admin, &cluster, self.connect.patience()).await;
        if levels.brokers.is_empty() {
            return Err(Failure::unhealthy("no broker reports its feature levels; see `ottla cluster info`"));
        }
        let is_change = self.finalize || !self.feature.is_empty();
        match admin.describe_quorum().await {
            Ok(quorum) => levels.add_members(&quorum),
            Err(error) if is_change && levels.is_ottla() => return Err(error.into()),
            Err(_) => {}
        }
        levels.unknown.retain(|id| !self.without.contains(id));
        let changes = if is_change { levels.plan(&self.feature)? } else { Changes::new() };
        if !changes.is_empty() {
            admin.upgrade_features(&changes, self.dry_run).await?;
        }
        let rows: Vec<_> =
            changes.iter().map(|(name, to)| (name.as_str(), levels.finalized(name), *to)).collect();
        if !self.dry_run {
            levels.apply(&changes);
        }
        show(self.output, || self.text(&levels, &rows), || self.json(&levels, &rows))
    }

    fn text(&self, levels: &Levels, changes: &[(&str, i16, i16)]) -> String {
        let row = |name: &str| {
            let numbers = [levels.finalized(name), levels.supported(name)].map(|level| level.to_string());
            [name.to_owned()].into_iter().chain(numbers).chain([list(&levels.behind(name))]).collect()
        };
        let rows = table(
            &["feature", "finalized", "supported", "nodes behind"],
            levels.names().into_iter().map(row),
        );
        let changed: Vec<_> =
            changes.iter().map(|(name, from, to)| format!("{name} from {from} to {to}")).collect();
        let summary = match (changed.join(", "), self.dry_run) {
            (changed, _) if changed.is_empty() => levels.summary(),
            (changed, true) => {
                format!("Would raise {changed}. After that, {NO_ROLLBACK}. Nothing was changed.")
            }
            (changed, false) => format!("Raised {changed}. From now on, {NO_ROLLBACK}."),
        };
        format!("{}\n\n{summary}", rows.trim_end())
    }

    fn json(&self, levels: &Levels, changes: &[(&str, i16, i16)]) -> Json {
        let number = |level: i16| Json::from(i32::from(level));
        let feature = |name: &str| {
            Json::Object(vec![
                ("name", name.into()),
                ("finalized", number(levels.finalized(name))),
                ("supported", number(levels.supported(name))),
                ("nodes_behind", levels.behind(name).into_iter().collect()),
            ])
        };
        let change = |&(name, from, to): &(&str, i16, i16)| {
            Json::Object(vec![("name", name.into()), ("from", number(from)), ("to", number(to))])
        };
        Json::Object(vec![
            ("upgrade_finalized", levels.is_finalized().into()),
            ("features", levels.names().into_iter().map(feature).collect()),
            ("unknown_nodes", levels.unknown.iter().copied().collect()),
            ("changes", changes.iter().map(change).collect()),
            ("dry_run", self.dry_run.into()),
        ])
    }
}

impl Levels {
    /// Asks each broker. One that does not answer within `patience` must not hide the others.
    pub(super) async fn read(admin: &Admin, cluster: &ClusterDescription, patience: Duration) -> Self {
        let mut levels = Self::default();
        for broker in &cluster.brokers {
            if !broker.is_fenced
                && let Ok(Ok(features)) =
                    tokio::time::timeout(patience, admin.describe_features(broker.id)).await
            {
                levels.brokers.insert(broker.id, features);
            } else {
                levels.unknown.insert(broker.id);
            }
        }
        levels
    }

    /// `None` for a cluster that is not Ottla's: its operators may keep features off on purpose.
    pub(super) fn is_finalized(&self) -> Option<bool> {
        self.is_ottla().then(|| self.unfinalized().is_empty())
    }

    /// The features of which some broker supports a higher level.
    pub(super) fn unfinalized(&self) -> Vec<&str> {
        let is_open = |name: &&str| self.is_ottla() && self.finalized(name) < self.newest(name);
        self.names().into_iter().filter(is_open).collect()
    }

    fn add_members(&mut self, quorum: &QuorumDescription) {
        let members = quorum.voters.iter().chain(&quorum.observers).map(|member| member.id);
        self.unknown.extend(members.filter(|id| !self.brokers.contains_key(id)));
    }

    fn is_ottla(&self) -> bool {
        self.brokers.values().any(|features| features.supported.contains_key(OTTLA_VERSION))
    }

    /// Features that have no level but 0 are left out.
    fn names(&self) -> BTreeSet<&str> {
        let all = self.brokers.values().flat_map(|features| features.supported.keys());
        all.map(String::as_str).filter(|name| self.newest(name) > 0).collect()
    }

    fn finalized(&self, name: &str) -> i16 {
        let latest = self.brokers.values().max_by_key(|features| features.epoch);
        latest.and_then(|features| features.finalized.get(name).copied()).unwrap_or(0)
    }

    /// The highest level of each broker.
    fn highest(&self, name: &str) -> impl Iterator<Item = (i32, i16)> {
        self.brokers
            .iter()
            .map(move |(id, features)| (*id, features.supported.get(name).map_or(0, |levels| *levels.end())))
    }

    /// The highest level that all brokers support.
    fn supported(&self, name: &str) -> i16 {
        self.highest(name).map(|(_, level)| level).min().unwrap_or(0)
    }

    /// The highest level that any broker supports.
    fn newest(&self, name: &str) -> i16 {
        self.highest(name).map(|(_, level)| level).max().unwrap_or(0)
    }

    fn below(&self, name: &str, level: i16) -> Vec<i32> {
        self.highest(name).filter(|(_, highest)| *highest < level).map(|(id, _)| id).collect()
    }

    fn behind(&self, name: &str) -> Vec<i32> {
        self.below(name, self.newest(name))
    }

    /// The levels to send: the chosen ones, or the newest of all features if none is chosen.
    fn plan(&self, chosen: &[(String, i16)]) -> Done<Changes> {
        if !self.is_ottla() {
            return Err(Failure::failed(format!(
                "this is not an Ottla cluster: its brokers do not have the feature {OTTLA_VERSION}. Nothing was changed. Check the \
                 address, or use the tools of that cluster"
            )));
        }
        let mut changes: Changes = chosen.iter().cloned().collect();
        if changes.is_empty() {
            changes.extend(self.unfinalized().into_iter().map(|name| (name.to_owned(), self.newest(name))));
        }
        changes.iter().try_for_each(|(name, level)| self.check(name, *level))?;
        changes.retain(|name, level| *level != self.finalized(name));
        if changes.is_empty() || self.unknown.is_empty() {
            return Ok(changes);
        }
        let ids = list(&Vec::from_iter(self.unknown.iter().copied()));
        Err(Failure::unhealthy(format!(
            "the release of these nodes is not known: {ids}. They are stopped, are dedicated controllers, or lack this listener. Nothing was \
             changed. If you have upgraded them, repeat this command with --without {ids}"
        )))
    }

    fn check(&self, name: &str, level: i16) -> Done {
        if !self.brokers.values().any(|features| features.supported.contains_key(name)) {
            return Err(Failure::not_found(format!(
                "there is no feature {name}; `ottla cluster upgrade` lists them"
            )));
        }
        match self.below(name, level).as_slice() {
            [] => Ok(()),
            ids => Err(Failure::failed(format!(
                "these nodes do not support {name}={level}: {}. Nothing was changed. Upgrade them first",
                list(ids)
            ))),
        }
    }

    /// Brokers report new levels a moment after the controller has committed them.
    fn apply(&mut self, changes: &Changes) {
        for features in self.brokers.values_mut() {
            features.finalized.extend(changes.clone());
        }
    }

    fn summary(&self) -> String {
        let is_mixed = self.names().iter().any(|name| !self.behind(name).is_empty());
        let state = match self.is_finalized() {
            None => {
                return "This is not an Ottla cluster. This command does not change its levels.".to_owned();
            }
            Some(true) if is_mixed => {
                "Some nodes run a release below the finalized levels. Upgrade them.".to_owned()
            }
            Some(true) => "All feature levels are finalized.".to_owned(),
            Some(false) if is_mixed => {
                "The upgrade is not finalized. Upgrade the nodes that are behind first.".to_owned()
            }
            Some(false) => {
                format!(
                    "The upgrade is not finalized. `ottla cluster upgrade --finalize` raises the levels. After that, {NO_ROLLBACK}."
                )
            }
        };
        match Vec::from_iter(self.unknown.iter().copied()).as_slice() {
            [] => state,
            ids => format!("{state}\nThe release of these nodes is not known: {}.", list(ids)),
        }
    }
}

fn level(text: &str) -> Result<(String, i16), String> {
    let parsed = text.split_once('=').and_then(|(name, level)| Some((name.to_owned(), level.parse().ok()?)));
    parsed.ok_or_else(|| "expected NAME=LEVEL, such as share.version=2".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Brokers from 1 on, with their highest levels of a feature that is finalized at 3.
    fn levels(name: &str, highest: &[i16]) -> Levels {
        let broker = |highest: &i16| {
            let mut features = Features::default();
            features.supported.insert(name.to_owned(), 0..=*highest);
            features.finalized.insert(name.to_owned(), 3);
            features
        };
        Levels { brokers: (1..).zip(highest.iter().map(broker)).collect(), unknown: BTreeSet::new() }
    }

    #[test]
    fn levels_are_raised_only_if_all_nodes_support_them() {
        let to = |level| [(OTTLA_VERSION.to_owned(), level)];
        let mixed = levels(OTTLA_VERSION, &[5, 4]);
        assert_eq!(mixed.is_finalized(), Some(false));
        assert!(mixed.plan(&[]).unwrap_err().to_string().contains("do not support ottla.version=5: 2."));
        assert_eq!(mixed.plan(&to(4)).unwrap(), to(4).into());
        let mut upgraded = levels(OTTLA_VERSION, &[5, 5]);
        assert_eq!(upgraded.plan(&[]).unwrap(), to(5).into());
        upgraded.unknown.insert(9);
        assert!(upgraded.plan(&[]).unwrap_err().to_string().contains("--without 9"));
        upgraded.apply(&to(5).into());
        assert_eq!((upgraded.is_finalized(), upgraded.plan(&[]).unwrap()), (Some(true), Changes::new()));
    }

    #[test]
    fn the_levels_of_apache_kafka_are_never_raised() {
        let kafka = levels("metadata.version", &[30]);
        for chosen in [vec![], vec![("metadata.version".to_owned(), 30)]] {
            assert!(kafka.plan(&chosen).unwrap_err().to_string().contains("not an Ottla cluster"));
        }
        assert_eq!((kafka.is_finalized(), kafka.unfinalized()), (None, vec![]));
    }
}
