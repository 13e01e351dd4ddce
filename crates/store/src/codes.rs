//! The errors of providers whose HTTP status would lead to the wrong retry or remedy, or that have no status.

use crate::error::ErrorKind::{self, Refused, Unavailable};

pub(crate) const TRY_AGAIN: &str = "Check the store and its endpoint, and try again";
pub(crate) const CHECK_CREDENTIALS: &str =
    "Check the credentials, and their permissions to list, read, write and delete objects";

/// Words of an error, with its kind and its remedy.
const KNOWN: &[(&[&str], ErrorKind, &str)] = &[
    // S3 responds 200 to a bulk deletion, and has a code for each key that has failed.
    (
        &[
            "(code: InternalError)",
            "(code: SlowDown)",
            "(code: ServiceUnavailable)",
            "(code: OperationAborted)",
        ],
        Unavailable,
        TRY_AGAIN,
    ),
    // S3 responds 400 if its key management service throttles it.
    (&["ThrottlingException<"], Unavailable, TRY_AGAIN),
    (
        &["<Code>InvalidObjectState<", "<Code>BlobArchived<"],
        Refused,
        "Restore the object from its archive class, copy it onto itself in the standard class so that it stays readable, and remove the lifecycle rule that has moved it",
    ),
    // Azure, Google, Amazon and MinIO, in this order. A bulk deletion has only the message.
    (
        &[
            "BlobImmutableDueTo",
            "blob is immutable",
            "RetentionPolicyNotMet",
            "retention policy",
            "protected by object lock",
            "WORM protected",
        ],
        Refused,
        "The store protects the object against changes: use a bucket without a retention policy or a hold",
    ),
    (
        &["<Code>LeaseIdMissing<", "lease on the blob", "<Code>SnapshotsPresent<", "blob has snapshots"],
        Refused,
        "Remove the lease or the snapshots of the blob",
    ),
    (
        &["<Code>ContainerBeingDeleted<", "<Code>ContainerDisabled<", "<Code>AccountIsDisabled<"],
        Refused,
        "Restore or enable the container and its account",
    ),
    (
        &["<Code>RequestTimeTooSkewed<", "Request date header too old"],
        Refused,
        "Correct the clock of this machine",
    ),
    // The token services of Google and Azure respond 400.
    (&["\"invalid_grant\"", "\"invalid_client\"", "\"unauthorized_client\""], Refused, CHECK_CREDENTIALS),
];

/// The kind and the remedy of an error with this text, if it is one of the table.
pub(crate) fn classify(text: &str) -> Option<(ErrorKind, &'static str)> {
    let known = KNOWN.iter().find(|(words, ..)| words.iter().any(|word| text.contains(word)));
    known.map(|(_, kind, remedy)| (*kind, *remedy))
}

/// The status with which Azure or Google has failed one key of a bulk deletion. The library has it only in its text.
pub(crate) fn status_of_key(text: &str) -> Option<u16> {
    let azure = || Some(text.split_once("Bulk delete request failed ")?.1.rsplit_once("(code: ")?.1);
    let google = || Some(text.split_once("Bulk delete failed for ")?.1.split_once(": ")?.1);
    azure().or_else(google)?.get(..3)?.parse().ok()
}
