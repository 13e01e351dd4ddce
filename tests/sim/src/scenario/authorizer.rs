//! The runs that have an authorizer.

/// Runs from this seed on have an authorizer. The seeds of planted bugs are below, and were recorded without.
pub(crate) const SEEDS_FROM: u64 = 1_000;

/// The settings of a node in a run with this seed: all other clients may do everything.
pub(crate) fn settings(seed: u64) -> Vec<(String, String)> {
    if seed < SEEDS_FROM {
        return Vec::new();
    }
    let set = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    vec![
        set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        set("super.users", "User:ANONYMOUS"),
    ]
}
