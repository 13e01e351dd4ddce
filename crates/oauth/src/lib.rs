//! Tokens of SASL OAUTHBEARER. An issuer signs them. Servers check them with its public keys, and clients fetch them.
//!
//! Signatures are those of AWS-LC, the format is that of the crate `jsonwebtoken`. This crate adds which keys and claims are
//! accepted. It starts no threads and has no clock, but its HTTP requests wait for the network.
#![forbid(unsafe_code)]

mod http;
mod keys;
mod provider;
mod proxy;
mod rules;
mod source;

pub use http::{Https, agent};
pub use keys::KeySet;
pub use rules::Rules;
pub use source::{Fetched, TokenSource};

/// Reads the keys of an issuer from a URL with `https:`, `http:` or `file:`. Waits for the network for ten seconds at most.
///
/// # Errors
/// Says what failed, and names the URL.
pub fn fetch_keys(url: &str) -> Result<KeySet, String> {
    fetch_keys_with(url, &Https::default())
}

/// The same with other certificate authorities.
///
/// # Errors
/// Says what failed, and names the URL.
pub fn fetch_keys_with(url: &str, https: &Https) -> Result<KeySet, String> {
    let text = http::get(url, https)?;
    KeySet::parse(&text).map_err(|error| format!("{url}: {error}"))
}
