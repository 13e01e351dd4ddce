use super::*;

fn user(name: &str) -> Arc<Caller> {
    Arc::new(Caller {
        principal: crate::Principal::user(name),
        ..Caller::new([10, 0, 0, 1].into(), "A".into())
    })
}

const fn consumer(caller: &Arc<Caller>, unreadable_bytes: usize) -> Fetcher<'_> {
    Fetcher { caller, is_follower: false, unreadable_bytes }
}

fn open(sessions: &mut Sessions, reader: u64) -> i32 {
    match sessions.begin(Instant::ZERO, (0, 0), consumer(&user("alice"), 0), || reader).unwrap().context {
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
    let begun = sessions.begin(Instant::ZERO, (id, 1), consumer(&user("alice"), 0), none).unwrap();
    assert_eq!((begun.context, begun.reader), (FetchContext::Incremental(id), Some(7)));
    assert_eq!(
        sessions.begin(Instant::ZERO, (id, 1), consumer(&user("alice"), 0), none).unwrap_err(),
        ErrorCode::InvalidFetchSessionEpoch
    );
    assert_eq!(
        sessions.begin(Instant::ZERO, (id + 256, 1), consumer(&user("alice"), 0), none).unwrap_err(),
        ErrorCode::FetchSessionIdNotFound
    );
    let begun = sessions.begin(Instant::ZERO, (id, -1), consumer(&user("alice"), 0), none).unwrap();
    assert_eq!((begun.context, begun.reader, begun.closed), (FetchContext::Full, None, vec![7]));
    assert_eq!(
        sessions.begin(Instant::ZERO, (id, 2), consumer(&user("alice"), 0), none).unwrap_err(),
        ErrorCode::FetchSessionIdNotFound
    );
}

#[test]
fn a_full_cache_evicts_only_a_session_that_has_been_idle_for_two_minutes() {
    let (mut sessions, alice) = (Sessions::new(0, 2), user("alice"));
    let (first, second) = (open(&mut sessions, 1), open(&mut sessions, 2));
    let mut fetch = |second, session, reader| {
        sessions.begin(Instant::ZERO + Span::from_secs(second), session, consumer(&alice, 0), || reader)
    };
    fetch(10, (first, 1), 0).unwrap();
    let begun = fetch(119, (0, 0), 3).unwrap();
    assert_eq!((begun.context, begun.closed), (FetchContext::Full, vec![]));
    let begun = fetch(120, (0, 0), 3).unwrap();
    assert_eq!((begun.reader, begun.closed), (Some(3), vec![2]));
    assert_eq!(fetch(120, (0, 0), 4).unwrap().context, FetchContext::Full);
    assert!(fetch(120, (second, 1), 0).is_err() && fetch(120, (first, 2), 0).is_ok());
    let without_slots = Sessions::new(0, 0).begin(Instant::ZERO, (0, 0), consumer(&alice, 0), none);
    assert_eq!(without_slots.unwrap().context, FetchContext::Full);
}

#[test]
fn a_follower_evicts_an_active_consumer_but_no_active_follower() {
    let (mut sessions, broker) = (Sessions::new(0, 1), user("broker"));
    let follower = Fetcher { is_follower: true, ..consumer(&broker, 0) };
    open(&mut sessions, 1);
    assert_eq!(sessions.begin(Instant::ZERO, (0, 0), follower, || 2).unwrap().closed, [1]);
    assert_eq!(sessions.begin(Instant::ZERO, (0, 0), follower, none).unwrap().context, FetchContext::Full);
}

#[test]
fn a_new_session_closes_the_reader_of_the_old_one() {
    let mut sessions = Sessions::new(0, 2);
    let id = open(&mut sessions, 1);
    let begun = sessions.begin(Instant::ZERO, (id, 0), consumer(&user("alice"), 0), || 2).unwrap();
    assert_eq!((begun.reader, begun.closed), (Some(2), vec![1]));
}

#[test]
fn another_user_can_neither_continue_nor_end_a_session() {
    let mut sessions = Sessions::new(0, 2);
    let id = open(&mut sessions, 1);
    assert_eq!(
        sessions.begin(Instant::ZERO, (id, 1), consumer(&user("bob"), 0), none).unwrap_err(),
        ErrorCode::FetchSessionIdNotFound
    );
    assert!(
        sessions.begin(Instant::ZERO, (id, -1), consumer(&user("bob"), 0), none).unwrap().closed.is_empty()
    );
    assert!(sessions.begin(Instant::ZERO, (id, 1), consumer(&user("alice"), 0), none).is_ok());
}

#[test]
fn a_session_does_not_collect_unreadable_partitions() {
    let mut sessions = Sessions::new(0, 2);
    let id = open(&mut sessions, 1);
    assert!(sessions.begin(Instant::ZERO, (id, 1), consumer(&user("alice"), 10_000), none).is_ok());
    assert!(sessions.begin(Instant::ZERO, (id, 2), consumer(&user("alice"), 10_000), none).is_err());
    assert_eq!(
        sessions.begin(Instant::ZERO, (0, 0), consumer(&user("alice"), 20_000), none).unwrap().context,
        FetchContext::Full
    );
}
