//! Resolves what Kafka client settings refer to on this machine: config providers, and librdkafka's PEM files.

use crate::connect::{Done, Failure};
use crate::output::note;
use crate::profile::BROKERS;
use cluster::config::Overrides;
use server::settings;
use std::io;
use std::path::Path;

/// librdkafka's key for a PEM file, the Java key for its content, and the Java key for a store that replaces both.
const PEM_FILES: [(&str, &str, &str); 3] = [
    ("ssl.ca.location", "ssl.truststore.certificates", "ssl.truststore.location"),
    ("ssl.certificate.location", "ssl.keystore.certificate.chain", "ssl.keystore.location"),
    ("ssl.key.location", "ssl.keystore.key", "ssl.keystore.location"),
];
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

/// Replaces placeholders by their values, and librdkafka's PEM files by their content.
pub(crate) fn resolve(mut set: Overrides) -> Done<Overrides> {
    // Without providers, `${a:b}` may be part of a password.
    if set.contains_key("config.providers") {
        set = settings::provide(set).map_err(|error| Failure::usage(error.0))?;
    }
    let has_tls = set.get("security.protocol").is_some_and(|name| name.to_ascii_uppercase().ends_with("SSL"));
    for (key, content, store) in PEM_FILES {
        let Some(path) = set.remove(key).filter(|path| !path.is_empty() && path != SYSTEM_CAS) else {
            continue;
        };
        if has_tls && !set.contains_key(content) && !set.contains_key(store) {
            let text = read_pem(Path::new(&path))
                .map_err(|error| Failure::usage(format!("{key}: {path}: {error}")))?;
            set.insert(content.to_owned(), text);
        }
    }
    Ok(set)
}

/// Warns of the keys that neither configure the connection nor are among those that a command `reads`.
pub(crate) fn warn_of_unused(set: &Overrides, reads: &[&str]) {
    const CONNECTION: [&str; 8] = [
        BROKERS,
        "security.",
        "sasl.",
        "ssl.",
        "enable.ssl.",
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

/// Reads a PEM file, or the certificates in a directory.
fn read_pem(path: &Path) -> io::Result<String> {
    let read = |file: &Path| input::text::decode_or_latin1(&std::fs::read(file)?);
    let text = if path.is_dir() {
        let files =
            std::fs::read_dir(path)?.flatten().map(|entry| entry.path()).filter(|file| file.is_file());
        let is_public =
            |text: &String| text.contains("-----BEGIN CERTIFICATE") && !text.contains("PRIVATE KEY");
        files.filter_map(|file| read(&file).ok()).filter(is_public).collect::<Vec<_>>().join("\n")
    } else {
        read(path)?
    };
    if text.contains("-----BEGIN ") { Ok(text) } else { Err(io::Error::other("found no PEM data")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::Security;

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
        assert_eq!(set["ssl.truststore.certificates"], set["ssl.keystore.certificate.chain"]);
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
