//! Lets the users of SCRAM follow those of another Ottla cluster, with their passwords. Kafka does not give out their keys.

use crate::link::context::Link;
use crate::node::{Node, TIMEOUT};
use auth::sasl::scram::{Credential, ScramMechanism};
use broker::View;
use client::ErrorCode;
use client::Transport as _;
use client::core::{CallError, Target};
use cluster::controller::OTHER_PASSWORD;
use cluster::{Copying, ScramUsers};
use std::collections::BTreeMap;
use wire::copy_scram_users::{CopiedScramCredential, CopiedScramUser, CopyScramUsersRequest};
use wire::describe_scram_keys::{DescribeScramKeysRequest, ScramKeys};

/// The most users that are copied. The metadata of each node have them in memory.
const USERS_MAX: usize = 10_000;
/// How many are written at once.
const WRITTEN_MAX: usize = 500;

const PLAINTEXT: &str = "passwords are only copied over encrypted connections: the settings for the source cluster need \
     security.protocol=SASL_SSL";
const NOT_OTTLA: &str = "the source cluster does not give out the keys of its users: only Ottla does";

type Credentials = BTreeMap<ScramMechanism, Credential>;
/// Users that are not copied, with the reason.
pub(super) type NotCopied = BTreeMap<String, String>;

/// Copies the users once. Returns those that are left alone.
pub(super) async fn copy<N: Node>(link: &Link<N>, view: &View) -> Result<NotCopied, String> {
    if !link.settings.source.security.is_encrypted() {
        return Err(PLAINTEXT.to_owned());
    }
    let theirs = theirs(link).await?;
    let supers = view.node.config.authorizer.as_ref().map_or(&[][..], |policy| &policy.super_users);
    let (due, mut not_copied) = plan(&link.name, &theirs, (&view.image.scram_users, supers));
    for users in due.chunks(WRITTEN_MAX) {
        let request = CopyScramUsersRequest {
            link: (&*link.name).into(),
            users: users.to_vec(),
            ..CopyScramUsersRequest::default()
        };
        let response = link.node.gateway().call(Target::Any, request, TIMEOUT).await;
        for result in response.map_err(|error| error.to_string())?.results {
            let code = ErrorCode::from_code(result.error_code);
            if !code.is_none() {
                let reason = result.error_message.map_or_else(|| code.to_string(), |text| text.to_string());
                not_copied.insert(result.user.to_string(), reason);
            }
        }
    }
    Ok(not_copied)
}

/// The users of the other cluster.
async fn theirs<N: Node>(link: &Link<N>) -> Result<BTreeMap<String, Credentials>, String> {
    let response = link.source.call(Target::Any, 0..=0, DescribeScramKeysRequest::default()).await;
    let response = response.map_err(|error| {
        let is_other = matches!(error, CallError::UnsupportedVersion { .. });
        if is_other { NOT_OTTLA.to_owned() } else { error.to_string() }
    })?;
    let code = ErrorCode::from_code(response.error_code);
    if !code.is_none() {
        let reason = response.error_message.map_or_else(|| code.to_string(), |text| text.to_string());
        return Err(format!("the source cluster does not give out the keys of its users: {reason}"));
    }
    let mut users: BTreeMap<String, Credentials> = BTreeMap::new();
    for keys in response.keys {
        // A later version may have mechanisms that this one does not have.
        let Some(mechanism) = ScramMechanism::from_wire(keys.mechanism) else { continue };
        users.entry(keys.user.to_string()).or_default().insert(mechanism, credential(&keys));
    }
    match users.len() {
        0..=USERS_MAX => Ok(users),
        more => Err(format!("the source cluster has {more} users, and at most {USERS_MAX} are copied")),
    }
}

fn credential(keys: &ScramKeys) -> Credential {
    Credential {
        salt: keys.salt.to_vec(),
        stored_key: keys.stored_key[..].into(),
        server_key: keys.server_key[..].into(),
        iterations: u32::try_from(keys.iterations).unwrap_or(0),
    }
}

/// What is to be written here, and which users are left alone. A user that the other cluster has deleted is deleted here as well, but
/// not if that cluster has no users at all: it may have been lost and set up again.
fn plan(
    link: &str,
    theirs: &BTreeMap<String, Credentials>,
    (here, super_users): (&ScramUsers, &[String]),
) -> (Vec<CopiedScramUser>, NotCopied) {
    let (mut due, mut not_copied) = (Vec::new(), NotCopied::new());
    for (name, credentials) in theirs {
        // Another cluster must not decide who may do everything here.
        if super_users.iter().any(|user| user.strip_prefix("User:") == Some(name)) {
            continue;
        }
        match here.compare(link, name, credentials) {
            Copying::Done => {}
            Copying::Due => due.push(copied(name, credentials)),
            Copying::Refused => drop(not_copied.insert(name.clone(), OTHER_PASSWORD.to_owned())),
        }
    }
    if !theirs.is_empty() {
        let deleted = here.copied_over(link).into_iter().filter(|name| !theirs.contains_key(*name));
        due.extend(deleted.map(|name| copied(name, &Credentials::new())));
    }
    (due, not_copied)
}

fn copied(name: &str, credentials: &Credentials) -> CopiedScramUser {
    let credentials = credentials.iter().map(|(mechanism, credential)| CopiedScramCredential {
        mechanism: *mechanism as i8,
        salt: credential.salt.clone().into(),
        stored_key: credential.stored_key.expose().to_vec().into(),
        server_key: credential.server_key.expose().to_vec().into(),
        iterations: i32::try_from(credential.iterations).unwrap_or(i32::MAX),
        ..CopiedScramCredential::default()
    });
    CopiedScramUser { name: name.into(), credentials: credentials.collect(), ..CopiedScramUser::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Uuid;
    use cluster::{Delta, Image, Record};
    use std::sync::Arc;

    fn keys(password: &[u8]) -> Credentials {
        let mechanism = ScramMechanism::Sha256;
        BTreeMap::from([(mechanism, Credential::of_salted(mechanism, password, b"salt", 4_096))])
    }

    fn image(users: &[(&str, &[u8], Option<&str>)]) -> Image {
        let mut image = Image::new(Uuid([1; 16]));
        for (user, password, link) in users {
            let record = Record::ScramUser {
                user: (*user).into(),
                mechanism: ScramMechanism::Sha256,
                credential: keys(password).into_values().next().map(Arc::new),
                link: link.map(Into::into),
            };
            image.replay(&record, &mut Delta::default());
        }
        image
    }

    /// The users that are written, those of them that are deleted, and those that are left alone.
    fn planned(theirs: &[(&str, &[u8])], here: &Image) -> (Vec<String>, Vec<String>, Vec<String>) {
        let theirs = theirs.iter().map(|(name, password)| ((*name).to_owned(), keys(password))).collect();
        let (due, not_copied) = plan("east", &theirs, (&here.scram_users, &["User:admin".to_owned()]));
        let (deleted, written): (Vec<_>, Vec<_>) =
            due.into_iter().partition(|user| user.credentials.is_empty());
        let names =
            |users: Vec<CopiedScramUser>| users.into_iter().map(|user| user.name.to_string()).collect();
        (names(written), names(deleted), not_copied.into_keys().collect())
    }

    #[test]
    fn only_users_that_came_over_the_link_follow() {
        let here = image(&[
            ("changed", b"old", Some("east")),
            ("deleted", b"x", Some("east")),
            ("of-west", b"x", Some("west")),
            ("own", b"x", None),
            ("own-same", b"same", None),
            ("same", b"same", Some("east")),
        ]);
        let theirs: [(&str, &[u8]); 7] = [
            ("admin", b"x"),
            ("changed", b"new"),
            ("new", b"new"),
            ("of-west", b"other"),
            ("own", b"other"),
            ("own-same", b"same"),
            ("same", b"same"),
        ];
        let (written, deleted, left) = planned(&theirs, &here);
        assert_eq!(written, ["changed", "new", "own-same"]);
        assert_eq!(deleted, ["deleted"]);
        assert_eq!(left, ["of-west", "own"]);
    }

    #[test]
    fn a_cluster_without_users_deletes_none_here() {
        let here = image(&[("alice", b"x", Some("east"))]);
        assert_eq!(planned(&[], &here), (vec![], vec![], vec![]));
    }
}
