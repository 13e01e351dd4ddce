//! The account and the errors of a client's login, which all mechanisms share.

use crate::secret::Secret;
use alloc::string::String;

/// A user and its password. For OAUTHBEARER, the password is a token, which also contains the name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// The name of the user.
    pub user: String,
    /// Its password.
    pub password: Secret,
    /// The name is the id of a delegation token, and the password its HMAC. Only SCRAM has this.
    pub is_token: bool,
}

/// Why a client gives up a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// The server's message cannot be read.
    #[error("the server's SASL message cannot be read")]
    Malformed,
    /// The server does not have the user's keys.
    #[error("the server has not proved that it has the user's keys: it may be another server")]
    FalseServer,
    /// The server demands a key derivation that is too weak or takes too long.
    #[error("the server demands {0} SCRAM iterations")]
    Iterations(u32),
}
