//! Protects an anonymous loopback listener from DNS rebinding, in which a web site points its own name at this machine, so that a
//! browser here sends the site's requests to the node. The header `Host` still has the site's name.
//!
//! Other listeners are reached under names that the node cannot know, such as that of a container. The console has a stricter check.

use super::HttpState;
use super::connections::{HttpClient, Refused, plain};
use super::login::requires_login;
use hyper::http::uri::Authority;
use hyper::{HeaderMap, StatusCode, header};
use std::net::IpAddr;

/// Refuses a request without credentials that names a foreign host. With TLS, the browser checks the name itself.
pub(super) fn check(http: &HttpState, client: &HttpClient, headers: &HeaderMap) -> Result<(), Refused> {
    // Browsers always send the header.
    let (Some(own), Some(host)) = (&client.loopback_listener, headers.get(header::HOST)) else {
        return Ok(());
    };
    if client.is_encrypted
        || headers.contains_key(header::AUTHORIZATION)
        || is_own(host.as_bytes(), own)
        || http.node.get().is_some_and(|node| requires_login(&node.view()))
    {
        return Ok(());
    }
    let text = "Without a login, a loopback listener is not served under this host name. Use localhost or its address.\n";
    Err(Box::new(plain(StatusCode::FORBIDDEN, text)))
}

fn is_own(header: &[u8], listener: &str) -> bool {
    Authority::try_from(header).is_ok_and(|authority| {
        let name = authority.host().trim_matches(['[', ']']);
        name.parse::<IpAddr>().is_ok()
            || ["localhost", listener].iter().any(|own| own.eq_ignore_ascii_case(name))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_the_configured_name_are_accepted() {
        for host in ["localhost:8081", "LOCALHOST", "127.0.0.2:1", "[::1]:8081", "machine:8081"] {
            assert!(is_own(host.as_bytes(), "machine"), "{host}");
        }
        for host in ["shop.example:8081", "localhost.shop.example", "127.0.0.1.shop.example", "", "a b"] {
            assert!(!is_own(host.as_bytes(), "machine"), "{host}");
        }
    }
}
