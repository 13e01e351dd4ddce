//! DescribeHealth (20015, Ottla's own): what is wrong with this broker, and in a tagged field with the
//! whole cluster.

use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use crate::monitoring::health::{Check, Finding, NodeFinding};
use wire::describe_health::{DescribeHealthRequest, DescribeHealthResponse, DescribedFinding};

pub(super) struct DescribeHealth;

impl Api for DescribeHealth {
    type Request = DescribeHealthRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Describe, ResourceType::Cluster)];
}

impl OnView for DescribeHealth {
    fn handle(cx: &ViewContext<'_>, _: DescribeHealthRequest) -> Handled<DescribeHealthResponse> {
        let described = |(check, Finding { is_fault, what, remedy }): (Check, _)| DescribedFinding {
            check: check.name().into(),
            is_fault,
            what: what.into(),
            remedy: remedy.into(),
            ..DescribedFinding::default()
        };
        let (error_code, findings) = match cx.access::<Self>().cluster() {
            Ok(()) => (0, cx.health.findings().into_iter().map(described).collect()),
            Err(code) => (code.code(), Vec::new()),
        };
        let of_cluster = cx.health.findings_of_cluster(cx.view.node.config.node_id);
        let coverage = cx.health.tier_coverage().filter(|_| error_code == 0);
        Handled::Response(DescribeHealthResponse {
            error_code,
            findings,
            cluster_findings: Some(NodeFinding::encode_all(if error_code == 0 { &of_cluster } else { &[] })),
            sweep_age: coverage.map(|coverage| coverage.sweep.encode()),
            scrub_age: coverage.map(|coverage| coverage.scrub.encode()),
            ..DescribeHealthResponse::default()
        })
    }
}
