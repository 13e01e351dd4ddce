//! Why a request has failed, in words that have a remedy and no credentials.

use crate::codes::{self, CHECK_CREDENTIALS};
use object_store::client::HttpError;
use std::error::Error;

/// The longest cause that is shown. A proxy may respond with a whole page.
const CAUSE_CHARS_MAX: usize = 300;
/// What precedes the status and the body of a response in the library's errors, which have no fields for them.
const STATUS: &str = "non-2xx status code: ";

/// With these codes, S3 responds 400 to an upload that was slow or damaged on its way.
const BROKEN_UPLOADS: [&str; 5] = [
    "<Code>RequestTimeout<",
    "<Code>IncompleteBody<",
    "<Code>BadDigest<",
    "SHA256Mismatch<",
    "ChecksumMismatch<",
];

/// With these codes, S3 responds 409 to a request that overlaps with another for the same key, also without a condition.
const OVERLAPS: [&str; 2] = ["<Code>OperationAborted<", "<Code>ConditionalRequestConflict<"];

/// A failed request, or settings that cannot work.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct StoreError {
    /// What the caller can do about it.
    pub kind: ErrorKind,
    text: String,
}

/// The kinds of [`StoreError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The bucket does not exist.
    NoBucket,
    /// The object does not exist.
    NoObject,
    /// The condition of a write does not hold.
    Conflict,
    /// The settings, the credentials or the request are wrong, so another attempt would fail too.
    Refused,
    /// The store has failed or not responded. A write may have been applied.
    Unavailable,
}

impl StoreError {
    pub(crate) fn new(kind: ErrorKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into() }
    }

    pub(crate) fn refused(text: impl Into<String>) -> Self {
        Self::new(ErrorKind::Refused, text)
    }

    /// Explains an error of the library. `subject` says what was attempted.
    pub(crate) fn of(error: &object_store::Error, subject: &str, secrets: &[String]) -> Self {
        use object_store::Error as E;
        let chain = || std::iter::successors(Some(error as &dyn Error), |error| (*error).source());
        let whole = secrets.iter().fold(error.to_string(), |text, secret| text.replace(secret, "***"));
        let response = whole.split_once(STATUS).map(|(_, response)| response);
        let status = response.and_then(|response| response.get(..3)?.parse().ok());
        let status: u16 = status.or_else(|| codes::status_of_key(&whole)).unwrap_or(0);
        let has = |words: &[&str]| words.iter().any(|word| whole.contains(word));
        let root = chain().last().map(ToString::to_string).unwrap_or_default();
        let (kind, remedy) = if has(&["<Code>NoSuchBucket<", "<Code>ContainerNotFound<"]) {
            (ErrorKind::NoBucket, "Create the bucket, or check its name")
        } else if matches!(error, E::NotFound { .. }) {
            (ErrorKind::NoObject, "Check the URL and the endpoint")
        } else if let Some(remedy) = codes::remedy_of(&whole) {
            (ErrorKind::Refused, remedy)
        } else if has(&OVERLAPS) {
            (ErrorKind::Unavailable, "Try again")
        } else if matches!(error, E::AlreadyExists { .. } | E::Precondition { .. }) {
            (ErrorKind::Conflict, "Try again")
        } else if matches!(error, E::Generic { store: "LocalFileSystem", .. }) {
            (ErrorKind::Refused, "Check that the directory is mounted, writable and not full")
        } else if has(&["incorrectly configured region", "<Code>AuthorizationHeaderMalformed<"]) {
            (ErrorKind::Refused, "Set AWS_REGION to the region of the bucket")
        } else if status == 507 || has(&["QuotaExceeded<"]) {
            (ErrorKind::Refused, "Free some space in the store, or raise its quota")
        } else if matches!(status, 401 | 403)
            || has(&["AccessDenied", "<Code>ExpiredToken<", "<Code>InvalidToken<"])
        {
            (ErrorKind::Refused, CHECK_CREDENTIALS)
        } else if root.contains("CaUsedAsEndEntity") {
            (
                ErrorKind::Refused,
                "The store's own certificate is marked as a CA: give it one with `basicConstraints=CA:FALSE`",
            )
        } else if root.contains("invalid peer certificate") {
            (ErrorKind::Refused, "Check the endpoint, and name the file with its CA in OTTLA_STORE_CA_FILE")
        } else if root.contains("No CA certificates were loaded") {
            (
                ErrorKind::Refused,
                "Install the package ca-certificates, or name the file with the store's CA in OTTLA_STORE_CA_FILE",
            )
        } else if has(&["unknown variant `external_account", "unknown variant `impersonated_service_account"])
        {
            (
                ErrorKind::Refused,
                "Use the key file of a service account. On GKE and Compute Engine, unset GOOGLE_APPLICATION_CREDENTIALS and add --instance-credentials",
            )
        } else if status == 413 {
            (ErrorKind::Refused, "Let the store and its proxy accept requests of at least 32 MiB")
        } else if matches!(status, 400 | 405 | 501) && whole.contains("?delete") && !has(&BROKEN_UPLOADS) {
            (ErrorKind::Refused, "Set AWS_DISABLE_BULK_DELETE=true")
        } else if matches!(status, 400 | 404 | 405 | 501) && whole.contains("/batch/storage/v1") {
            (ErrorKind::Refused, "Set GOOGLE_DISABLE_BULK_DELETE=true")
        } else if status == 500 && has(&["no space left on device"]) {
            (ErrorKind::Unavailable, "Free some space in the store")
        } else if matches!(status, 408 | 429 | 500 | 502..)
            || has(&BROKEN_UPLOADS)
            || has(&codes::TRANSIENT)
            || chain().any(|error| error.is::<HttpError>())
        {
            (ErrorKind::Unavailable, "Check the store and its endpoint, and try again")
        } else {
            (ErrorKind::Refused, "Check the endpoint and the other settings of the store")
        };
        let cause = match response {
            Some(response) => summary(response),
            None => secrets.iter().fold(root, |text, secret| text.replace(secret, "***")),
        };
        let cause: String = cause.chars().filter(|sign| !sign.is_control()).take(CAUSE_CHARS_MAX).collect();
        Self::new(kind, format!("{subject}: {}. {remedy}", cause.trim_end_matches('.')))
    }
}

/// The status, the code and the message of a response. Its other elements can repeat the request with its credentials.
fn summary(response: &str) -> String {
    let (status, body) = response.split_once(':').unwrap_or((response, ""));
    let element = |name: &str| {
        let text = body.split_once(&format!("<{name}>"))?.1.split_once('<')?.0;
        text.lines().next()
    };
    Vec::from_iter([Some(status), element("Code"), element("Message")].into_iter().flatten()).join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_shown_without_the_request_and_the_secrets_that_it_repeats() {
        let body = "<Error><Code>Bad</Code><Message>No key hunter2.</Message><CanonicalRequest>token</CanonicalRequest></Error>";
        for (status, kind) in [("403 Forbidden", ErrorKind::Refused), ("503 Slow", ErrorKind::Unavailable)] {
            let source = format!("Error performing GET - Server returned {STATUS}{status}: {body}").into();
            let error = StoreError::of(
                &object_store::Error::Generic { store: "S3", source },
                "x",
                &["hunter2".to_owned()],
            );
            assert!(error.text.starts_with(&format!("x: {status}: Bad: No key ***. Check the ")), "{error}");
            assert_eq!(error.kind, kind);
        }
    }

    #[test]
    fn a_full_disk_of_the_store_and_an_expired_token_have_their_own_remedies() {
        for (status, code, message, remedy) in [
            (
                "500 Internal",
                "InternalError",
                "cause(write: no space left on device)",
                "Free some space in the store",
            ),
            ("400 Bad Request", "ExpiredToken", "Expired", "Check the credentials"),
        ] {
            let body = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
            let source = format!("Error performing PUT - Server returned {STATUS}{status}: {body}").into();
            let error = StoreError::of(&object_store::Error::Generic { store: "S3", source }, "x", &[]);
            assert!(error.text.contains(remedy), "{error}");
        }
    }
}
