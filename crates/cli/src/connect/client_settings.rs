//! Resolves what Kafka client settings refer to on this machine: config providers, and the JAAS file in `KAFKA_OPTS`.

use crate::failure::{Done, Failure};
use crate::output::note;
use auth::jaas::{LoginModule, file_in_java_options};
use client::Security;
use cluster::config::Overrides;
use server::settings;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

/// The key of the brokers in the settings of a client.
pub(crate) const BROKERS: &str = "bootstrap.servers";
/// The value of `ssl.ca.location` that means the CAs of the system.
pub(crate) const SYSTEM_CAS: &str = "probe";

/// Reads a file as it is written, without resolving anything.
pub(crate) fn read_file(file: &Path) -> Done<Overrides> {
    let mut set = settings::read_file(file).map_err(|error| Failure::usage(error.0))?;
    if let Some(brokers) = set.remove("metadata.broker.list") {
        set.entry(BROKERS.to_owned()).or_insert(brokers);
    }
    Ok(set)
}

/// Replaces placeholders by their values, and adds the login of a JAAS file if the settings need one and have none.
#[expect(clippy::disallowed_methods, reason = "this loads the configuration")]
pub(crate) fn resolve(mut set: Overrides) -> Done<Overrides> {
    // Without providers, `${a:b}` may be part of a password.
    if set.contains_key("config.providers") {
        set = settings::provide(set).map_err(|error| Failure::usage(error.0))?;
    }
    let has = |key: &str| set.get(key).is_some_and(|value| !value.is_empty());
    let has_login =
        set.get("security.protocol").is_some_and(|name| name.to_ascii_uppercase().starts_with("SASL"));
    let file = std::env::var("KAFKA_OPTS").ok().and_then(|options| file_in_java_options(&options));
    if let Some(file) = file.filter(|_| has_login && !has("sasl.jaas.config") && !has("sasl.username")) {
        match login_in(&file, &set) {
            Ok(entry) => drop(set.insert("sasl.jaas.config".to_owned(), entry)),
            // Tickets and tokens can do without the file.
            Err(error) => warn(format!("ignoring the JAAS file in KAFKA_OPTS: {error}")),
        }
    }
    Ok(set)
}

/// Warns of the security settings that have no effect on connections to brokers.
pub(crate) fn warn_of_security(set: &Overrides) {
    Security::warnings(set).into_iter().for_each(warn);
}

/// Prints each warning once, although commands read their settings for each of their clients.
pub(crate) fn warn(text: String) {
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let line = format!("warning: {text}");
    if PRINTED.lock().unwrap_or_else(PoisonError::into_inner).insert(text) {
        note(&line);
    }
}

/// Warns of the keys that neither configure the connection nor are among those that a command `reads`.
pub(crate) fn warn_of_unused(set: &Overrides, reads: &[&str]) {
    const CONNECTION: [&str; 10] = [
        BROKERS,
        "security.",
        "sasl.",
        "ssl.",
        "enable.ssl.",
        "enable.sasl.",
        "https.",
        "schema.registry.",
        "basic.auth.",
        "bearer.auth.",
    ];
    let is_used = |key: &str| reads.contains(&key) || CONNECTION.iter().any(|prefix| key.starts_with(prefix));
    let unused: Vec<&str> = set.keys().map(String::as_str).filter(|key| !is_used(key)).collect();
    if !unused.is_empty() {
        note(&format!(
            "warning: this command ignores the client settings {}; see --help for its flags",
            unused.join(", ")
        ));
    }
}

/// The entry for the mechanism in the section `KafkaClient` of a JAAS file.
fn login_in(file: &str, set: &Overrides) -> Result<String, String> {
    let jaas = server::settings::read_jaas(file)?;
    let modules = jaas.section("KafkaClient").ok_or_else(|| format!("{file} has no section KafkaClient"))?;
    let mechanism = set.get("sasl.mechanism").or_else(|| set.get("sasl.mechanisms"));
    let mechanism = mechanism.map_or("GSSAPI", |name| name.trim());
    // As in Java, the account of either module serves both PLAIN and SCRAM.
    let classes: &[&str] = match mechanism {
        "GSSAPI" => &["Krb5LoginModule"],
        "OAUTHBEARER" => &["OAuthBearerLoginModule"],
        "PLAIN" => &["PlainLoginModule", "ScramLoginModule"],
        _ => &["ScramLoginModule", "PlainLoginModule"],
    };
    let found = classes.iter().find_map(|class| modules.iter().find(|module| module.class.ends_with(class)));
    found
        .map(LoginModule::to_text)
        .ok_or_else(|| format!("KafkaClient in {file} has no login module for sasl.mechanism={mechanism}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Resolves a client file in a directory `DIR` whose files are saved as UTF-16 with CRLF.
    fn resolved(text: &str) -> Done<Overrides> {
        let directory = tempfile::tempdir().unwrap();
        let authority = tls::Authority::new("Test", crate::clock::now()).unwrap();
        let pem = authority.pem();
        let text = text.replace("DIR", directory.path().to_str().unwrap());
        for (name, text) in
            [("ca.pem", &*pem.certificate), ("ca.key", &pem.key), ("secrets", "alice=tea"), ("client", &text)]
        {
            let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            std::fs::write(directory.path().join(name), bytes).unwrap();
        }
        let set = resolve(read_file(&directory.path().join("client"))?)?;
        let set = Security::embed_stores(&set).map_err(|error| Failure::usage(error.0))?;
        assert!(Security::from_settings(&set).unwrap().is_encrypted());
        Ok(set)
    }

    #[test]
    fn the_keys_of_librdkafka_are_read() {
        let set = resolved(
            "security.protocol=sasl_ssl\nmetadata.broker.list=localhost:1\nsasl.mechanisms=PLAIN\nsasl.username=a\n\
             sasl.password=${a:b}\nssl.ca.location=DIR\nssl.certificate.location=DIR/ca.pem\nssl.key.location=DIR/ca.key",
        )
        .unwrap();
        assert_eq!((&*set[BROKERS], &*set["sasl.password"]), ("localhost:1", "${a:b}"));
        assert!(set["ssl.keystore.key"].ends_with(&set["ssl.truststore.certificates"]));
        assert!(set["ssl.keystore.key"].contains("PRIVATE KEY"));
        let error = resolved("security.protocol=SSL\nssl.ca.location=DIR/secrets").unwrap_err();
        assert!(error.to_string().starts_with("ssl.ca.location: "), "{error}");
    }

    #[test]
    fn placeholders_are_replaced() {
        let set = resolved(
            "security.protocol=SSL\nssl.truststore.location=DIR/ca.pem\nsasl.password=${file:DIR/secrets:alice}\n\
             config.providers=file\nconfig.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider",
        );
        assert_eq!(set.unwrap()["sasl.password"], "tea");
    }
}
