//! CopyScramUsers (20009, Ottla's own): writes users of SCRAM that a link has found in another cluster. The controller leaves
//! users alone that were created here.

use super::{Api, Handled, Need, OnController, Operation, ResourceType, ResponseOf, ViewContext, outcome};
use auth::sasl::scram::{Credential, ScramMechanism};
use cluster::controller::{Command, CopiedUser, Reply};
use wire::copy_scram_users::{
    CopiedScramCredential, CopiedScramUser, CopyScramUsersRequest, CopyScramUsersResponse,
    CopyScramUsersResult,
};

pub(super) struct CopyScramUsers;

impl Api for CopyScramUsers {
    type Request = CopyScramUsersRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

impl OnController for CopyScramUsers {
    fn command(_: &ViewContext<'_>, request: CopyScramUsersRequest) -> Handled<ResponseOf<Self>> {
        let users = request.users.iter().map(copied).collect();
        Handled::Command(Command::CopyScramUsers { link: request.link.to_string(), users })
    }

    fn response(_: &ViewContext<'_>, request: CopyScramUsersRequest, reply: Reply) -> CopyScramUsersResponse {
        let outcomes = if let Reply::Changed(outcomes) = reply {
            outcomes
        } else {
            vec![Err(super::refusal_code(&reply).into()); request.users.len()]
        };
        let results = request.users.into_iter().zip(outcomes).map(|(user, copied)| {
            let (error_code, error_message) = outcome(&copied);
            CopyScramUsersResult {
                user: user.name,
                error_code,
                error_message,
                ..CopyScramUsersResult::default()
            }
        });
        CopyScramUsersResponse { results: results.collect(), ..CopyScramUsersResponse::default() }
    }
}

fn copied(user: &CopiedScramUser) -> CopiedUser {
    let credential = |of: &CopiedScramCredential| {
        let credential = Credential {
            salt: of.salt.to_vec(),
            stored_key: of.stored_key[..].into(),
            server_key: of.server_key[..].into(),
            // The controller refuses a negative number as too few.
            iterations: u32::try_from(of.iterations).unwrap_or(0),
        };
        Some((ScramMechanism::from_wire(of.mechanism)?, credential))
    };
    CopiedUser {
        name: user.name.as_str().to_owned(),
        credentials: user.credentials.iter().filter_map(credential).collect(),
    }
}
