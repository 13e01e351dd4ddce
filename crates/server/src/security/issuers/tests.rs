use super::*;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

const OLD: &str = r#"{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"old","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;
/// A token with the key `new` and no valid signature: `{"alg":"EdDSA","kid":"new"}`.
const TOKEN: &str = "eyJhbGciOiJFZERTQSIsImtpZCI6Im5ldyJ9.e30.AAAA";

fn config(keys_url: String) -> IssuerConfig {
    IssuerConfig {
        keys_url,
        trust_store: None,
        refresh_every: Span::from_secs(3_600),
        retry: (Span::from_millis(10), Span::from_millis(50)),
        audiences: vec![],
        name: None,
        user_claim: "sub".into(),
        groups_claim: "groups".into(),
        clock_skew: Span::from_secs(30),
    }
}

fn answer(mut socket: TcpStream, status: &str, body: &str) {
    let _request = socket.read(&mut [0; 4_096]).unwrap();
    write!(socket, "HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}", body.len())
        .unwrap();
}

#[test]
fn a_missing_file_ends_the_start_and_a_missing_server_does_not() {
    let error = Issuer::open("IN", &config("file:///no/such/keys.json".into())).unwrap_err();
    assert!(error.contains("listener IN: sasl.oauthbearer.jwks.endpoint.url"), "{error}");
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let issuer = Issuer::open("IN", &config(format!("http://127.0.0.1:{port}/"))).unwrap();
    assert!(matches!(issuer.check(TOKEN, Timestamp(0)), Err(Refusal::NotYet(_))), "its keys may come");
}

/// The first response has an old key, the second is an error, the third has the new key.
#[tokio::test]
async fn an_unknown_key_leads_to_new_keys_and_a_failure_keeps_the_old_ones() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/keys", server.local_addr().unwrap());
    let new = OLD.replace("old", "new");
    let (asked, requests) = std::sync::mpsc::channel();
    let serving = tokio::task::spawn_blocking(move || {
        for (status, body) in [("200 OK", OLD), ("503 Busy", "later"), ("200 OK", &new)] {
            answer(server.accept().unwrap().0, status, body);
            asked.send(status).unwrap();
        }
    });
    let issuer =
        tokio::task::spawn_blocking(move || Issuer::open("IN", &config(url)).unwrap()).await.unwrap();
    let issuer = Arc::new(issuer);
    let check = |token: &str| issuer.check(token, Timestamp(0));
    assert!(matches!(check(TOKEN), Err(Refusal::Invalid(_))), "the keys have just been fetched");
    let watching = tokio::spawn(issuer.clone().watch());
    serving.await.unwrap();
    assert_eq!(requests.iter().count(), 3);
    let is_known = async {
        while !matches!(check(TOKEN), Err(Refusal::Invalid(reason)) if reason == "InvalidSignature") {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), is_known).await.unwrap();
    watching.abort();
}
