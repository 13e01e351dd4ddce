//! The issuers of the tokens by which clients log in (OAUTHBEARER): their public keys are fetched here, and reactors check tokens
//! with them.

use auth::sasl::{Bearer, NoTokens, Refusal, Tokens};
use base::{Span, Timestamp};
use broker::loggers::NETWORK;
use cluster::config::{IssuerConfig, SaslConfig};
use oauth::{Https, KeySet, Rules};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// The issuers, by listener.
#[derive(Debug)]
pub(crate) struct Issuers(BTreeMap<String, Arc<Issuer>>);

/// The issuer of the tokens of a listener.
#[derive(Debug)]
struct Issuer {
    listener: String,
    config: IssuerConfig,
    rules: Rules,
    keys: Mutex<Arc<KeySet>>,
    /// The keys are new: a key that is not among them does not exist.
    is_fresh: AtomicBool,
    /// A client has sent a token with an unknown key.
    has_unknown_key: Notify,
}

impl Issuers {
    /// Fetches the keys of all issuers. Those of an issuer that cannot be reached follow later.
    ///
    /// # Errors
    /// When keys in a file cannot be used.
    pub(crate) fn open(config: &SaslConfig) -> Result<Self, String> {
        let with_issuer = config.listeners.iter().filter_map(|listener| {
            let issuer = listener.issuer.as_ref()?;
            Some(Issuer::open(&listener.name, issuer).map(|issuer| (listener.name.clone(), Arc::new(issuer))))
        });
        with_issuer.collect::<Result<_, _>>().map(Self)
    }

    /// Keeps the keys up to date.
    pub(crate) fn watch(&self, tasks: &mut JoinSet<()>) {
        for issuer in self.0.values() {
            tasks.spawn(issuer.clone().watch());
        }
    }
}

impl Tokens for Issuers {
    fn check(&self, listener: &str, token: &str, now: Timestamp) -> Result<Bearer, Refusal> {
        let Some(issuer) = self.0.get(listener) else {
            return NoTokens.check(listener, token, now);
        };
        issuer.check(token, now)
    }
}

impl Issuer {
    fn open(listener: &str, config: &IssuerConfig) -> Result<Self, String> {
        let rules = Rules {
            audiences: config.audiences.clone(),
            issuer: config.name.clone(),
            user_claim: config.user_claim.clone(),
            groups_claim: config.groups_claim.clone(),
            clock_skew: config.clock_skew,
        };
        let issuer = Self {
            listener: listener.to_owned(),
            config: config.clone(),
            rules,
            keys: Mutex::default(),
            is_fresh: AtomicBool::new(false),
            has_unknown_key: Notify::new(),
        };
        match fetch_keys(listener, config) {
            Ok(keys) => issuer.replace(keys),
            Err(error) if config.keys_url.starts_with("file:") => {
                return Err(format!("listener {listener}: sasl.oauthbearer.jwks.endpoint.url: {error}"));
            }
            Err(error) => issuer.report(&error),
        }
        if config.keys_url.starts_with("http:") {
            tracing::warn!(target: NETWORK, listener, url = config.keys_url, "the keys of the identity provider are fetched without TLS: an attacker who changes the response can authenticate as any user");
        }
        Ok(issuer)
    }

    fn replace(&self, keys: KeySet) {
        *self.keys.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(keys);
        self.is_fresh.store(true, Ordering::Release);
    }

    fn report(&self, error: &str) {
        let listener = &self.listener;
        tracing::error!(target: NETWORK, listener, error, "the keys of the identity provider cannot be fetched: the old ones stay, if there are any");
    }

    fn check(&self, token: &str, now: Timestamp) -> Result<Bearer, Refusal> {
        // Read first: keys that are replaced during the check must not make it final.
        let is_fresh = self.is_fresh.load(Ordering::Acquire);
        let keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner).clone();
        match self.rules.check(token, &keys, now) {
            Err(Refusal::NotYet(reason)) => {
                self.has_unknown_key.notify_one();
                Err(if is_fresh { Refusal::Invalid(reason) } else { Refusal::NotYet(reason) })
            }
            checked => checked,
        }
    }

    /// Fetches the keys regularly, and at once if a token has an unknown one. Clients that send such tokens all the time do not
    /// make the node fetch more often than after the longest wait.
    async fn watch(self: Arc<Self>) {
        let (first, longest) = (duration(self.config.retry.0), duration(self.config.retry.1));
        let mut wait = first;
        loop {
            if self.is_fresh.load(Ordering::Acquire) {
                wait = first;
                tokio::time::sleep(longest.min(duration(self.config.refresh_every))).await;
                self.is_fresh.store(false, Ordering::Release);
                let rest = duration(self.config.refresh_every).saturating_sub(longest);
                let _either = tokio::time::timeout(rest, self.has_unknown_key.notified()).await;
            } else {
                tokio::time::sleep(wait).await;
                wait = (wait * 2).min(longest);
            }
            self.fetch().await;
        }
    }

    async fn fetch(&self) {
        let (listener, config) = (self.listener.clone(), self.config.clone());
        match tokio::task::spawn_blocking(move || fetch_keys(&listener, &config)).await {
            Ok(Ok(keys)) => self.replace(keys),
            Ok(Err(error)) => self.report(&error),
            Err(error) => self.report(&error.to_string()),
        }
    }
}

/// Reads the trust store each time, so that it can be renewed.
fn fetch_keys(listener: &str, config: &IssuerConfig) -> Result<KeySet, String> {
    let store = config
        .trust_store
        .as_ref()
        .filter(|_| config.keys_url.starts_with("https:"))
        .map(crate::security::tls_files::store);
    let https = match store.map(|store| store.certificates()) {
        Some(Ok(trusted)) => Https::trusting_only(trusted.der()),
        Some(Err(error)) => {
            // A node whose issuer has a public certificate keeps working with a path that is left over from Kafka.
            tracing::warn!(target: NETWORK, listener, error = error.0, "the trust store in the JAAS entry of OAUTHBEARER cannot be used: the certificate authorities of the system are trusted instead");
            Https::default()
        }
        None => Https::default(),
    };
    oauth::fetch_keys_with(&config.keys_url, &https)
}

/// At least a little, so that a setting of 0 does not keep a thread busy.
fn duration(span: Span) -> Duration {
    Duration::from_nanos(span.as_nanos()).max(Duration::from_millis(10))
}

#[cfg(test)]
mod tests;
