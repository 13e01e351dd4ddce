//! The HTTP client of the schema registry.

use crate::connect::{Done, Failure};
use clap::Args;
use cluster::config::Overrides;
use serde_json::Value;
use ureq::Agent;
use ureq::http::Request;

/// The key of the registry in the settings of a client.
pub(super) const URL_KEY: &str = "schema.registry.url";
/// Where `ottla dev` serves the registry.
const DEFAULT_URL: &str = "http://127.0.0.1:8081";
/// The largest response: as much as the registry lists at once.
const RESPONSE_BYTES_MAX: u64 = 1 << 30;

/// How to reach the registry.
#[derive(Clone, Debug, Args)]
pub(crate) struct At {
    /// The schema registry, as http://HOST:PORT or https://USER:PASSWORD@HOST:PORT. Default: schema.registry.url in
    /// the client's settings, else http://127.0.0.1:8081.
    #[arg(long, env = "OTTLA_SCHEMA_REGISTRY", value_name = "URL")]
    pub(super) registry: Option<String>,
}

impl At {
    /// The client. `file` has the settings of a Kafka client.
    pub(crate) fn open(&self, file: &Overrides) -> Done<Registry> {
        let url = self.registry.as_ref().or_else(|| file.get(URL_KEY));
        let url =
            url.map_or(DEFAULT_URL, |url| url.split(',').next().unwrap_or_default()).trim_end_matches('/');
        let (scheme, rest) = url
            .split_once("://")
            .filter(|(scheme, _)| matches!(*scheme, "http" | "https"))
            .ok_or_else(|| {
                Failure::usage(format!("--registry {url}: expected http://HOST:PORT or https://HOST:PORT"))
            })?;
        let (user, host) = rest.rsplit_once('@').map_or((None, rest), |(user, host)| (Some(user), host));
        let user = user.or_else(|| file.get("basic.auth.user.info").map(String::as_str));
        Ok(Registry {
            url: format!("{scheme}://{host}"),
            authorization: user.map(|user| format!("Basic {}", crate::output::base64(user.as_bytes()))),
            agent: oauth::agent(url).map_err(Failure::failed)?,
        })
    }
}

/// A schema registry.
#[derive(Debug)]
pub(crate) struct Registry {
    url: String,
    authorization: Option<String>,
    agent: Agent,
}

impl Registry {
    pub(crate) fn get(&self, path: &str) -> Done<Value> {
        self.send("GET", path, None)
    }

    pub(crate) fn send(&self, method: &str, path: &str, body: Option<&Value>) -> Done<Value> {
        let url = format!("{}{path}", self.url);
        let mut request = Request::builder().method(method).uri(&url);
        if let Some(authorization) = &self.authorization {
            request = request.header("Authorization", authorization);
        }
        let body = body.map(Value::to_string).unwrap_or_default();
        let request = request.header("Content-Type", "application/vnd.schemaregistry.v1+json").body(body);
        let request = request.map_err(|error| Failure::usage(format!("{url}: {error}")))?;
        let response = self.agent.run(request);
        let mut response = response.map_err(|error| {
            Failure::unhealthy(format!(
                "{url}: {error}: is the schema registry there? Choose another with --registry"
            ))
        })?;
        let text = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_string();
        let text = text.map_err(|error| Failure::failed(format!("{url}: {error}")))?;
        let status = response.status().as_u16();
        let value = serde_json::from_str(&text).unwrap_or(Value::String(text));
        if response.status().is_success() {
            return Ok(value);
        }
        let message =
            value.get("message").and_then(Value::as_str).map_or_else(|| value.to_string(), str::to_owned);
        Err(match status {
            404 => Failure::not_found(message),
            401 | 403 => Failure::failed(format!(
                "{}: log in with --registry http://USER:PASSWORD@HOST:PORT",
                message.trim()
            )),
            _ => Failure::failed(message),
        })
    }
}

/// A name as a part of a path.
pub(crate) fn escaped(name: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let escape =
        |byte: u8| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") };
    name.bytes().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped() {
        assert_eq!(escaped(":.c:a/b ü"), "%3A.c%3Aa%2Fb%20%C3%BC");
    }

    #[test]
    fn the_url_may_have_a_login() {
        let at = |url: &str| At { registry: Some(url.to_owned()) }.open(&Overrides::new());
        let registry = at("http://alice:secret@h:1/").unwrap();
        assert_eq!(
            (&*registry.url, registry.authorization.as_deref()),
            ("http://h:1", Some("Basic YWxpY2U6c2VjcmV0"))
        );
        assert!(at("h:1").is_err());
    }
}
