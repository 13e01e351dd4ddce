//! Which options of a SQL table are secrets.

/// The prefix of the options with the headers of an HTTP sink.
pub const HEADER_PREFIX: &str = "http.sink.header.";

/// What is shown in place of a secret. In a statement that replaces a job, it stands for the stored one.
pub const REDACTED: &str = "******";

/// Whether the value of an option is never stored or shown as it is.
#[must_use]
pub fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| key.contains(word));
    match key.strip_prefix(HEADER_PREFIX) {
        Some(_) => has(&["auth", "key", "token", "secret", "password", "cookie", "sign", "credential"]),
        None => {
            key == "password"
                || (key.contains('.')
                    && !key.contains(' ')
                    && has(&["password", "jaas", "secret", "user-info", "keystore.key", "auth.token"]))
        }
    }
}
