//! `ottla secure certificate`: one more certificate from the authority of `ottla secure init`. Reads and writes local files only.

use super::{NODE, write};
use crate::clock::now;
use crate::failure::{Done, Failure};
use crate::output::say;
use clap::Args;
use std::path::{Path, PathBuf};
use tls::{Authority, Issued};

/// `ottla secure certificate`
#[derive(Debug, Args)]
pub(crate) struct Certificate {
    /// The new file for the private key and the certificate.
    file: PathBuf,
    /// The directory with ca.pem and ca.key.
    #[arg(long, value_name = "DIR")]
    ca: PathBuf,
    /// For nodes: a name or address by which others connect to them. May be repeated.
    #[arg(long, value_name = "NAME", required_unless_present = "user")]
    host: Vec<String>,
    /// For a client: the common name (CN) in its certificate.
    #[arg(long, value_name = "NAME", conflicts_with = "host")]
    user: Option<String>,
}

impl Certificate {
    pub(super) fn run(self) -> Done {
        if self.user.as_deref().is_some_and(|user| user.is_empty() || user == NODE) {
            return Err(Failure::usage(format!(
                "--user needs a name other than {NODE}, which the nodes have"
            )));
        }
        let name = self.user.as_deref().unwrap_or(NODE);
        let issued = authority(&self.ca)?.issue(name, &self.host, now());
        let Issued { key, certificate } = issued.map_err(|error| Failure::failed(error.0))?;
        write(&self.file, &(key + &certificate))?;
        let file = self.file.display();
        say(&match self.user {
            None => format!(
                "{file} is valid for two years. Copy it over node.pem on the nodes at {}. They use it within five seconds.",
                self.host.join(", ")
            ),
            Some(user) => format!(
                "{file} is valid for two years. On an SSL listener with ssl.client.auth, a client with these settings is \
                 User:CN={user}:\n  ssl.keystore.type=PEM\n  ssl.keystore.location={file}"
            ),
        })
    }
}

fn authority(directory: &Path) -> Done<Authority> {
    let read = |name: &str| {
        let file = directory.join(name);
        input::text::read(&file).map_err(|error| {
            let advice = "--ca needs ca.pem and ca.key of `ottla secure init`";
            Failure::usage(format!("{}: {error}; {advice}", file.display()))
        })
    };
    Authority::read(Issued { key: read("ca.key")?, certificate: read("ca.pem")? })
        .map_err(|error| Failure::usage(format!("{}: {}", directory.display(), error.0)))
}
