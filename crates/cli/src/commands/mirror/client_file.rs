//! The settings of a client for another cluster, as a link stores them: without references to files of this machine.

use crate::connect::client_settings;
use crate::failure::{Done, Failure};
use client::Security;
use cluster::config::Overrides;
use std::path::Path;

/// Reads a file with the settings of a Kafka client.
pub(super) fn read(file: &Path) -> Done<Overrides> {
    let set = client_settings::resolve(client_settings::read_file(file)?)?;
    client_settings::warn_of_security(&set);
    let failed = |error| Failure::usage(format!("{}: {error}", file.display()));
    let set = Security::embed_stores(&set).map_err(failed)?;
    Security::from_settings(&set).map_err(failed)?;
    Ok(set)
}

/// The text of the settings, if a link can store that much.
pub(super) fn check_size(text: String) -> Done<String> {
    // The limit of the brokers for a stored secret. Far longer text could not even be sent to them.
    const BYTES_MAX: usize = 16_000;
    if text.len() <= BYTES_MAX {
        return Ok(text);
    }
    Err(Failure::usage(format!(
        "--client-config: the settings have {} bytes with their certificates, and a link stores at most {BYTES_MAX}. If the trust \
         store is a copy of Java's cacerts, remove it from the file: the brokers then trust their system's authorities. Otherwise name \
         a store with only the CA of the source cluster, or use --set client.config.file=FILE",
        text.len()
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use server::settings;

    #[test]
    fn certificates_are_stored_instead_of_the_names_of_their_files() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            std::fs::write(directory.path().join(name), text).unwrap();
            directory.path().join(name)
        };
        let authority = tls::Authority::new("Test", crate::clock::now()).unwrap();
        let trusted = file("ca.pem", &authority.pem().certificate);
        let text = format!("security.protocol=SSL\nssl.truststore.location={}\n", trusted.display());
        let set = read(&file("client.properties", &text)).unwrap();
        let stored = settings::parse_properties(&settings::to_properties(&set)).unwrap();
        assert!(!stored.contains_key("ssl.truststore.location"));
        assert!(Security::from_settings(&stored).is_ok());

        file("ca.pem", "no certificate");
        let refused = read(&file("client.properties", &text)).unwrap_err();
        assert!(format!("{refused:?}").contains("PEM"));
        assert!(check_size("x".repeat(40_000)).unwrap_err().to_string().contains("cacerts"));
    }
}
