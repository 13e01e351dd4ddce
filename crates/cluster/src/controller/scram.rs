//! Changes of the users of SCRAM.

use super::{FeatureUpdate, Outcome, Refusal, Reply, VolatileState};
use crate::config::ResourceKind;
use crate::image::Image;
use crate::record::Record;
use crate::scram::Copying;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use auth::sasl::scram::{Credential, ITERATIONS_MAX, ITERATIONS_MIN, ScramMechanism};
use wire::ErrorCode;

/// A new credential of a user, or the end of one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScramChange {
    /// The user.
    pub user: String,
    /// The mechanism; `None` if it is unknown.
    pub mechanism: Option<ScramMechanism>,
    /// The credential; `None` deletes it.
    pub credential: Option<Credential>,
}

/// Why a user of another cluster is not copied.
pub const OTHER_PASSWORD: &str =
    "a user of this name exists here with another password; delete it here to have the other one copied";

/// A user of another cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopiedUser {
    /// Its name.
    pub name: String,
    /// Its credentials; none if the other cluster has deleted it.
    pub credentials: BTreeMap<ScramMechanism, Credential>,
}

/// Changes the credentials of users, each of which may be changed once. If a user is changed more than once, all of its changes
/// have the same outcome.
pub(super) fn alter(image: &Image, changes: &[ScramChange], records: &mut Vec<Record>) -> Reply {
    let mut by_user: BTreeMap<&str, Outcome<()>> = BTreeMap::new();
    for change in changes {
        let outcome = match by_user.get(&*change.user) {
            None => check(image, change).map(drop),
            Some(Ok(())) => Err(Refusal::new(
                ErrorCode::DuplicateResource,
                "A user credential cannot be altered twice in the same request",
            )),
            Some(refused) => refused.clone(),
        };
        by_user.insert(&change.user, outcome);
    }
    let outcomes = changes.iter().map(|change| {
        by_user.get(&*change.user).cloned().unwrap_or(Ok(()))?;
        records.push(check(image, change)?);
        Ok(())
    });
    let outcomes = outcomes.collect();
    remove_tokens_of_deleted_users(image, records);
    Reply::Changed(outcomes)
}

/// Adds the removal of the delegation tokens that a user owns or has created, if `records` delete its last credential. The creator
/// of a token has its HMAC too.
fn remove_tokens_of_deleted_users(image: &Image, records: &mut Vec<Record>) {
    let mut changed: BTreeMap<(&str, ScramMechanism), bool> = BTreeMap::new();
    for record in records.iter() {
        if let Record::ScramUser { user, mechanism, credential, .. } = record {
            changed.insert((&**user, *mechanism), credential.is_some());
        }
    }
    let is_deleted = |principal: &str| {
        principal.strip_prefix("User:").is_some_and(|user| {
            let change = |mechanism| changed.get(&(user, mechanism)).copied();
            let remains = |mechanism| {
                change(mechanism).unwrap_or_else(|| image.scram_users.credential(user, mechanism).is_some())
            };
            ScramMechanism::ALL.into_iter().any(|mechanism| change(mechanism).is_some())
                && !ScramMechanism::ALL.into_iter().any(remains)
        })
    };
    let removed: Vec<Record> = image
        .delegation_tokens
        .iter()
        .filter(|token| (is_deleted(&token.owner) || is_deleted(&token.requester)) && !base::planted!(E33))
        .map(|token| Record::RemoveDelegationToken { id: token.id.clone() })
        .collect();
    records.extend(removed);
}

/// Sets the first levels of features, and creates users with them.
pub(super) fn initialize(
    (image, soft): (&Image, &VolatileState),
    updates: Vec<FeatureUpdate>,
    users: &[ScramChange],
    records: &mut Vec<Record>,
) -> Reply {
    let reply = super::brokers::update_features((image, soft), updates, false, records);
    if !records.is_empty() {
        // The configuration has checked them.
        records.extend(users.iter().filter_map(|user| check(image, user).ok()));
    }
    reply
}

fn check(image: &Image, change: &ScramChange) -> Outcome<Record> {
    let refuse = |code, message: &str| Err(Refusal::new(code, message));
    let ScramChange { user, mechanism, credential } = change;
    if user.is_empty() {
        return refuse(ErrorCode::UnacceptableCredential, "Username must not be empty");
    }
    let Some(mechanism) = *mechanism else {
        return refuse(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism");
    };
    match credential {
        Some(new) if new.iterations < ITERATIONS_MIN => {
            refuse(ErrorCode::UnacceptableCredential, "Too few iterations")
        }
        Some(new) if new.iterations > ITERATIONS_MAX => {
            refuse(ErrorCode::UnacceptableCredential, "Too many iterations")
        }
        None if image.scram_users.credential(user, mechanism).is_none() => {
            refuse(ErrorCode::ResourceNotFound, "Attempt to delete a user credential that does not exist")
        }
        Some(_) | None => Ok(Record::ScramUser {
            user: user.as_str().into(),
            mechanism,
            credential: credential.clone().map(Arc::new),
            link: None,
        }),
    }
}

/// Writes users that a link has found in another cluster. Those that were created here stay as they are.
pub(super) fn copy(image: &Image, link: &str, users: &[CopiedUser], records: &mut Vec<Record>) -> Reply {
    let mut copy_one = |user: &CopiedUser| {
        if image.overrides(ResourceKind::MirrorLink, link).is_none() {
            return Err(Refusal::new(ErrorCode::InvalidRequest, format!("There is no link {link}.")));
        }
        if user.name.is_empty() || !user.credentials.iter().all(|(of, credential)| credential.is_usable(*of))
        {
            let message = "The user has no name, or its keys cannot be used.";
            return Err(Refusal::new(ErrorCode::UnacceptableCredential, message));
        }
        match image.scram_users.compare(link, &user.name, &user.credentials) {
            Copying::Done => {}
            Copying::Due => records.extend(copied(image, link, user)),
            Copying::Refused => return Err(Refusal::new(ErrorCode::DuplicateResource, OTHER_PASSWORD)),
        }
        Ok(())
    };
    let outcomes = users.iter().map(&mut copy_one).collect();
    remove_tokens_of_deleted_users(image, records);
    Reply::Changed(outcomes)
}

fn copied(image: &Image, link: &str, user: &CopiedUser) -> impl Iterator<Item = Record> {
    let concerned = ScramMechanism::ALL.into_iter().filter(|mechanism| {
        let is_here = image.scram_users.credential(&user.name, *mechanism).is_some();
        is_here || user.credentials.contains_key(mechanism)
    });
    concerned.map(|mechanism| {
        let credential = user.credentials.get(&mechanism).cloned().map(Arc::new);
        let link = credential.is_some().then(|| link.into());
        Record::ScramUser { user: user.name.as_str().into(), mechanism, credential, link }
    })
}
