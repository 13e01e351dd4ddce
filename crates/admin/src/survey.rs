//! Collects the health reports of all nodes, from a vantage point whose metadata is current.

use crate::health::{self, Finding, Report, Severity};
use crate::tasks;
use client::core::{ClusterSettings, Target};
use client::{Address, Admin, AdminError, ClusterDescription, TopicDescription};
use cluster::tier::{CheckAge, Coverage};
use std::collections::{BTreeMap, BTreeSet};

/// A cluster's metadata, and what its brokers report.
pub struct Survey {
    /// Connected to a broker that follows the controller, if there is one.
    pub admin: Admin,
    /// Its brokers.
    pub cluster: ClusterDescription,
    /// Its topics.
    pub topics: Vec<TopicDescription>,
    /// The reports of the unfenced brokers.
    pub reports: BTreeMap<i32, Report>,
    /// The worst that they report. `None` without uploaded records.
    pub tier_coverage: Option<Coverage>,
    /// The findings about all nodes, by the broker that has relayed them.
    relayed: BTreeMap<i32, Vec<Finding>>,
    settings: ClusterSettings,
}

impl Survey {
    /// Asks all unfenced brokers at once.
    ///
    /// # Errors
    /// When no broker returns metadata.
    pub async fn take(settings: ClusterSettings) -> Result<Self, AdminError> {
        let first = Self::through(settings).await?;
        let cut_off: BTreeSet<_> = first
            .relayed()
            .filter(|it| it.is_cut_off() || it.check == "demotion")
            .filter_map(|it| it.broker)
            .collect();
        let mut brokers = first.cluster.brokers.iter();
        let connected = brokers.find(|it| first.relayed.contains_key(&it.id) && !cut_off.contains(&it.id));
        // The metadata may have come from a broker that is cut off, or is demoted and about to report that.
        match connected.filter(|_| !cut_off.is_empty()) {
            Some(broker) => Self::through(first.settings_for(&broker.address)).await,
            None => Ok(first),
        }
    }

    async fn through(settings: ClusterSettings) -> Result<Self, AdminError> {
        let admin = Admin::new(settings.clone());
        let (cluster, topics) = (admin.describe_cluster().await?, admin.describe_all_topics().await?);
        admin.connect().await?;
        let ids: Vec<i32> = cluster.brokers.iter().filter(|it| !it.is_fenced).map(|it| it.id).collect();
        let ask =
            |id: &i32| -> tasks::Boxed<'_, _> { Box::pin(health::ask(&admin, *id, Target::Broker(*id))) };
        let (mut reports, mut relayed, mut tier_coverage) = (BTreeMap::new(), BTreeMap::new(), None);
        for (id, described) in ids.iter().zip(tasks::all(ids.iter().map(ask).collect()).await) {
            reports.insert(*id, described.report);
            tier_coverage = described.tier_coverage.into_iter().chain(tier_coverage).reduce(Coverage::worst);
            relayed.extend(described.relayed.map(|findings| (*id, findings)));
        }
        Ok(Self { admin, cluster, topics, reports, tier_coverage, relayed, settings })
    }

    fn settings_for(&self, address: &Address) -> ClusterSettings {
        ClusterSettings { bootstrap: vec![address.clone()], ..self.settings.clone() }
    }

    /// What brokers know of any node, with repetitions.
    pub fn relayed(&self) -> impl Iterator<Item = &Finding> {
        self.relayed.values().flatten()
    }

    /// Whether the health of the cluster depends on a sweep of tiered objects that has not finished.
    #[must_use]
    pub fn awaits_sweep(&self) -> bool {
        let is_healthy = |report: &Report| matches!(report, Report::Findings(all) if all.iter().all(|it| it.severity != Severity::Fault));
        self.tier_coverage.is_some_and(|it| it.sweep == CheckAge::Unknown)
            && self.reports.values().all(is_healthy)
    }

    /// Whether a broker reports a lost quorum, and none reports a controller.
    #[must_use]
    pub fn is_quorum_lost(&self) -> bool {
        let mut answered = self.reports.values().filter(|it| matches!(it, Report::Findings(_)));
        answered.clone().flat_map(Report::findings).any(Finding::is_lost_quorum)
            && answered.all(|report| report.findings().iter().any(Finding::is_cut_off))
    }

    /// The findings about all nodes, and those of the metadata.
    pub async fn findings(&self) -> Vec<Finding> {
        let mut findings: Vec<_> = self.reports.values().flat_map(Report::findings).cloned().collect();
        findings.extend(self.ask_fenced().await);
        if !self.is_quorum_lost() {
            findings.iter_mut().filter(|it| it.is_lost_quorum()).for_each(Finding::blame_connection);
        }
        // Each check of a node is taken from one source, and a node's own word comes first.
        for relayed in self.relayed.values() {
            let known: BTreeSet<_> = findings.iter().map(|it| (it.broker, it.check.clone())).collect();
            let is_new =
                |it: &&Finding| !known.contains(&(it.broker, it.check.clone())) && !self.is_outdated(it);
            findings.extend(relayed.iter().filter(is_new).cloned());
        }
        let unmonitored = self
            .reports
            .iter()
            .filter(|(id, it)| matches!(it, Report::Findings(_)) && !self.relayed.contains_key(id));
        findings.extend(unmonitored.map(|(id, _)| {
            let what = "Its flushes, peers and clock are not checked";
            Severity::Unknown.finding("brokers", what, "Upgrade it to this release of Ottla").of(*id)
        }));
        let running = findings.iter().filter(|it| it.severity == Severity::Fault).filter_map(|it| it.broker);
        findings.extend(health::of_metadata(&self.cluster, &self.topics, &running.collect()));
        findings
    }

    /// Whether a relayed finding is an older copy of what its broker has just been asked for.
    fn is_outdated(&self, finding: &Finding) -> bool {
        let is_by_others = finding.is_about_lost_voter() || finding.check == "demotion";
        finding.is_lost_quorum()
            || (!is_by_others && finding.broker.is_some_and(|id| self.relayed.contains_key(&id)))
    }

    /// A fenced broker may run, and reach no other node. It is in no client's metadata, so it is asked by address.
    async fn ask_fenced(&self) -> Vec<Finding> {
        let asked = self.cluster.brokers.iter().filter(|it| it.is_fenced).map(|broker| {
            Box::pin(async move {
                let admin = Admin::new(self.settings_for(&broker.address));
                let mut findings =
                    health::ask(&admin, broker.id, Target::Any).await.relayed.unwrap_or_default();
                findings.retain(|finding| finding.broker == Some(broker.id));
                findings
            }) as tasks::Boxed<'_, Vec<Finding>>
        });
        tasks::all(asked.collect()).await.concat()
    }
}
