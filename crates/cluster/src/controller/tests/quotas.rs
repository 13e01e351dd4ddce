//! Client quotas.

use super::*;
use crate::{QuotaEntity, QuotaKey};
use wire::ErrorCode;

type Limits<'a> = &'a [(&'a str, Option<f64>)];

fn change(entity: Result<QuotaEntity, String>, limits: Limits<'_>) -> QuotaChange {
    let limits = limits.iter().map(|(key, value)| ((*key).into(), *value)).collect();
    QuotaChange { entity, limits }
}

fn codes(world: &mut World, changes: Vec<QuotaChange>, validate_only: bool) -> Vec<ErrorCode> {
    let Reply::Changed(outcomes) = world.execute(Command::AlterQuotas { changes, validate_only }) else {
        panic!("odd")
    };
    outcomes
        .into_iter()
        .map(|outcome| outcome.err().map_or(ErrorCode::None, |refusal| refusal.code))
        .collect()
}

pub(super) fn set(world: &mut World, user: &str, limits: Limits<'_>) -> ErrorCode {
    codes(world, vec![change(Ok(QuotaEntity::User(Some(user.into()))), limits)], false)[0]
}

#[test]
fn an_entity_is_changed_as_a_whole_or_not_at_all() {
    let mut world = World::new(1);
    let rate = |world: &World, user: &str| {
        let quotas = &world.image.as_ref().unwrap().quotas;
        quotas.limit_of(QuotaKey::ProducerByteRate, user, "").map(|(_, limit)| limit.get())
    };
    assert_eq!(set(&mut world, "a", &[("producer_byte_rate", Some(5.0))]), ErrorCode::None);
    for wrong in [
        ("request_percentage", Some(0.0)),
        ("request_percentage", Some(f64::NAN)),
        ("consumer_byte_rate", Some(0.5)),
        ("consumer_byte_rate", Some(1e19)),
        ("connection_creation_rate", Some(1.0)),
        ("bytes", Some(1.0)),
        ("producer_byte_rate", None),
    ] {
        let code = set(&mut world, "a", &[("producer_byte_rate", Some(6.0)), wrong]);
        assert_eq!((code, rate(&world, "a")), (ErrorCode::InvalidRequest, Some(5.0)), "{wrong:?}");
    }
    assert_eq!(set(&mut world, "a", &[("producer_byte_rate", None), ("bytes", None)]), ErrorCode::None);
    assert_eq!(rate(&world, "a"), None);
}

#[test]
fn entities_that_are_wrong_or_repeated_do_not_affect_the_others() {
    use ErrorCode::{InvalidRequest, None};
    let mut world = World::new(1);
    let one = &[("request_percentage", Some(1.0))];
    let user = |name: &str| Ok(QuotaEntity::User(Some(name.into())));
    let changes = vec![
        change(user("a"), one),
        change(user("b"), one),
        change(user("b"), one),
        change(QuotaEntity::of([("user", Some(""))]), one),
        change(QuotaEntity::of([]), one),
        change(QuotaEntity::of([("planet", Some("mars"))]), one),
        change(QuotaEntity::of([("user", Some("a")), ("ip", Option::None)]), one),
        change(QuotaEntity::of([("ip", Some("nowhere"))]), one),
    ];
    let expected = [&[None][..], &[InvalidRequest; 7]].concat();
    assert_eq!(codes(&mut world, changes.clone(), true), expected);
    assert!(world.image.as_ref().unwrap().quotas.by_entity().is_empty(), "it was only checked");
    assert_eq!(codes(&mut world, changes, false), expected);
    assert_eq!(world.image.as_ref().unwrap().quotas.by_entity().len(), 1);
}
