use super::*;
use wire::fetch::{FetchRequest, FetchResponse};
use wire::peer_join::{PeerJoinRequest, PeerJoinResponse};

const OWN: Uuid = Uuid([1; 16]);
const PEER: BrokerId = BrokerId(2);

fn links() -> Links<BrokerId> {
    let address = Address::of_quorum("one", 1);
    let own = Identity {
        cluster_id: OWN,
        node: BrokerId(1),
        directory: Uuid([9; 16]),
        address,
        is_controller: true,
        is_migrating: false,
        logins: None,
    };
    Links::new(own, Rng::new(1))
}

fn at(millis: u64) -> Instant {
    Instant::ZERO + Span::from_millis(millis)
}

fn dialled(links: &mut Links<BrokerId>, now: Instant) -> LinkId {
    let mut fx = Effects::default();
    links.ensure(PEER, &Address::of_quorum("two", 2), &mut fx);
    links.tick(now, &mut fx);
    let [Dial { link, host, port, .. }] = fx.dials.as_slice() else { panic!("{:?}", fx.dials) };
    assert_eq!((host.as_str(), *port), ("two", 2));
    *link
}

/// Answers the only request that was sent.
fn response_frame<R: Request>(fx: &Effects, response: &R::Response) -> Bytes {
    let (_, frame) = fx.sends.last().unwrap();
    let mut reader = Reader::new(frame.slice(4..));
    let head = wire::RequestHead::decode(&mut reader).unwrap();
    assert_eq!(head.api_key, R::KEY.code());
    R::decode(&mut reader, head.version).unwrap();
    let encoded = wire::encode_response(R::KEY, head.version, head.correlation_id, response);
    encoded.unwrap().bytes.slice(4..)
}

fn hello(cluster_id: Uuid) -> PeerHelloResponse {
    let apis = crate::api::api_versions_for_nodes();
    PeerHelloResponse { cluster_id, node_id: PEER.0, directory_id: Uuid([8; 16]), apis, ..Default::default() }
}

fn up(links: &mut Links<BrokerId>) -> LinkId {
    up_with(links, &hello(OWN))
}

fn up_with(links: &mut Links<BrokerId>, hello: &PeerHelloResponse) -> LinkId {
    let link = dialled(links, at(0));
    let mut fx = Effects::default();
    links.connected(at(1), link, &mut fx);
    assert!(!links.is_up(PEER));
    let frame = response_frame::<PeerHelloRequest>(&fx, hello);
    let event = links.frame(at(2), link, &frame, &mut fx);
    let Some(LinkEvent::Up { to: PEER, peer }) = event else { panic!("{event:?}") };
    assert_eq!((peer.cluster_id, peer.node), (OWN, PEER));
    assert!(links.is_up(PEER));
    link
}

#[test]
fn a_link_sends_requests_after_the_hello_and_matches_responses() {
    let mut links = links();
    let mut fx = Effects::default();
    let join = PeerJoinRequest::default();
    dialled(&mut links, at(0));
    assert_eq!(links.send_request(PEER, &join, &mut fx), None);
    let mut links = self::links();
    let link = up(&mut links);
    let number = links.send_request(PEER, &join, &mut fx).unwrap();
    let response = PeerJoinResponse { leader_id: 7, ..Default::default() };
    let frame = response_frame::<PeerJoinRequest>(&fx, &response);
    let Some(LinkEvent::Response { to: PEER, number: same, version: 0, mut body }) =
        links.frame(at(3), link, &frame, &mut fx)
    else {
        panic!("no answer")
    };
    assert_eq!((same, PeerJoinResponse::decode(&mut body, 0)), (number, Ok(response)));
    assert!(
        matches!(links.frame(at(4), link, &frame, &mut fx), Some(LinkEvent::Down { was_up: true, .. })),
        "an answer that nobody waits for ends the link"
    );
    assert_eq!(fx.close_links, [link]);
}

#[test]
fn a_lost_link_is_opened_again_at_once_and_then_with_backoff() {
    let mut links = links();
    let mut link = up(&mut links);
    let mut now = 1_000;
    let mut pauses = Vec::new();
    for turn in 0..8 {
        let mut fx = Effects::default();
        let event = links.down(at(now), link, LinkFailure::Refused, &mut fx);
        assert!(
            matches!(event, Some(LinkEvent::Down { reason: LinkFailure::Refused, was_up, .. }) if was_up == (turn == 0))
        );
        let due = fx.wake_at.unwrap();
        pauses.push(due.since(at(now)).as_millis());
        now += due.since(at(now)).as_millis() + 1;
        let mut fx = Effects::default();
        links.tick(at(now), &mut fx);
        link = fx.dials[0].link;
    }
    assert_eq!(pauses[0], 0);
    assert!(pauses.windows(2).all(|pair| pair[1] <= 500) && pauses[7] >= 250, "{pauses:?}");
    let mut fx = Effects::default();
    assert!(
        links.down(at(now), LinkId(1), LinkFailure::Lost, &mut fx).is_none(),
        "an earlier link is nobody's"
    );
}

#[test]
fn a_link_that_ends_at_once_is_opened_again_with_backoff() {
    let mut links = links();
    let link = up(&mut links);
    let mut fx = Effects::default();
    links.down(at(10), link, LinkFailure::Lost, &mut fx);
    assert!(fx.wake_at.is_some_and(|due| due > at(10)), "{:?}", fx.wake_at);
}

#[test]
fn a_link_to_a_node_of_another_cluster_is_closed() {
    let mut links = links();
    let link = dialled(&mut links, at(0));
    let mut fx = Effects::default();
    links.connected(at(1), link, &mut fx);
    let frame = response_frame::<PeerHelloRequest>(&fx, &hello(Uuid([5; 16])));
    let event = links.frame(at(2), link, &frame, &mut fx);
    assert!(matches!(event, Some(LinkEvent::Down { was_up: false, .. })), "{event:?}");
    assert_eq!((fx.close_links.as_slice(), links.is_up(PEER)), (&[link][..], false));
    assert!(fx.log[0].text.contains("belongs to cluster"), "{:?}", fx.log);
}

#[test]
fn a_link_without_a_hello_is_closed_and_follows_a_new_address() {
    let mut links = links();
    let link = dialled(&mut links, at(0));
    let mut fx = Effects::default();
    links.connected(at(1), link, &mut fx);
    let event = links.tick(at(3_002), &mut fx);
    assert!(matches!(event.as_slice(), [LinkEvent::Down { .. }]), "{event:?}");
    assert_eq!(fx.close_links, [link]);
    let mut links = self::links();
    let link = up(&mut links);
    let mut fx = Effects::default();
    links.ensure(PEER, &Address::of_quorum("elsewhere", 3), &mut fx);
    assert_eq!((fx.close_links.as_slice(), fx.dials[0].host.as_str()), (&[link][..], "elsewhere"));
    links.close(PEER, &mut fx);
    assert_eq!((links.targets().count(), fx.close_links.len()), (0, 2));
}

/// The version of the only request that was sent since.
fn version_sent(fx: &Effects) -> i16 {
    let [(_, frame)] = fx.sends.as_slice() else { panic!("{:?}", fx.sends) };
    wire::RequestHead::decode(&mut Reader::new(frame.slice(4..))).unwrap().version
}

#[test]
fn an_older_node_gets_only_versions_that_it_supports() {
    let newest = *FetchRequest::VERSIONS.end();
    for (theirs, expected) in
        [(4..=15, Some(15)), (4..=newest, Some(newest)), (4..=99, Some(newest)), (60..=99, None)]
    {
        let mut older = hello(OWN);
        for api in older.apis.iter_mut().filter(|api| api.api_key == ApiKey::Fetch as i16) {
            (api.min_version, api.max_version) = (*theirs.start(), *theirs.end());
        }
        let mut links = links();
        let link = up_with(&mut links, &older);
        let mut fx = Effects::default();
        let number = links.send_request(PEER, &FetchRequest::default(), &mut fx);
        let Some(expected) = expected else {
            assert_eq!((number, fx.sends.len(), links.is_up(PEER)), (None, 0, true));
            assert!(fx.log[0].text.contains("Fetch"), "{:?}", fx.log);
            continue;
        };
        assert_eq!(version_sent(&fx), expected);
        let frame = response_frame::<FetchRequest>(&fx, &FetchResponse::default());
        let event = links.frame(at(3), link, &frame, &mut fx);
        assert!(
            matches!(event, Some(LinkEvent::Response { version, .. }) if version == expected),
            "{event:?}"
        );
    }
}

#[test]
fn a_hello_contains_the_versions_of_the_api_tables() {
    let taken = crate::api::api_versions_for_nodes();
    let has = |key: ApiKey| taken.iter().any(|api| api.api_key == key as i16);
    for key in
        [ApiKey::Fetch, ApiKey::Envelope, ApiKey::PeerQuorum, ApiKey::PeerSnapshot, ApiKey::AlterPartition]
    {
        assert!(has(key), "{key:?}");
    }
}

#[test]
fn a_link_without_a_response_to_the_second_hello_is_closed() {
    let mut links = links();
    let link = up(&mut links);
    let mut fx = Effects::default();
    links.send_hellos(at(5_000), &mut fx);
    let frame = response_frame::<PeerHelloRequest>(&fx, &hello(OWN));
    assert!(links.frame(at(5_001), link, &frame, &mut fx).is_none(), "it was there all the time");
    assert!(links.tick(at(6_500), &mut Effects::default()).is_empty() && links.is_up(PEER));
    links.send_hellos(at(7_000), &mut fx);
    let event = links.tick(at(8_001), &mut fx);
    assert!(
        matches!(event.as_slice(), [LinkEvent::Down { was_up: true, reason: LinkFailure::Lost, .. }]),
        "{event:?}"
    );
    assert_eq!(fx.close_links, [link]);
}

#[test]
fn a_node_that_migrates_its_directory_links_only_to_its_own_release() {
    let migrating = || Links::new(Identity { is_migrating: true, ..links().own }, Rng::new(1));
    up_with(&mut migrating(), &PeerHelloResponse { level: 17, ..hello(OWN) });

    let (mut links, mut fx) = (migrating(), Effects::default());
    let link = dialled(&mut links, at(0));
    links.connected(at(1), link, &mut fx);
    let frame = response_frame::<PeerHelloRequest>(&fx, &hello(OWN));
    links.frame(at(2), link, &frame, &mut fx);
    assert_eq!(links.refusal(PEER).map(|(_, reason)| reason), Some(MIXED_RELEASES));
}
