//! HTTP requests to issuers, and files in their place.

use rustls::crypto::aws_lc_rs::default_provider;
use std::sync::Arc;
use std::time::Duration;
use ureq::http::Response;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Body};

/// How long a request may take, with its response.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The largest response: far more than the keys of an issuer need.
const RESPONSE_BYTES_MAX: u64 = 1 << 20;
/// How much of an error's text is quoted.
const QUOTED_MAX: usize = 200;

/// The content of a URL, or of a file if the URL begins with `file:`.
pub(crate) fn get(url: &str) -> Result<String, String> {
    match file(url) {
        Some(path) => input::text::read(path).map_err(|error| format!("{url}: {error}")),
        None => text(url, agent(url)?.get(url).header("Accept", "application/json").call()),
    }
}

/// The path in a URL that begins with `file:`.
pub(crate) fn file(url: &str) -> Option<&str> {
    let path = url.strip_prefix("file:")?;
    Some(path.strip_prefix("//").unwrap_or(path))
}

/// Sends a form, as a client with a name and a password.
pub(crate) fn post(url: &str, authorization: &str, form: &[(&str, &str)]) -> Result<String, String> {
    let request =
        agent(url)?.post(url).header("Accept", "application/json").header("Authorization", authorization);
    text(url, request.send_form(form.iter().copied()))
}

/// Trusts the certificate authorities of the system, or those in the file that `SSL_CERT_FILE` names.
///
/// # Errors
/// When the system has none, and the URL needs them.
pub fn agent(url: &str) -> Result<Agent, String> {
    let found = rustls_native_certs::load_native_certs();
    if found.certs.is_empty() && url.starts_with("https:") {
        let errors = found.errors.first().map(ToString::to_string).unwrap_or_default();
        return Err(format!("the system has no certificate authorities: set SSL_CERT_FILE {errors}"));
    }
    let roots = found.certs.iter().map(|root| Certificate::from_der(root).to_owned()).collect();
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::Specific(Arc::new(roots)))
        .unversioned_rustls_crypto_provider(Arc::new(default_provider()));
    let config = Agent::config_builder()
        .tls_config(tls.build())
        .timeout_global(Some(TIMEOUT))
        .http_status_as_error(false);
    Ok(config.build().new_agent())
}

fn text(url: &str, response: Result<Response<Body>, ureq::Error>) -> Result<String, String> {
    let failed = |error: ureq::Error| format!("{url}: {error}");
    let mut response = response.map_err(failed)?;
    let text = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_string();
    if response.status().is_success() {
        return text.map_err(failed);
    }
    let shown: String = text.unwrap_or_default().chars().take(QUOTED_MAX).collect();
    Err(format!("{url}: HTTP status {}: {shown}", response.status()))
}
