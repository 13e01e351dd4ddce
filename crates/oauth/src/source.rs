//! Where clients get tokens: from a file that another program writes, or from the issuer (RFC 6749, client credentials).

use crate::http::{self, Https};
use auth::Secret;
use base::Span;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

/// Where a client gets its tokens.
#[derive(Clone, Debug)]
pub enum TokenSource {
    /// The file with this URL.
    File(String),
    /// The issuer.
    Issuer {
        /// Its endpoint for tokens.
        url: String,
        /// The name of the client.
        id: String,
        /// The client's password.
        secret: Secret,
        /// What the token is to be for, if the issuer has to be told.
        scope: Option<String>,
    },
}

/// A token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched {
    /// Its text.
    pub token: Secret,
    /// How long it is valid, if the issuer has said so.
    pub lifetime: Option<Span>,
}

impl TokenSource {
    /// Gets a token. Waits for the network for ten seconds at most.
    ///
    /// # Errors
    /// Says what failed, and names the URL.
    pub fn fetch(&self) -> Result<Fetched, String> {
        self.fetch_with(&Https::default())
    }

    /// The same with other certificate authorities.
    ///
    /// # Errors
    /// Says what failed, and names the URL.
    pub fn fetch_with(&self, https: &Https) -> Result<Fetched, String> {
        match self {
            Self::File(url) => {
                let token = Secret::from(http::get(url, https)?.trim());
                Ok(Fetched { token, lifetime: None })
            }
            Self::Issuer { url, id, secret, scope } => {
                // The header has a form's encoding below that of HTTP (RFC 6749, 2.3.1). Kafka leaves it out, and issuers accept
                // what Kafka sends.
                let credentials = [id.as_bytes(), b":", secret.expose()].concat();
                let authorization = format!("Basic {}", STANDARD.encode(credentials));
                let scope = scope.as_deref().map(|scope| ("scope", scope));
                let form: Vec<_> = [("grant_type", "client_credentials")].into_iter().chain(scope).collect();
                parse(&http::post(url, &authorization, &form, https)?)
                    .map_err(|error| format!("{url}: {error}"))
            }
        }
    }
}

fn parse(response: &str) -> Result<Fetched, String> {
    let response: Value = serde_json::from_str(response).map_err(|error| format!("no JSON: {error}"))?;
    // Kafka also accepts an `id_token`.
    let token = ["access_token", "id_token"].iter().find_map(|name| response.get(name)?.as_str());
    let token = token.filter(|token| !token.is_empty()).ok_or("the response has no access_token")?;
    let lifetime = response.get("expires_in").and_then(Value::as_u64).map(Span::from_secs);
    Ok(Fetched { token: token.into(), lifetime })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_has_a_token_and_its_lifetime() {
        let fetched = parse(r#"{"access_token":"a.b.c","token_type":"Bearer","expires_in":300}"#);
        assert_eq!(fetched, Ok(Fetched { token: "a.b.c".into(), lifetime: Some(Span::from_secs(300)) }));
        assert_eq!(parse(r#"{"id_token":"d"}"#), Ok(Fetched { token: "d".into(), lifetime: None }));
        assert!(parse(r#"{"access_token":""}"#).is_err());
    }
}
