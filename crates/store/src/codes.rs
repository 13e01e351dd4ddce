//! The errors of providers whose HTTP status would lead to the wrong retry or remedy, or that have no status.

pub(crate) const CHECK_CREDENTIALS: &str =
    "Check the credentials, and their permissions to list, read, write and delete objects";

/// Words of errors that pass. S3 responds 200 to a bulk deletion, with a code for each key that has failed, and 400 if its key
/// management service throttles it.
pub(crate) const TRANSIENT: [&str; 5] = [
    "(code: InternalError)",
    "(code: SlowDown)",
    "(code: ServiceUnavailable)",
    "(code: OperationAborted)",
    "ThrottlingException<",
];

/// Words of errors that last, with their remedies.
const LASTING: &[(&[&str], &str)] = &[
    (
        &["<Code>InvalidObjectState<", "<Code>BlobArchived<"],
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
        "The store protects the object against changes: use a bucket without a retention policy or a hold",
    ),
    (
        &["<Code>LeaseIdMissing<", "lease on the blob", "<Code>SnapshotsPresent<", "blob has snapshots"],
        "Remove the lease or the snapshots of the blob",
    ),
    (
        &["<Code>ContainerBeingDeleted<", "<Code>ContainerDisabled<", "<Code>AccountIsDisabled<"],
        "Restore or enable the container and its account",
    ),
    (&["<Code>RequestTimeTooSkewed<", "Request date header too old"], "Correct the clock of this machine"),
    // The token services of Google and Azure respond 400.
    (&["\"invalid_grant\"", "\"invalid_client\"", "\"unauthorized_client\""], CHECK_CREDENTIALS),
];

/// The remedy, if an error with this text is known to last.
pub(crate) fn remedy_of(text: &str) -> Option<&'static str> {
    let known = LASTING.iter().find(|(words, _)| words.iter().any(|word| text.contains(word)));
    known.map(|(_, remedy)| *remedy)
}

/// The status with which Azure or Google has failed one key of a bulk deletion. The library has it only in its text.
pub(crate) fn status_of_key(text: &str) -> Option<u16> {
    let azure = || Some(text.split_once("Bulk delete request failed ")?.1.rsplit_once("(code: ")?.1);
    let google = || Some(text.split_once("Bulk delete failed for ")?.1.split_once(": ")?.1);
    azure().or_else(google)?.get(..3)?.parse().ok()
}
