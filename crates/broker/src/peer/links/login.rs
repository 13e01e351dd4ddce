//! The login of a link, by PLAIN or SCRAM.

use super::{Links, State};
use crate::owner::effects::Effects;
use base::{Instant, Span};
use wire::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use wire::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use wire::{ApiKey, Message as _, Reader};

/// How long a login may take. After failed ones, the other node delays it by seconds.
const LOGIN_TIMEOUT: Span = Span::from_secs(6);
/// The version of both requests.
const VERSION: i16 = 1;

impl<K: Copy + Ord + std::fmt::Debug> Links<K> {
    /// False if the link needs no login.
    pub(super) fn begin_login(&mut self, now: Instant, to: K, fx: &mut Effects) -> bool {
        let (Some(link), Some(logins)) = (self.links.get_mut(&to), &self.own.logins) else { return false };
        let Some((mechanism, mut client)) = logins.begin(link.address.route, || self.rng.next_u64()) else {
            return false;
        };
        if let Some(salted) = client.salted_password() {
            salted.clone_from(&link.salted);
        }
        link.state = State::LoggingIn(now + LOGIN_TIMEOUT, Box::new(client));
        self.due.insert((now + LOGIN_TIMEOUT, to));
        fx.wake(now + LOGIN_TIMEOUT);
        let request = SaslHandshakeRequest { mechanism: mechanism.name().into() };
        self.send_opening(to, VERSION, &request, fx);
        true
    }

    /// Sends the next message of the login, or the hello after the last one. The error says why the login has failed.
    pub(super) fn login_response(
        &mut self,
        now: Instant,
        to: K,
        (key, mut body): (ApiKey, Reader),
        fx: &mut Effects,
    ) -> Result<(), String> {
        let Some(link) = self.links.get_mut(&to) else { return Ok(()) };
        let State::LoggingIn(_, client) = &mut link.state else { return Ok(()) };
        let next = if key == ApiKey::SaslHandshake {
            check_handshake(
                &SaslHandshakeResponse::decode(&mut body, VERSION).map_err(|error| error.to_string())?,
            )?;
            Some(client.first())
        } else {
            let response =
                SaslAuthenticateResponse::decode(&mut body, VERSION).map_err(|error| error.to_string())?;
            if response.error_code != 0 {
                return Err("the login has failed: the other node needs the same username and password in its JAAS entry, and with PLAIN \
                            also as user_NAME. With SCRAM, a cluster that was upgraded needs that user from `ottla user set`".to_owned());
            }
            client.step(&response.auth_bytes).map_err(|error| error.to_string())?
        };
        link.salted =
            client.salted_password().and_then(|salted| salted.clone()).or_else(|| link.salted.take());
        match next {
            Some(message) => {
                let request = SaslAuthenticateRequest {
                    auth_bytes: message.into(),
                    ..SaslAuthenticateRequest::default()
                };
                self.send_opening(to, VERSION, &request, fx);
            }
            None => self.await_hello(now, to, fx),
        }
        Ok(())
    }
}

fn check_handshake(response: &SaslHandshakeResponse) -> Result<(), String> {
    let enabled: Vec<&str> = response.mechanisms.iter().map(|name| name.as_str()).collect();
    match (response.error_code, enabled.is_empty()) {
        (0, _) => Ok(()),
        (_, true) => Err(
            "its listener requires no authentication: give all nodes the same listener.security.protocol.map"
                .to_owned(),
        ),
        (_, false) => Err(format!(
            "the mechanism of this node is not among its sasl.enabled.mechanisms ({})",
            enabled.join(", ")
        )),
    }
}
