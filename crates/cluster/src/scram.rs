//! The users of SCRAM: their credentials in the metadata.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use auth::sasl::scram::{Credential, ScramMechanism};
use rpds::RedBlackTreeMapSync as Map;

/// The credentials by user and mechanism.
#[derive(Clone, Debug, Default)]
pub struct ScramUsers(Map<(Arc<str>, ScramMechanism), StoredCredential>);

/// A credential and its origin.
#[derive(Clone, Debug)]
pub(crate) struct StoredCredential {
    pub(crate) credential: Arc<Credential>,
    /// The link over which it was copied from another cluster.
    pub(crate) link: Option<Arc<str>>,
}

/// What a link does with a user of the other cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Copying {
    /// Nothing: the user is the same here.
    Done,
    /// Copy it.
    Due,
    /// Leave it alone: a user of this name was created here, or came over another link.
    Refused,
}

impl ScramUsers {
    /// The credential of a user for a mechanism.
    #[must_use]
    pub fn credential(&self, user: &str, mechanism: ScramMechanism) -> Option<&Arc<Credential>> {
        self.0.get(&(user.into(), mechanism)).map(|stored| &stored.credential)
    }

    /// True if one is a copy of the other, and neither has changed since. It takes constant time.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }

    /// All credentials, by user.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, ScramMechanism, &Credential)> {
        self.0.iter().map(|((user, mechanism), stored)| (user, *mechanism, &*stored.credential))
    }

    /// Compares a user of another cluster with the one here.
    ///
    /// Credentials that are the same in both clusters were copied at some time, perhaps in the other direction. From then on they
    /// follow those of the other cluster.
    #[must_use]
    pub fn compare(&self, link: &str, user: &str, theirs: &BTreeMap<ScramMechanism, Credential>) -> Copying {
        let mut is_same = true;
        for mechanism in ScramMechanism::ALL {
            let wanted = theirs.get(&mechanism);
            let Some(stored) = self.0.get(&(user.into(), mechanism)) else {
                is_same &= wanted.is_none();
                continue;
            };
            let is_of_link = stored.link.as_deref() == Some(link);
            let has_same_keys = wanted == Some(&*stored.credential);
            if !is_of_link && !has_same_keys {
                return Copying::Refused;
            }
            is_same &= is_of_link && has_same_keys;
        }
        if is_same { Copying::Done } else { Copying::Due }
    }

    /// The users that have a credential from a link.
    #[must_use]
    pub fn copied_over(&self, link: &str) -> BTreeSet<&str> {
        let copied = self.0.iter().filter(|(_, stored)| stored.link.as_deref() == Some(link));
        copied.map(|((user, _), _)| &**user).collect()
    }

    pub(crate) fn replay(
        &mut self,
        (user, mechanism): (&Arc<str>, ScramMechanism),
        credential: Option<&Arc<Credential>>,
        link: Option<&Arc<str>>,
    ) {
        let key = (user.clone(), mechanism);
        match credential {
            Some(credential) => {
                self.0.insert_mut(
                    key,
                    StoredCredential { credential: credential.clone(), link: link.cloned() },
                );
            }
            None => drop(self.0.remove_mut(&key)),
        }
    }

    /// All credentials with their origin, ordered by user and mechanism.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&(Arc<str>, ScramMechanism), &StoredCredential)> {
        self.0.iter()
    }
}
