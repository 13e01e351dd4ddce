//! The directory or the URL that a backup command is given.

use crate::failure::{Done, Failure};
use backup::{BackupError, Location};
use clap::Args;
use std::path::{Path, PathBuf};
use store::{Settings, Store};

#[derive(Debug, Args)]
pub(super) struct LocationArguments {
    /// The directory of the backup, or its URL: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX. The provider's
    /// usual variables apply, such as AWS_ACCESS_KEY_ID and AWS_ENDPOINT_URL.
    #[arg(value_name = "DIR|URL")]
    pub(super) path: PathBuf,
    /// Ask the instance metadata service for the credentials of a bucket, if the environment has none.
    #[arg(long)]
    instance_credentials: bool,
}

impl LocationArguments {
    /// Unlike an error of the parser, its errors do not repeat a URL, which may have a password.
    pub(super) fn resolve(&self) -> Done<Location> {
        let Some(scheme) = scheme(&self.path) else { return self.directory(self.path.clone()) };
        let url = self.path.to_str().ok_or_else(|| Failure::usage("the URL is not UTF-8"))?;
        if scheme.eq_ignore_ascii_case("file") {
            let path = url::Url::parse(url).ok().and_then(|url| url.to_file_path().ok());
            return self.directory(
                path.ok_or_else(|| Failure::usage("write a directory as file:///PATH, or as its path"))?,
            );
        }
        let location = url.parse().map_err(|cause: String| bad_url(&cause, &scheme))?;
        Ok(Location::Bucket(open(location, self.instance_credentials)?))
    }

    fn directory(&self, path: PathBuf) -> Done<Location> {
        if self.instance_credentials {
            return Err(Failure::usage("--instance-credentials is for buckets, and this is a directory"));
        }
        Ok(Location::Directory(path))
    }
}

/// A store with the provider's usual variables.
pub(super) fn open(location: store::Location, allows_instance_credentials: bool) -> Done<Store> {
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let settings = Settings { variables: variables.collect(), allows_instance_credentials };
    Ok(Store::new(location, &settings).map_err(BackupError::from)?)
}

pub(super) fn bad_url(cause: &str, scheme: &str) -> Failure {
    Failure::usage(format!("{cause}. For a directory named {scheme}:, begin the path with ./"))
}

/// `None` unless it is a URL.
pub(super) fn scheme(path: &Path) -> Option<String> {
    let text = path.to_string_lossy();
    let (scheme, rest) = text.trim_start().split_once(':')?;
    // Other tools write `s3:https://HOST/BUCKET` and `s3:BUCKET`.
    let is_url = rest.starts_with('/') || rest.contains(":/") || ["s3", "gs", "az"].contains(&scheme);
    let is_scheme = is_url
        && scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && scheme.chars().all(|sign| sign.is_ascii_alphanumeric() || "+-.".contains(sign));
    is_scheme.then(|| scheme.to_owned())
}
