//! AlterUserScramCredentials (51): create, change and delete users of SCRAM. Clients salt and hash passwords, the metadata
//! keeps only the keys that follow from it.

use super::{Api, Handled, Need, OnController, Operation, ResourceType, ResponseOf, ViewContext, outcome};
use auth::sasl::scram::{Credential, ScramMechanism};
use cluster::controller::{Command, Reply, ScramChange};
use wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
    ScramCredentialDeletion, ScramCredentialUpsertion,
};

pub(super) struct AlterUserScramCredentials;

impl Api for AlterUserScramCredentials {
    type Request = AlterUserScramCredentialsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

impl OnController for AlterUserScramCredentials {
    fn command(_: &ViewContext<'_>, request: AlterUserScramCredentialsRequest) -> Handled<ResponseOf<Self>> {
        let deletions = request.deletions.iter().map(deletion);
        let changes = deletions.chain(request.upsertions.iter().map(upsertion)).collect();
        Handled::Command(Command::AlterScramUsers { changes })
    }

    fn response(
        _cx: &ViewContext<'_>,
        request: AlterUserScramCredentialsRequest,
        reply: Reply,
    ) -> AlterUserScramCredentialsResponse {
        let deleted = request.deletions.into_iter().map(|deletion| deletion.name);
        let users = deleted.chain(request.upsertions.into_iter().map(|upsertion| upsertion.name));
        let outcomes = if let Reply::Changed(outcomes) = reply {
            outcomes
        } else {
            vec![Err(super::refusal_code(&reply).into()); users.size_hint().0]
        };
        let results = users.zip(outcomes).map(|(user, changed)| {
            let (error_code, error_message) = outcome(&changed);
            AlterUserScramCredentialsResult {
                user,
                error_code,
                error_message,
                ..AlterUserScramCredentialsResult::default()
            }
        });
        let mut results: Vec<_> = results.collect();
        super::keep_first(&mut results, |result| result.user.clone());
        AlterUserScramCredentialsResponse { results, ..AlterUserScramCredentialsResponse::default() }
    }
}

fn deletion(deletion: &ScramCredentialDeletion) -> ScramChange {
    ScramChange {
        user: deletion.name.as_str().to_owned(),
        mechanism: ScramMechanism::from_wire(deletion.mechanism),
        credential: None,
    }
}

fn upsertion(upsertion: &ScramCredentialUpsertion) -> ScramChange {
    let mechanism = ScramMechanism::from_wire(upsertion.mechanism);
    // A negative number is too few.
    let iterations = u32::try_from(upsertion.iterations).unwrap_or(0);
    let credential =
        |mechanism| Credential::of_salted(mechanism, &upsertion.salted_password, &upsertion.salt, iterations);
    ScramChange { user: upsertion.name.as_str().to_owned(), mechanism, credential: mechanism.map(credential) }
}
