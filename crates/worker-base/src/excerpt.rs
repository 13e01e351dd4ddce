//! Shortens the errors of other systems.

/// The start of a text of the other system, for a status or a dead letter.
pub fn excerpt(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(300).collect()
}
