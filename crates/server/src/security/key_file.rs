//! The file with the keys for secrets in the metadata (`ottla.secrets.key.file`). A changed file is read again.

use auth::{Encryption, Secret};
use broker::loggers::NODE;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tls::SecretKeys;

/// How often the file is read.
const CHECK_EVERY: Duration = Duration::from_secs(5);

/// The keys of this node.
#[derive(Debug)]
pub(crate) struct KeyFile {
    path: String,
    keys: Mutex<Arc<SecretKeys>>,
}

impl KeyFile {
    /// # Errors
    /// When the file cannot be used.
    pub(crate) fn open(path: &str) -> Result<Self, String> {
        let keys = read(path).map_err(|error| {
            format!("ottla.secrets.key.file: {error}. Copy the file of another node, or make one with `ottla secure key`")
        })?;
        Ok(Self { path: path.to_owned(), keys: Mutex::new(Arc::new(keys)) })
    }

    fn keys(&self) -> Arc<SecretKeys> {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Keeps the keys up to date.
    pub(crate) async fn watch(self: Arc<Self>) {
        let mut reported = None;
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            let error = match read(&self.path) {
                Ok(keys) => {
                    if !keys.is_same(&self.keys()) {
                        *self.keys.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(keys);
                        tracing::info!(target: NODE, file = self.path, "the changed keys for secrets are in use");
                    }
                    None
                }
                Err(error) => Some(error),
            };
            if error != reported
                && let Some(error) = &error
            {
                tracing::error!(target: NODE, error, "the keys for secrets cannot be read: the old ones stay");
            }
            reported = error;
        }
    }
}

fn read(path: &str) -> Result<SecretKeys, String> {
    let text = input::text::read(path).map_err(|error| format!("{path}: {error}"))?;
    SecretKeys::parse(&text).map_err(|error| format!("{path}: {}", error.0))
}

impl Encryption for KeyFile {
    fn encrypt(&self, place: &str, secret: &str) -> Result<String, String> {
        self.keys().encrypt(place, secret.as_bytes()).map_err(|error| error.0)
    }

    fn decrypt(&self, place: &str, stored: &str) -> Result<Secret, String> {
        let secret = self.keys().decrypt(place, stored);
        secret.map(Secret::from).ok_or_else(|| {
            format!("{} has no key for the stored settings: copy the file of the other nodes", self.path)
        })
    }

    fn derive(&self, purpose: &str) -> Option<Secret> {
        self.keys().derive(purpose).map(Secret::from)
    }

    fn renew(&self, place: &str, stored: &str) -> Option<String> {
        let keys = self.keys();
        let secret = keys.decrypt(place, stored).filter(|_| !keys.is_current(stored))?;
        keys.encrypt(place, &secret).ok()
    }
}
