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
        unknown_tags: options.to_tags(),
        ..Default::default()
    };
    let response = admin.call(Target::Controller, 2..=2, request).await.map_err(|error| error.to_string())?;
    Plan::from_tags(&response.unknown_tags).unwrap_or_else(|| {
        let code = ErrorCode::from_code(response.error_code);
        Err(if code == ErrorCode::None {
            "the controller does not balance by traffic: upgrade all nodes".into()
        } else if code == ErrorCode::ClusterAuthorizationFailed {
            "balancing needs the permission Alter on the cluster".into()
        } else {
            code.message().into()
        })
    })
}
