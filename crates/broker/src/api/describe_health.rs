//! DescribeHealth (20015, Ottla's own): what is wrong with this broker.

use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use crate::node::health::{Check, Finding};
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
        Handled::Response(DescribeHealthResponse {
            error_code,
            findings,
            ..DescribeHealthResponse::default()
        })
    }
}
