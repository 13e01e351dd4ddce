//! The security settings of a client that have no effect, so that programs can warn of them.

use super::Security;
use super::settings::{ALIASES, EXTENSION_PREFIX, Settings};
use std::collections::BTreeMap;

const TLS_KEYS: &str = "ssl.truststore.location ssl.truststore.password ssl.truststore.type ssl.truststore.certificates \
    ssl.keystore.location ssl.keystore.password ssl.keystore.type ssl.keystore.key ssl.keystore.certificate.chain ssl.key.password \
    ssl.ca.location ssl.ca.pem ssl.certificate.location ssl.certificate.pem ssl.key.location ssl.key.pem \
    ssl.endpoint.identification.algorithm ssl.enabled.protocols ssl.cipher.suites";
const LOGIN_KEYS: &str = "sasl.mechanism sasl.mechanisms sasl.jaas.config";

/// The keys and the JAAS options of a mechanism.
type Used = (&'static str, &'static str);

const PASSWORD: Used = ("sasl.username sasl.password", "username password tokenauth");
const TICKET: Used = (
    "sasl.kerberos.principal sasl.kerberos.keytab sasl.kerberos.service.name",
    "principal keyTab ticketCache serviceName useKeyTab useTicketCache storeKey doNotPrompt",
);
const TOKEN: Used = (
    "sasl.oauthbearer.token.endpoint.url sasl.oauthbearer.client.credentials.client.id sasl.oauthbearer.client.id \
     sasl.oauthbearer.client.credentials.client.secret sasl.oauthbearer.client.secret sasl.oauthbearer.scope \
     sasl.oauthbearer.extensions sasl.oauthbearer.header.urlencode https.ca.location https.ca.pem",
    "clientId clientSecret scope ssl.truststore.location ssl.truststore.password ssl.truststore.type ssl.truststore.certificates \
     oauth.token.endpoint.uri oauth.client.id oauth.client.secret oauth.scope oauth.ssl.truststore.location \
     oauth.ssl.truststore.password oauth.ssl.truststore.type oauth.ssl.truststore.certificates",
);

/// Keys, and their values that ask for what this client does anyway.
const IMPLIED: [(&str, &str); 5] = [
    ("enable.ssl.certificate.verification", "true"),
    ("ssl.protocol", "TLS TLSv1.2 TLSv1.3"),
    ("sasl.oauthbearer.method", "oidc OIDC"),
    ("sasl.oauthbearer.grant.type", "client_credentials"),
    (
        "sasl.login.callback.handler.class",
        "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler \
         org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerLoginCallbackHandler \
         io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler",
    ),
];

/// Keys for the same store. Only the first one that is set is read.
const STORES: [&str; 3] = [
    "ssl.truststore.certificates ssl.truststore.location ssl.ca.location ssl.ca.pem",
    "ssl.keystore.key ssl.keystore.location ssl.key.location ssl.key.pem",
    "https.ca.location https.ca.pem",
];

impl Security {
    /// One sentence for each reason why security settings have no effect. The sentences name keys and never values.
    #[must_use]
    pub fn warnings(settings: &BTreeMap<String, String>) -> Vec<String> {
        let settings = Settings(settings);
        let Ok((has_tls, has_login)) = settings.protocol() else { return Vec::new() };
        let mut reasons = BTreeMap::<String, Vec<String>>::new();
        for key in settings.0.keys().filter(|key| settings.get(key).is_some()) {
            if let Some(why) = settings.why_unused(key, has_tls, has_login) {
                reasons.entry(why).or_default().push(key.clone());
            }
        }
        for option in settings.unused_options().into_iter().filter(|_| has_login) {
            reasons
                .entry(settings.not_for_mechanism())
                .or_default()
                .push(format!("the JAAS option {option}"));
        }
        reasons.iter().map(|(why, keys)| format!("ignoring {}: {why}", keys.join(", "))).collect()
    }
}

impl Settings<'_> {
    fn why_unused(&self, key: &str, has_tls: bool, has_login: bool) -> Option<String> {
        let begins = |starts: &str| starts.split(' ').any(|start| key.starts_with(start));
        let (is_for_tls, is_for_login) = (begins("ssl. enable.ssl."), begins("sasl. enable.sasl. https."));
        let is_implied = |(name, values): &(&str, &str)| *name == key && has(values, self.0[key].trim());
        let is_other = begins("security.") && key != "security.protocol";
        if !(is_for_tls || is_for_login || is_other) || IMPLIED.iter().any(is_implied) {
            return None;
        }
        Some(if is_for_tls && !has_tls {
            "connections to brokers use TLS only with security.protocol=SSL or SASL_SSL".to_owned()
        } else if is_for_login && !has_login {
            "the client logs in only with security.protocol=SASL_SSL or SASL_PLAINTEXT".to_owned()
        } else if [TLS_KEYS, LOGIN_KEYS, self.used().0].iter().any(|keys| has(keys, key)) {
            format!("{} takes precedence", self.replacement(key)?)
        } else if key == "enable.ssl.certificate.verification" {
            "certificates are always verified; name the CA in ssl.ca.location".to_owned()
        } else if begins("security.providers") || key.rsplit('.').next() == Some("class") {
            "Java plug-ins are not run".to_owned()
        } else if is_for_login {
            self.not_for_mechanism()
        } else {
            "not supported by this client".to_owned()
        })
    }

    /// The key that is read instead of this one, and has another value.
    fn replacement(&self, key: &str) -> Option<&'static str> {
        if key == "sasl.jaas.config" {
            let own = self.account().filter(|_| self.used() == PASSWORD)?;
            return (self.jaas().ok()??.account() != Some(own)).then_some("sasl.username");
        }
        if let Some((java, _)) = ALIASES.iter().find(|(_, alias)| *alias == key) {
            return (self.get(java) != self.get(key)).then_some(java);
        }
        let first =
            STORES.iter().find(|keys| has(keys, key))?.split(' ').find(|key| self.get(key).is_some())?;
        (self.get(first) != self.get(key)).then_some(first)
    }

    fn unused_options(&self) -> Vec<String> {
        let Ok(Some(jaas)) = self.jaas() else { return Vec::new() };
        let used = self.used();
        let is_used = |name: &str| has(used.1, name) || (used == TOKEN && name.starts_with(EXTENSION_PREFIX));
        jaas.options().map(|(name, _)| name).filter(|name| !is_used(name)).map(str::to_owned).collect()
    }

    fn used(&self) -> Used {
        match self.mechanism_name() {
            "GSSAPI" => TICKET,
            "OAUTHBEARER" => TOKEN,
            _ => PASSWORD,
        }
    }

    fn not_for_mechanism(&self) -> String {
        format!("not used by this client with sasl.mechanism={}", self.mechanism_name())
    }
}

fn has(words: &str, word: &str) -> bool {
    words.split(' ').any(|each| each == word)
}
