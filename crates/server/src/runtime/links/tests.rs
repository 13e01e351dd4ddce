//! Links over real sockets.

use super::*;
use crate::net::link_security::LinkTls;
use crate::runtime::router::Mailbox;
use crate::security::tls_files::ListenerTls;
use cluster::config::Route;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener as Listener, TcpStream as Stream};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

const FRAME_BYTES_MAX: usize = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(10);
const OWNER: Owner = Owner::Metadata;

/// A thread of links, and what an owner hears of them.
struct TestLinks {
    wanted: UnboundedSender<ToLinks>,
    events: Receiver<Input>,
}

impl TestLinks {
    fn open() -> Self {
        Self::open_with(None)
    }

    fn open_with(tls: Option<Arc<ListenerTls>>) -> Self {
        let (wanted, wishes) = unbounded_channel();
        let (metadata, events) = channel();
        let others = Arc::new([(Owner::Metadata, Mailbox::Thread(metadata))].into());
        let owners = Owners { reactors: Vec::new(), others };
        let (end, _nobody) = unbounded_channel();
        let tls = tls.map(|tls| (Route::Own, LinkTls::Listener(tls))).into_iter().collect();
        crate::process::thread::start("links", end, move || {
            run(
                wishes,
                Links {
                    links: RefCell::default(),
                    owners,
                    frame_bytes_max: FRAME_BYTES_MAX,
                    tls,
                    node: None,
                },
            )
            .unwrap()
        })
        .unwrap();
        Self { wanted, events }
    }

    fn want(&self, mut fx: Effects) {
        self.wanted.send(ToLinks::take(OWNER, &mut fx).unwrap()).unwrap();
    }

    fn send(&self, link: u64, frames: &[Bytes]) {
        let sends = frames.iter().map(|frame| (LinkId(link), frame.clone())).collect();
        self.want(Effects { sends, ..Effects::default() });
    }

    fn hang_up(&self, link: u64) {
        self.want(Effects { close_links: vec![LinkId(link)], ..Effects::default() });
    }

    /// Opens a link to somebody who listens.
    fn link(&self, link: u64, listener: &Listener) -> Stream {
        self.want(dial(link, "127.0.0.1", listener.local_addr().unwrap().port()));
        let (stream, _) = listener.accept().unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        assert_eq!(self.next_event(), format!("linked {link}"));
        stream
    }

    /// The next that the owner hears, as text.
    fn next_event(&self) -> String {
        match self.events.recv_timeout(TIMEOUT).unwrap() {
            Input::LinkUp { link } => format!("linked {}", link.0),
            Input::LinkFrame { link, frame } => {
                format!("frame {} {}", link.0, String::from_utf8_lossy(&frame))
            }
            Input::LinkDown { link, reason } => format!("down {} {reason:?}", link.0),
            other @ (Input::Connected { .. }
            | Input::Frame { .. }
            | Input::Closed { .. }
            | Input::Mail(_)
            | Input::JobDone(_)
            | Input::Tick) => panic!("{other:?}"),
        }
    }

    /// True if nothing has come until another link is through with its beginning.
    fn is_silent(&self) -> bool {
        drop(self.link(99, &listen()));
        self.next_event() == "down 99 Lost"
    }
}

fn dial(link: u64, host: &str, port: u16) -> Effects {
    Effects {
        dials: vec![Dial { link: LinkId(link), host: host.to_owned(), port, route: Route::Own }],
        ..Effects::default()
    }
}

fn listen() -> Listener {
    Listener::bind("127.0.0.1:0").unwrap()
}

fn frame(text: &str) -> Bytes {
    let size = u32::try_from(text.len()).unwrap().to_be_bytes();
    [&size[..], text.as_bytes()].concat().into()
}

/// Reads one frame as the peer does.
fn read(stream: &mut Stream) -> String {
    let mut size = [0; 4];
    stream.read_exact(&mut size).unwrap();
    let mut text = vec![0; u32::from_be_bytes(size) as usize];
    stream.read_exact(&mut text).unwrap();
    String::from_utf8(text).unwrap()
}

#[test]
fn a_machine_without_a_listener_refuses_and_other_failures_are_losses() {
    let test_links = TestLinks::open();
    let port = listen().local_addr().unwrap().port();
    test_links.want(dial(1, "127.0.0.1", port));
    assert_eq!(test_links.next_event(), "down 1 Refused");
    test_links.want(dial(2, "no-such-host.invalid", 9));
    assert_eq!(test_links.next_event(), "down 2 Lost");
}

#[test]
fn frames_keep_their_order_both_ways() {
    let (test_links, listener) = (TestLinks::open(), listen());
    let mut peer = test_links.link(1, &listener);
    let frames: Vec<_> = (0..1000).map(|n| frame(&format!("question {n}"))).collect();
    test_links.send(1, &frames[..1]);
    test_links.send(1, &frames[1..]);
    for n in 0..1000 {
        assert_eq!(read(&mut peer), format!("question {n}"));
    }
    let responses: Vec<u8> = (0..100).flat_map(|n| frame(&format!("answer {n}"))).collect();
    let (slow, rest) = responses.split_at(30);
    for byte in slow {
        peer.write_all(&[*byte]).unwrap();
    }
    peer.write_all(rest).unwrap();
    for n in 0..100 {
        assert_eq!(test_links.next_event(), format!("frame 1 answer {n}"));
    }
}

#[test]
fn frames_sent_before_the_link_is_up_are_lost() {
    let (test_links, listener) = (TestLinks::open(), listen());
    let port = listener.local_addr().unwrap().port();
    test_links.want(Effects { sends: vec![(LinkId(1), frame("early"))], ..dial(1, "127.0.0.1", port) });
    let (mut peer, _) = listener.accept().unwrap();
    assert_eq!(test_links.next_event(), "linked 1");
    test_links.send(1, &[frame("in time")]);
    assert_eq!(read(&mut peer), "in time");
}

#[test]
fn a_link_closed_by_the_peer_fails_after_its_last_frame() {
    let (test_links, listener) = (TestLinks::open(), listen());
    let mut peer = test_links.link(1, &listener);
    peer.write_all(&frame("last words")).unwrap();
    drop(peer);
    assert_eq!(test_links.next_event(), "frame 1 last words");
    assert_eq!(test_links.next_event(), "down 1 Lost");
    test_links.send(1, &[frame("too late")]);
    assert!(test_links.is_silent());
}

#[test]
fn a_closed_link_reports_no_more_events() {
    let (test_links, listener) = (TestLinks::open(), listen());
    let mut peer = test_links.link(1, &listener);
    test_links.hang_up(1);
    assert_eq!(peer.read(&mut [0; 8]).unwrap(), 0, "the peer sees the end");
    // What the peer says now comes to nobody, whether or not its own end has noticed.
    let _reset = peer.write_all(&frame("are you there"));
    assert!(test_links.is_silent());
    test_links.want(dial(2, "127.0.0.1", listener.local_addr().unwrap().port()));
    test_links.hang_up(2);
    test_links.hang_up(3);
    let mut events = OwnLinks::default();
    events.note(&dial(2, "h", 1));
    assert!(events.admit(&Input::LinkUp { link: LinkId(2) }));
    events.note(&Effects { close_links: vec![LinkId(2)], ..Effects::default() });
    assert!(!events.admit(&Input::LinkUp { link: LinkId(2) }), "what was on its way is held back");
    assert!(events.admit(&Input::Tick));
}

#[test]
fn a_link_to_a_stalled_peer_fails_once_too_much_is_queued() {
    let (test_links, listener) = (TestLinks::open(), listen());
    let peer = test_links.link(1, &listener);
    let large = frame(&"x".repeat(FRAME_BYTES_MAX));
    // What the kernel takes for itself is not counted.
    test_links.send(1, &vec![large; 160]);
    assert_eq!(test_links.next_event(), "down 1 Lost");
    assert!(test_links.is_silent());
    drop(peer);
}

#[test]
fn a_frame_beyond_the_bound_ends_the_link() {
    let (test_links, listener) = (TestLinks::open(), listen());
    let mut peer = test_links.link(1, &listener);
    peer.write_all(&u32::try_from(FRAME_BYTES_MAX + 1).unwrap().to_be_bytes()).unwrap();
    assert_eq!(test_links.next_event(), "down 1 Lost");
}

/// The certificate of a node that is its own authority's only one.
fn tls(is_optional: bool) -> Arc<ListenerTls> {
    tls_with("User:CN=node", is_optional)
}

fn tls_with(super_user: &str, is_optional: bool) -> Arc<ListenerTls> {
    let millis = u64::try_from(crate::process::clock::Clock::new().now().wall.0).unwrap();
    let now = std::time::UNIX_EPOCH + Duration::from_millis(millis);
    let authority = tls::Authority::new("test", now).unwrap();
    let node = authority.issue("node", &["127.0.0.1".to_owned()], now).unwrap();
    let settings = [
        ("listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0".to_owned()),
        ("listener.security.protocol.map", "CONTROLLER:SSL".to_owned()),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned()),
        ("super.users", super_user.to_owned()),
        ("ssl.client.auth", "required".to_owned()),
        ("ssl.keystore.key", node.key),
        ("ssl.keystore.certificate.chain", node.certificate),
        ("ssl.truststore.certificates", authority.pem().certificate),
    ];
    let settings = settings.map(|(key, value)| (key.to_owned(), value)).into();
    let config = crate::settings::resolve(&settings).unwrap();
    let tls = ListenerTls::open(
        "CONTROLLER",
        &config.listeners.tls["CONTROLLER"],
        Some(config.node_identities(Route::Own)),
    )
    .unwrap();
    Arc::new(tls.with_optional(is_optional))
}

#[test]
fn a_node_without_tls_is_reached_only_while_tls_is_optional() {
    for is_optional in [true, false] {
        let links = TestLinks::open_with(Some(tls(is_optional)));
        let listener = listen();
        links.want(dial(1, "127.0.0.1", listener.local_addr().unwrap().port()));
        let (mut first, _) = listener.accept().unwrap();
        let mut byte = [0];
        first.read_exact(&mut byte).unwrap();
        assert_eq!(byte, [22], "TLS is tried first");
        drop(first);
        if !is_optional {
            assert_eq!(links.next_event(), "down 1 Lost");
            continue;
        }
        let (mut second, _) = listener.accept().unwrap();
        assert_eq!(links.next_event(), "linked 1");
        links.send(1, &[frame("plain")]);
        assert_eq!(read(&mut second), "plain");
    }
}

#[tokio::test]
async fn the_other_node_decides_while_tls_is_optional() {
    let tls = tls(true);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    for is_encrypted in [true, false] {
        let mut inbox = Inbox::new(FRAME_BYTES_MAX, Arriving::new(None));
        let client = async {
            let socket = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
            if !is_encrypted {
                socket.writable().await.unwrap();
                assert_eq!(socket.try_write(&frame("plain")).unwrap(), 9);
                return Transport::plain(socket);
            }
            let name = ServerName::try_from("127.0.0.1").unwrap();
            let session = ClientConnection::new(tls.client().unwrap(), name).unwrap();
            let transport = Transport::tls(socket, session.into());
            transport.handshake(&mut Inbox::new(FRAME_BYTES_MAX, Arriving::new(None))).await.unwrap();
            transport
        };
        let server = async {
            let (socket, _) = listener.accept().await.unwrap();
            Transport::begin(socket, (Some(tls.server()), true), &mut inbox).await.unwrap()
        };
        let (_client, accepted) = tokio::join!(client, server);
        assert_eq!(accepted.session().is_some(), is_encrypted);
    }
}

#[test]
fn a_server_with_the_certificate_of_a_client_is_no_node() {
    for (super_user, expected) in [("User:CN=node", "linked 1"), ("User:CN=other", "down 1 Lost")] {
        let tls = tls_with(super_user, false);
        let (links, listener) = (TestLinks::open_with(Some(tls.clone())), listen());
        links.want(dial(1, "127.0.0.1", listener.local_addr().unwrap().port()));
        let (mut socket, _) = listener.accept().unwrap();
        let _any = rustls::ServerConnection::new(tls.server()).unwrap().complete_io(&mut socket);
        assert_eq!(links.next_event(), expected);
    }
}
