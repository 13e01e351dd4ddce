//! The key store and the trust stores that a client's settings name, in Java's or librdkafka's spelling.

use super::settings::Settings;
use super::{Security, SecurityError};
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};
use tls::{Certificates, Identity, Store};

/// The value of `ssl.ca.location` that means the CAs of the system.
const SYSTEM_CAS: &str = "probe";
/// The largest PEM file.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// The beginnings of the keys that name stores or open them.
const STORE_KEYS: [&str; 6] =
    ["ssl.truststore.", "ssl.keystore.", "ssl.ca.", "ssl.certificate.", "ssl.key.", "https.ca."];

impl Security {
    /// The certificates that the settings trust. `None` means those of the system.
    ///
    /// # Errors
    /// Names the store, and what is wrong with it.
    pub fn trust_store(settings: &BTreeMap<String, String>) -> Result<Option<Certificates>, SecurityError> {
        Settings(settings).trusted()
    }

    /// The client's own key and certificate, if the settings have them.
    ///
    /// # Errors
    /// Names the store, and what is wrong with it.
    pub fn key_store(settings: &BTreeMap<String, String>) -> Result<Option<Identity>, SecurityError> {
        Settings(settings).identity()
    }

    /// The same settings for another machine: with PEM text in place of stores and their passwords. The private key in it is not
    /// encrypted.
    ///
    /// # Errors
    /// Names the store, and what is wrong with it.
    pub fn embed_stores(
        settings: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, SecurityError> {
        let mut embedded = settings.clone();
        embedded.retain(|key, _| !STORE_KEYS.iter().any(|start| key.starts_with(start)));
        let mut add = |key: &str, pem: Option<String>| embedded.extend(pem.map(|pem| (key.to_owned(), pem)));
        let settings = Settings(settings);
        let (has_tls, has_login) = settings.protocol()?;
        if has_tls {
            add("ssl.truststore.certificates", settings.trusted()?.as_ref().map(Certificates::to_pem));
            add("ssl.keystore.key", settings.identity()?.as_ref().map(Identity::to_pem));
        }
        if has_login && settings.mechanism_name() == "OAUTHBEARER" {
            add("https.ca.pem", settings.trusted_for_issuer()?.as_ref().map(Certificates::to_pem));
        }
        Ok(embedded)
    }
}

impl Settings<'_> {
    pub(super) fn trusted(&self) -> Result<Option<Certificates>, SecurityError> {
        let java = trusted(|key| self.get(&format!("ssl.truststore.{key}")))?;
        if java.is_some() { Ok(java) } else { self.authorities("ssl.ca") }
    }

    /// librdkafka has keys for the issuer's authorities. Java and Strimzi have options in the JAAS entry.
    pub(super) fn trusted_for_issuer(&self) -> Result<Option<Certificates>, SecurityError> {
        if let Some(found) = self.authorities("https.ca")? {
            return Ok(Some(found));
        }
        let Some(jaas) = self.jaas()? else { return Ok(None) };
        trusted(|key| {
            let option = |prefix: &str| jaas.option(&format!("{prefix}ssl.truststore.{key}"));
            Some(option("").or_else(|| option("oauth."))?.expose_text()).filter(|value| !value.is_empty())
        })
    }

    pub(super) fn identity(&self) -> Result<Option<Identity>, SecurityError> {
        let key_password = self.get("ssl.key.password");
        if let (None, Some(location)) = (self.get("ssl.keystore.key"), self.get("ssl.keystore.location")) {
            let store = Store::File { location, password: self.get("ssl.keystore.password") };
            return Ok(Some(store.identity(key_password)?));
        }
        let either = |java: &str, librdkafka: &str| match self.get(java) {
            Some(text) => Ok(Some(text.to_owned())),
            None => self.pem(librdkafka),
        };
        let certificates = either("ssl.keystore.certificate.chain", "ssl.certificate")?.unwrap_or_default();
        let Some(key) = either("ssl.keystore.key", "ssl.key")? else { return Ok(None) };
        Ok(Some(Store::Text { key: &key, certificates: &certificates }.identity(key_password)?))
    }

    fn authorities(&self, stem: &str) -> Result<Option<Certificates>, SecurityError> {
        let read = |text: String| Store::Text { key: "", certificates: &text }.certificates();
        Ok(self.pem(stem)?.map(read).transpose()?)
    }

    /// The text of librdkafka's `STEM.location` or `STEM.pem`.
    fn pem(&self, stem: &str) -> Result<Option<String>, SecurityError> {
        let key = format!("{stem}.location");
        let Some(path) = self.get(&key).filter(|path| *path != SYSTEM_CAS) else {
            return Ok(self.get(&format!("{stem}.pem")).map(str::to_owned));
        };
        read_pem(Path::new(path)).map(Some).map_err(|error| SecurityError(format!("{key}: {path}: {error}")))
    }
}

/// `get` has the value for the last part of a key of Java's trust store.
fn trusted<'a>(get: impl Fn(&str) -> Option<&'a str>) -> Result<Option<Certificates>, SecurityError> {
    let store = match (get("certificates"), get("location")) {
        (Some(certificates), _) => Store::Text { key: "", certificates },
        (None, Some(location)) => Store::File { location, password: get("password") },
        (None, None) => return Ok(None),
    };
    Ok(Some(store.certificates()?))
}

/// Reads a PEM file, or the certificates in a directory.
fn read_pem(path: &Path) -> io::Result<String> {
    let text = if path.is_dir() {
        let is_public =
            |text: &String| text.contains("-----BEGIN CERTIFICATE") && !text.contains("PRIVATE KEY");
        let texts = fs::read_dir(path)?.flatten().filter_map(|entry| read_text(&entry.path()).ok());
        texts.filter(is_public).collect::<Vec<_>>().join("\n")
    } else {
        read_text(path)?
    };
    if text.contains("-----BEGIN ") { Ok(text) } else { Err(io::Error::other("found no PEM data")) }
}

/// A request can name the file of a link, so it may be a device or a pipe.
fn read_text(file: &Path) -> io::Result<String> {
    let metadata = fs::metadata(file)?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("expected a regular file of at most {FILE_BYTES_MAX} bytes")));
    }
    tls::decode_text(&fs::read(file)?)
}
