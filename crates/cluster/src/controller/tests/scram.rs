//! Users of SCRAM.

use super::*;
use auth::sasl::scram::{Credential, ScramMechanism};
use wire::ErrorCode;

fn set(user: &str, iterations: u32) -> ScramChange {
    let mechanism = ScramMechanism::Sha512;
    let credential = Some(Credential::of_salted(mechanism, b"salted", b"salt", iterations));
    ScramChange { user: user.into(), mechanism: Some(mechanism), credential }
}

fn delete(user: &str) -> ScramChange {
    ScramChange { credential: None, ..set(user, 0) }
}

fn codes(world: &mut World, changes: Vec<ScramChange>) -> Vec<ErrorCode> {
    let Reply::Changed(outcomes) = world.execute(Command::AlterScramUsers { changes }) else { panic!("odd") };
    outcomes
        .into_iter()
        .map(|outcome| outcome.err().map_or(ErrorCode::None, |refusal| refusal.code))
        .collect()
}

#[test]
fn each_user_is_changed_once_and_the_others_all_the_same() {
    use ErrorCode::{
        DuplicateResource, None, ResourceNotFound, UnacceptableCredential, UnsupportedSaslMechanism,
    };
    let mut world = World::new(1);
    assert_eq!(codes(&mut world, alloc::vec![set("alice", 4_096), set("bob", 16_384)]), [None; 2]);
    let changes = alloc::vec![
        delete("alice"),
        delete("carol"),
        set("carol", 4_096),
        set("bob", 4_096),
        set("bob", 4_096),
        set("few", 4_095),
        set("many", 16_385),
        set("", 4_096),
        ScramChange { mechanism: Option::None, ..set("dave", 4_096) },
    ];
    let expected = [
        None,
        ResourceNotFound,
        ResourceNotFound,
        DuplicateResource,
        DuplicateResource,
        UnacceptableCredential,
        UnacceptableCredential,
        UnacceptableCredential,
        UnsupportedSaslMechanism,
    ];
    assert_eq!(codes(&mut world, changes), expected);
    let users = &world.image.as_ref().unwrap().scram_users;
    let left: Vec<_> = users.iter().map(|(user, _, credential)| (&**user, credential.iterations)).collect();
    assert_eq!(left, [("bob", 16_384)]);
}

/// What becomes of a user whose password in another cluster is this, or who is deleted there.
fn copy(world: &mut World, user: &str, password: Option<&[u8]>) -> ErrorCode {
    let mechanism = ScramMechanism::Sha512;
    let credential = password.map(|salted| Credential::of_salted(mechanism, salted, b"salt", 4_096));
    let credentials = credential.into_iter().map(|credential| (mechanism, credential)).collect();
    let users = alloc::vec![CopiedUser { name: user.into(), credentials }];
    let Reply::Changed(outcomes) = world.execute(Command::CopyScramUsers { link: "east".into(), users })
    else {
        panic!("odd")
    };
    outcomes[0].as_ref().err().map_or(ErrorCode::None, |refusal| refusal.code)
}

#[test]
fn a_link_changes_only_users_that_it_has_brought() {
    let mut world = World::new(1);
    assert_eq!(copy(&mut world, "alice", Some(b"1")), ErrorCode::InvalidRequest, "there is no link");
    let updates = alloc::vec![FeatureUpdate { name: OTTLA_VERSION.into(), level: 2 }];
    let _ = world.execute(Command::UpdateFeatures { updates, validate_only: false });
    let from = [("bootstrap.servers", ConfigOp::Set("east:9092".into()))];
    alter(&mut world, ResourceKind::MirrorLink, "east", &from).unwrap();

    assert_eq!(copy(&mut world, "alice", Some(b"1")), ErrorCode::None);
    assert_eq!(copy(&mut world, "alice", Some(b"2")), ErrorCode::None);
    assert_eq!(copy(&mut world, "", Some(b"2")), ErrorCode::UnacceptableCredential);

    // A password that is set here stays.
    assert_eq!(codes(&mut world, alloc::vec![set("alice", 4_096)]), [ErrorCode::None]);
    assert_eq!(copy(&mut world, "alice", Some(b"3")), ErrorCode::DuplicateResource);
    assert_eq!(copy(&mut world, "alice", None), ErrorCode::DuplicateResource);

    // `salted` is the password that was set here: the clusters agree again, and the link goes on.
    assert_eq!(copy(&mut world, "alice", Some(b"salted")), ErrorCode::None);
    assert_eq!(copy(&mut world, "alice", None), ErrorCode::None);
    assert_eq!(world.image.as_ref().unwrap().scram_users.iter().count(), 0);
}
