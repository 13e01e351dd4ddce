//! The settings of a client for another cluster, as a link stores them: without references to files of this machine.

use crate::client_settings;
use crate::connect::{Done, Failure};
use client::Security;
use cluster::config::Overrides;
use std::path::Path;

/// Reads a file with the settings of a Kafka client.
pub(super) fn read(file: &Path) -> Done<Overrides> {
    let mut set = client_settings::resolve(client_settings::read_file(file)?)?;
    include(&mut set, "ssl.truststore", "certificates")?;
    include(&mut set, "ssl.keystore", "key")?;
    Security::from_settings(&set).map_err(|error| Failure::usage(format!("{}: {error}", file.display())))?;
    Ok(set)
}

/// Replaces the name of a PEM file by its content.
fn include(set: &mut Overrides, store: &str, content_key: &str) -> Done {
    let Some(location) = set.remove(&format!("{store}.location")) else { return Ok(()) };
    let text = std::fs::read(&location).map_err(|error| Failure::usage(format!("{location}: {error}")))?;
    let text = input::text::decode_or_latin1(&text)
        .ok()
        .filter(|text| text.contains("-----BEGIN"))
        .ok_or_else(|| {
            let remedy = format!("openssl pkcs12 -in {location} -out store.pem -nodes");
            Failure::usage(format!(
                "{store}.location: a link can only store PEM files; `{remedy}` converts others"
            ))
        })?;
    set.remove(&format!("{store}.type"));
    set.remove(&format!("{store}.password"));
    set.insert(format!("{store}.{content_key}"), text);
    Ok(())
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
    }
}
