//! The credentials of delegation tokens. To derive one takes milliseconds: the first login by a token does it for all later ones.

use auth::sasl::scram::{Credential, ScramMechanism};
use cluster::DelegationTokens;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// How many are kept.
const CREDENTIALS_MAX: usize = 10_000;

/// The credentials of the tokens by which clients have logged in.
#[derive(Debug, Default)]
pub(crate) struct TokenCredentials(Mutex<Credentials>);

/// Credentials by the id of the token, and the mechanism.
type Credentials = BTreeMap<(Arc<str>, ScramMechanism), Arc<Credential>>;

impl TokenCredentials {
    /// The credential of a token, which is derived if it is not there. Those of tokens that are gone make room.
    pub(crate) fn of(
        &self,
        (token_id, mechanism): (&Arc<str>, ScramMechanism),
        tokens: &DelegationTokens,
        derive: impl FnOnce() -> Credential,
    ) -> Arc<Credential> {
        let key = (token_id.clone(), mechanism);
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&key).cloned();
        known.unwrap_or_else(|| {
            let credential = Arc::new(derive());
            let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            if all.len() >= CREDENTIALS_MAX {
                all.retain(|(id, _), _| tokens.get(id).is_some());
            }
            if all.len() >= CREDENTIALS_MAX {
                all.pop_first();
            }
            all.insert(key, credential.clone());
            credential
        })
    }
}
