//! Kerberos by the system's library, for servers and clients. It reads keytabs, ticket caches and `krb5.conf`; clients connect to the
//! KDC.
//!
//! The library is linked only with the feature `gssapi`, so that the usual binary depends on nothing. No other crate tests for the
//! feature.

#[cfg(feature = "gssapi")]
mod credentials;
#[cfg(feature = "gssapi")]
mod system;

use auth::sasl::SecurityContext;
use std::fmt::Debug;

/// The Kerberos library. Its errors are sentences for the operator.
pub trait Library: Debug + Sync {
    /// The server's side of a new exchange. The keytab is read each time, so that new keys need no restart. Without a principal,
    /// tickets for all principals of the keytab are accepted.
    ///
    /// # Errors
    /// When the keytab cannot be read, or has no key of the principal.
    fn accept(&self, keytab: &str, principal: Option<&str>) -> Result<Box<dyn SecurityContext>, String>;

    /// The client's side of a new exchange with `SERVICE/HOST`. This call and the first step may wait for the KDC.
    ///
    /// # Errors
    /// When the client has neither a ticket nor a key.
    fn initiate(
        &self,
        client: &Identity,
        service: &str,
        host: &str,
    ) -> Result<Box<dyn SecurityContext>, String>;

    /// The default realm in `krb5.conf`.
    fn default_realm(&self) -> Option<String>;
}

/// Where a client has its tickets from. The default is the cache that `kinit` fills.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// Its principal. Default: the first one of the keytab or the cache.
    pub principal: Option<String>,
    /// A keytab, by which it gets new tickets whenever it needs them.
    pub keytab: Option<String>,
    /// Another cache than the default one.
    pub ticket_cache: Option<String>,
}

#[cfg(feature = "gssapi")]
const LINKED: Option<&dyn Library> = Some(&system::System);
#[cfg(not(feature = "gssapi"))]
const LINKED: Option<&dyn Library> = None;

/// The library.
///
/// # Errors
/// When the program was built without it.
pub fn library() -> Result<&'static dyn Library, &'static str> {
    LINKED.ok_or(
        "this program was built without GSSAPI: choose another mechanism, such as SCRAM-SHA-512, or build it with `cargo build --release --features gssapi`",
    )
}
