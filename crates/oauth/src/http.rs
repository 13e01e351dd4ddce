//! HTTP requests to issuers, and files in their place.

use crate::proxy;
use auth::Secret;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::CertificateDer;
use std::sync::Arc;
use std::time::Duration;
use ureq::http::Response;
use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, RootCerts, TlsConfig, parse_pem};
use ureq::{Agent, Body};

/// How long a request may take, with its response.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The largest response: far more than the keys of an issuer need.
const RESPONSE_BYTES_MAX: u64 = 1 << 20;
/// How much of an error's text is quoted.
const QUOTED_MAX: usize = 200;

/// The certificates for requests by `https`. The default trusts the authorities of the system.
#[derive(Clone, Debug, Default)]
pub struct Https {
    roots: Vec<CertificateDer<'static>>,
    /// The system's authorities do not count.
    is_exclusive: bool,
    /// A private key and its certificates in PEM.
    identity: Option<Secret>,
}

impl Https {
    /// Trusts these authorities and no others.
    #[must_use]
    pub fn trusting_only(roots: &[CertificateDer<'static>]) -> Self {
        Self { is_exclusive: true, ..Self::trusting_also(roots) }
    }

    /// Trusts these authorities and those of the system.
    #[must_use]
    pub fn trusting_also(roots: &[CertificateDer<'static>]) -> Self {
        Self { roots: roots.to_vec(), ..Self::default() }
    }

    /// Shows a certificate to servers that ask for one. `pem` has the private key and its certificates.
    #[must_use]
    pub fn with_identity(self, pem: Secret) -> Self {
        Self { identity: Some(pem), ..self }
    }

    /// A client for a URL, with the proxy that the environment names for its scheme.
    ///
    /// # Errors
    /// When no authority is trusted and the URL needs one, or the identity has no key.
    #[expect(clippy::disallowed_methods, reason = "proxies are configured by the environment")]
    pub fn agent(&self, url: &str) -> Result<Agent, String> {
        let tls = TlsConfig::builder()
            .root_certs(RootCerts::Specific(Arc::new(self.roots(url)?)))
            .client_cert(self.identity.as_ref().map(client_certificate).transpose()?)
            .unversioned_rustls_crypto_provider(Arc::new(default_provider()));
        let config = Agent::config_builder()
            .tls_config(tls.build())
            .proxy(proxy::for_url(url, |name| std::env::var(name).ok()))
            // Without this header, a server may compress its response (RFC 9110, 12.5.3).
            .accept_encoding("identity")
            .timeout_global(Some(TIMEOUT))
            .http_status_as_error(false);
        Ok(config.build().new_agent())
    }

    fn roots(&self, url: &str) -> Result<Vec<Certificate<'static>>, String> {
        let found = (!self.is_exclusive).then(rustls_native_certs::load_native_certs).unwrap_or_default();
        if found.certs.is_empty() && self.roots.is_empty() && url.starts_with("https:") {
            let errors = found.errors.first().map(ToString::to_string).unwrap_or_default();
            return Err(format!("the system has no certificate authorities: set SSL_CERT_FILE {errors}"));
        }
        Ok(found.certs.iter().chain(&self.roots).map(|root| Certificate::from_der(root).to_owned()).collect())
    }
}

fn client_certificate(pem: &Secret) -> Result<ClientCert, String> {
    let key = PrivateKey::from_pem(pem.expose()).map_err(|error| format!("the client's key: {error}"))?;
    let certificate = |item| if let Ok(PemItem::Certificate(found)) = item { Some(found) } else { None };
    let chain: Vec<_> = parse_pem(pem.expose()).filter_map(certificate).collect();
    Ok(ClientCert::new_with_certs(&chain, key))
}

/// The content of a URL, or of a file if the URL begins with `file:`.
pub(crate) fn get(url: &str, https: &Https) -> Result<String, String> {
    match file(url) {
        Some(path) => input::text::read(path).map_err(|error| format!("{url}: {error}")),
        None => text(url, https.agent(url)?.get(url).header("Accept", "application/json").call()),
    }
}

/// The path in a URL that begins with `file:`.
pub(crate) fn file(url: &str) -> Option<&str> {
    let path = url.strip_prefix("file:")?;
    Some(path.strip_prefix("//").unwrap_or(path))
}

/// Sends a form, as a client with a name and a password.
pub(crate) fn post(
    url: &str,
    authorization: &str,
    form: &[(&str, &str)],
    https: &Https,
) -> Result<String, String> {
    let request = https
        .agent(url)?
        .post(url)
        .header("Accept", "application/json")
        .header("Authorization", authorization);
    text(url, request.send_form(form.iter().copied()))
}

/// Trusts the certificate authorities of the system, or those in the file that `SSL_CERT_FILE` names.
///
/// # Errors
/// When the system has none, and the URL needs them.
pub fn agent(url: &str) -> Result<Agent, String> {
    Https::default().agent(url)
}

fn text(url: &str, response: Result<Response<Body>, ureq::Error>) -> Result<String, String> {
    let failed = |error: ureq::Error| {
        let remedy = "; name the issuer's certificate authority by the option ssl.truststore.location in sasl.jaas.config";
        format!("{url}: {error}{}", if error.to_string().contains("UnknownIssuer") { remedy } else { "" })
    };
    let mut response = response.map_err(failed)?;
    let text = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_string();
    if response.status().is_success() {
        return text.map_err(failed);
    }
    let shown: String = text.unwrap_or_default().chars().take(QUOTED_MAX).collect();
    Err(format!("{url}: HTTP status {}: {shown}", response.status()))
}
