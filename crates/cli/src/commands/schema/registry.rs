//! The HTTP client of the schema registry.

use crate::connect::client_settings::warn;
use crate::failure::{Done, Failure};
use clap::Args;
use client::{Security, SecurityError};
use cluster::config::Overrides;
use oauth::Https;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::sync::OnceLock;
use ureq::http::uri::Authority;
use ureq::http::{Request, Response};
use ureq::{Agent, Body};

/// The key of the registry in the settings of a client.
pub(super) const URL_KEY: &str = "schema.registry.url";
/// What Confluent's clients put before the keys that are for the registry alone.
const PREFIX: &str = "schema.registry.";
/// Where `ottla dev` serves the registry.
const DEFAULT_URL: &str = "http://127.0.0.1:8081";
/// How Ottla's registry asks for a login.
const OWN_CHALLENGE: &str = "Basic realm=\"Ottla\"";
/// The largest response: as much as the registry lists at once.
const RESPONSE_BYTES_MAX: u64 = 1 << 30;

/// How to reach the registry.
#[derive(Clone, Debug, Args)]
pub(crate) struct At {
    /// The schema registry, as http://HOST:PORT or https://USER:PASSWORD@HOST:PORT. Default: schema.registry.url in
    /// the client's settings, else http://127.0.0.1:8081.
    #[arg(long, env = "OTTLA_SCHEMA_REGISTRY", hide_env_values = true, value_name = "URL")]
    pub(super) registry: Option<String>,
}

impl At {
    /// The URL without its login.
    pub(crate) fn public_url(&self, file: &Overrides) -> String {
        let url = self.registry.as_ref().or(file.get(URL_KEY)).map_or(DEFAULT_URL, String::as_str);
        let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
        format!("{scheme}://{}", rest.rsplit('@').next().unwrap_or(rest))
    }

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
        let own = own_settings(file);
        warn_of_unused(&own);
        let basic = |user: &str| format!("Basic {}", crate::output::base64(user.as_bytes()));
        let authorization = user.or_else(|| own.get("basic.auth.user.info").map(String::as_str)).map(basic);
        let https = if scheme == "https" { https(file, &own) } else { Ok(Https::default()) };
        let is_private = scheme == "https"
            || host.split('/').next().and_then(|it| it.parse::<Authority>().ok()).is_some_and(|authority| {
                cluster::config::is_loopback(authority.host().trim_matches(['[', ']']))
            });
        let security = Security::from_settings(file).ok();
        let kafka_login = security.as_ref().and_then(Security::password).filter(|_| is_private);
        Ok(Registry {
            url: format!("{scheme}://{host}"),
            authorization: authorization
                .or_else(|| Some(format!("Bearer {}", own.get("bearer.auth.token")?)))
                .map(OnceLock::from)
                .unwrap_or_default(),
            kafka_login: kafka_login
                .map(|(user, password)| basic(&format!("{user}:{}", password.expose_text()))),
            agent: https.map_err(|error| Failure::usage(error.0))?.agent(url).map_err(Failure::failed)?,
        })
    }
}

/// The settings for the registry, without their prefix. Those for its login need none.
fn own_settings(file: &Overrides) -> Overrides {
    let set = || file.iter().filter(|(_, value)| !value.is_empty()).map(|(key, value)| (key.as_str(), value));
    let logins = set().filter(|(key, _)| key.starts_with("basic.auth.") || key.starts_with("bearer.auth."));
    let prefixed = set().filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?, value)));
    logins.chain(prefixed).map(|(key, value)| (key.to_owned(), value.clone())).collect()
}

fn warn_of_unused(own: &Overrides) {
    const USED: [&str; 8] = [
        "url",
        "basic.auth.user.info",
        "bearer.auth.token",
        "ssl.truststore.",
        "ssl.keystore.",
        "ssl.ca.",
        "ssl.certificate.",
        "ssl.key.",
    ];
    let is_used = |key: &str, value: &str| {
        USED.iter().any(|start| key.starts_with(start))
            || (key.ends_with(".credentials.source") && ["USER_INFO", "URL", "STATIC_TOKEN"].contains(&value))
    };
    let unused: Vec<&str> =
        own.iter().filter(|(key, value)| !is_used(key, value)).map(|(key, _)| key.as_str()).collect();
    if !unused.is_empty() {
        warn(format!("ignoring {} for the schema registry: not supported by this client", unused.join(", ")));
    }
}

/// The brokers' trust store only adds to the system's authorities, because hosted registries often have public certificates.
fn https(file: &Overrides, own: &Overrides) -> Result<Https, SecurityError> {
    let https = match Security::trust_store(own)? {
        Some(trusted) => Https::trusting_only(trusted.der()),
        None => Security::trust_store(file)?
            .map(|trusted| Https::trusting_also(trusted.der()))
            .unwrap_or_default(),
    };
    Ok(match Security::key_store(own)? {
        Some(identity) => https.with_identity(identity.to_pem().into_bytes().into()),
        None => https,
    })
}

/// A schema registry.
#[derive(Debug)]
pub(crate) struct Registry {
    url: String,
    /// The header with the credentials, once there are any.
    authorization: OnceLock<String>,
    /// The same for the password of the Kafka client. A registry of another vendor must not get it, so it is sent only after
    /// Ottla's challenge, and only over `https` or to this machine.
    kafka_login: Option<String>,
    agent: Agent,
}

impl Registry {
    pub(crate) fn get(&self, path: &str) -> Done<Value> {
        self.send("GET", path, None)
    }

    pub(crate) fn send(&self, method: &str, path: &str, body: Option<&Value>) -> Done<Value> {
        let url = format!("{}{path}", self.url);
        let is_anonymous = self.authorization.get().is_none();
        let mut response = self.exchange(method, &url, body)?;
        let challenge = response.headers().get("WWW-Authenticate");
        let is_challenged = challenge.is_some_and(|it| it.as_bytes().starts_with(OWN_CHALLENGE.as_bytes()));
        if let Some(login) = self.kafka_login.as_ref().filter(|_| is_anonymous && is_challenged) {
            self.authorization.get_or_init(|| login.clone());
            response = self.exchange(method, &url, body)?;
        }
        let text = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_string();
        let text = text.map_err(|error| Failure::failed(format!("{url}: {error}")))?;
        outcome(&url, response.status().as_u16(), text)
    }

    fn exchange(&self, method: &str, url: &str, body: Option<&Value>) -> Done<Response<Body>> {
        let mut request = Request::builder().method(method).uri(url);
        if let Some(authorization) = self.authorization.get() {
            request = request.header("Authorization", authorization);
        }
        let body = body.map(Value::to_string).unwrap_or_default();
        let request = request.header("Content-Type", "application/vnd.schemaregistry.v1+json").body(body);
        let request = request.map_err(|error| Failure::usage(format!("{url}: {error}")))?;
        self.agent.run(request).map_err(|error| {
            let text = tls::explained(&error);
            let remedy = if text.contains("UnknownIssuer") {
                "; set the registry's CA with schema.registry.ssl.truststore.location in --command-config"
            } else if text.contains("CertificateRequired") {
                "; set the client certificate with schema.registry.ssl.keystore.location in --command-config"
            } else if text.contains("certificate") {
                ""
            } else {
                ": is the schema registry running? Choose another with --registry"
            };
            Failure::unhealthy(format!("{url}: {text}{remedy}"))
        })
    }
}

fn outcome(url: &str, status: u16, text: String) -> Done<Value> {
    let parsed = serde_json::from_str(&text);
    // The page of a proxy must not pass for a schema, or for the lack of one.
    if parsed.is_err() && matches!(status, 200 | 404) {
        return Err(Failure::unhealthy(format!(
            "{url}: the response with the status {status} is not JSON: is this a schema registry?"
        )));
    }
    let value = parsed.unwrap_or(Value::String(text));
    if (200..300).contains(&status) {
        return Ok(value);
    }
    let message =
        value.get("message").and_then(Value::as_str).map_or_else(|| value.to_string(), str::to_owned);
    match status {
        404 => Err(Failure::not_found(message)),
        401 => Err(Failure::failed(format!(
            "{}. Name a file with a PLAIN or SCRAM login, or with basic.auth.user.info=USER:PASSWORD, in --command-config. \
             A registry on another machine needs https for that",
            message.trim().trim_end_matches('.')
        ))),
        _ => Err(Failure::failed(message)),
    }
}

/// A name as a part of a path.
pub(crate) fn escaped(name: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(name, RESERVED).to_string()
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
            (&*registry.url, registry.authorization.get().map(String::as_str)),
            ("http://h:1", Some("Basic YWxpY2U6c2VjcmV0"))
        );
        assert!(at("h:1").is_err());
    }

    #[test]
    fn the_kafka_password_is_not_sent_in_clear_text_to_another_machine() {
        let file = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=a\nsasl.password=b";
        let file = server::settings::parse_properties(file).unwrap();
        let may_send = |url: &str| {
            let registry = At { registry: Some(url.to_owned()) }.open(&file).unwrap();
            assert_eq!(registry.authorization.get(), None, "it waits for the challenge");
            registry.kafka_login.is_some()
        };
        let urls = ["http://localhost:1", "http://[::1]:1", "http://registry.test:1"];
        assert_eq!(urls.map(may_send), [true, true, false]);
    }

    #[test]
    fn only_the_registry_can_say_that_a_schema_is_missing() {
        let failure = |status, text: &str| super::outcome("u", status, text.to_owned()).unwrap_err();
        assert!(failure(404, r#"{"error_code":40403}"#).is_not_found());
        assert!([200, 404].into_iter().all(|status| failure(status, "<html></html>").is_unhealthy()));
    }
}
