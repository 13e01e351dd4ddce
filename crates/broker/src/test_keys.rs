//! Keys for the secrets of a test node. They only turn the text around, so that tests can read what is stored.

use auth::{Encryption, NoEncryption, Secret};
use cluster::config::{StoreConfig, TlsConfig};
use std::sync::atomic::{AtomicU8, Ordering};

/// The number of the key in use; none at first. All keys decrypt.
#[derive(Debug, Default)]
pub(crate) struct TestKeys(AtomicU8);

impl TestKeys {
    pub(crate) fn choose(&self, key: u8) {
        self.0.store(key, Ordering::Relaxed);
    }
}

impl Encryption for TestKeys {
    fn encrypt(&self, place: &str, secret: &str) -> Result<String, String> {
        match self.0.load(Ordering::Relaxed) {
            0 => NoEncryption.encrypt(place, secret),
            key => Ok(format!("{key}|{place}|{}", secret.chars().rev().collect::<String>())),
        }
    }

    fn decrypt(&self, place: &str, stored: &str) -> Result<Secret, String> {
        let mut parts = stored.splitn(3, '|').skip(1);
        let is_here = parts.next() == Some(place);
        let secret = parts.next().filter(|_| is_here).ok_or("stored in another place")?;
        Ok(Secret::from(secret.chars().rev().collect::<String>().as_str()))
    }

    fn renew(&self, place: &str, stored: &str) -> Option<String> {
        let current = format!("{}|", self.0.load(Ordering::Relaxed));
        let secret = self.decrypt(place, stored).ok().filter(|_| !stored.starts_with(&current))?;
        self.encrypt(place, secret.expose_text()).ok()
    }
}

/// A test node can read all PEM files, and other stores with the password `right`.
pub(crate) fn check_stores(config: &TlsConfig) -> Result<(), String> {
    match &config.key_store {
        StoreConfig::File { location, .. } if location.ends_with(".pem") => Ok(()),
        StoreConfig::File { password: Some(password), .. } if password.expose_text() == "right" => Ok(()),
        StoreConfig::File { .. } | StoreConfig::Inline { .. } => Err("the password is wrong".to_owned()),
    }
}
