//! Creating, renewing and removing delegation tokens, with Kafka's checks in Kafka's order.

use super::{Outcome, Reply, VolatileState};
use crate::config::DelegationConfig;
use crate::delegation::DelegationToken;
use crate::image::Image;
use crate::record::Record;
use alloc::collections::BTreeMap;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use auth::sasl::PasswordDigest;
use auth::{DelegationKey, Secret};
use base::{Span, Timestamp};
use wire::ErrorCode;

/// A command about delegation tokens.
#[derive(Clone, Debug)]
pub enum DelegationCommand {
    /// Create one.
    Create(NewDelegationToken),
    /// Renew one for a period, or for as long as the settings allow.
    Renew(TokenChange),
    /// Let one expire after a period, or remove it at once.
    Expire(TokenChange),
    /// Remove those that have expired.
    RemoveExpired,
}

/// A delegation token to be created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewDelegationToken {
    /// The principal that clients with the token are.
    pub owner: Arc<str>,
    /// The principal that creates it.
    pub requester: Arc<str>,
    /// Further principals that may renew it.
    pub renewers: Vec<Arc<str>>,
    /// For how long it can be renewed, if it is to be shorter than the settings allow.
    pub lifetime_max: Option<Span>,
}

/// A change of the time at which a delegation token expires.
#[derive(Clone, Debug)]
pub struct TokenChange {
    /// The HMAC of the token.
    pub hmac: Secret,
    /// The principal that changes it.
    pub principal: Arc<str>,
    /// How long the token is valid from now on.
    pub period: Option<Span>,
}

/// What the controller knows about delegation tokens besides the metadata.
#[derive(Clone, Debug, Default)]
pub struct DelegationState {
    /// The settings of the node.
    pub config: DelegationConfig,
    /// The ids of the tokens by their HMACs, which clients name. It is made when it is first needed, and may still contain tokens
    /// that are gone. Digests, because the time of a look-up depends on the key.
    pub ids: Option<BTreeMap<PasswordDigest, Arc<str>>>,
}

impl DelegationState {
    /// The token of an HMAC.
    fn find<'a>(
        &mut self,
        key: &DelegationKey,
        image: &'a Image,
        hmac: &Secret,
    ) -> Outcome<&'a Arc<DelegationToken>> {
        let ids = self.ids.get_or_insert_with(|| {
            let ids = image.delegation_tokens.iter().map(|token| &token.id);
            ids.map(|id| (digest(key, id), id.clone())).collect()
        });
        let id = ids.get(&PasswordDigest::of(hmac.expose()));
        let token = id.and_then(|id| image.delegation_tokens.get(id));
        token.ok_or_else(|| ErrorCode::DelegationTokenNotFound.into())
    }
}

fn digest(key: &DelegationKey, id: &str) -> PasswordDigest {
    PasswordDigest::of(key.hmac(id).expose())
}

pub(super) fn decide(
    image: &Image,
    soft: &mut VolatileState,
    now: Timestamp,
    command: DelegationCommand,
    records: &mut Vec<Record>,
) -> Reply {
    match command {
        DelegationCommand::Create(new) => create(image, soft, now, new, records),
        DelegationCommand::Renew(change) => renew(image, soft, now, &change, records),
        DelegationCommand::Expire(change) => expire(image, soft, now, &change, records),
        DelegationCommand::RemoveExpired => remove_expired(image, soft, now, records),
    }
}

fn create(
    image: &Image,
    soft: &mut VolatileState,
    now: Timestamp,
    new: NewDelegationToken,
    records: &mut Vec<Record>,
) -> Reply {
    let key = match enabled(soft).and_then(|key| check_bounds(image, &new).map(|()| key)) {
        Ok(key) => key,
        Err(refusal) => return Reply::Delegation(Err(refusal)),
    };
    let id: Arc<str> = soft.next_uuid().to_string().into();
    let DelegationConfig { lifetime_max, lifetime, .. } = soft.delegation.config;
    let renewable_until = now.plus(new.lifetime_max.map_or(lifetime_max, |span| span.min(lifetime_max)));
    let token = DelegationToken {
        id: id.clone(),
        owner: new.owner,
        requester: new.requester,
        renewers: new.renewers,
        issued: now,
        renewable_until,
        expires: now.plus(lifetime).min(renewable_until),
    };
    if let Some(ids) = &mut soft.delegation.ids {
        ids.insert(digest(&key, &id), id);
    }
    write(token, records)
}

/// Every user may create tokens, and every node has them in memory.
fn check_bounds(image: &Image, new: &NewDelegationToken) -> Outcome<()> {
    const PRINCIPALS_BYTES_MAX: usize = 2 << 10;
    const TOKENS_PER_REQUESTER_MAX: usize = 10_000;
    let principals = new.renewers.iter().chain([&new.owner, &new.requester]);
    if principals.map(|principal| principal.len()).sum::<usize>() > PRINCIPALS_BYTES_MAX {
        return Err(ErrorCode::InvalidRequest.into());
    }
    let own = image.delegation_tokens.iter().filter(|token| token.requester == new.requester);
    if own.count() < TOKENS_PER_REQUESTER_MAX { Ok(()) } else { Err(ErrorCode::PolicyViolation.into()) }
}

fn renew(
    image: &Image,
    soft: &mut VolatileState,
    now: Timestamp,
    change: &TokenChange,
    records: &mut Vec<Record>,
) -> Reply {
    let lifetime = soft.delegation.config.lifetime;
    let renewed = find(image, soft, &change.hmac).and_then(|token| {
        check_expiry(token, now)?;
        check_renewer(token, &change.principal)?;
        let expires = now.plus(change.period.map_or(lifetime, |period| period.min(lifetime)));
        Ok(DelegationToken { expires: expires.min(token.renewable_until), ..(**token).clone() })
    });
    renewed.map_or_else(|refusal| Reply::Delegation(Err(refusal)), |token| write(token, records))
}

fn expire(
    image: &Image,
    soft: &mut VolatileState,
    now: Timestamp,
    change: &TokenChange,
    records: &mut Vec<Record>,
) -> Reply {
    let found = find(image, soft, &change.hmac)
        .and_then(|token| check_renewer(token, &change.principal).map(|()| token));
    let token = match found {
        Ok(token) => token,
        Err(refusal) => return Reply::Delegation(Err(refusal)),
    };
    let Some(period) = change.period else {
        records.push(Record::RemoveDelegationToken { id: token.id.clone() });
        return Reply::Delegation(Ok(Arc::new(DelegationToken { expires: now, ..(**token).clone() })));
    };
    match check_expiry(token, now) {
        Ok(()) => {
            let expires = now.plus(period).min(token.renewable_until);
            write(DelegationToken { expires, ..(**token).clone() }, records)
        }
        Err(refusal) => Reply::Delegation(Err(refusal)),
    }
}

fn remove_expired(
    image: &Image,
    soft: &mut VolatileState,
    now: Timestamp,
    records: &mut Vec<Record>,
) -> Reply {
    let expired = image.delegation_tokens.iter().filter(|token| token.has_expired(now));
    records.extend(expired.map(|token| Record::RemoveDelegationToken { id: token.id.clone() }));
    if let Some(ids) = &mut soft.delegation.ids {
        ids.retain(|_, id| image.delegation_tokens.get(id).is_some_and(|token| !token.has_expired(now)));
    }
    Reply::Done(Ok(()))
}

fn write(token: DelegationToken, records: &mut Vec<Record>) -> Reply {
    let token = Arc::new(token);
    records.push(Record::DelegationToken(token.clone()));
    Reply::Delegation(Ok(token))
}

/// The key of the HMACs, unless there are no tokens in this cluster.
fn enabled(soft: &VolatileState) -> Outcome<DelegationKey> {
    Ok(soft.delegation.config.key.clone().ok_or(ErrorCode::DelegationTokenAuthDisabled)?)
}

fn find<'a>(image: &'a Image, soft: &mut VolatileState, hmac: &Secret) -> Outcome<&'a Arc<DelegationToken>> {
    let key = enabled(soft)?;
    soft.delegation.find(&key, image, hmac)
}

fn check_expiry(token: &DelegationToken, now: Timestamp) -> Outcome<()> {
    if token.has_expired(now) { Err(ErrorCode::DelegationTokenExpired.into()) } else { Ok(()) }
}

fn check_renewer(token: &DelegationToken, principal: &str) -> Outcome<()> {
    if token.is_renewable_by(principal) {
        Ok(())
    } else {
        Err(ErrorCode::DelegationTokenOwnerMismatch.into())
    }
}
