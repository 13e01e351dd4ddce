//! Kafka's config providers (KIP-421): `${NAME:…}` in a node's own settings stands for a value in a file or in the environment.
//! Settings that clients send are never expanded.

use super::{SettingsError, read_file};
use cluster::config::Overrides;
use std::path::Path;

const KEY: &str = "config.providers";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// Replaces the placeholders in settings, and removes the settings of the providers.
///
/// # Errors
/// Names the key whose placeholder has no value. Left as it is, it would be a password that is easy to guess.
pub fn provide(settings: Overrides) -> Result<Overrides, SettingsError> {
    let (providers, mut settings): (Overrides, Overrides) =
        settings.into_iter().partition(|(key, _)| key.starts_with(KEY));
    for (key, value) in &mut settings {
        *value = expand(value, &providers).map_err(|error| SettingsError(format!("{key}: {error}")))?;
    }
    Ok(settings)
}

fn expand(mut text: &str, providers: &Overrides) -> Result<String, String> {
    let mut expanded = String::new();
    while let Some((before, rest)) = text.split_once("${")
        && let Some((inside, after)) = rest.split_once('}')
    {
        expanded += before;
        expanded += &match inside.split_once(':') {
            Some((name, place)) => look_up(name, place, providers)?,
            None => format!("${{{inside}}}"),
        };
        text = after;
    }
    Ok(expanded + text)
}

#[expect(clippy::disallowed_methods, reason = "this loads the configuration")]
fn look_up(name: &str, place: &str, providers: &Overrides) -> Result<String, String> {
    let class_key = format!("{KEY}.{name}.class");
    let (path, key) = place.split_once(':').unwrap_or(("", place));
    match providers.get(&class_key).and_then(|class| class.strip_prefix(PACKAGE)) {
        Some("FileConfigProvider") => {
            let mut file = read_file(Path::new(path)).map_err(|error| error.0)?;
            file.remove(key).ok_or_else(|| format!("{path} has no key {key}"))
        }
        Some("DirectoryConfigProvider") => std::fs::read(Path::new(path).join(key))
            .and_then(|bytes| input::text::decode_keeping_line_ends(&bytes))
            .map_err(|error| format!("{path}/{key}: {error}")),
        Some("EnvVarConfigProvider") => {
            std::env::var(key).map_err(|_| format!("the variable {key} is not set"))
        }
        // The name is not shown, because it may be a part of a password.
        Some(_) | None => Err(format!(
            "the value has the form ${{NAME:…}}: set {KEY}.NAME.class to {PACKAGE}FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn provided(value: &str) -> Result<String, String> {
        let class =
            |(name, class)| (format!("{KEY}.{name}.class"), format!("{PACKAGE}{class}ConfigProvider"));
        let mut settings =
            Overrides::from([("file", "File"), ("dir", "Directory"), ("env", "EnvVar")].map(class));
        settings.insert("key".into(), value.into());
        Ok(provide(settings).map_err(|error| error.0)?.into_values().collect())
    }

    #[test]
    fn placeholders_are_replaced_or_refused() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("users"), "alice=secret").unwrap();
        let path = directory.path().display();
        let text =
            format!("a ${{file:{path}/users:alice}} ${{dir:{path}:users}} ${{env:CARGO_PKG_NAME}} ${{1}}");
        assert_eq!(provided(&text).unwrap(), "a secret alice=secret ottla-server ${1}");
        assert!(provided(&format!("${{file:{path}/users:bob}}")).unwrap_err().contains("has no key bob"));
        assert!(provided("${vault:a:b}").unwrap_err().contains("config.providers.NAME.class"));
    }
}
