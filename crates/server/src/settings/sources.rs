//! Merges the sources of a node's settings.

use super::environment::{self, Variables};
use super::properties::{self, Dialect};
use super::{bitnami, formatted, parse_properties, provide, read_text};
use crate::disk::data_dir::is_from_earlier_release;
use auth::jaas::JaasFile;
use cluster::config::{CLUSTER_ID_KEY, KAFKA_ENVIRONMENT_KEY, Overrides, data_dirs, jaas_settings};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Where the settings of a node come from. Later ones win: `defaults`, `file`, `KAFKA_…`, `flags`, `OTTLA_…`, `sets`.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// The defaults of a command.
    pub defaults: Overrides,
    /// A properties file.
    pub file: Option<PathBuf>,
    /// What the flags of a command stand for.
    pub flags: Overrides,
    /// All environment variables.
    pub environment: Vec<(String, String)>,
    /// The settings of `--set`.
    pub sets: Overrides,
}

/// The settings of all sources.
#[derive(Debug, Default)]
pub(super) struct Merged {
    pub(super) settings: Overrides,
    /// The variables that keys come from.
    pub(super) variables: BTreeMap<String, String>,
    pub(super) errors: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// What the start script of an image writes into files.
#[derive(Debug)]
pub struct Rendered {
    /// The node's settings. Placeholders of config providers stay as they are.
    pub node: Overrides,
    /// The settings of the console producer and consumer in Bitnami's image.
    pub client: Overrides,
    /// What does not take effect.
    pub warnings: Vec<String>,
}

/// Adds the `KAFKA_…` variables to the settings of a file. The cluster id stays a variable.
///
/// # Errors
/// When variables contradict each other, or name a file that cannot be read.
pub fn render(mut file: Overrides, environment: &[(String, String)]) -> Result<Rendered, String> {
    let (mut kafka, mut merged) = (Variables::of_kafka(environment), Merged::default());
    let client = run_start_script(&mut kafka, environment, &file, &mut merged);
    if !merged.errors.is_empty() {
        return Err(merged.errors.join("; "));
    }
    kafka.settings.remove(CLUSTER_ID_KEY);
    file.extend(kafka.settings);
    Ok(Rendered { node: file, client, warnings: merged.warnings })
}

impl Sources {
    /// Fails only if the file cannot be read or a source is ambiguous, because everything else would be reported for the wrong
    /// settings.
    pub(super) fn merge(&self) -> Result<Merged, String> {
        let own = Variables::of_ottla(&self.environment);
        let above_kafka: Overrides =
            [&self.flags, &own.settings, &self.sets].into_iter().flatten().map(cloned).collect();
        let mut merged = Merged::default();
        let PropertiesFile { settings: file, literal, escaped_keys } = self.read_file()?;
        let switch = above_kafka.get(KAFKA_ENVIRONMENT_KEY).or_else(|| file.get(KAFKA_ENVIRONMENT_KEY));
        let reads_kafkas = switch.is_none_or(|switch| switch.eq_ignore_ascii_case("true"));
        let environment = if reads_kafkas { &self.environment[..] } else { &[] };
        let (mut kafka, jaas_file) = (Variables::of_kafka(environment), environment::jaas_file(environment));
        if self.names_early_directory(&literal, &above_kafka) {
            let unconfirmed = kafka.names.values().chain(&jaas_file).filter(|_| switch.is_none());
            refuse_changed_meaning(&escaped_keys, &Vec::from_iter(unconfirmed.cloned()))?;
        }
        merged.warnings.extend(escaped_keys.iter().map(|key| {
            format!(
                "{key} has a backslash that is read as an escape, as in Kafka. Write \\\\ for a backslash"
            )
        }));
        if reads_kafkas {
            run_start_script(&mut kafka, environment, &file, &mut merged);
        }
        let settings: Overrides = [&self.defaults, &file, &kafka.settings, &above_kafka]
            .into_iter()
            .flatten()
            .map(cloned)
            .collect();
        kafka.names.retain(|key, _| !above_kafka.contains_key(key));
        merged.variables = kafka
            .names
            .into_iter()
            .chain(own.names)
            .filter(|(key, _)| !self.sets.contains_key(key))
            .collect();
        merged.warnings.extend(settings.iter().filter_map(read_once));
        merged.settings = provide(settings).map_err(|error| error.0)?;
        merged.errors.extend(formatted::apply(&mut merged.settings, &mut merged.warnings).err());
        match jaas_file.map(|path| read_jaas(&path)) {
            Some(Ok(file)) => merged.settings.extend(jaas_settings(&file, &merged.settings)),
            // Kafka reads the file only if a listener needs it, and such a listener has an error of its own.
            Some(Err(error)) => merged.warnings.push(error),
            None => {}
        }
        Ok(merged)
    }

    fn read_file(&self) -> Result<PropertiesFile, String> {
        let Some(path) = &self.file else { return Ok(PropertiesFile::default()) };
        let text = read_text(path).map_err(|error| error.0)?;
        let settings = properties::parse(&text, Dialect::Java)
            .map_err(|error| format!("{}: {error}", path.display()))?;
        let literal = parse_properties(&text).unwrap_or_else(|_| settings.clone());
        // Both readings of PEM text are the same certificate.
        let differs = |(key, value): &(&String, &String)| {
            literal
                .get(*key)
                .is_some_and(|kept| kept.replace("\\n", "\n").replace("\\r", "\r").trim() != *value)
        };
        let escaped_keys = settings.iter().filter(differs).map(|(key, _)| key.clone()).collect();
        Ok(PropertiesFile { settings, literal, escaped_keys })
    }

    /// Whether the settings, as an early release has read them, name a data directory that it has created.
    fn names_early_directory(&self, file: &Overrides, above: &Overrides) -> bool {
        let settings: Overrides = [&self.defaults, file, above].into_iter().flatten().map(cloned).collect();
        let dirs = data_dirs(&provide(settings.clone()).unwrap_or(settings));
        let could_start = self.file.is_some() || !self.defaults.is_empty() || !self.flags.is_empty();
        could_start && dirs.iter().any(|dir| is_from_earlier_release(dir.as_ref()))
    }
}

#[derive(Default)]
struct PropertiesFile {
    /// As Java reads them.
    settings: Overrides,
    /// With the backslashes that Java would not have written.
    literal: Overrides,
    /// The keys whose values differ between the two.
    escaped_keys: Vec<String>,
}

/// Early releases kept backslashes and ignored Kafka's variables. A password or a listener must not change with an upgrade.
fn refuse_changed_meaning(escaped_keys: &[String], variables: &[String]) -> Result<(), String> {
    let (difference, remedy) = if !escaped_keys.is_empty() {
        let remedy = "write \\\\ for each backslash that belongs to a value, and remove the others";
        (format!("kept the backslashes in {}", escaped_keys.join(", ")), remedy.to_owned())
    } else if !variables.is_empty() {
        let remedy = format!("set {KAFKA_ENVIRONMENT_KEY} to true to read them, or to false to ignore them");
        (format!("ignored {}", variables.join(", ")), remedy)
    } else {
        return Ok(());
    };
    Err(format!("The release that created this data directory {difference}, and this one does not: {remedy}"))
}

/// Returns the settings for the image's own clients.
fn run_start_script(
    variables: &mut Variables,
    environment: &[(String, String)],
    file: &Overrides,
    Merged { errors, warnings, .. }: &mut Merged,
) -> Overrides {
    variables.complete(file, errors);
    if !environment::is_of_bitnami(environment) {
        return Overrides::new();
    }
    bitnami::Script { variables, file, config_dirs: &bitnami::CONFIG_DIRS, errors, warnings }.run()
}

/// Certificates get renewed, and only files that a key names by their location are read again.
fn read_once((key, value): (&String, &String)) -> Option<String> {
    (key.ends_with("ssl.keystore.certificate.chain") && value.contains("${")).then(|| {
        format!(
            "{key} is read only at start-up. For renewal without a restart, put the key and the chain in one PEM file and set ssl.keystore.location"
        )
    })
}

/// Reads a JAAS file.
///
/// # Errors
/// When it cannot be read or parsed. The message names the file.
pub fn read_jaas(path: &str) -> Result<JaasFile, String> {
    let text = std::fs::read(path).and_then(|bytes| input::text::decode_or_latin1(&bytes));
    let text = text.map_err(|error| format!("The JAAS file {path} cannot be read: {error}"))?;
    JaasFile::parse(&text).map_err(|error| format!("{path}: {error}"))
}

fn cloned((key, value): (&String, &String)) -> (String, String) {
    (key.clone(), value.clone())
}
