//! Delegation tokens (KIP-48) in the metadata.

use alloc::sync::Arc;
use alloc::vec::Vec;
use base::Timestamp;
use rpds::RedBlackTreeMapSync as Map;

/// A delegation token. Its HMAC is not stored: nodes derive it from the id and the key in their settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegationToken {
    /// Its id, by which clients log in.
    pub id: Arc<str>,
    /// The principal that these clients are, such as `User:alice`.
    pub owner: Arc<str>,
    /// The principal that has created it.
    pub requester: Arc<str>,
    /// Further principals that may renew it.
    pub renewers: Vec<Arc<str>>,
    /// When it was created.
    pub issued: Timestamp,
    /// Until when it can be renewed.
    pub renewable_until: Timestamp,
    /// When it expires unless it is renewed.
    pub expires: Timestamp,
}

impl DelegationToken {
    /// True if clients can no longer log in by it.
    #[must_use]
    pub fn has_expired(&self, now: Timestamp) -> bool {
        self.expires < now
    }

    /// True if a principal may renew it.
    #[must_use]
    pub fn is_renewable_by(&self, principal: &str) -> bool {
        *self.owner == *principal || self.renewers.iter().any(|renewer| **renewer == *principal)
    }

    /// True if a principal is its owner, has created it or may renew it.
    #[must_use]
    pub fn concerns(&self, principal: &str) -> bool {
        *self.requester == *principal || self.is_renewable_by(principal)
    }
}

/// All delegation tokens, by id.
#[derive(Clone, Debug, Default)]
pub struct DelegationTokens(Map<Arc<str>, Arc<DelegationToken>>);

impl DelegationTokens {
    /// The token of this id.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Arc<DelegationToken>> {
        self.0.get(id)
    }

    /// All tokens, by id.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<DelegationToken>> {
        self.0.values()
    }

    /// True if one is a copy of the other, and neither has changed since. It takes constant time.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }

    /// True if there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn insert(&mut self, token: Arc<DelegationToken>) {
        self.0.insert_mut(token.id.clone(), token);
    }

    pub(crate) fn remove(&mut self, id: &str) {
        self.0.remove_mut(id);
    }
}
