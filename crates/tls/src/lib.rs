//! TLS for listeners and clients: key stores and trust stores in all formats that Kafka reads, and the configurations of
//! rustls that follow from them. Opens no sockets.
#![forbid(unsafe_code)]

mod authority;
mod config;
mod files;
mod secret_keys;
mod store;
mod subject;
mod verifier;

pub use authority::{Authority, Issued};
pub use config::{ClientAuth, Versions, client, explained, lacks_issuer, nonce, server, unverified_client};
pub use files::Store;
pub use input::text::decode_or_latin1 as decode_text;
pub use rustls;
pub use secret_keys::SecretKeys;
pub use store::{Certificates, Identity, Source, TlsError};
pub use subject::{can_issue, expires, subject};
pub use verifier::HostNames;
