//! The errors of the API, with Confluent's codes and messages. Clients branch on the codes.

use serde_json::json;
use std::fmt::Display;

/// Why a request has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The HTTP status.
    pub status: u16,
    /// The code in the body.
    pub code: i32,
    /// For people.
    pub message: String,
}

/// Makes the functions for errors: name, code, message. The messages are Confluent's, with their missing spaces, because tools
/// compare them. The first three digits of a code are the HTTP status.
macro_rules! failures {
    ($($name:ident($($argument:ident),*) = $code:literal $text:literal;)*) => {
        impl Failure {
            $(pub(crate) fn $name($($argument: impl Display),*) -> Self {
                Self::with_code($code, format!($text))
            })*
        }
    };
}

failures! {
    subject_not_found(subject) = 40401 "Subject '{subject}' not found.";
    version_not_found(version) = 40402 "Version {version} not found.";
    schema_not_found() = 40403 "Schema not found";
    id_not_found(id) = 40403 "Schema {id} not found";
    subject_deleted(subject) = 40404 "Subject '{subject}' was soft deleted.Set permanent=true to delete permanently";
    subject_not_deleted(subject) = 40405 "Subject '{subject}' was not deleted first before being permanently deleted";
    version_deleted(subject, version) = 40406 "Subject '{subject}' Version {version} was soft deleted.Set permanent=true to delete permanently";
    version_not_deleted(subject, version) = 40407 "Subject '{subject}' Version {version} was not deleted first before being permanently deleted";
    no_config(subject) = 40408 "Subject '{subject}' does not have subject-level compatibility configured";
    no_mode(subject) = 40409 "Subject '{subject}' does not have subject-level mode configured";
    incompatible(subject, details) = 40901 "Schema being registered is incompatible with an earlier schema for subject \"{subject}\", details: {details}";
    invalid_schema(reason) = 42201 "{reason}";
    invalid_version(version) = 42202 "The specified version '{version}' is not a valid version id. Allowed values are between [1, 2^31-1] and the string \"latest\"";
    invalid_level() = 42203 "Invalid compatibility level. Valid values are none, backward, forward, full, backward_transitive, forward_transitive, and full_transitive";
    invalid_mode(reason) = 42204 "Invalid mode. {reason}";
    not_permitted(reason) = 42205 "{reason}";
    referenced(subject, version) = 42206 "One or more references exist to the schema {{magic=1,keytype=SCHEMA,subject={subject},version={version}}}.";
    invalid_subject(subject) = 42208 "The specified subject '{subject}' is not a valid.";
    too_large() = 42209 "Register operation failed because schema is too large";
    invalid_rules(reason) = 42210 "Invalid rule set: {reason}";
    context_not_empty(context) = 42211 "The specified context '{context}' is not empty.";
}

impl Failure {
    fn with_code(code: i32, message: String) -> Self {
        Self { status: u16::try_from(code / 100).unwrap_or(500), code, message }
    }

    /// An error whose code is the HTTP status.
    pub(crate) fn http(status: u16, message: impl Into<String>) -> Self {
        Self { status, code: i32::from(status), message: message.into() }
    }

    /// The registry cannot answer now. `code` is 50002, 50003 or 50004.
    #[must_use]
    pub fn unavailable(code: i32, message: &str) -> Self {
        Self { status: 500, code, message: message.to_owned() }
    }

    /// The body of the response.
    #[must_use]
    pub fn body(&self) -> String {
        json!({"error_code": self.code, "message": self.message}).to_string()
    }
}

impl From<Failure> for super::Response {
    fn from(failure: Failure) -> Self {
        Self { status: failure.status, body: failure.body(), subjects: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_begin_with_the_status() {
        let failure = Failure::subject_not_found("a");
        assert_eq!((failure.status, failure.code), (404, 40401));
        assert_eq!(failure.body(), r#"{"error_code":40401,"message":"Subject 'a' not found."}"#);
        assert_eq!(Failure::incompatible("a", "x").status, 409);
    }
}
