//! Sets up the client of a provider from its usual environment variables.

use crate::error::StoreError;
use crate::location::{Location, Provider};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::local::LocalFileSystem;
use object_store::{BackoffConfig, Certificate, ClientConfigKey, ClientOptions, ObjectStore, RetryConfig};
use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

/// How long a request that fails is repeated, which outlasts the restart of a server.
pub(crate) const RETRY_FOR: Duration = Duration::from_secs(15);
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The variables with one of these words have secret values.
const SECRET_WORDS: [&str; 3] = ["KEY", "SECRET", "TOKEN"];
/// Where `gcloud auth application-default login` writes, below the home directory.
const GOOGLE_LOGIN: &str = ".config/gcloud/application_default_credentials.json";

/// Names a PEM file with CAs that a store's client trusts besides those of the system.
pub const CA_FILE_VARIABLE: &str = "OTTLA_STORE_CA_FILE";

/// How to reach a store.
#[derive(Clone, Default)]
pub struct Settings {
    /// The environment.
    pub variables: BTreeMap<String, String>,
    /// Whether the instance metadata service is asked if the variables have no credentials.
    pub allows_instance_credentials: bool,
}

impl Settings {
    /// The variables that begin with a prefix. An empty one counts as unset, as Compose files leave them.
    fn named<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        let all = self.variables.iter().map(|(name, value)| (name.as_str(), value.trim()));
        all.filter(move |(name, value)| name.starts_with(prefix) && !value.is_empty())
    }

    fn get<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        self.named(name).find(|(other, _)| *other == name).map(|(_, value)| value)
    }

    /// Those that the library knows.
    fn keys<'a, K: FromStr>(&'a self, prefix: &'a str) -> impl Iterator<Item = (K, &'a str)> {
        self.named(prefix).filter_map(|(name, value)| Some((name.to_ascii_lowercase().parse().ok()?, value)))
    }

    /// The same with another variable.
    pub(crate) fn with(&self, name: &str, value: &str) -> Self {
        let mut settings = self.clone();
        settings.variables.insert(name.to_owned(), value.to_owned());
        settings
    }

    /// Whether they name another S3 server than Amazon's.
    fn has_endpoint(&self) -> bool {
        self.keys("AWS_")
            .any(|(key, _)| matches!(key, AmazonS3ConfigKey::Endpoint | AmazonS3ConfigKey::S3Endpoint))
    }

    /// The same, and they say nothing about the checksums of uploads.
    pub(crate) fn leaves_checksum_open(&self) -> bool {
        use AmazonS3ConfigKey as Key;
        self.has_endpoint()
            && !self.keys("AWS_").any(|(key, _)| matches!(key, Key::Checksum | Key::UnsignedPayload))
    }

    /// The values that no message may have.
    pub(crate) fn secrets(&self) -> Vec<String> {
        let own = ["AWS_", "GOOGLE_", "AZURE_"].into_iter().flat_map(|prefix| self.named(prefix));
        let secrets = own.filter(|(name, _)| {
            SECRET_WORDS.iter().any(|word| name.contains(word)) && !name.ends_with("_FILE")
        });
        // A short one would be found in ordinary words.
        secrets.filter(|(_, value)| value.len() >= 8).map(|(_, value)| value.to_owned()).collect()
    }

    fn require_credentials(&self, are_set: bool, remedy: &str) -> Result<(), StoreError> {
        if are_set || self.allows_instance_credentials {
            return Ok(());
        }
        Err(StoreError::refused(format!(
            "there are no credentials for the store: {remedy}, or add --instance-credentials to use the identity of this machine"
        )))
    }

    /// The library would panic on such a value in a header.
    fn require_plain(&self, names: &[&str]) -> Result<(), StoreError> {
        let is_odd =
            |value: &str| !value.bytes().all(|byte| byte.is_ascii_graphic() && !b"\"'".contains(&byte));
        names.iter().find(|name| self.get(name).is_some_and(is_odd)).map_or(Ok(()), |name| {
            Err(StoreError::refused(format!(
                "{name} has a space, a quote or a character outside ASCII: remove that"
            )))
        })
    }
}

/// Sends no request.
pub(crate) fn client(location: &Location, settings: &Settings) -> Result<Arc<dyn ObjectStore>, StoreError> {
    let backoff = BackoffConfig { max_backoff: PAUSE_MAX, ..BackoffConfig::default() };
    let retry = RetryConfig { backoff, max_retries: usize::MAX, retry_timeout: RETRY_FOR };
    // The deadline of a request depends on its size.
    client_with(location, settings, ClientOptions::new().with_timeout_disabled(), retry)
}

pub(crate) fn client_with(
    location: &Location,
    settings: &Settings,
    options: ClientOptions,
    retry: RetryConfig,
) -> Result<Arc<dyn ObjectStore>, StoreError> {
    let options = with_authorities(options, settings, CA_FILE_VARIABLE)?;
    let built = match location.provider {
        Provider::Amazon => {
            shared(amazon(settings, options)?.with_bucket_name(&location.bucket).with_retry(retry).build())
        }
        Provider::Directory => {
            shared(Ok(LocalFileSystem::new().with_fsync(true).with_automatic_cleanup(false)))
        }
        Provider::Google => {
            shared(google(settings, options)?.with_bucket_name(&location.bucket).with_retry(retry).build())
        }
        Provider::Azure => {
            shared(azure(settings, options)?.with_container_name(&location.bucket).with_retry(retry).build())
        }
    };
    built.map_err(|error| StoreError::of(&error, &format!("cannot use {location}"), &settings.secrets()))
}

fn shared(built: object_store::Result<impl ObjectStore>) -> object_store::Result<Arc<dyn ObjectStore>> {
    Ok(Arc::new(built?))
}

fn amazon(settings: &Settings, options: ClientOptions) -> Result<AmazonS3Builder, StoreError> {
    use AmazonS3ConfigKey as Key;
    settings.require_plain(&[
        "AWS_ACCESS_KEY_ID",
        "AWS_SESSION_TOKEN",
        "AWS_REGION",
        "AWS_DEFAULT_REGION",
    ])?;
    let options = with_authorities(options, settings, "AWS_CA_BUNDLE")?;
    // The library panics if the response to a bulk deletion names another key, as that of a gateway that rewrites keys.
    let builder =
        AmazonS3Builder::new().with_client_options(options).with_disable_bulk_delete(settings.has_endpoint());
    let builder =
        settings.keys("AWS_").fold(builder, |builder, (key, value)| builder.with_config(key, value));
    let builder = with_checksum(builder, settings);
    let get = |key| builder.get_config_value(&key);
    let has = |keys: &[Key]| keys.iter().all(|key| get(*key).is_some());
    let has_keys = has(&[Key::AccessKeyId, Key::SecretAccessKey]);
    settings.require_credentials(
        has_keys
            || has(&[Key::WebIdentityTokenFile, Key::RoleArn])
            || has(&[Key::ContainerCredentialsRelativeUri])
            || has(&[Key::ContainerCredentialsFullUri, Key::ContainerAuthorizationTokenFile])
            || is_true(get(Key::SkipSignature)),
        "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (`aws configure export-credentials --format env` prints those of a profile)",
    )?;
    if !is_plain_http(get(Key::S3Endpoint).or_else(|| get(Key::Endpoint)), "AWS_ENDPOINT_URL")? {
        return Ok(builder);
    }
    // Without TLS, the system need not have certificates.
    let certificates = Key::Client(ClientConfigKey::NoSystemCertificates);
    Ok(builder.with_allow_http(true).with_config(certificates, has_keys.to_string()))
}

/// A CRC replaces the signed hash of the payload on Amazon S3, or if the variables ask for it. Other servers are probed later.
fn with_checksum(builder: AmazonS3Builder, settings: &Settings) -> AmazonS3Builder {
    use AmazonS3ConfigKey as Key;
    let builder = match builder.get_config_value(&Key::Checksum) {
        None if !settings.has_endpoint() => builder.with_checksum_algorithm(Checksum::CRC64NVME),
        None => return builder,
        Some(_) => builder,
    };
    if settings.get("AWS_UNSIGNED_PAYLOAD").is_some() { builder } else { builder.with_unsigned_payload(true) }
}

fn google(settings: &Settings, options: ClientOptions) -> Result<GoogleCloudStorageBuilder, StoreError> {
    use GoogleConfigKey as Key;
    let builder = GoogleCloudStorageBuilder::new().with_client_options(options);
    let builder =
        settings.keys("GOOGLE_").fold(builder, |builder, (key, value)| builder.with_config(key, value));
    let get = |key| builder.get_config_value(&key);
    settings.require_plain(&["GOOGLE_BEARER_TOKEN"])?;
    settings.require_credentials(
        [Key::ServiceAccount, Key::ServiceAccountKey, Key::ApplicationCredentials]
            .into_iter()
            .any(|key| get(key).is_some())
            || settings.get("GOOGLE_BEARER_TOKEN").is_some()
            || settings.get("HOME").is_some_and(|home| Path::new(home).join(GOOGLE_LOGIN).exists()),
        "set GOOGLE_APPLICATION_CREDENTIALS",
    )?;
    let is_plain = is_plain_http(get(Key::BaseUrl), "GOOGLE_BASE_URL")?;
    Ok(builder.with_config(Key::Client(ClientConfigKey::AllowHttp), is_plain.to_string()))
}

fn azure(settings: &Settings, options: ClientOptions) -> Result<MicrosoftAzureBuilder, StoreError> {
    use AzureConfigKey as Key;
    let builder = MicrosoftAzureBuilder::new().with_client_options(options);
    let builder =
        settings.keys("AZURE_").fold(builder, |builder, (key, value)| builder.with_config(key, value));
    let get = |key| builder.get_config_value(&key);
    let has = |keys: &[Key]| keys.iter().all(|key| get(*key).is_some());
    settings.require_plain(&["AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_TOKEN"])?;
    let are_set = [Key::AccessKey, Key::Token, Key::SasKey].into_iter().any(|key| has(&[key]))
        || has(&[Key::ClientId, Key::AuthorityId, Key::ClientSecret])
        || has(&[Key::ClientId, Key::AuthorityId, Key::FederatedTokenFile])
        || is_true(get(Key::UseAzureCli));
    settings.require_credentials(
        are_set && settings.get("AZURE_CREDENTIAL_TYPE") != Some("managed_identity"),
        "set AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY",
    )?;
    let is_plain = is_plain_http(get(Key::Endpoint), "AZURE_STORAGE_ENDPOINT")?;
    Ok(builder.with_allow_http(is_plain))
}

fn is_true(value: Option<String>) -> bool {
    value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

/// Checks an endpoint, and returns whether it has no TLS.
fn is_plain_http(endpoint: Option<String>, variable: &str) -> Result<bool, StoreError> {
    let Some(endpoint) = endpoint else { return Ok(false) };
    let url = url::Url::parse(&endpoint).ok().filter(|url| {
        matches!(url.scheme(), "http" | "https")
            && endpoint.contains("://")
            && endpoint.bytes().all(|byte| byte.is_ascii_graphic() && !b"@?#\"<>\\`".contains(&byte))
    });
    url.map(|url| url.scheme() == "http").ok_or_else(|| {
        StoreError::refused(format!(
            "{variable} is not an endpoint: write https://HOST:PORT or http://HOST:PORT, without credentials"
        ))
    })
}

/// Adds the CAs in the file that a variable names to those of the system.
fn with_authorities(
    options: ClientOptions,
    settings: &Settings,
    variable: &str,
) -> Result<ClientOptions, StoreError> {
    let Some(file) = settings.get(variable) else { return Ok(options) };
    Ok(certificates(variable, file)?.into_iter().fold(options, ClientOptions::with_root_certificate))
}

fn certificates(variable: &str, file: &str) -> Result<Vec<Certificate>, StoreError> {
    let refusal = |cause: String| StoreError::refused(format!("{variable}: {file}: {cause}"));
    let pem = std::fs::read(file).map_err(|error| refusal(error.to_string()))?;
    let found = Certificate::from_pem_bundle(pem.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&pem));
    found
        .ok()
        .filter(|found| !found.is_empty())
        .ok_or_else(|| refusal("it has no certificates in PEM".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(url: &str, variables: &str) -> String {
        let pairs = variables.split(';').filter_map(|pair| pair.split_once('='));
        let variables = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let settings = Settings { variables, allows_instance_credentials: false };
        client(&url.parse().unwrap(), &settings).err().map(|error| error.to_string()).unwrap_or_default()
    }

    fn builder_with(variables: &[(&str, &str)]) -> AmazonS3Builder {
        let all = [("AWS_ACCESS_KEY_ID", "a"), ("AWS_SECRET_ACCESS_KEY", "b")].iter().chain(variables);
        let variables = all.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        amazon(&Settings { variables, allows_instance_credentials: false }, ClientOptions::new()).unwrap()
    }

    #[test]
    fn only_amazon_gets_bulk_deletions_by_default() {
        let other = ("AWS_ENDPOINT_URL", "http://127.0.0.1:1");
        let disabled = [&[][..], &[other], &[other, ("AWS_DISABLE_BULK_DELETE", "false")]].map(|variables| {
            builder_with(variables).get_config_value(&AmazonS3ConfigKey::DisableBulkDelete).unwrap()
        });
        assert_eq!(disabled, ["false", "true", "false"]);
    }

    #[test]
    fn every_upload_has_a_signed_hash_or_a_checksum() {
        let sent = |variables: &[(&str, &str)]| {
            let builder = builder_with(variables);
            let get = |key| builder.get_config_value(&key).unwrap_or_default();
            (get(AmazonS3ConfigKey::UnsignedPayload) == "false", get(AmazonS3ConfigKey::Checksum))
        };
        let other = ("AWS_ENDPOINT_URL", "http://127.0.0.1:1");
        assert_eq!(sent(&[]), (false, "crc64nvme".into()));
        assert_eq!(sent(&[("AWS_UNSIGNED_PAYLOAD", "false")]), (true, "crc64nvme".into()));
        assert_eq!(sent(&[other]), (true, String::new()));
        assert_eq!(sent(&[other, ("AWS_CHECKSUM_ALGORITHM", "crc64nvme")]), (false, "crc64nvme".into()));
    }

    #[test]
    fn incomplete_credentials_do_not_fall_back_to_the_instance() {
        for (url, variables) in [
            ("s3://b", ""),
            ("s3://b", "AWS_PROFILE=prod;AWS_ACCESS_KEY_ID=;AWS_SECRET_ACCESS_KEY="),
            ("s3://b", "AWS_ROLE_ARN=role;AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1"),
            ("gs://b", "HOME=/nonexistent"),
            ("az://b", "AZURE_STORAGE_ACCOUNT_NAME=a;AZURE_CLIENT_ID=c;AZURE_TENANT_ID=t"),
            (
                "az://b",
                "AZURE_STORAGE_ACCOUNT_NAME=a;AZURE_STORAGE_TOKEN=t;AZURE_CREDENTIAL_TYPE=managed_identity",
            ),
        ] {
            assert!(refusal(url, variables).contains("--instance-credentials"), "{url} {variables}");
        }
    }

    #[test]
    fn a_variable_that_cannot_work_is_named() {
        let with = |more: &str| {
            refusal(
                "s3://b",
                &format!(
                    "AWS_ACCESS_KEY_ID=a\r;AWS_SECRET_ACCESS_KEY=s;AWS_ENDPOINT_URL=http://127.0.0.1:1/;{more}"
                ),
            )
        };
        assert_eq!(with(""), "");
        for variable in [
            "AWS_ENDPOINT_URL=localhost:9000",
            "AWS_ENDPOINT_URL=http://key:secret@localhost",
            "AWS_ENDPOINT_URL=\"http://localhost\"",
            "AWS_REGION=eu west",
            "AWS_SESSION_TOKEN=a\nb",
            "AWS_CA_BUNDLE=/dev/null",
            "OTTLA_STORE_CA_FILE=/dev/null",
        ] {
            assert!(with(variable).starts_with(variable.split('=').next().unwrap()), "{variable}");
        }
    }
}
