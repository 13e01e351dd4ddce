//! The files of the profiles, and the options that choose the settings of a client.

use super::client_settings::{read_file, resolve};
use crate::failure::{Done, Failure};
use clap::Args;
use cluster::config::{Overrides, items};
use std::io::ErrorKind;
use std::path::PathBuf;

pub(crate) const SUFFIX: &str = ".properties";
/// The file with the name of the current profile.
pub(crate) const CURRENT: &str = "current";

/// Where a command has the settings of its client from.
#[derive(Clone, Debug, Args)]
pub(crate) struct ClientConfig {
    /// A file with Kafka client settings: security.protocol, ssl.…, sasl.…, schema.registry.url.
    #[arg(long, env = "OTTLA_COMMAND_CONFIG", hide_env_values = true, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// The profile with these settings. Default: the current one (`ottla profile use`).
    #[arg(
        long,
        env = "OTTLA_PROFILE",
        hide_env_values = true,
        value_name = "NAME",
        conflicts_with = "command_config"
    )]
    profile: Option<String>,
}

impl ClientConfig {
    /// The settings. `addresses` are those that the command names in the place of `key`. The current profile counts only if it has
    /// them, so that its password is not sent to another cluster by mistake.
    pub(crate) fn read(&self, key: &str, addresses: Option<&str>) -> Done<Overrides> {
        if let Some(file) = &self.command_config {
            return resolve(read_file(file)?);
        }
        if let Some(name) = &self.profile {
            return resolve(read(name)?);
        }
        let set = current()?.map(|name| read(&name)).transpose()?.unwrap_or_default();
        let is_own = |address| set.get(key).is_some_and(|own| items(own).any(|own| own == address));
        resolve(if items(addresses.unwrap_or_default()).all(is_own) { set } else { Overrides::new() })
    }
}

pub(crate) fn current() -> Done<Option<String>> {
    let Ok(file) = directory().map(|directory| directory.join(CURRENT)) else { return Ok(None) };
    match input::text::read(&file) {
        Ok(name) => Ok(Some(name.trim().to_owned()).filter(|name| !name.is_empty())),
        // Services and containers often have a home that they cannot enter.
        Err(error) if error.kind() == ErrorKind::NotFound || !file.exists() => Ok(None),
        Err(error) => Err(Failure::failed(format!("{}: {error}", file.display()))),
    }
}

pub(crate) fn read(name: &str) -> Done<Overrides> {
    read_file(&existing(name)?)
}

pub(crate) fn existing(name: &str) -> Done<PathBuf> {
    let missing = || {
        Failure::not_found(format!(
            "there is no profile {name}; see `ottla profile list` and `ottla profile use`"
        ))
    };
    Some(file_of(name)?).filter(|file| file.exists()).ok_or_else(missing)
}

pub(crate) fn file_of(name: &str) -> Done<PathBuf> {
    if name.is_empty() || !name.chars().all(|sign| sign.is_alphanumeric() || "-_.".contains(sign)) {
        return Err(Failure::usage(format!(
            "the name of a profile has letters, digits, hyphens, underscores and dots, not {name:?}"
        )));
    }
    Ok(directory()?.join(format!("{name}{SUFFIX}")))
}

pub(crate) fn directory() -> Done<PathBuf> {
    let chosen = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let base = chosen.or_else(|| Some(std::env::home_dir()?.join(".config")));
    Ok(base
        .ok_or_else(|| Failure::usage("profiles need a directory: set HOME or XDG_CONFIG_HOME"))?
        .join("ottla/profiles"))
}
