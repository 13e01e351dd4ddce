//! Users that log in by SCRAM.

use super::{Admin, AdminError, Transport};
use crate::core::Target;
use crate::core::error::code_of;
use auth::Secret;
use auth::sasl::scram::{ScramMechanism, salt_password};
use wire::ErrorCode;
use wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;

/// The iterations of new passwords, as Kafka's tools have it.
const ITERATIONS: u32 = 4_096;

/// A user's way to log in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScramUser {
    /// The user.
    pub name: String,
    /// The mechanism.
    pub mechanism: ScramMechanism,
    /// The iterations of the key derivation.
    pub iterations: i32,
}

impl<T: Transport> Admin<T> {
    /// The users that can log in by SCRAM, in order of their names.
    ///
    /// # Errors
    /// `CLUSTER_AUTHORIZATION_FAILED` …
    pub async fn scram_users(&self) -> Result<Vec<ScramUser>, AdminError> {
        let request = DescribeUserScramCredentialsRequest::default();
        let response = self.call_until(Target::Any, 0..=0, request, |r| code_of(r.error_code)).await?;
        AdminError::check(response.error_code, "users", response.error_message.as_ref())?;
        let mut users = Vec::new();
        for result in &response.results {
            for info in &result.credential_infos {
                // A later broker may have mechanisms that this client does not have.
                let Some(mechanism) = ScramMechanism::from_wire(info.mechanism) else { continue };
                let (name, iterations) = (result.user.to_string(), info.iterations);
                users.push(ScramUser { name, mechanism, iterations });
            }
        }
        users.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(users)
    }

    /// Creates a user, or changes its password. The password does not leave this process.
    ///
    /// # Errors
    /// `UNACCEPTABLE_CREDENTIAL`, `CLUSTER_AUTHORIZATION_FAILED` …
    pub async fn set_scram_user(
        &self,
        name: &str,
        mechanism: ScramMechanism,
        password: &Secret,
    ) -> Result<(), AdminError> {
        self.set_scram_user_with_iterations(name, mechanism, password, ITERATIONS).await
    }

    /// As [`Admin::set_scram_user`], with the iterations of the key derivation.
    ///
    /// # Errors
    /// `UNACCEPTABLE_CREDENTIAL` for too few or too many.
    pub async fn set_scram_user_with_iterations(
        &self,
        name: &str,
        mechanism: ScramMechanism,
        password: &Secret,
        iterations: u32,
    ) -> Result<(), AdminError> {
        let no_salt = |error: tls::TlsError| AdminError::Refused {
            code: ErrorCode::UnknownServerError,
            subject: name.to_owned(),
            message: Some(error.0),
        };
        let salt = tls::nonce().map_err(no_salt)?.into_bytes();
        let salted_password = salt_password(mechanism, password, &salt, iterations).expose().to_vec().into();
        let upsertion = ScramCredentialUpsertion {
            name: name.into(),
            mechanism: mechanism as i8,
            iterations: iterations.cast_signed(),
            salt: salt.into(),
            salted_password,
            ..ScramCredentialUpsertion::default()
        };
        self.alter_user(name, vec![], vec![upsertion]).await
    }

    /// Deletes a user's credential.
    ///
    /// # Errors
    /// `RESOURCE_NOT_FOUND` …
    pub async fn delete_scram_user(&self, name: &str, mechanism: ScramMechanism) -> Result<(), AdminError> {
        let deletion = ScramCredentialDeletion {
            name: name.into(),
            mechanism: mechanism as i8,
            ..ScramCredentialDeletion::default()
        };
        self.alter_user(name, vec![deletion], vec![]).await
    }

    async fn alter_user(
        &self,
        name: &str,
        deletions: Vec<ScramCredentialDeletion>,
        upsertions: Vec<ScramCredentialUpsertion>,
    ) -> Result<(), AdminError> {
        let request = AlterUserScramCredentialsRequest {
            deletions,
            upsertions,
            ..AlterUserScramCredentialsRequest::default()
        };
        let response = self.call(Target::Controller, 0..=0, request).await?;
        let result = response.results.first().ok_or_else(|| AdminError::silent(name))?;
        AdminError::check(result.error_code, name, result.error_message.as_ref())
    }
}
