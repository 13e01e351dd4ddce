//! Finds what is wrong with a cluster: what its brokers report of themselves, and what its metadata shows.

use base::Span;
use client::core::{PartitionMetadata, Target};
use client::{
    Admin, CallError, ClusterDescription, ErrorCode, QuorumDescription, TopicDescription, Transport,
};
use cluster::health::NodeFinding;
use cluster::tier::{CheckAge, Coverage};
use std::collections::{BTreeMap, BTreeSet};
use wire::describe_health::{DescribeHealthRequest, DescribeHealthResponse, DescribedFinding};

/// How long a broker may take: one that does not respond must not hide the others.
const PATIENCE: Span = Span::from_secs(3);
/// How many partitions a finding names.
const NAMED_MAX: usize = 5;

/// How much a finding matters, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Clients are affected, or a broker is down.
    Fault,
    /// A check could not be made.
    Unknown,
    /// Clients may be affected later.
    Warning,
}

/// Something that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    /// How much it matters.
    pub severity: Severity,
    /// What it is about.
    pub check: String,
    /// The broker that it is about.
    pub broker: Option<i32>,
    /// A sentence without a full stop.
    pub what: String,
    /// What the operator can do, likewise.
    pub remedy: String,
}

/// What a broker says of itself.
#[derive(Clone, Debug)]
pub enum Report {
    /// Its findings.
    Findings(Vec<Finding>),
    /// It does not respond.
    Silent(Finding),
    /// It is of a release without reports, or the caller lacks the permission.
    Withheld(Finding),
}

impl Severity {
    const fn of(is_fault: bool) -> Self {
        if is_fault { Self::Fault } else { Self::Warning }
    }

    /// Its name in tables and JSON.
    #[must_use]
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// A finding about the whole cluster.
    pub fn finding(self, check: &str, what: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding {
            severity: self,
            check: check.to_owned(),
            broker: None,
            what: what.into(),
            remedy: remedy.into(),
        }
    }
}

impl Finding {
    pub(crate) fn of(self, broker: i32) -> Self {
        Self { broker: Some(broker), ..self }
    }

    /// Whether a broker says that it has no controller.
    #[must_use]
    pub fn is_lost_quorum(&self) -> bool {
        self.check == "quorum" && self.severity == Severity::Fault
    }

    /// Whether a broker says that its metadata may be stale.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.is_lost_quorum() || self.check == "isolation"
    }

    /// Whether a node says that it cannot reach the voter that this is about.
    #[must_use]
    pub fn is_about_lost_voter(&self) -> bool {
        self.check == "quorum" && self.severity == Severity::Warning && self.broker.is_some()
    }

    /// Corrects a broker that takes the quorum for lost while others have a controller. Its remedy would split
    /// the cluster.
    pub(crate) fn blame_connection(&mut self) {
        let remedy = "Check the network between it and the voters. The quorum needs no recovery";
        let found = Severity::Fault.finding("isolation", "It cannot reach the controller", remedy);
        *self = Self { broker: self.broker, ..found };
    }
}

impl Report {
    /// All that it has.
    #[must_use]
    pub fn findings(&self) -> &[Finding] {
        match self {
            Self::Findings(findings) => findings,
            Self::Silent(finding) | Self::Withheld(finding) => std::slice::from_ref(finding),
        }
    }
}

/// A broker's response to DescribeHealth.
pub(crate) struct Described {
    pub(crate) report: Report,
    /// Its findings about all nodes, unless it is of an earlier release.
    pub(crate) relayed: Option<Vec<Finding>>,
    pub(crate) tier_coverage: Option<Coverage>,
    /// It is Kafka, or of a release without reports.
    pub(crate) is_unsupported: bool,
}

pub(crate) async fn ask(admin: &Admin, broker: i32, target: Target) -> Described {
    let request = DescribeHealthRequest::default();
    let send = || admin.transport().send(target, 0..=0, request.clone(), PATIENCE);
    let began = admin.transport().now();
    let mut response = send().await;
    // A broker that is cut off disconnects its clients every few seconds.
    if response.is_err() && admin.transport().now() < began + PATIENCE {
        response = send().await;
    }
    let allowed = response.as_ref().ok().filter(|response| response.error_code == 0);
    let relayed = allowed.and_then(|response| NodeFinding::decode_all(response.cluster_findings.as_ref()?));
    let finding =
        |it: NodeFinding| Severity::of(it.is_fault).finding(&it.check, it.what, it.remedy).of(it.node.0);
    Described {
        tier_coverage: allowed.and_then(|response| {
            let age = |field: &Option<_>| field.clone().map(CheckAge::decode);
            Some(Coverage { sweep: age(&response.sweep_age)?, scrub: age(&response.scrub_age)? })
        }),
        is_unsupported: matches!(response, Err(CallError::UnsupportedVersion { .. })),
        report: report_of(broker, response),
        relayed: relayed.map(|all| all.into_iter().map(finding).collect()),
    }
}

fn report_of(broker: i32, response: Result<DescribeHealthResponse, CallError>) -> Report {
    let withheld =
        |what, remedy| Report::Withheld(Severity::Unknown.finding("brokers", what, remedy).of(broker));
    let finding = |DescribedFinding { check, is_fault, what, remedy, .. }| {
        Severity::of(is_fault).finding(&check, &*what, &*remedy).of(broker)
    };
    match response {
        Ok(response) if response.error_code == 0 => {
            Report::Findings(response.findings.into_iter().map(finding).collect())
        }
        Ok(response) => withheld(
            ErrorCode::from_code(response.error_code).to_string(),
            "Use a user with Describe on the cluster",
        ),
        Err(CallError::UnsupportedVersion { .. }) => {
            withheld("It does not report its health".to_owned(), "Upgrade it to this release of Ottla")
        }
        Err(error) => {
            let remedy = "Start it if it is down. Otherwise see its other findings, and check the address that it advertises";
            Report::Silent(
                Severity::Fault
                    .finding("brokers", format!("It does not respond: {error}"), remedy)
                    .of(broker),
            )
        }
    }
}

/// Fenced brokers, and the replicas and racks of partitions. `running` has the fenced brokers that report a fault.
#[must_use]
pub fn of_metadata(
    cluster: &ClusterDescription,
    topics: &[TopicDescription],
    running: &BTreeSet<i32>,
) -> Vec<Finding> {
    let racks: BTreeMap<i32, &str> =
        cluster.brokers.iter().filter_map(|broker| Some((broker.id, broker.rack.as_deref()?))).collect();
    let rack_count = BTreeSet::from_iter(racks.values()).len();
    let shares_racks = |partition: &PartitionMetadata| {
        let own: Option<BTreeSet<_>> = partition.replicas.iter().map(|id| racks.get(id)).collect();
        own.is_some_and(|own| own.len() < partition.replicas.len().min(rack_count))
    };
    let partitions = |severity: Severity,
                      (check, what, remedy),
                      is_meant: &dyn Fn(&PartitionMetadata) -> bool| {
        let all = topics.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)));
        let names: Vec<_> = all
            .filter(|(_, one)| is_meant(one))
            .map(|(topic, one)| format!("{}-{}", topic.name, one.index))
            .collect();
        (!names.is_empty()).then(|| severity.finding(check, format!("{what}: {}", some_of(&names)), remedy))
    };
    let mut findings = Vec::new();
    for broker in &cluster.brokers {
        findings.extend(broker.is_fenced.then(|| of_fenced(broker.id, running.contains(&broker.id))));
        let lacks_rack = broker.rack.is_none() && rack_count > 0;
        findings.extend(lacks_rack.then(|| {
            Severity::Warning
                .finding("racks", "It has no rack, and other brokers have one", "Set broker.rack")
                .of(broker.id)
        }));
    }
    let offline = (
        "replicas",
        "Partitions without a leader",
        "Start a broker that has all of their records. If none is left, `ottla topic alter TOPIC -c \
         unclean.leader.election.enable=true` elects another replica, and loses the records that it lacks. A backup can then \
         restore a partition that is empty",
    );
    findings.extend(partitions(Severity::Fault, offline, &|one| one.leader.is_none()));
    let lagging = (
        "replicas",
        "Under-replicated partitions",
        "Resolve the findings about their brokers, or wait for their replicas to catch up",
    );
    findings.extend(partitions(Severity::Warning, lagging, &|one| {
        one.leader.is_some() && one.isr.len() < one.replicas.len()
    }));
    let single = (
        "replicas",
        "Partitions with a single replica",
        "`ottla config set --brokers default.replication.factor=3` raises all topics that were created without a factor, \
         which can triple their disk use. For the others, use `ottla topic alter TOPIC --replication-factor 3`",
    );
    findings.extend(partitions(Severity::Warning, single, &|one| {
        one.replicas.len() == 1 && cluster.brokers.len() > 1
    }));
    let crowded = (
        "racks",
        "Partitions whose replicas could be in more racks",
        "Reassign them with `ottla topic move`",
    );
    findings.extend(partitions(Severity::Warning, crowded, &shares_racks));
    findings
}

fn of_fenced(id: i32, is_running: bool) -> Finding {
    let (what, remedy) = match is_running {
        true => (
            "It is fenced, although it runs",
            "Resolve its other faults; it then rejoins by itself".to_owned(),
        ),
        false => (
            "It is fenced",
            format!("Start it, or remove it with `ottla cluster drain {id}` and `ottla cluster remove {id}`"),
        ),
    };
    Severity::Fault.finding("brokers", what, remedy).of(id)
}

/// Voters whose loss the quorum cannot survive.
#[must_use]
pub fn of_quorum(quorum: &QuorumDescription) -> Option<Finding> {
    let (voters, members) = (quorum.voters.len(), quorum.voters.len() + quorum.observers.len());
    (voters < 3 && members >= 3).then(|| {
        let what = format!(
            "Only {voters} of {members} nodes are voters, so the quorum survives the loss of none of them"
        );
        Severity::Warning.finding("quorum", what, "Add voters with `ottla cluster add --voter ID`")
    })
}

/// The first names, and how many others there are.
#[must_use]
pub fn some_of(names: &[String]) -> String {
    let (first, others) = names.split_at(names.len().min(NAMED_MAX));
    first.join(", ") + &if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::{Address, BrokerDescription};

    /// The checks and texts for brokers with racks, and partitions with their replicas and their ISR.
    fn found(racks: &[Option<&str>], partitions: &[(&[i32], &[i32])]) -> Vec<String> {
        let broker = |(id, rack): (i32, &Option<&str>)| {
            let address = Address { host: String::new(), port: 0 };
            BrokerDescription { id, address, rack: rack.map(str::to_owned), is_fenced: false }
        };
        let partition = |(index, (replicas, isr)): (i32, &(&[i32], &[i32]))| {
            let (leader, replicas, isr) = (isr.first().copied(), replicas.to_vec(), isr.to_vec());
            PartitionMetadata { index, leader, leader_epoch: 0, replicas, isr, offline: Vec::new() }
        };
        let cluster = ClusterDescription {
            id: String::new(),
            controller: None,
            brokers: (1..).zip(racks).map(broker).collect(),
        };
        let partitions = (0..).zip(partitions).map(partition).collect();
        let topic =
            TopicDescription { name: "t".to_owned(), id: base::Uuid::ZERO, is_internal: false, partitions };
        of_metadata(&cluster, &[topic], &BTreeSet::new())
            .iter()
            .map(|one| format!("{}: {}", one.severity.name(), one.what))
            .collect()
    }

    #[test]
    fn replicas_are_checked_against_the_brokers_and_racks_that_exist() {
        assert!(found(&[None], &[(&[1], &[1])]).is_empty());
        assert!(
            found(&[Some("a"), Some("a"), Some("b")], &[(&[1, 2, 3], &[1, 2, 3]), (&[1, 3], &[1, 3])])
                .is_empty()
        );
        assert_eq!(
            found(
                &[Some("a"), Some("a"), Some("b"), None],
                &[(&[1, 2], &[1, 2]), (&[1, 3], &[1]), (&[4], &[])]
            ),
            [
                "warning: It has no rack, and other brokers have one",
                "fault: Partitions without a leader: t-2",
                "warning: Under-replicated partitions: t-1",
                "warning: Partitions with a single replica: t-2",
                "warning: Partitions whose replicas could be in more racks: t-0",
            ]
        );
    }
}
