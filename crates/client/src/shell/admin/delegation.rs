//! Delegation tokens: clients log in by them instead of a user's password.

use super::{Admin, AdminError, Transport};
use crate::core::Target;
use crate::core::error::code_of;
use auth::Secret;
use auth::delegation::{hmac_of, password_of};
use std::time::Duration;
use wire::ErrorCode;
use wire::create_delegation_token::{CreatableRenewers, CreateDelegationTokenRequest};
use wire::describe_delegation_token::{DescribeDelegationTokenRequest, DescribedDelegationToken};
use wire::expire_delegation_token::ExpireDelegationTokenRequest;
use wire::renew_delegation_token::RenewDelegationTokenRequest;

/// A delegation token. Principals are as in `User:alice`, times in milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegationToken {
    /// The name of clients that log in by it.
    pub id: String,
    /// Their password: the HMAC of the token.
    pub password: Secret,
    /// The principal that these clients then are.
    pub owner: String,
    /// The principal that has created it.
    pub requester: String,
    /// Further principals that may renew it.
    pub renewers: Vec<String>,
    /// When it expires unless it is renewed.
    pub expires: i64,
    /// Until when it can be renewed.
    pub renewable_until: i64,
}

/// What errors are about.
const SUBJECT: &str = "delegation token";

impl<T: Transport> Admin<T> {
    /// Creates a token for a user, or for the one that has logged in here. Users are named without their type.
    ///
    /// # Errors
    /// `DELEGATION_TOKEN_AUTH_DISABLED`, `DELEGATION_TOKEN_REQUEST_NOT_ALLOWED` …
    pub async fn create_delegation_token(
        &self,
        owner: Option<&str>,
        renewers: &[String],
        lifetime_max: Option<Duration>,
    ) -> Result<DelegationToken, AdminError> {
        let renewer = |name: &String| CreatableRenewers {
            principal_type: "User".into(),
            principal_name: name.as_str().into(),
            ..CreatableRenewers::default()
        };
        let request = CreateDelegationTokenRequest {
            owner_principal_type: owner.map(|_| "User".into()),
            owner_principal_name: owner.map(Into::into),
            renewers: renewers.iter().map(renewer).collect(),
            max_lifetime_ms: millis(lifetime_max),
            ..CreateDelegationTokenRequest::default()
        };
        let response = self.call(Target::Controller, 3..=3, request).await?;
        AdminError::check(response.error_code, SUBJECT, None)?;
        Ok(DelegationToken {
            id: response.token_id.to_string(),
            password: password_of(&response.hmac),
            owner: format!("{}:{}", response.principal_type, response.principal_name),
            requester: format!(
                "{}:{}",
                response.token_requester_principal_type, response.token_requester_principal_name
            ),
            renewers: renewers.iter().map(|name| format!("User:{name}")).collect(),
            expires: response.expiry_timestamp_ms,
            renewable_until: response.max_timestamp_ms,
        })
    }

    /// The tokens that the user of this client may see, in order of their owners.
    ///
    /// # Errors
    /// `DELEGATION_TOKEN_AUTH_DISABLED`, `DELEGATION_TOKEN_REQUEST_NOT_ALLOWED` …
    pub async fn delegation_tokens(&self) -> Result<Vec<DelegationToken>, AdminError> {
        let request = DescribeDelegationTokenRequest { owners: None, ..Default::default() };
        let response = self.call_until(Target::Any, 3..=3, request, |r| code_of(r.error_code)).await?;
        AdminError::check(response.error_code, SUBJECT, None)?;
        let mut tokens: Vec<_> = response.tokens.into_iter().map(described).collect();
        tokens.sort_by(|a, b| (&a.owner, a.expires).cmp(&(&b.owner, b.expires)));
        Ok(tokens)
    }

    /// Renews a token for a period, or for as long as the brokers allow. Returns when it expires.
    ///
    /// # Errors
    /// `DELEGATION_TOKEN_NOT_FOUND`, `DELEGATION_TOKEN_OWNER_MISMATCH` …
    pub async fn renew_delegation_token(
        &self,
        password: &str,
        period: Option<Duration>,
    ) -> Result<i64, AdminError> {
        let hmac = hmac(password)?;
        let request =
            RenewDelegationTokenRequest { hmac, renew_period_ms: millis(period), ..Default::default() };
        let response = self.call(Target::Controller, 1..=2, request).await?;
        AdminError::check(response.error_code, SUBJECT, None)?;
        Ok(response.expiry_timestamp_ms)
    }

    /// Lets a token expire after a period, or at once. Returns when it expires.
    ///
    /// # Errors
    /// `DELEGATION_TOKEN_NOT_FOUND`, `DELEGATION_TOKEN_OWNER_MISMATCH` …
    pub async fn expire_delegation_token(
        &self,
        password: &str,
        period: Option<Duration>,
    ) -> Result<i64, AdminError> {
        let (hmac, expiry_time_period_ms) = (hmac(password)?, millis(period));
        let request = ExpireDelegationTokenRequest { hmac, expiry_time_period_ms, ..Default::default() };
        let response = self.call(Target::Controller, 1..=2, request).await?;
        AdminError::check(response.error_code, SUBJECT, None)?;
        Ok(response.expiry_timestamp_ms)
    }
}

/// A period in requests; without one, the brokers decide.
fn millis(period: Option<Duration>) -> i64 {
    period.map_or(-1, |period| i64::try_from(period.as_millis()).unwrap_or(i64::MAX))
}

fn hmac(password: &str) -> Result<bytes::Bytes, AdminError> {
    let hmac = hmac_of(password).map(|hmac| hmac.expose().to_vec().into());
    hmac.ok_or_else(|| AdminError::Refused {
        code: ErrorCode::DelegationTokenNotFound,
        subject: SUBJECT.to_owned(),
        message: Some("the HMAC is not complete".to_owned()),
    })
}

fn described(token: DescribedDelegationToken) -> DelegationToken {
    let renewer = |renewer: &wire::describe_delegation_token::DescribedDelegationTokenRenewer| {
        format!("{}:{}", renewer.principal_type, renewer.principal_name)
    };
    DelegationToken {
        id: token.token_id.to_string(),
        password: password_of(&token.hmac),
        owner: format!("{}:{}", token.principal_type, token.principal_name),
        requester: format!(
            "{}:{}",
            token.token_requester_principal_type, token.token_requester_principal_name
        ),
        renewers: token.renewers.iter().map(renewer).collect(),
        expires: token.expiry_timestamp,
        renewable_until: token.max_timestamp,
    }
}
