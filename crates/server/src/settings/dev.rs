//! The defaults with which `ottla dev` runs connectors without settings: a key for secrets, and access to
//! loopback addresses. It also tiers to a directory beside its partitions. A setting of the user replaces each, also if it is empty.

use broker::loggers::NODE;
use cluster::config::{NodeConfig, Overrides, REMOTE_URL_KEY, SUSPEND_ON_START_KEY, is_loopback};
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use tls::SecretKeys;

const KEY_FILE: &str = "ottla.secrets.key.file";
const TARGETS: &str = "ottla.sql.allowed.targets";
/// The allowed target that stands for every port of every loopback address.
const ANY_LOOPBACK: (&str, u16) = ("localhost", 0);

/// The defaults for the nodes of `ottla dev --brokers`, which share a key and a store in `directory`.
/// `is_local` is true if only this machine can connect to them.
///
/// # Errors
/// When the key cannot be created.
pub fn cluster_defaults(directory: &Path, given: &Overrides, is_local: bool) -> Result<Overrides, String> {
    let mut defaults = Overrides::new();
    if !given.contains_key(KEY_FILE) {
        defaults.insert(KEY_FILE.to_owned(), key_file(directory)?);
    }
    if is_local && !given.contains_key(TARGETS) {
        let (host, port) = ANY_LOOPBACK;
        defaults.insert(TARGETS.to_owned(), format!("{host}:{port}"));
    }
    if !given.contains_key(REMOTE_URL_KEY) {
        defaults.extend(store_in(directory).map(|url| store_defaults(url, given)).unwrap_or_default());
    }
    Ok(defaults)
}

/// Adds the defaults of a single node. They depend on the data directory and the listeners, which any source
/// of settings can change, so they follow the validation.
pub(crate) fn add_defaults(settings: &mut Overrides, config: &mut NodeConfig) {
    if !settings.contains_key(KEY_FILE) {
        match key_file(config.log.dir.as_ref()) {
            Ok(file) => {
                settings.insert(KEY_FILE.to_owned(), file.clone());
                config.secrets_key_file = Some(file);
            }
            // A node with a full disk has to start, so that topics can be deleted.
            Err(error) => tracing::warn!(target: NODE, "{error}"),
        }
    }
    if is_local(config) && !settings.contains_key(TARGETS) {
        let (host, port) = ANY_LOOPBACK;
        settings.insert(TARGETS.to_owned(), format!("{host}:{port}"));
        config.sql.allowed_targets = vec![(host.to_owned(), port)];
    }
    if !settings.contains_key(REMOTE_URL_KEY) {
        config.remote.url = store_in(Path::new(&config.log.dir));
        settings
            .extend(config.remote.url.clone().map(|url| store_defaults(url, settings)).unwrap_or_default());
    }
    // An empty value only switches the default off, so the key is described as on any other node.
    settings.retain(|key, value| {
        !(value.is_empty() && [KEY_FILE, TARGETS, REMOTE_URL_KEY].contains(&key.as_str()))
    });
}

/// A snapshot of the data directory includes its store, so a start need not suspend purges.
fn store_defaults(url: String, given: &Overrides) -> Overrides {
    let all = [(REMOTE_URL_KEY, url), (SUSPEND_ON_START_KEY, "false".to_owned())].into_iter();
    all.filter(|(key, _)| !given.contains_key(*key)).map(|(key, value)| (key.to_owned(), value)).collect()
}

/// The URL of the store in a directory. `None` if its path cannot be part of one.
fn store_in(directory: &Path) -> Option<String> {
    let directory = directory.canonicalize().or_else(|_| std::path::absolute(directory)).ok()?;
    let url = format!("file://{}", directory.join("tier").display());
    store::Location::with_directories(&url).is_ok().then_some(url)
}

/// The path of the key in a directory. The key is created if it is missing.
fn key_file(directory: &Path) -> Result<String, String> {
    let file = create_key(directory).map_err(|error| {
        format!(
            "The key for stored secrets cannot be created in {}: {error}. Make the directory writable, or set {KEY_FILE}",
            directory.display()
        )
    })?;
    Ok(file.display().to_string())
}

fn create_key(directory: &Path) -> io::Result<PathBuf> {
    let file = std::path::absolute(directory.join("secrets.key"))?;
    // An empty file is left by a start that has crashed or found the disk full.
    if file.metadata().is_ok_and(|found| found.len() > 0) {
        return Ok(file);
    }
    seglog::disk::RealDisk::create_root(directory).map_err(|error| io::Error::other(error.to_string()))?;
    let key = SecretKeys::generate().map_err(|error| io::Error::other(error.0))?;
    // If two nodes start at once, the file gets two keys, and neither replaces one that is in use.
    let mut opened = OpenOptions::new().append(true).create(true).mode(0o600).open(&file)?;
    opened.write_all(key.as_bytes())?;
    opened.sync_all()?;
    File::open(directory)?.sync_all()?;
    Ok(file)
}

/// Advertised addresses count too: one on another host means that a proxy forwards connections.
fn is_local(config: &NodeConfig) -> bool {
    let kafka = config.listeners.all.iter().chain(&config.listeners.advertised).map(|one| &*one.host);
    let http = config.http.listeners.iter().chain(&config.http.schema_registry).map(|one| &*one.host);
    kafka.chain(http).all(is_loopback)
}
