//! The context in which the group machine handles a command.

use super::hard::Hard;
use super::outcome::Outcome;
use super::reply::Reply;
use super::soft::Soft;
use crate::Token;
use base::Now;

/// The context of one command. Each kind of group adds the methods that serve its members.
pub(super) struct Shard<'a> {
    pub(super) hard: &'a Hard,
    pub(super) soft: &'a mut Soft,
    pub(super) now: Now,
    pub(super) out: Outcome,
}

impl Shard<'_> {
    pub(super) fn add_reply(&mut self, token: Token, reply: Reply) {
        self.out.add_reply(token, reply);
    }
}
