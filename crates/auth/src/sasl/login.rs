//! The account and the errors of a client's login, which all mechanisms share.

use crate::secret::Secret;
use alloc::string::String;
use core::fmt;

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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientError {
    /// The server's message cannot be read.
    Malformed,
    /// The server does not have the user's keys.
    FalseServer,
    /// The server demands a key derivation that is too weak or takes too long.
    Iterations(u32),
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed => f.write_str("the server's SASL message cannot be read"),
            Self::FalseServer => {
                f.write_str("the server has not proved that it has the user's keys: it may be another server")
            }
            Self::Iterations(count) => write!(f, "the server demands {count} SCRAM iterations"),
        }
    }
}

impl core::error::Error for ClientError {}
