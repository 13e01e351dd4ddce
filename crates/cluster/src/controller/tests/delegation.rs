//! Delegation tokens.

use super::*;
use crate::config::DelegationConfig;
use auth::{DelegationKey, Secret};
use wire::ErrorCode::{
    DelegationTokenAuthDisabled, DelegationTokenExpired, DelegationTokenNotFound,
    DelegationTokenOwnerMismatch,
};

/// A token can be renewed for 100 seconds, each time for 10.
pub(super) fn settings() -> DelegationState {
    let config = DelegationConfig {
        key: DelegationKey::new("key"),
        lifetime_max: Span::from_secs(100),
        lifetime: Span::from_secs(10),
        check_interval: Span::from_secs(1),
    };
    DelegationState { config, ids: None }
}

fn token(world: &mut World, seconds: u64, command: Command) -> Outcome<Arc<DelegationToken>> {
    let Reply::Delegation(outcome) = world.ask_at(seconds, command) else { panic!("odd") };
    outcome
}

pub(super) fn create(world: &mut World, owner: &str) -> Arc<DelegationToken> {
    create_for(world, owner, None)
}

fn create_for(world: &mut World, owner: &str, lifetime_max: Option<Span>) -> Arc<DelegationToken> {
    let renewers = vec!["User:carol".into()];
    let new =
        NewDelegationToken { owner: owner.into(), requester: "User:bob".into(), renewers, lifetime_max };
    token(world, 0, Command::Delegation(DelegationCommand::Create(new))).unwrap()
}

fn hmac(token: &DelegationToken) -> Secret {
    DelegationKey::new("key").unwrap().hmac(&token.id)
}

fn renew(token: &DelegationToken, principal: &str, period: Option<u64>) -> Command {
    let period = period.map(Span::from_secs);
    let change = TokenChange { hmac: hmac(token), principal: principal.into(), period };
    Command::Delegation(DelegationCommand::Renew(change))
}

fn expire(token: &DelegationToken, principal: &str, period: Option<u64>) -> Command {
    let period = period.map(Span::from_secs);
    let change = TokenChange { hmac: hmac(token), principal: principal.into(), period };
    Command::Delegation(DelegationCommand::Expire(change))
}

fn seconds(outcome: Outcome<Arc<DelegationToken>>) -> i64 {
    outcome.unwrap().expires.0 / 1_000
}

#[test]
fn a_token_is_renewed_until_its_lifetime_is_over() {
    let mut world = World::new(1);
    let created = create(&mut world, "User:alice");
    assert_eq!((created.expires.0, created.renewable_until.0), (10_000, 100_000));
    assert_eq!(seconds(token(&mut world, 9, renew(&created, "User:alice", None))), 19);
    assert_eq!(seconds(token(&mut world, 9, renew(&created, "User:carol", Some(3)))), 12);
    assert_eq!(seconds(token(&mut world, 9, renew(&created, "User:carol", Some(30)))), 19);
    let refused = token(&mut world, 9, renew(&created, "User:bob", None));
    assert_eq!(code(refused), DelegationTokenOwnerMismatch, "the requester is no renewer");
    assert_eq!(code(token(&mut world, 20, renew(&created, "User:bob", None))), DelegationTokenExpired);
    let short = create_for(&mut world, "User:alice", Some(Span::from_secs(5)));
    assert_eq!((short.expires.0, short.renewable_until.0), (5_000, 5_000));
    assert_eq!(seconds(token(&mut world, 4, renew(&short, "User:alice", None))), 5);
    let long = create_for(&mut world, "User:alice", Some(Span::from_secs(500)));
    assert_eq!(long.renewable_until.0, 100_000);
}

#[test]
fn a_token_expires_earlier_or_at_once() {
    let mut world = World::new(1);
    let created = create(&mut world, "User:alice");
    assert_eq!(code(token(&mut world, 1, expire(&created, "User:bob", None))), DelegationTokenOwnerMismatch);
    assert_eq!(seconds(token(&mut world, 1, expire(&created, "User:carol", Some(200)))), 100);
    assert_eq!(seconds(token(&mut world, 1, expire(&created, "User:carol", Some(2)))), 3);
    assert_eq!(code(token(&mut world, 4, expire(&created, "User:alice", Some(2)))), DelegationTokenExpired);
    assert_eq!(seconds(token(&mut world, 4, expire(&created, "User:alice", None))), 4);
    assert!(world.image.as_ref().unwrap().delegation_tokens.is_empty());
    assert_eq!(code(token(&mut world, 4, expire(&created, "User:alice", None))), DelegationTokenNotFound);
}

#[test]
fn expired_tokens_are_removed_and_later_controllers_find_the_others() {
    let mut world = World::new(1);
    let (first, second) = (create(&mut world, "User:alice"), create(&mut world, "User:alice"));
    assert_eq!(seconds(token(&mut world, 5, renew(&second, "User:alice", None))), 15);
    let third = create(&mut world, "User:alice");
    assert_eq!(seconds(token(&mut world, 5, renew(&third, "User:alice", None))), 15);
    assert_eq!(world.ask_at(11, Command::Delegation(DelegationCommand::RemoveExpired)), Reply::Done(Ok(())));
    assert_eq!(code(token(&mut world, 11, renew(&first, "User:alice", None))), DelegationTokenNotFound);
    assert_eq!(world.defaults.delegation.ids.as_ref().unwrap().len(), 2);
    world.defaults.forget();
    assert_eq!(seconds(token(&mut world, 11, renew(&second, "User:alice", None))), 21);
}

#[test]
fn there_are_no_tokens_without_a_key() {
    let mut world = World::new(1);
    let created = create(&mut world, "User:alice");
    world.defaults.delegation.config.key = None;
    let refused = token(&mut world, 0, renew(&created, "User:alice", None));
    assert_eq!(code(refused), DelegationTokenAuthDisabled);
}
