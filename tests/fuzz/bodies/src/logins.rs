//! Any bytes as the messages of a login: no panic, and no login without the password.

use ottla_auth::jaas::LoginModule;
use ottla_auth::sasl::scram::{Credential, ITERATIONS_MIN, ScramMechanism};
use ottla_auth::sasl::{
    Account, Bearer, Client, Delegation, Login, Mechanism, PasswordDigest, Refusal, SecurityContext, Step,
    Users,
};
use ottla_auth::{NodeSecret, Secret};
use std::sync::Arc;

/// No message can contain this password, because a message is one line.
const PASSWORD: &[u8] = b"two\nlines";

/// The only user.
struct Alice;

impl Users for Alice {
    fn password(&self, name: &str) -> Option<PasswordDigest> {
        (name == "alice").then(|| PasswordDigest::of(PASSWORD))
    }
    fn credential(&self, mechanism: ScramMechanism, name: &str) -> Option<Arc<Credential>> {
        (name == "alice")
            .then(|| Arc::new(Credential::of_salted(mechanism, PASSWORD, b"salt", ITERATIONS_MIN)))
    }
    fn some_credentials(&self, _: ScramMechanism) -> Vec<&Credential> {
        Vec::new()
    }
    fn cluster_secret(&self) -> Option<Secret> {
        None
    }
    fn delegation(&self, _: ScramMechanism, _: &str) -> Option<Delegation> {
        None
    }
    fn token(&self, _: &str) -> Result<Bearer, Refusal> {
        Err(Refusal::Invalid(String::new()))
    }
    fn kerberos(&self) -> Result<Box<dyn SecurityContext>, Refusal> {
        Err(Refusal::Invalid(String::new()))
    }
    fn kerberos_user(&self, _: &str) -> Option<String> {
        None
    }
    fn note(&self, _: &Refusal) {}
}

/// The first byte chooses the mechanism. A server and a client both receive each line of the rest.
pub fn logins(data: &[u8]) {
    let [mechanism, rest @ ..] = data else { return };
    let mechanism = Mechanism::ALL[usize::from(*mechanism) % Mechanism::ALL.len()];
    let account = Account { user: "alice".into(), password: PASSWORD.into(), is_token: false };
    let mut login = Login::new(mechanism, "n".into());
    let mut client = Client::new(mechanism, account, "x".into());
    for message in rest.split(|byte| *byte == b'\n').take(4) {
        let _ = login.user(message);
        let step = login.step(message, &Alice, &NodeSecret::new([1; 32]));
        assert!(!matches!(step, Step::Done(_)), "{step:?}");
        let _ = client.as_mut().map(|client| client.step(message));
    }
    let _ = LoginModule::parse(&String::from_utf8_lossy(rest)).map(|module| module.account());
}

/// Valid inputs to start from.
pub fn seeds() -> Vec<Vec<u8>> {
    let seeds = [
        "\0alice\0alice\0wrong",
        "\x01n,a=alice,n=alice,r=x,a=b\nc=bixhPWFsaWNlLA==,r=xn,p=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=",
        "\x02n,,n=b=2Cb,r=x,tokenauth=true\nc=biws,r=xn,p=AAAA",
        "\x01r=xn,s=AAAA,i=4095\nv=AAAA",
        "\x03n,a=alice,\x01host=h\x01auth=Bearer a.b.c\x01\x01\n\x01",
        "\x04a.Module required /* c */ username=\"a\\\"\" password='b';",
    ];
    seeds.map(Vec::from).into()
}
