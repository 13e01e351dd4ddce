//! Why a request of a page fails: what, why, and what to do.

use admin::offset_reset::ResetError;
use admin::reassignment::PlanError;
use broker::{Caller, GatewayError};
use client::{AdminError, CallError};
use cluster::acl::{Operation, ResourceType};
use serde_json::{Value, json};
use wire::ErrorCode;

/// An error response.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Problem {
    pub(crate) status: u16,
    name: &'static str,
    code: Option<i16>,
    says: String,
    advice: Option<String>,
    /// Further fields of the response.
    more: Option<Box<Value>>,
}

impl Problem {
    pub(crate) fn new(status: u16, name: &'static str, says: impl Into<String>) -> Self {
        Self { status, name, code: None, says: says.into(), advice: None, more: None }
    }

    /// The request makes no sense.
    pub(crate) fn invalid(says: impl Into<String>) -> Self {
        let says: String = says.into();
        Self::kafka(ErrorCode::InvalidRequest, Some(&says))
    }

    /// The console refuses it.
    pub(crate) fn refused(name: &'static str, says: impl Into<String>) -> Self {
        Self::new(403, name, says)
    }

    /// There is no such address.
    pub(crate) fn not_found(path: &str) -> Self {
        Self::new(404, "NOT_FOUND", format!("There is nothing at {path}"))
    }

    /// The cluster has changed since the plan was made. The response has the new plan.
    pub(crate) fn plan_changed(plan: Value) -> Self {
        let says = "The cluster has changed since this was planned";
        Self { more: Some(Box::new(plan)), ..Self::new(409, "PLAN_CHANGED", says) }
    }

    /// A Kafka API has returned this error.
    pub(crate) fn kafka(code: ErrorCode, message: Option<&str>) -> Self {
        let name = code.name();
        let status = if name.ends_with("AUTHORIZATION_FAILED") {
            403
        } else if matches!(
            code,
            ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId
                | ErrorCode::GroupIdNotFound
                | ErrorCode::ResourceNotFound
                | ErrorCode::OffsetOutOfRange
        ) {
            404
        } else if matches!(code, ErrorCode::TopicAlreadyExists | ErrorCode::NonEmptyGroup) {
            409
        } else if code == ErrorCode::UnknownServerError {
            500
        } else if code.is_retriable() {
            503
        } else {
            400
        };
        let says = message.filter(|text| !text.is_empty()).unwrap_or_else(|| code.message());
        Self { code: Some(code.code()), ..Self::new(status, name, says) }
    }

    /// `Err` unless the code is that of success.
    pub(crate) fn check(code: i16, message: Option<&str>) -> Result<(), Self> {
        let code = ErrorCode::from_code(code);
        if code == ErrorCode::None { Ok(()) } else { Err(Self::kafka(code, message)) }
    }

    /// The user lacks a right.
    pub(crate) fn denied(caller: &Caller, operation: Operation, resource: ResourceType, name: &str) -> Self {
        let code = match resource {
            ResourceType::Topic => ErrorCode::TopicAuthorizationFailed,
            ResourceType::Group => ErrorCode::GroupAuthorizationFailed,
            ResourceType::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
            ResourceType::Cluster | ResourceType::DelegationToken | ResourceType::User => {
                ErrorCode::ClusterAuthorizationFailed
            }
        };
        let says = format!("{} lacks {operation} on {resource} {name}", caller.principal);
        let of = match resource {
            ResourceType::Topic => format!("--topic {name}"),
            ResourceType::Group => format!("--group {name}"),
            ResourceType::TransactionalId => format!("--transactional-id {name}"),
            ResourceType::Cluster | ResourceType::DelegationToken | ResourceType::User => "--cluster".into(),
        };
        let operation = kebab(operation.name());
        let command = format!("ottla acl add --user {} --operation {operation} {of}", caller.principal.name);
        Self::kafka(code, Some(&says)).advice(command)
    }

    /// What has failed, in a sentence.
    pub(crate) fn says(&self) -> &str {
        &self.says
    }

    /// Adds what to do.
    pub(crate) fn advice(self, text: impl Into<String>) -> Self {
        Self { advice: Some(text.into()), ..self }
    }

    pub(crate) fn json(&self) -> Value {
        let mut error = json!({ "name": self.name, "says": self.says });
        if let Some(code) = self.code {
            error["code"] = code.into();
        }
        if let Some(advice) = &self.advice {
            error["do"] = advice.as_str().into();
        }
        let mut body = self.more.as_deref().cloned().unwrap_or_else(|| json!({}));
        body["error"] = error;
        body
    }
}

impl From<GatewayError> for Problem {
    fn from(error: GatewayError) -> Self {
        let name = match error {
            GatewayError::Unavailable(_) => "BROKER_NOT_AVAILABLE",
            GatewayError::Unsupported(_) => "UNSUPPORTED_VERSION",
            GatewayError::Malformed(_) => "UNKNOWN_SERVER_ERROR",
        };
        Self::new(503, name, error.to_string())
    }
}

impl From<AdminError> for Problem {
    fn from(error: AdminError) -> Self {
        let error = match error {
            AdminError::Refused { code, message, .. } => return Self::kafka(code, message.as_deref()),
            AdminError::Call(error) => error,
        };
        let name = match error {
            CallError::Unreachable { .. }
            | CallError::Disconnected { .. }
            | CallError::TimedOut { .. }
            | CallError::UnknownBroker { .. } => "BROKER_NOT_AVAILABLE",
            CallError::UnsupportedVersion { .. } => "UNSUPPORTED_VERSION",
            CallError::Encode(_) | CallError::Decode(_) => "UNKNOWN_SERVER_ERROR",
        };
        Self::new(503, name, sentence(&error))
    }
}

impl From<PlanError> for Problem {
    fn from(error: PlanError) -> Self {
        let says = sentence(&error);
        match error {
            PlanError::UnknownTopic(_) | PlanError::UnknownPartition(..) => {
                Self::kafka(ErrorCode::UnknownTopicOrPartition, Some(&says))
            }
            PlanError::UnknownBroker(_) | PlanError::UnusableBroker(_) | PlanError::NoOtherBroker(_) => {
                Self::invalid(says).advice("ottla cluster info")
            }
            PlanError::TooFewBrokers(_) | PlanError::OutOfSync(..) => Self::invalid(says),
        }
    }
}

impl From<ResetError> for Problem {
    fn from(error: ResetError) -> Self {
        let says = sentence(&error);
        match error {
            ResetError::UnknownPartition(_) | ResetError::NotCommitted(_) => Self::invalid(error.to_string()),
            ResetError::HasMembers(_) | ResetError::OpaqueAssignor => {
                Self::kafka(ErrorCode::UnknownMemberId, Some(&says)).advice("Stop the members first")
            }
            ResetError::LiveUnsupported => {
                Self::kafka(ErrorCode::InvalidConfig, Some(&says)).advice("Stop the members first")
            }
            ResetError::OpenTransaction => {
                Self::kafka(ErrorCode::UnstableOffsetCommit, Some(&says)).advice("Try again")
            }
            ResetError::UnknownOffsets(_) => {
                Self::kafka(ErrorCode::OffsetNotAvailable, Some(&says)).advice("Try again")
            }
            ResetError::Partial(_, error) | ResetError::StillLive(error) => {
                Self::kafka(error.code(), Some(&says))
            }
            ResetError::Request(error) => error.into(),
        }
    }
}

/// An error with a capital first letter.
fn sentence(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    text
}

/// `DescribeConfigs` as the command line spells it.
fn kebab(name: &str) -> String {
    let mut text = String::with_capacity(name.len() + 2);
    for (at, letter) in name.char_indices() {
        if at > 0 && letter.is_ascii_uppercase() {
            text.push('-');
        }
        text.push(letter.to_ascii_lowercase());
    }
    text
}
