//! The identity and the permissions of clients and nodes: logins, authorization and the audit log.

pub mod audit;
pub(crate) mod authorizer;
pub(crate) mod caller;
pub(crate) mod failed_logins;
pub(crate) mod logins;
pub(crate) mod token_credentials;
