mod kerberos;

use super::*;
use crate::delegation::{DelegationKey, hmac_of, password_of};
use alloc::format;
use alloc::vec;
use base::{Rng, Span};
use scram::{ITERATIONS_MIN, salt_password};

const WITH_PASSWORD: [Mechanism; 4] = [
    Mechanism::Plain,
    Mechanism::Scram(ScramMechanism::Sha256),
    Mechanism::Scram(ScramMechanism::Sha512),
    Mechanism::OAuthBearer,
];

/// `alice` with the password `secret`, and the user of the RFC.
struct Known {
    alice: [Arc<Credential>; 2],
    user: Arc<Credential>,
}

impl Known {
    fn new() -> Self {
        Self {
            alice: ScramMechanism::ALL.map(|mechanism| credential(mechanism, "secret", b"salt")),
            user: credential(ScramMechanism::Sha256, "pencil", &RFC_SALT),
        }
    }
}

fn credential(mechanism: ScramMechanism, password: &str, salt: &[u8]) -> Arc<Credential> {
    let salted = salt_password(mechanism, &Secret::from(password), salt, ITERATIONS_MIN);
    Arc::new(Credential::of_salted(mechanism, salted.expose(), salt, ITERATIONS_MIN))
}

/// The salt in the example of RFC 7677.
const RFC_SALT: [u8; 16] =
    [0x5b, 0x6d, 0x99, 0x68, 0x9d, 0x12, 0x35, 0x8e, 0xec, 0xa0, 0x4b, 0x14, 0x12, 0x36, 0xfa, 0x81];

impl Users for Known {
    fn password(&self, name: &str) -> Option<PasswordDigest> {
        (name == "alice").then(|| PasswordDigest::of(b"secret"))
    }
    fn credential(&self, mechanism: ScramMechanism, name: &str) -> Option<Arc<Credential>> {
        match name {
            "alice" => Some(self.alice[mechanism as usize - 1].clone()),
            "user" => Some(self.user.clone()),
            _ => None,
        }
    }
    fn some_credentials(&self, _: ScramMechanism) -> Vec<&Credential> {
        vec![&self.user]
    }
    fn cluster_secret(&self) -> Option<Secret> {
        Some("cluster".into())
    }
    fn delegation(&self, mechanism: ScramMechanism, token_id: &str) -> Option<Delegation> {
        let credential = Arc::new(key().credential(mechanism, token_id, &secret()));
        let lifetime = Span::from_secs(60);
        (token_id == "t1").then(|| Delegation { owner: "alice".into(), credential, lifetime })
    }
    fn token(&self, token: &str) -> Result<Bearer, Refusal> {
        match token {
            "secret" => Ok(Bearer {
                user: "alice".into(),
                lifetime: Span::from_secs(60),
                groups: ["analysts".into()].into(),
            }),
            "later" => Err(Refusal::NotYet("no keys".into())),
            _ => Err(Refusal::Invalid("it has expired".into())),
        }
    }
    fn kerberos(&self) -> Result<Box<dyn SecurityContext>, Refusal> {
        Ok(Box::<kerberos::Transparent>::default())
    }
    fn kerberos_user(&self, principal: &str) -> Option<String> {
        principal.strip_suffix("@HERE").map(Into::into)
    }
    fn note(&self, _: &Refusal) {}
}

fn secret() -> NodeSecret {
    NodeSecret::new([7; 32])
}

fn account(user: &str, password: &str) -> Account {
    Account { user: user.into(), password: Secret::from(password), is_token: false }
}

/// The key of delegation tokens.
fn key() -> DelegationKey {
    DelegationKey::new("key").unwrap()
}

/// Lets a client log in.
fn log_in(mechanism: Mechanism, account: Account) -> (Step, Result<Option<Vec<u8>>, ClientError>) {
    let mut login = Login::new(mechanism, secret().nonce(1));
    let mut client = Client::new(mechanism, account, "client".into()).unwrap();
    let mut message = client.first();
    loop {
        let step = login.step(&message, &Known::new(), &secret());
        let reply = match &step {
            Step::Continue(reply) => reply,
            Step::Done(done) => &done.message,
            Step::Failed(_) => return (step, Ok(None)),
        };
        match client.step(reply) {
            Ok(Some(next)) => message = next,
            last => return (step, last),
        }
    }
}

#[test]
fn the_right_password_logs_in_with_each_mechanism() {
    for mechanism in WITH_PASSWORD {
        let (step, client) = log_in(mechanism, account("alice", "secret"));
        assert!(matches!(step, Step::Done(Authenticated { user, .. }) if user == "alice"), "{mechanism:?}");
        assert_eq!(client, Ok(None));
    }
}

#[test]
fn a_wrong_password_and_an_unknown_user_fail_alike() {
    for mechanism in WITH_PASSWORD {
        let (wrong, _) = log_in(mechanism, account("alice", "Secret"));
        let password = if mechanism == Mechanism::OAuthBearer { "other" } else { "secret" };
        let (unknown, _) = log_in(mechanism, account("alicf", password));
        assert!(matches!(wrong, Step::Failed(_)), "{mechanism:?}: {wrong:?}");
        assert_eq!(wrong, unknown);
    }
}

#[test]
fn an_unknown_user_looks_like_a_real_one_on_all_nodes() {
    let mut known = Known::new();
    Arc::make_mut(&mut known.user).iterations = 8_192;
    let reply = |node, mechanism, user: &str| {
        let mut login = Login::new(Mechanism::Scram(mechanism), "n".into());
        let step = login.step(format!("n,,n={user},r=x").as_bytes(), &known, &NodeSecret::new([node; 32]));
        let Step::Continue(reply) = step else { panic!("{step:?}") };
        reply
    };
    let [sha256, sha512] = ScramMechanism::ALL;
    let unknown = reply(1, sha256, "bob");
    assert!(unknown.ends_with(b",i=8192"));
    assert_eq!(unknown.len(), reply(1, sha256, "user").len());
    assert_eq!(unknown, reply(2, sha256, "bob"));
    assert_ne!(unknown, reply(1, sha512, "bob"));
    assert_ne!(unknown, reply(1, sha256, "carol"));
}

#[test]
fn the_example_of_the_rfc_gives_its_messages() {
    let nonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    let mut login = Login::new(Mechanism::Scram(ScramMechanism::Sha256), nonce.into());
    let first = login.step(b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO", &Known::new(), &secret());
    let expected = b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    assert_eq!(first, Step::Continue(expected.to_vec()));
    let last = b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
        p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    let message = b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=".to_vec();
    let done = Authenticated::new("user".into(), message);
    assert_eq!(login.step(last, &Known::new(), &secret()), Step::Done(done));
    assert_eq!(login.step(last, &Known::new(), &secret()), Step::Failed(Failure::Generic), "a replay");
}

/// The login of `alice` up to the last message, which `change` changes.
fn with_last_message(change: impl FnOnce(String) -> String) -> Step {
    let mechanism = Mechanism::Scram(ScramMechanism::Sha512);
    let mut login = Login::new(mechanism, secret().nonce(1));
    let mut client = Client::new(mechanism, account("alice", "secret"), "client".into()).unwrap();
    let Step::Continue(reply) = login.step(&client.first(), &Known::new(), &secret()) else {
        panic!("it must go on")
    };
    let last = String::from_utf8(client.step(&reply).unwrap().unwrap()).unwrap();
    login.step(change(last).as_bytes(), &Known::new(), &secret())
}

#[test]
fn a_changed_last_message_fails() {
    assert!(matches!(with_last_message(|last| last), Step::Done(_)));
    let changed = [
        with_last_message(|last| last.replace("r=client", "r=cliant")),
        with_last_message(|last| last.replace("c=biws", "c=eSws")),
        with_last_message(|last| last.replace(",p=", ",x=y,p=")),
        with_last_message(|last| format!("{},p=AAAA", last.split(",p=").next().unwrap())),
        with_last_message(|last| format!("{},p=", last.split(",p=").next().unwrap())),
    ];
    for step in changed {
        assert_eq!(step, Step::Failed(Failure::Generic));
    }
}

#[test]
fn nobody_acts_for_another_user_and_no_token_is_a_user() {
    let told = Step::Failed(OTHER_AUTHORIZATION_ID);
    let plain =
        |message: &[u8]| Login::new(Mechanism::Plain, String::new()).step(message, &Known::new(), &secret());
    assert_eq!(plain(b"bob\0alice\0secret"), told);
    assert!(matches!(plain(b"alice\0alice\0secret"), Step::Done(_)));
    let scram = Mechanism::Scram(ScramMechanism::Sha256);
    let first = |message: &[u8]| Login::new(scram, "n".into()).step(message, &Known::new(), &secret());
    assert_eq!(first(b"n,a=bob,n=alice,r=x"), told);
    let Step::Continue(user) = first(b"n,,n=alice,r=x") else { panic!("a user") };
    let Step::Continue(token) = first(b"n,,n=alice,r=x,tokenauth=true") else { panic!("a token") };
    assert_ne!(user, token, "the token has another salt");
}

#[test]
fn the_hmac_of_a_delegation_token_logs_its_owner_in() {
    // As `openssl dgst -sha512 -hmac key -binary | base64` has it.
    let hmac = "6IHu6ficYbL6TeaUINjUptI5/2HkC2Uibwh1ct13PuDhjk1M8SMcDPOhLp6igG7wSlrz8/l/F7TnP3oTUqcjiQ==";
    assert_eq!(password_of(key().hmac("t1").expose()).expose_text(), hmac);
    assert_eq!((hmac_of(hmac), hmac_of("?")), (Some(key().hmac("t1")), None));
    for mechanism in ScramMechanism::ALL.map(Mechanism::Scram) {
        let token = Account { is_token: true, ..account("t1", hmac) };
        let (step, client) = log_in(mechanism, token.clone());
        let Step::Done(done) = step else { panic!("{mechanism:?}") };
        assert_eq!((done.user.as_str(), done.token_id.as_deref()), ("alice", Some("t1")));
        assert_eq!((done.lifetime, client), (Some(Span::from_secs(60)), Ok(None)));
        for wrong in [
            Account { is_token: false, ..token.clone() },
            Account { user: "t2".into(), ..token.clone() },
            Account { password: "secret".into(), ..token },
            Account { is_token: true, ..account("alice", "secret") },
        ] {
            assert_eq!(log_in(mechanism, wrong).0, Step::Failed(Failure::Generic));
        }
    }
}

#[test]
fn the_user_is_known_before_its_password_is_checked() {
    let plain = Login::new(Mechanism::Plain, String::new());
    assert_eq!(plain.user(b"bob\0alice\0secret"), Some("alice"));
    assert_eq!((plain.user(b"alice"), plain.user(b"\0\xff\0secret")), (None, None));
    for (extension, user) in [("", Some("alice")), (",tokenauth=true", None)] {
        let mut scram = Login::new(Mechanism::Scram(ScramMechanism::Sha256), "n".into());
        let first = format!("n,,n=alice,r=x{extension}");
        assert_eq!(scram.user(first.as_bytes()), None, "the first message proves nothing");
        let _next = scram.step(first.as_bytes(), &Known::new(), &secret());
        assert_eq!(scram.user(b"c=biws,r=xn,p=AAAA"), user);
    }
    assert_eq!(Login::new(Mechanism::OAuthBearer, String::new()).user(b"\0alice\0x"), None);
}

#[test]
fn a_message_of_plain_has_three_parts() {
    let plain =
        |message: &[u8]| Login::new(Mechanism::Plain, String::new()).step(message, &Known::new(), &secret());
    let cases: [(&[u8], &str); 6] = [
        (b"", "Invalid SASL/PLAIN response: expected 3 tokens, got 1"),
        (b"a\0b", "Invalid SASL/PLAIN response: expected 3 tokens, got 2"),
        (b"\0alice\0secret\0", "Invalid SASL/PLAIN response: expected 3 tokens, got 4"),
        (b"\0\0secret", "Authentication failed: username not specified"),
        (b"\0alice\0", "Authentication failed: password not specified"),
        (b"\0al\xffice\0secret", "Authentication failed: Invalid username or password"),
    ];
    for (message, text) in cases {
        assert_eq!(plain(message), Step::Failed(Failure::Specific(text.into())));
    }
}

#[test]
fn a_client_gives_up_on_a_server_without_its_keys() {
    let mechanism = Mechanism::Scram(ScramMechanism::Sha256);
    let client = || Client::new(mechanism, account("alice", "secret"), "client".into()).unwrap();
    assert_eq!(client().step(b"r=clientserver,s=AAAA,i=1"), Err(ClientError::Iterations(1)));
    assert_eq!(client().step(b"r=clientserver,s=AAAA,i=99999999"), Err(ClientError::Iterations(99_999_999)));
    assert_eq!(client().step(b"r=client,s=AAAA,i=4096"), Err(ClientError::FalseServer));
    assert_eq!(client().step(b"r=other,s=AAAA,i=4096"), Err(ClientError::FalseServer));
    assert_eq!(client().step(b"s=AAAA"), Err(ClientError::Malformed));
    let mut proving = client();
    assert!(proving.step(b"r=clientserver,s=AAAA,i=4096").unwrap().is_some());
    assert_eq!(proving.step(b"v=AAAA"), Err(ClientError::FalseServer));
}

/// Changes a few bytes of messages that would be right: neither side panics, and no client gets in.
#[test]
fn garbled_messages_never_log_in() {
    let (mut rng, known) = (Rng::new(base::seed(1)), Known::new());
    for _ in 0..base::rounds(1_000) {
        let mechanism = WITH_PASSWORD[rng.index(4)];
        let mut login = Login::new(mechanism, "n".into());
        let first: &[u8] = match mechanism {
            Mechanism::Plain => b"\0alice\0secreT",
            Mechanism::Scram(_) => b"n,a=alice,n=alice,r=x,a=b",
            Mechanism::OAuthBearer | Mechanism::Gssapi => b"n,,\x01auth=Bearer secreT\x01\x01",
        };
        for message in [first, b"c=bixhPWFsaWNlLA==,r=xn,a=b,p=AAAA"] {
            let step = login.step(&garbled(message, &mut rng), &known, &secret());
            assert!(!matches!(step, Step::Done(_)), "{step:?}");
        }
        let mut client = Client::new(mechanism, account("alice", "secret"), "x".into()).unwrap();
        for message in [&b"r=xn,s=AAAA,i=1"[..], b"v=AAAA"] {
            let _any = client.step(&garbled(message, &mut rng));
        }
    }
}

fn garbled(message: &[u8], rng: &mut Rng) -> Vec<u8> {
    const BYTES: &[u8] = b"\0,=nrcpvsia\xff\x80A";
    let mut message = message.to_vec();
    for _ in 0..rng.below(3) {
        let (at, byte) = (rng.index(message.len() + 1), BYTES[rng.index(BYTES.len())]);
        match rng.below(3) {
            0 => message.insert(at, byte),
            1 => drop(message.drain(at..(at + 1).min(message.len()))),
            _ => message.splice(at.., vec![byte]).for_each(drop),
        }
    }
    message
}

/// The server's reply to the first message of OAUTHBEARER.
fn with_token(message: &str) -> Step {
    Login::new(Mechanism::OAuthBearer, String::new()).step(message.as_bytes(), &Known::new(), &secret())
}

#[test]
fn a_token_logs_in_for_as_long_as_it_is_valid() {
    let done = Authenticated {
        lifetime: Some(Span::from_secs(60)),
        groups: ["analysts".into()].into(),
        ..Authenticated::new("alice".into(), Vec::new())
    };
    for message in [
        "n,,\x01auth=Bearer secret\x01\x01",
        "n,a=alice,\x01auth=bearer  secret\x01\x01",
        "n,,\x01host=example.org\x01auth=Bearer secret\x01logicalCluster=lkc-1=2\x01\x01",
    ] {
        assert_eq!(with_token(message), Step::Done(done.clone()), "{message}");
    }
    let text = "Authentication failed: Client requested an authorization id (bob) that is different from the token's principal name (alice)";
    let refused = Step::Failed(Failure::Specific(text.into()));
    assert_eq!(with_token("n,a=bob,\x01auth=Bearer secret\x01\x01"), refused);
}

#[test]
fn a_refused_token_fails_after_the_reply_of_the_client() {
    let mut login = Login::new(Mechanism::OAuthBearer, String::new());
    let mut client = Client::new(Mechanism::OAuthBearer, account("", "expired"), String::new()).unwrap();
    let text = r#"{"status":"invalid_token"}"#;
    assert_eq!(login.step(&client.first(), &Known::new(), &secret()), Step::Continue(text.into()));
    let reply = client.step(text.as_bytes()).unwrap().unwrap();
    assert_eq!(reply, [1]);
    let failed = Step::Failed(Failure::Specific(text.into()));
    assert_eq!(login.step(&reply, &Known::new(), &secret()), failed);
    assert_eq!(with_token("n,,\x01auth=Bearer later\x01\x01"), Step::Failed(Failure::Silent));
}

#[test]
fn a_message_of_oauthbearer_has_one_token() {
    for message in [
        "",
        "\x01",
        "n,,\x01\x01",
        "n,,\x01auth=Bearer secret\x01",
        "y,,\x01auth=Bearer secret\x01\x01",
        "n,alice,\x01auth=Bearer secret\x01\x01",
        "n,,\x01auth=Basic secret\x01\x01",
        "n,,\x01auth=Bearer \x01\x01",
        "n,,\x01auth=Bearer secret!\x01\x01",
        "n,,\x01auth=Bearer secret\x01auth=Bearer secret\x01\x01",
        "n,,\x01auth=Bearer secret\x01a1=x\x01\x01",
        "n,,\x01auth=Bearer secret\x01host=\x01\x01",
    ] {
        assert_eq!(with_token(message), Step::Failed(Failure::Generic), "{message:?}");
    }
}

#[test]
fn a_salted_password_is_used_until_the_salt_changes() {
    let prove = |password: &str, known, first: &str| {
        let mechanism = Mechanism::Scram(ScramMechanism::Sha256);
        let mut client = Client::new(mechanism, account("alice", password), "x".into()).unwrap();
        *client.salted_password().unwrap() = known;
        (client.step(first.as_bytes()).unwrap(), client.salted_password().unwrap().take())
    };
    let (proof, known) = prove("secret", None, "r=xn,s=AAAA,i=4096");
    assert_eq!(prove("not used", known.clone(), "r=xn,s=AAAA,i=4096").0, proof);
    for other in ["r=xn,s=BBBB,i=4096", "r=xn,s=AAAA,i=4097"] {
        assert_eq!(prove("secret", known.clone(), other).0, prove("secret", None, other).0);
    }
}

#[test]
fn a_password_that_is_changed_during_a_login_no_longer_counts() {
    let (mechanism, mut known) = (Mechanism::Scram(ScramMechanism::Sha256), Known::new());
    let mut login = Login::new(mechanism, "n".into());
    let mut client = Client::new(mechanism, account("alice", "secret"), "x".into()).unwrap();
    let Step::Continue(reply) = login.step(&client.first(), &known, &secret()) else {
        panic!("it must go on")
    };
    known.alice[0] = known.user.clone();
    let proof = client.step(&reply).unwrap().unwrap();
    assert_eq!(login.step(&proof, &known, &secret()), Step::Failed(Failure::Generic));
}
