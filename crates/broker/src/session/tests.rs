use super::*;
use crate::node::departures::Departures;
use crate::node::view::{Node, Replicas};
use crate::security::audit::NoAudit;
use crate::security::authorizer::AllowAll;
use auth::NodeSecret;
use auth::delegation::{DelegationKey, password_of};
use auth::sasl::{Account, Client, Tokens};
use base::{Timestamp, Uuid};
use cluster::config::{Layers, NodeConfig, Overrides, SaslConfig};
use cluster::{DelegationToken, Image};
use std::collections::BTreeMap;

/// The state of one connection and what it is checked against.
struct World {
    session: Session,
    view: View,
    credentials: TokenCredentials,
    now: Instant,
}

impl World {
    /// `alice` and `bob` can log in by PLAIN, for five seconds at a time if `expires`.
    fn new(expires: bool) -> Self {
        let digest = |name: &str| (name.to_owned(), PasswordDigest::of(b"secret"));
        let sessions_max = expires.then_some((Mechanism::Plain, Span::from_secs(5)));
        let listener = SaslListener {
            name: "SASL".into(),
            mechanisms: vec![
                Mechanism::Plain,
                Mechanism::Scram(ScramMechanism::Sha256),
                Mechanism::OAuthBearer,
            ],
            sessions_max: sessions_max.into_iter().collect(),
            passwords: BTreeMap::from([digest("alice"), digest("bob")]),
            issuer: None,
            lacks_token_keys: false,
            kerberos: None,
        };
        let sasl = SaslConfig {
            listeners: vec![listener],
            failure_delay: Span::from_millis(100),
            frame_bytes_max: 1_000,
            initial_users: Vec::new(),
        };
        Self {
            session: Session::new(),
            view: view(sasl),
            credentials: TokenCredentials::default(),
            now: Instant::from_nanos(1),
        }
    }

    fn admit(&self, key: ApiKey) -> Entry {
        self.session.admit(&key.code().to_be_bytes(), &self.view, self.now)
    }

    fn choose(&mut self, version: i16, mechanism: &str) -> Handshake {
        let listener = &self.view.node.config.sasl.listeners[0];
        self.session.handshake((version, mechanism), listener, "nonce".into())
    }

    fn say(&mut self, message: &[u8]) -> Outcome {
        let users = Directory {
            listener: &self.view.node.config.sasl.listeners[0],
            view: &self.view,
            token_credentials: &self.credentials,
            now: Now { mono: self.now, wall: Timestamp(0) },
            refusal: RefCell::default(),
        };
        self.session.authenticate(message, &users)
    }

    /// Logs in by SCRAM over a new connection.
    fn prove(&mut self, account: Account) -> Outcome {
        self.session = Session::new();
        self.choose(1, "SCRAM-SHA-256");
        let mut client =
            Client::new(Mechanism::Scram(ScramMechanism::Sha256), account, "client".into()).unwrap();
        let Outcome::Continue(reply) = self.say(&client.first()) else { panic!("it must go on") };
        self.say(&client.step(&reply).unwrap().unwrap())
    }

    fn replay(&mut self, record: &cluster::Record) {
        Arc::make_mut(&mut self.view.image).replay(record, &mut cluster::Delta::default());
    }

    fn log_in(&mut self, user: &str) -> Outcome {
        assert_eq!(self.choose(1, "PLAIN"), Handshake::Accepted);
        self.say(format!("\0{user}\0secret").as_bytes())
    }
}

/// A node with these logins and delegation tokens, and no metadata.
fn view(sasl: SaslConfig) -> View {
    let (none, fixed) = (Overrides::new(), [("delegation.token.secret.key".into(), "key".into())].into());
    let mut config = NodeConfig::resolve(&Layers { broker: &none, cluster: &none, fixed: &fixed }).unwrap();
    config.sasl = sasl;
    let node = Node {
        logins: Arc::new(crate::NodeLogins::new(&config, NodeSecret::new([1; 32]))),
        config,
        fixed,
        cluster_id: String::new(),
        directory_id: Uuid::ZERO,
        is_migrating: false,
        directory: String::new(),
        authorizer: Arc::new(AllowAll),
        secret: NodeSecret::new([1; 32]),
        audit: Arc::new(NoAudit),
        tokens: Arc::new(Names),
        kerberos: Arc::new(auth::sasl::NoKerberos),
        check_stores: crate::NO_STORES,
        encryption: Arc::new(auth::NoEncryption),
    };
    View {
        node: Arc::new(node),
        image: Arc::new(Image::new(Uuid([1; 16]))),
        replicas: Replicas::default(),
        is_registered: true,
        departures: Departures::default(),
        changes: Arc::default(),
    }
}

/// Each token is the name of its user, for seven seconds.
#[derive(Debug)]
struct Names;

impl Tokens for Names {
    fn check(&self, _: &str, token: &str, _: Timestamp) -> Result<Bearer, Refusal> {
        match token {
            "new" => Err(Refusal::NotYet("the key is unknown".into())),
            _ => Ok(Bearer { user: token.into(), lifetime: Span::from_secs(7), groups: Vec::new() }),
        }
    }
}

#[track_caller]
fn assert_closed(entry: Entry) {
    assert!(matches!(entry, Entry::Closed(_)), "{entry:?}");
}

#[test]
fn nothing_is_served_before_the_login() {
    let mut world = World::new(false);
    assert_eq!([world.admit(ApiKey::ApiVersions), world.admit(ApiKey::SaslHandshake)], [Entry::Request; 2]);
    for key in [ApiKey::Metadata, ApiKey::SaslAuthenticate, ApiKey::PeerHello, ApiKey::Envelope] {
        assert_closed(world.admit(key));
    }
    assert_closed(world.session.admit(&[0; 1_001], &world.view, world.now));
    assert_eq!(world.say(b"\0alice\0secret"), Outcome::Unexpected);
    assert_eq!(world.choose(1, "PLAIN"), Handshake::Accepted);
    assert_closed(world.admit(ApiKey::Metadata));
    assert!(matches!(world.say(b"\0alice\0secret"), Outcome::Done { lifetime: None, .. }));
    assert_eq!([world.admit(ApiKey::Metadata), world.admit(ApiKey::ApiVersions)], [Entry::Request; 2]);
}

#[test]
fn after_a_failure_the_connection_is_lost() {
    let mut world = World::new(false);
    world.choose(1, "PLAIN");
    let text = "Authentication failed: Invalid username or password";
    assert_eq!(world.say(b"\0alice\0wrong"), Outcome::Failed(Some(text.into())));
    assert!(world.session.has_failed());
    assert_eq!(world.admit(ApiKey::SaslHandshake), Entry::Dropped);
    assert_eq!(world.say(b"\0alice\0secret"), Outcome::Unexpected);
    let mut world = World::new(false);
    assert_eq!(world.choose(1, "GSSAPI"), Handshake::Refused);
    assert!(world.session.has_failed());
    let mut world = World::new(false);
    world.choose(1, "PLAIN");
    assert_eq!(world.choose(1, "PLAIN"), Handshake::Unexpected);
    assert!(world.session.has_failed());
}

#[test]
fn the_messages_after_an_old_handshake_are_bare() {
    let mut world = World::new(false);
    world.choose(0, "PLAIN");
    assert_eq!(world.admit(ApiKey::Metadata), Entry::Bare);
    assert!(matches!(world.say(b"\0alice\0secret"), Outcome::Done { .. }));
    assert_eq!(world.admit(ApiKey::Metadata), Entry::Request);
}

#[test]
fn a_session_ends_unless_the_same_user_logs_in_again() {
    let mut world = World::new(true);
    let lifetime = Some(Span::from_secs(5));
    for _ in 0..2 {
        assert!(matches!(world.log_in("alice"), Outcome::Done { lifetime: l, .. } if l == lifetime));
        world.now += Span::from_secs(5);
        assert_eq!(world.admit(ApiKey::Metadata), Entry::Request);
        world.now += Span::from_millis(1);
        assert_closed(world.admit(ApiKey::Metadata));
        assert_eq!(world.admit(ApiKey::SaslHandshake), Entry::Request);
    }
    let text = "Cannot change principals during re-authentication from User.alice: User.bob";
    assert_eq!(world.log_in("bob"), Outcome::Failed(Some(text.into())));
}

#[test]
fn a_second_login_needs_the_same_mechanism_and_a_limit() {
    let mut world = World::new(true);
    world.log_in("alice");
    assert_eq!(world.choose(1, "SCRAM-SHA-256"), Handshake::Accepted);
    assert_eq!(world.say(b"n,,n=alice,r=x"), Outcome::Failed(None));
    let mut world = World::new(false);
    world.log_in("alice");
    assert_eq!(world.choose(1, "PLAIN"), Handshake::Unexpected);
    assert_eq!(world.admit(ApiKey::Metadata), Entry::Request, "the connection goes on");
}

#[test]
fn users_of_the_metadata_log_in_by_scram() {
    let mechanism = ScramMechanism::Sha256;
    let mut world = World::new(false);
    let salted = auth::sasl::scram::salt_password(mechanism, &"pencil".into(), b"salt", 4_096);
    let credential = Some(Arc::new(Credential::of_salted(mechanism, salted.expose(), b"salt", 4_096)));
    world.replay(&cluster::Record::ScramUser { user: "carol".into(), mechanism, credential, link: None });
    for (password, fails) in [("pencil", false), ("wrong", true)] {
        let account = Account { user: "carol".into(), password: password.into(), is_token: false };
        let outcome = world.prove(account);
        assert_eq!(matches!(outcome, Outcome::Failed(_)), fails, "{outcome:?}");
    }
}

#[test]
fn a_session_by_a_delegation_token_is_its_owners_and_ends_with_it() {
    let mut world = World::new(false);
    let token = Arc::new(DelegationToken {
        id: "t1".into(),
        owner: "User:alice".into(),
        requester: "User:bob".into(),
        renewers: vec![],
        issued: Timestamp(0),
        renewable_until: Timestamp(9_000),
        expires: Timestamp(4_000),
    });
    world.replay(&cluster::Record::DelegationToken(token.clone()));
    let hmac = DelegationKey::new("key").unwrap().hmac("t1");
    let account = Account { user: "t1".into(), password: password_of(hmac.expose()), is_token: true };
    let Outcome::Done { principal, lifetime, .. } = world.prove(account.clone()) else { panic!("refused") };
    assert_eq!((&*principal.name, principal.has_token), ("alice", true));
    assert_eq!(lifetime, Some(Span::from_secs(4)));
    assert_eq!(world.admit(ApiKey::Metadata), Entry::Request);
    world.replay(&cluster::Record::RemoveDelegationToken { id: "t1".into() });
    assert_closed(world.admit(ApiKey::Metadata));
    assert_eq!(world.admit(ApiKey::SaslHandshake), Entry::Request);
    assert!(matches!(world.prove(account.clone()), Outcome::Failed(_)), "the token is gone");
    let expired = DelegationToken { expires: Timestamp(0), ..(*token).clone() };
    world.replay(&cluster::Record::DelegationToken(Arc::new(expired)));
    assert!(matches!(world.prove(account), Outcome::Failed(_)), "the token has expired");
}

#[test]
fn a_session_ends_with_its_token() {
    let mut world = World::new(false);
    let token = |user| format!("n,,\x01auth=Bearer {user}\x01\x01");
    for _ in 0..2 {
        assert_eq!(world.choose(1, "OAUTHBEARER"), Handshake::Accepted);
        let outcome = world.say(token("alice").as_bytes());
        assert!(matches!(outcome, Outcome::Done { lifetime: Some(l), .. } if l == Span::from_secs(7)));
        world.now += Span::from_secs(7);
        assert_eq!(world.admit(ApiKey::Metadata), Entry::Request);
        world.now += Span::from_millis(1);
        assert_closed(world.admit(ApiKey::Metadata));
    }
    world.choose(1, "OAUTHBEARER");
    assert!(matches!(world.say(token("bob").as_bytes()), Outcome::Failed(Some(_))), "another user");
    let mut world = World::new(false);
    world.choose(1, "OAUTHBEARER");
    assert_eq!(world.say(token("new").as_bytes()), Outcome::Failed(None), "the client tries again");
}

#[test]
fn a_client_that_logs_in_again_cannot_guess_other_passwords_without_pauses() {
    let mut world = World::new(true);
    world.log_in("alice");
    world.choose(1, "PLAIN");
    assert_eq!(world.session.user_to_check(b"\0alice\0secret"), None);
    assert_eq!(world.session.user_to_check(b"\0bob\0guess"), Some("bob"));
}
