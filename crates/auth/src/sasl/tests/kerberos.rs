//! The order of the messages of GSSAPI. The lane `clients` tests real tickets.

use super::*;

/// A context without cryptography. Its tokens are words, and a signature is the prefix `signed `.
#[derive(Debug, Default)]
pub(super) struct Transparent(Option<String>);

impl SecurityContext for Transparent {
    fn step(&mut self, token: &[u8]) -> Result<Vec<u8>, Refusal> {
        let token = String::from_utf8_lossy(token);
        let (kind, principal) = token.split_once(' ').unwrap_or((&token, ""));
        let reply: &[u8] = match kind {
            "" => return Ok(b"mutual alice@HERE".into()),
            "mutual" => b"server",
            "one-way" | "server" => b"",
            "replayed" => return Err(Refusal::NotYet("a replay".into())),
            _ => return Err(Refusal::Invalid("no ticket".into())),
        };
        self.0 = Some(principal.into());
        Ok(reply.into())
    }
    fn is_established(&self) -> bool {
        self.0.is_some()
    }
    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, Refusal> {
        Ok([b"signed ", message].concat())
    }
    fn verify(&mut self, signed: &[u8]) -> Result<Vec<u8>, Refusal> {
        signed.strip_prefix(b"signed ").map(Into::into).ok_or(Refusal::Invalid("not signed".into()))
    }
    fn client(&self) -> Result<String, Refusal> {
        Ok(self.0.clone().unwrap())
    }
}

const CHOICE: &str = "signed \x01\0\0\0";

/// The result of the last message.
fn outcome(messages: &[&str]) -> Step {
    let (mut login, known) = (Login::new(Mechanism::Gssapi, String::new()), Known::new());
    let mut steps: Vec<_> =
        messages.iter().map(|text| login.step(text.as_bytes(), &known, &secret())).collect();
    steps.pop().unwrap()
}

#[test]
fn the_ticket_decides_about_the_user() {
    let alice = Step::Done(Authenticated::new("alice".into(), Vec::new()));
    assert_eq!(outcome(&["mutual alice@HERE", "", CHOICE]), alice);
    assert_eq!(outcome(&["one-way alice@HERE", CHOICE]), alice);
    assert_eq!(outcome(&["one-way alice@HERE", "signed \x01\0\0\0admin@HERE"]), alice);
}

#[test]
fn no_step_can_be_left_out() {
    let wrong: [&[&str]; 8] = [
        &[""],
        &[CHOICE],
        &["forged", "one-way alice@HERE", CHOICE],
        &["mutual alice@HERE", CHOICE],
        &["one-way alice@HERE", "\x01\0\0\0"],
        &["one-way alice@HERE", "signed \x01"],
        &["one-way alice@HERE", "signed \x04\0\0\0"],
        &["one-way alice@ELSEWHERE", CHOICE],
    ];
    for messages in wrong {
        assert_eq!(outcome(messages), Step::Failed(Failure::Generic), "{messages:?}");
    }
    assert_eq!(outcome(&["replayed"]), Step::Failed(Failure::Silent));
}

#[test]
fn a_client_checks_the_server() {
    let begun = || Client::kerberos(Box::<Transparent>::default()).unwrap();
    assert_eq!(begun().step(b"forged"), Err(ClientError::FalseServer));
    let mut client = begun();
    assert_eq!(client.step(b"server"), Ok(Some(Vec::new())));
    assert_eq!(client.step(b"signed \x07\0\x10\0"), Ok(Some(CHOICE.into())));
    assert_eq!(client.step(b""), Ok(None));
}
