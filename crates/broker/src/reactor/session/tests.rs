use super::*;

fn user(name: &str) -> Arc<Caller> {
    Arc::new(Caller {
        principal: crate::Principal::user(name),
        ..Caller::new([10, 0, 0, 1].into(), "A".into())
    })
}

fn open(sessions: &mut Sessions, reader: u64) -> i32 {
    match sessions.begin((0, 0), (&user("alice"), 0), || reader).unwrap().context {
        FetchContext::New(id) => id,
        other @ (FetchContext::Full | FetchContext::Incremental(_)) => panic!("{other:?}"),
    }
}

fn none() -> u64 {
    panic!("no session begins here")
}

#[test]
fn a_session_goes_from_epoch_to_epoch_and_ends() {
    let mut sessions = Sessions::new(3, 10);
    let id = open(&mut sessions, 7);
    assert_eq!(id & 0xff, 3);
    let begun = sessions.begin((id, 1), (&user("alice"), 0), none).unwrap();
    assert_eq!((begun.context, begun.reader), (FetchContext::Incremental(id), Some(7)));
    assert_eq!(
        sessions.begin((id, 1), (&user("alice"), 0), none).unwrap_err(),
        ErrorCode::InvalidFetchSessionEpoch
    );
    assert_eq!(
        sessions.begin((id + 256, 1), (&user("alice"), 0), none).unwrap_err(),
        ErrorCode::FetchSessionIdNotFound
    );
    let begun = sessions.begin((id, -1), (&user("alice"), 0), none).unwrap();
    assert_eq!((begun.context, begun.reader, begun.closed), (FetchContext::Full, None, vec![7]));
    assert_eq!(
        sessions.begin((id, 2), (&user("alice"), 0), none).unwrap_err(),
        ErrorCode::FetchSessionIdNotFound
    );
}

#[test]
fn a_full_cache_evicts_the_one_used_longest_ago() {
    let mut sessions = Sessions::new(0, 2);
    let first = open(&mut sessions, 1);
    let second = open(&mut sessions, 2);
    sessions.begin((first, 1), (&user("alice"), 0), none).unwrap();
    let begun = sessions.begin((0, 0), (&user("alice"), 0), || 3).unwrap();
    assert_eq!((begun.reader, begun.closed), (Some(3), vec![2]));
    assert!(sessions.begin((second, 1), (&user("alice"), 0), none).is_err());
    assert!(sessions.begin((first, 2), (&user("alice"), 0), none).is_ok());
    assert_eq!(
        Sessions::new(0, 0).begin((0, 0), (&user("alice"), 0), none).unwrap().context,
        FetchContext::Full
    );
}

#[test]
fn a_new_session_closes_the_reader_of_the_old_one() {
    let mut sessions = Sessions::new(0, 2);
    let id = open(&mut sessions, 1);
    let begun = sessions.begin((id, 0), (&user("alice"), 0), || 2).unwrap();
    assert_eq!((begun.reader, begun.closed), (Some(2), vec![1]));
}

#[test]
fn another_user_can_neither_continue_nor_end_a_session() {
    let mut sessions = Sessions::new(0, 2);
    let id = open(&mut sessions, 1);
    assert_eq!(
        sessions.begin((id, 1), (&user("bob"), 0), none).unwrap_err(),
        ErrorCode::FetchSessionIdNotFound
    );
    assert!(sessions.begin((id, -1), (&user("bob"), 0), none).unwrap().closed.is_empty());
    assert!(sessions.begin((id, 1), (&user("alice"), 0), none).is_ok());
}

#[test]
fn a_session_does_not_collect_unreadable_partitions() {
    let mut sessions = Sessions::new(0, 2);
    let id = open(&mut sessions, 1);
    assert!(sessions.begin((id, 1), (&user("alice"), 10_000), none).is_ok());
    assert!(sessions.begin((id, 2), (&user("alice"), 10_000), none).is_err());
    assert_eq!(sessions.begin((0, 0), (&user("alice"), 20_000), none).unwrap().context, FetchContext::Full);
}
