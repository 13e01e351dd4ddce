//! Balances the leaders by traffic. The controller plans and moves in one decision.

use client::core::Target;
use client::{Admin, ErrorCode};
use cluster::traffic::{Options, Plan};
use wire::elect_leaders::ElectLeadersRequest;

/// The moves that the controller has made, or would make.
///
/// # Errors
/// The cause, as a sentence for the operator.
pub async fn balance(admin: &Admin, options: Options) -> Result<Plan, String> {
    let request = ElectLeadersRequest {
        topic_partitions: Some(Vec::new()),
        balance_by_traffic: Some(options.encode()),
        ..Default::default()
    };
    let response = admin.call(Target::Controller, 2..=2, request).await.map_err(|error| error.to_string())?;
    if let Some(plan) = response.traffic_plan {
        return Plan::decode(plan).map_err(|error| error.to_string());
    }
    Err(match (response.traffic_refusal, ErrorCode::from_code(response.error_code)) {
        (Some(cause), _) => String::from_utf8_lossy(&cause).into(),
        (None, ErrorCode::None) => "the controller does not balance by traffic: upgrade all nodes".into(),
        (None, ErrorCode::ClusterAuthorizationFailed) => {
            "balancing needs the permission Alter on the cluster".into()
        }
        (None, code) => code.message().into(),
    })
}
