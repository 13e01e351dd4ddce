//! `ottla profile …`: the settings for a cluster under a name. Each profile is a file of a Kafka client in the user's directory for
//! configuration, so Kafka's tools can read it as well.

use crate::arguments::key_value;
use crate::connect::client_settings::{BROKERS, SYSTEM_CAS, read_file, resolve};
use crate::connect::profiles::{CURRENT, SUFFIX, current, directory, existing, file_of, read};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, say, show, table};
use clap::{Args, Subcommand};
use client::Security;
use client::core::parse_addresses;
use cluster::config::Overrides;
use server::settings;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

/// `ottla profile …`
#[derive(Debug, Subcommand)]
pub(crate) enum Profile {
    /// Create a profile, or change its settings.
    Set(Set),
    /// Make a profile the current one: commands use it unless they name another cluster.
    Use {
        /// The profile.
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Use no profile.
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// List the profiles.
    List {
        #[arg(long, value_enum, default_value_t)]
        output: Output,
    },
    /// Show the file and the settings of a profile, without its secrets.
    Describe {
        /// The profile.
        name: String,
    },
    /// Delete a profile.
    Delete {
        /// The profile.
        name: String,
    },
}

/// `ottla profile set`
#[derive(Debug, Args)]
pub(crate) struct Set {
    /// The profile.
    name: String,
    /// Kafka client settings, such as security.protocol=SSL or schema.registry.url=URL.
    #[arg(value_name = "KEY=VALUE", value_parser = key_value)]
    settings: Vec<(String, String)>,
    /// Bootstrap servers, separated by commas.
    #[arg(short, long, value_name = "HOST:PORT")]
    bootstrap_server: Option<String>,
    /// Copy the settings of this file, such as admin.properties of `ottla secure init`.
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// A key to remove. May be repeated.
    #[arg(short, long, value_name = "KEY")]
    delete: Vec<String>,
    /// Also make it the current profile.
    #[arg(long = "use")]
    is_used: bool,
}

impl Profile {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::Set(set) => set.run(),
            Self::Use { name, .. } => choose(name.as_deref()),
            Self::List { output } => list(output),
            Self::Describe { name } => describe(&name),
            Self::Delete { name } => delete(&name),
        }
    }
}

impl Set {
    fn run(self) -> Done {
        let file = file_of(&self.name)?;
        let mut set = if file.exists() { read_file(&file)? } else { Overrides::new() };
        set.extend(self.from.as_deref().map(read_file).transpose()?.unwrap_or_default());
        set.extend(self.settings);
        set.extend(self.bootstrap_server.map(|brokers| (BROKERS.to_owned(), brokers)));
        set.retain(|key, _| !self.delete.contains(key));
        // A profile is used from any directory.
        for (_, path) in set.iter_mut().filter(|(key, path)| {
            (key.ends_with(".location") || key.ends_with(".keytab"))
                && !path.is_empty()
                && *path != SYSTEM_CAS
                && !path.starts_with("${")
        }) {
            *path = std::path::absolute(&path)?.display().to_string();
        }
        let resolved = resolve(set.clone())?;
        let brokers = resolved
            .get(BROKERS)
            .ok_or_else(|| Failure::usage("a profile needs bootstrap servers: add -b HOST:PORT"))?;
        parse_addresses(brokers).map_err(|error| Failure::usage(format!("{BROKERS}: {error}")))?;
        Security::from_settings(&resolved).map_err(|error| Failure::usage(error.0))?;
        replace(&file, &settings::to_properties(&set))?;
        say(&format!("profile {} is in {}", self.name, file.display()))?;
        if self.is_used { choose(Some(&self.name)) } else { Ok(()) }
    }
}

fn choose(name: Option<&str>) -> Done {
    name.map(read).transpose()?;
    replace(&directory()?.join(CURRENT), name.unwrap_or_default())?;
    say(&name.map_or("commands use no profile".to_owned(), |name| format!("commands use the profile {name}")))
}

fn list(output: Output) -> Done {
    let (directory, current) = (directory()?, current()?);
    let mut all = Vec::new();
    for entry in directory.exists().then(|| fs::read_dir(&directory)).transpose()?.into_iter().flatten() {
        if let Some(name) = entry?.file_name().to_string_lossy().strip_suffix(SUFFIX) {
            let brokers = read(name)?.remove(BROKERS).unwrap_or_default();
            all.push((name.to_owned(), brokers, current.as_deref() == Some(name)));
        }
    }
    all.sort();
    let row =
        |(name, brokers, is_current)| vec![name, brokers, String::from(if is_current { "yes" } else { "" })];
    let object = |(name, brokers, is_current): (String, String, bool)| {
        Json::Object(vec![("name", name.into()), ("brokers", brokers.into()), ("current", is_current.into())])
    };
    let all = || all.iter().cloned();
    show(output, || table(&["profile", "brokers", "current"], all().map(row)), || all().map(object).collect())
}

fn describe(name: &str) -> Done {
    let mut set = read(name)?;
    for (key, value) in &mut set {
        let is_secret =
            ["password", "secret", "passphrase", "jaas.config", ".key", ".pem", "user.info", ".token"]
                .iter()
                .any(|end| key.ends_with(end));
        if is_secret || (key.ends_with(".url") && value.contains('@')) {
            "(hidden)".clone_into(value);
        }
    }
    say(format!("# {}\n{}", file_of(name)?.display(), settings::to_properties(&set)).trim_end())
}

fn delete(name: &str) -> Done {
    let file = existing(name)?;
    if current()?.as_deref() == Some(name) {
        choose(None)?;
    }
    fs::remove_file(file)?;
    say(&format!("deleted profile {name}"))
}

/// Replaces a file as a whole by one that only its owner can read.
fn replace(file: &Path, content: &str) -> Done {
    let (directory, new) = (directory()?, file.with_extension(format!("{}.new", std::process::id())));
    let write = || {
        DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        let mut opened = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
        opened.write_all(content.as_bytes())?;
        opened.sync_all()?;
        fs::rename(&new, file)
    };
    write().map_err(|error| Failure::failed(format!("{} cannot be written: {error}", file.display())))
}
