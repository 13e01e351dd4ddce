//! What the settings of a Kafka client mean for TLS and for the login, in Java's or librdkafka's spelling.

use super::{Login, SecurityError, Tokens};
use auth::Secret;
use auth::jaas::LoginModule;
use auth::sasl::{Account, Extensions, Mechanism};
use oauth::{Https, TokenSource};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rustls::ClientConfig;
use std::collections::BTreeMap;
use std::sync::Arc;
use tls::{HostNames, Versions};

/// What precedes the name of an extension of OAUTHBEARER in a JAAS option.
pub(super) const EXTENSION_PREFIX: &str = "extension_";

/// Keys of Kafka's Java clients with librdkafka's names for them. The Java key wins if both are set.
pub(super) const ALIASES: [(&str, &str); 3] = [
    ("sasl.mechanism", "sasl.mechanisms"),
    ("sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.id"),
    ("sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.client.secret"),
];

/// Settings under the names of Kafka's Java clients.
pub(super) struct Settings<'a>(pub(super) &'a BTreeMap<String, String>);

impl<'a> Settings<'a> {
    pub(super) fn get(&self, key: &str) -> Option<&'a str> {
        let value = |key: &str| self.0.get(key).map(String::as_str).filter(|value| !value.is_empty());
        value(key).or_else(|| value(ALIASES.iter().find(|(java, _)| *java == key)?.1))
    }

    /// Whether connections have TLS, and whether they have a login.
    pub(super) fn protocol(&self) -> Result<(bool, bool), SecurityError> {
        let protocol = self.get("security.protocol").unwrap_or("PLAINTEXT").trim().to_ascii_uppercase();
        Ok(match protocol.as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => {
                let expected = "expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL";
                return Err(SecurityError(format!("security.protocol: {protocol} is unknown; {expected}")));
            }
        })
    }

    pub(super) fn mechanism_name(&self) -> &'a str {
        self.get("sasl.mechanism").unwrap_or("GSSAPI").trim()
    }

    /// The account in librdkafka's keys.
    pub(super) fn account(&self) -> Option<Account> {
        let (user, password) = (self.get("sasl.username")?, self.get("sasl.password")?);
        Some(Account { user: user.to_owned(), password: password.into(), is_token: false })
    }

    pub(super) fn tls(&self) -> Result<Arc<ClientConfig>, SecurityError> {
        let trusted = self.trusted()?;
        let names = match self.0.get("ssl.endpoint.identification.algorithm").map(String::as_str) {
            Some("" | "none") => HostNames::Unchecked,
            Some(_) | None => HostNames::Checked,
        };
        let list = |key| {
            self.get(key)
                .map_or_else(Vec::new, |text| text.split(',').map(|item| item.trim().to_owned()).collect())
        };
        let versions =
            Versions { protocols: list("ssl.enabled.protocols"), ciphers: list("ssl.cipher.suites") };
        Ok(tls::client(self.identity()?, trusted.as_ref(), names, &versions)?)
    }

    pub(super) fn login(&self) -> Result<Login, SecurityError> {
        let name = self.mechanism_name();
        let mechanism = Mechanism::from_name(name).ok_or_else(|| {
            let known: Vec<_> = Mechanism::ALL.iter().map(|mechanism| mechanism.name()).collect();
            let remedy = if name == "AWS_MSK_IAM" {
                ". Use MSK's listener for SCRAM-SHA-512 or for client certificates"
            } else {
                ""
            };
            SecurityError(format!(
                "sasl.mechanism: {name} is not supported; supported are {}{remedy}",
                known.join(", ")
            ))
        })?;
        if mechanism == Mechanism::OAuthBearer {
            let https = self.trusted_for_issuer()?.map(|trusted| Https::trusting_only(trusted.der()));
            let tokens = Tokens::new(self.token_source()?, https.unwrap_or_default());
            return Ok(Login::Token(Arc::new(tokens), self.extensions()?));
        }
        if mechanism == Mechanism::Gssapi {
            return self.ticket();
        }
        if let Some(account) = self.account() {
            return Ok(Login::Password(mechanism, account));
        }
        let missing =
            "a login needs sasl.jaas.config with username and password, or sasl.username and sasl.password";
        let account = self.jaas()?.and_then(|module| module.account());
        Ok(Login::Password(mechanism, account.ok_or_else(|| SecurityError(missing.to_owned()))?))
    }

    /// The options of Java's `Krb5LoginModule`, or librdkafka's keys.
    fn ticket(&self) -> Result<Login, SecurityError> {
        kerberos::library().map_err(|error| {
            SecurityError(match self.get("sasl.mechanism") {
                Some(_) => format!("sasl.mechanism: {error}"),
                None => format!("sasl.mechanism is not set: set it to PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER. Its default is GSSAPI: {error}"),
            })
        })?;
        let jaas = self.jaas()?;
        let option = |name: &str| Some(jaas.as_ref()?.option(name)?.expose_text().to_owned());
        let get = |key: &str, name: &str| self.get(key).map(str::to_owned).or_else(|| option(name));
        let identity = kerberos::Identity {
            principal: get("sasl.kerberos.principal", "principal"),
            keytab: get("sasl.kerberos.keytab", "keyTab"),
            ticket_cache: option("ticketCache"),
        };
        let service = get("sasl.kerberos.service.name", "serviceName");
        Ok(Login::Ticket(identity, service.unwrap_or_else(|| "kafka".to_owned())))
    }

    pub(super) fn jaas(&self) -> Result<Option<LoginModule>, SecurityError> {
        let module = self.get("sasl.jaas.config").map(LoginModule::parse).transpose();
        module.map_err(|error| SecurityError(format!("sasl.jaas.config: {error}")))
    }

    /// Older clients have the name and the password of the client in their JAAS configuration. Strimzi's have all settings there.
    fn token_source(&self) -> Result<TokenSource, SecurityError> {
        let url = self.get("sasl.oauthbearer.token.endpoint.url");
        if let Some(url) = url.filter(|url| url.starts_with("file:")) {
            return Ok(TokenSource::File(url.to_owned()));
        }
        let jaas = self.jaas()?;
        let option = |name: &str| {
            jaas.as_ref()?.option(name).map(Secret::expose_text).filter(|value| !value.is_empty())
        };
        let url = url.or_else(|| option("oauth.token.endpoint.uri")).ok_or_else(|| {
            let remedy = "the identity provider's token endpoint, or file:///PATH of a file with a token";
            SecurityError(format!("OAUTHBEARER needs sasl.oauthbearer.token.endpoint.url: {remedy}"))
        })?;
        let get =
            |key: &str, options: [&str; 2]| self.get(key).or_else(|| options.into_iter().find_map(option));
        let is_encoded = self
            .get("sasl.oauthbearer.header.urlencode")
            .is_some_and(|flag| flag.trim().eq_ignore_ascii_case("true"));
        let needed = |key: &str, options: [&str; 2]| {
            let value = get(key, options)
                .map(|value| if is_encoded { form_encoded(value) } else { value.to_owned() });
            value.ok_or_else(|| SecurityError(format!("{url} demands a login: set {key}")))
        };
        Ok(TokenSource::Issuer {
            url: url.to_owned(),
            id: needed("sasl.oauthbearer.client.credentials.client.id", ["clientId", "oauth.client.id"])?,
            secret: needed(
                "sasl.oauthbearer.client.credentials.client.secret",
                ["clientSecret", "oauth.client.secret"],
            )?
            .into_bytes()
            .into(),
            scope: get("sasl.oauthbearer.scope", ["scope", "oauth.scope"]).map(str::to_owned),
        })
    }

    /// Java's options such as `extension_logicalCluster`, and librdkafka's list of `NAME=VALUE`.
    fn extensions(&self) -> Result<Extensions, SecurityError> {
        let jaas = self.jaas()?;
        let options = jaas.iter().flat_map(LoginModule::options);
        let java = options
            .filter_map(|(name, value)| Some((name.strip_prefix(EXTENSION_PREFIX)?, value.expose_text())));
        let listed = self.get("sasl.oauthbearer.extensions").unwrap_or_default().split(',').map(str::trim);
        let listed =
            listed.filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        let mut extensions = Extensions::default();
        for (name, value) in listed.chain(java).collect::<BTreeMap<_, _>>() {
            extensions.add(name, value).map_err(|error| SecurityError(format!("OAUTHBEARER: {error}")))?;
        }
        Ok(extensions)
    }
}

/// As Java's `URLEncoder` writes it.
fn form_encoded(text: &str) -> String {
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'*').remove(b'_').remove(b' ');
    utf8_percent_encode(text, RESERVED).to_string().replace(' ', "+")
}
