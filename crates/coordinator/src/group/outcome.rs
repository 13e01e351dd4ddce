//! The result of a command, which the modules of all types of groups add to.

use super::record::Record;
use super::reply::Reply;
use crate::Token;
use base::Decision;

/// Records and replies of one command.
pub(super) type Outcome = Decision<Record, Token, Reply>;
