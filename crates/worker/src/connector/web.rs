//! POST requests to an allowed target, without proxies and redirects.

use crate::clock;
use crate::stop::Stop;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use sql::{CA_FILE_OPTION, Error, HEADER_PREFIX, Result, Table};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, UNIX_EPOCH};
use ureq::config::Config;
use ureq::http::{HeaderMap, HeaderName, HeaderValue, Uri, header};
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout};
use worker_base::authorities;
use worker_base::excerpt::excerpt;
use worker_base::targets::Targets;

const TIMEOUT: Duration = Duration::from_secs(30);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest `Retry-After`.
const POSTPONED_MAX: Duration = Duration::from_secs(300);
const RESPONSE_BYTES_MAX: u64 = 8 << 20;
/// The most requests in flight.
pub(super) const CONCURRENCY_MAX: usize = 64;

/// A URL, and the headers of all requests to it.
pub(super) struct Address {
    pub(super) url: Uri,
    headers: HeaderMap,
    /// A file with CAs that count besides those of the system.
    ca_file: Option<String>,
}

pub(super) struct Client {
    pub(super) address: Address,
    agent: ureq::Agent,
    /// Until when the server wants no request, and its response.
    postponed: Mutex<Option<(Instant, String)>>,
}

pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: String,
}

fn host_and_port(url: &Uri) -> (&str, u16) {
    (
        url.host().unwrap_or_default(),
        url.port_u16().unwrap_or(if url.scheme_str() == Some("https") { 443 } else { 80 }),
    )
}

/// It resolves only what is allowed.
#[derive(Debug)]
struct Allowed(Targets);

impl Resolver for Allowed {
    fn resolve(&self, url: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, ureq::Error> {
        const ADDRESSES_MAX: usize = 16;
        let ((host, port), mut resolved) = (host_and_port(url), self.empty());
        let addresses =
            self.0.addresses(host, port).map_err(|stop| std::io::Error::other(Error::from(stop).message))?;
        addresses.into_iter().take(ADDRESSES_MAX).for_each(|address| resolved.push(address));
        Ok(resolved)
    }
}

impl Address {
    pub(super) fn new(url: &str, table: &Table, content_type: &'static str) -> Result<Self> {
        let parsed = url
            .parse::<Uri>()
            .ok()
            .filter(|url| matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some());
        let url = parsed.ok_or_else(|| {
            Error::new(format!("expected one URL that begins with http:// or https://, found '{url}'"))
        })?;
        let mut headers =
            HeaderMap::from_iter([(header::CONTENT_TYPE, HeaderValue::from_static(content_type))]);
        if table.options.contains_key("password") && !table.options.contains_key("username") {
            return Err(Error::new("the option 'password' needs a 'username'"));
        }
        let login = table.options.get("username").map(|user| {
            format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{}", table.option("password"))))
        });
        let given =
            table.options.iter().filter_map(|(key, value)| Some((key.strip_prefix(HEADER_PREFIX)?, value)));
        for (name, value) in given.chain(login.iter().map(|login| ("Authorization", login))) {
            let both = HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
            let is_ours = |name: &HeaderName| {
                [header::CONTENT_LENGTH, header::TRANSFER_ENCODING].contains(name)
                    || name == "idempotency-key"
            };
            let (name, value) = both
                .filter(|(name, _)| !is_ours(name))
                .ok_or_else(|| Error::new(format!("the header {name} or its value is not allowed")))?;
            headers.insert(name, value);
        }
        Ok(Self { url, headers, ca_file: table.options.get(CA_FILE_OPTION).cloned() })
    }

    /// Without its path, which may be a secret.
    pub(super) fn origin(&self) -> String {
        format!(
            "{}://{}",
            self.url.scheme_str().unwrap_or_default(),
            self.url.authority().map_or("", |authority| authority.as_str())
        )
    }

    pub(super) fn open(self, targets: &Targets) -> Result<Client, Stop> {
        let (host, port) = host_and_port(&self.url);
        targets.check(host, port)?;
        let mut roots =
            if self.url.scheme_str() == Some("https") { authorities::of_system() } else { Vec::new() };
        if let Some(file) = &self.ca_file {
            roots.extend(authorities::in_file(file).map_err(Stop::Retry)?);
        }
        let roots = roots.iter().map(|root| Certificate::from_der(root).to_owned()).collect();
        let tls = TlsConfig::builder()
            .root_certs(RootCerts::Specific(Arc::new(roots)))
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let config = ureq::Agent::config_builder()
            .tls_config(tls.build())
            .proxy(None)
            .max_redirects(0)
            .max_idle_connections(CONCURRENCY_MAX)
            .max_idle_connections_per_host(CONCURRENCY_MAX)
            .accept_encoding("identity")
            .user_agent("ottla-sql")
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .timeout_global(Some(TIMEOUT))
            .http_status_as_error(false);
        Ok(Client {
            agent: ureq::Agent::with_parts(
                config.build(),
                DefaultConnector::default(),
                Allowed(targets.clone()),
            ),
            address: self,
            postponed: Mutex::default(),
        })
    }
}

impl Client {
    /// The error says why there is no response.
    pub(super) fn post(&self, body: &[u8], more: Option<(&str, &str)>) -> Result<Response, String> {
        let postponed = || self.postponed.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, cause)) = postponed().as_ref().filter(|(until, _)| clock::now() < *until) {
            return Err(cause.clone());
        }
        let request =
            self.address.headers.iter().fold(self.agent.post(&self.address.url), |request, (name, value)| {
                request.header(name, value)
            });
        let request = more.into_iter().fold(request, |request, (name, value)| request.header(name, value));
        let mut response =
            request.send(body).map_err(|error| format!("{}: {error}", self.address.origin()))?;
        let body = response
            .body_mut()
            .with_config()
            .limit(RESPONSE_BYTES_MAX)
            .lossy_utf8(true)
            .read_to_string()
            .unwrap_or_default();
        let delay = retry_after(response.headers());
        let response = Response { status: response.status().as_u16(), body };
        if let Some(delay) = delay.filter(|_| [429, 503].contains(&response.status)) {
            *postponed() = Some((clock::now() + delay.min(POSTPONED_MAX), self.explain(&response)));
        }
        Ok(response)
    }

    pub(super) fn explain(&self, Response { status, body }: &Response) -> String {
        let remedy = match status {
            300..=399 => " (redirects are not followed)",
            401 | 403 => " (check the credentials)",
            _ => "",
        };
        format!("{} responds with {status}{remedy} {}", self.address.origin(), excerpt(body))
            .trim_end()
            .to_owned()
    }
}

/// Seconds, or a date (RFC 9110). That counts from the server's `Date`, because its clock may differ.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| headers.get(name)?.to_str().ok();
    let date = |name| httpdate::parse_http_date(text(name)?).ok();
    let now = date(header::DATE)
        .unwrap_or_else(|| UNIX_EPOCH + Duration::from_millis(clock::now_millis().cast_unsigned()));
    text(header::RETRY_AFTER)?
        .parse()
        .ok()
        .map(Duration::from_secs)
        .or_else(|| date(header::RETRY_AFTER)?.duration_since(now).ok())
}
