//! Settings in environment variables: `OTTLA_…`, and those of Kafka's container images.

use super::{bitnami, properties};
use cluster::config::{CLUSTER_ID_KEY, Overrides, broker_key, items};
use std::collections::BTreeMap;
use std::path::Path;

const OWN_PREFIX: &str = "OTTLA_";
const BITNAMI_PREFIX: &str = "KAFKA_CFG_";
/// Variables with that prefix that are not settings of a node. Builds set `OTTLA_COMMIT`, and Cargo passes it on to tests.
const NOT_OWN: [&str; 8] = [
    "BOOTSTRAP_SERVER",
    "COMMAND_CONFIG",
    "COMMIT",
    "CONFIG",
    "CONTAINER",
    "LOG",
    "PROFILE",
    "SCHEMA_REGISTRY",
];
/// The beginnings of `KAFKA_…` variables that are for the JVM or the scripts of an image.
const NOT_KAFKAS: [&str; 12] = [
    "DEBUG",
    "ENABLE_KRAFT",
    "GC_LOG",
    "HEAP_",
    "HOME",
    "JMX_",
    "JVM_",
    "LOG4J_",
    "OPTS",
    "TOOLS_",
    "URL",
    "VERSION",
];
const CLUSTER_IDS: [&str; 3] = ["CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"];
/// Variables that hold options for the JVM, one of which may name a JAAS file.
const JAVA_OPTIONS: [&str; 3] = ["KAFKA_OPTS", "EXTRA_ARGS", "JAVA_TOOL_OPTIONS"];

/// Where Apache's and Confluent's images have the files that variables name.
const SECRETS: &str = "/etc/kafka/secrets";
/// What such variables stand for: the key that gets the path, or with `true` the content.
const SECRET_FILES: [(&str, &str, bool); 5] = [
    ("ssl.keystore.filename", "ssl.keystore.location", false),
    ("ssl.truststore.filename", "ssl.truststore.location", false),
    ("ssl.key.credentials", "ssl.key.password", true),
    ("ssl.keystore.credentials", "ssl.keystore.password", true),
    ("ssl.truststore.credentials", "ssl.truststore.password", true),
];

/// Settings from variables.
#[derive(Debug, Default)]
pub(super) struct Variables {
    pub(super) settings: Overrides,
    /// The variable of each key.
    pub(super) names: BTreeMap<String, String>,
}

/// Whether variables configure a node in the way of Kafka's images.
pub fn has_kafka_variables(variables: impl Iterator<Item = (String, String)>) -> bool {
    Variables::of_kafka(&variables.collect::<Vec<_>>())
        .settings
        .keys()
        .any(|key| key != CLUSTER_ID_KEY && broker_key(key).is_some())
}

/// The settings that `KAFKA_…` and `OTTLA_…` variables name.
#[must_use]
pub fn in_variables(variables: &[(String, String)]) -> Overrides {
    Variables::of_kafka(variables)
        .settings
        .into_iter()
        .chain(Variables::of_ottla(variables).settings)
        .collect()
}

/// True for a variable that the start script of an image writes into the node's file. Kafka itself does not read it.
#[must_use]
pub fn is_for_start_script(name: &str) -> bool {
    name.starts_with("KAFKA_") && !JAVA_OPTIONS.contains(&name) && !CLUSTER_IDS.contains(&name)
}

/// The JAAS file that Kafka's JVM would read.
pub(super) fn jaas_file(variables: &[(String, String)]) -> Option<String> {
    let value = |wanted| variables.iter().find(|(name, _)| name == wanted).map(|(_, value)| value);
    let named = JAVA_OPTIONS.into_iter().find_map(|name| auth::jaas::file_in_java_options(value(name)?));
    named.or_else(|| {
        is_of_bitnami(variables).then(|| bitnami::mounted(&bitnami::CONFIG_DIRS, "kafka_jaas.conf"))?
    })
}

/// Whether the variables were written for Bitnami's image.
pub(super) fn is_of_bitnami(variables: &[(String, String)]) -> bool {
    variables.iter().any(|(name, _)| name.starts_with(BITNAMI_PREFIX))
}

impl Variables {
    pub(super) fn of_ottla(variables: &[(String, String)]) -> Self {
        let mut found = Self::default();
        for (name, value) in variables.iter().filter(|(name, value)| !is_of_service(name, value)) {
            if let Some(rest) = name.strip_prefix(OWN_PREFIX).filter(|rest| !NOT_OWN.contains(rest)) {
                let (key, own) = (key_of(rest), key_of(name));
                found.insert(
                    if broker_key(&key).is_none() && broker_key(&own).is_some() { own } else { key },
                    name,
                    value.clone(),
                );
            }
        }
        found
    }

    /// `KAFKA_CFG_…` wins over `KAFKA_…`.
    pub(super) fn of_kafka(variables: &[(String, String)]) -> Self {
        let mut found = Self::default();
        let mut variables: Vec<_> =
            variables.iter().filter(|(name, value)| !is_of_service(name, value)).collect();
        variables.sort_by_key(|(name, _)| name.starts_with(BITNAMI_PREFIX));
        for (name, value) in variables {
            let key = match name.strip_prefix(BITNAMI_PREFIX).or_else(|| name.strip_prefix("KAFKA_")) {
                _ if CLUSTER_IDS.contains(&name.as_str()) => CLUSTER_ID_KEY.to_owned(),
                Some(rest) if broker_key(&key_of(rest)).is_some() => key_of(rest),
                Some(rest) if !NOT_KAFKAS.iter().any(|start| rest.starts_with(start)) => key_of(rest),
                Some(_) | None => continue,
            };
            // Bitnami's image has no escapes, and restores the underscore of these two listener names.
            let key =
                match key.strip_prefix("listener.name.sasl.").filter(|_| name.starts_with(BITNAMI_PREFIX)) {
                    Some(rest) if rest.starts_with("ssl.") || rest.starts_with("plaintext.") => {
                        format!("listener.name.sasl_{rest}")
                    }
                    Some(_) | None => key,
                };
            // Images leave out an empty variable, unless that is how a host name check is switched off.
            if !value.trim().is_empty() || key.ends_with("identification.algorithm") {
                // They write the values into a properties file as they are.
                found.insert(
                    key,
                    name,
                    properties::unescape_java(value).unwrap_or_else(|| value.clone()).trim().to_owned(),
                );
            }
        }
        found
    }

    /// Does what the start scripts of the images do. `file` has the settings that these override.
    pub(super) fn complete(&mut self, file: &Overrides, errors: &mut Vec<String>) {
        for (short, key, is_content) in SECRET_FILES {
            let Some(path) = self.settings.remove(short).map(|name| format!("{SECRETS}/{name}")) else {
                continue;
            };
            let variable = self.names.get(short).cloned().unwrap_or_default();
            let content = || input::text::read(Path::new(&path)).map(|text| text.trim().to_owned());
            let value = if is_content { content() } else { Ok(path.clone()) };
            match value {
                Ok(value) => self.insert(key.to_owned(), &variable, value),
                Err(error) => errors.push(format!("{variable}: {path} cannot be read: {error}")),
            }
        }
        if let Some(advertised) =
            self.settings.get("advertised.listeners").filter(|_| !file.contains_key("listeners"))
        {
            let everywhere = |listener: &str| {
                Some(format!("{}://:{}", listener.split_once("://")?.0, listener.rsplit_once(':')?.1))
            };
            let listeners = items(advertised).filter_map(everywhere).collect::<Vec<_>>().join(",");
            self.settings.entry("listeners".to_owned()).or_insert(listeners);
        }
    }

    fn insert(&mut self, key: String, name: &str, value: String) {
        self.names.insert(key.clone(), name.to_owned());
        self.settings.insert(key, value);
    }
}

/// One underscore is a dot, two are an underscore, and three a hyphen.
fn key_of(name: &str) -> String {
    name.to_ascii_lowercase().replace('_', ".").replace("...", "-").replace("..", "_")
}

/// True for the variables that Kubernetes, and Docker for a linked container, set for each service.
fn is_of_service(name: &str, value: &str) -> bool {
    let is_of_port = name
        .split_once("_PORT_")
        .is_some_and(|(_, rest)| rest.starts_with(|sign: char| sign.is_ascii_digit()));
    let is_url = name.ends_with("_PORT") && value.contains("://");
    is_of_port || is_url || name.ends_with("_SERVICE_HOST") || name.contains("_SERVICE_PORT")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Vec<(String, String)> {
        text.split_whitespace()
            .filter_map(|pair| pair.split_once('='))
            .map(|(name, value)| (name.into(), value.into()))
            .collect()
    }

    #[test]
    fn names_have_the_escapes_of_kafkas_images() {
        let variables = "OTTLA_NUM_PARTITIONS=3 OTTLA_DURABILITY=flushed OTTLA_LOG=debug OTTLA_COMMIT=04b7f21 PATH=x \
            OTTLA_LISTENER_NAME_SASL__SSL_SCRAM___SHA___512_SASL_JAAS_CONFIG=j";
        let expected = "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=j num.partitions=3 ottla.durability=flushed";
        assert_eq!(Variables::of_ottla(&pairs(variables)).settings, pairs(expected).into_iter().collect());
    }

    #[test]
    fn services_of_kubernetes_and_options_of_the_jvm_are_no_settings() {
        let service = "X_PORT=tcp://10.0.0.1:9092 X_SERVICE_HOST=h X_SERVICE_PORT=1 X_SERVICE_PORT_TCP_CLIENT=1 X_PORT_9092_TCP=t \
            X_HEADLESS_PORT_9092_TCP_ADDR=h";
        let variables = format!(
            "{} {} KAFKA_HEAP_OPTS=-Xmx1g KAFKA_LOG4J_LOGGERS=a",
            service.replace('X', "OTTLA"),
            service.replace('X', "KAFKA")
        );
        let variables = pairs(&variables);
        assert!(
            Variables::of_ottla(&variables).settings.is_empty()
                && Variables::of_kafka(&variables).settings.is_empty()
        );
        assert!(!has_kafka_variables(pairs("CLUSTER_ID=a KAFKA_BROKERS=b").into_iter()));
        assert!(has_kafka_variables(pairs("KAFKA_CFG_NODE_ID=0").into_iter()));
    }

    #[test]
    fn variables_are_completed_as_the_images_do_it() {
        let variables = "KAFKA_CFG_NODE_ID=2 KAFKA_NODE_ID=1 KAFKA_LOG_DIRS= CLUSTER_ID=c KAFKA_ADVERTISED_LISTENERS=A://[::1]:1,B://b:2 \
            KAFKA_SSL_KEYSTORE_FILENAME=k.jks KAFKA_SSL_KEY_CREDENTIALS=no-such-file";
        let (mut found, mut errors) = (Variables::of_kafka(&pairs(variables)), Vec::new());
        found.complete(&Overrides::new(), &mut errors);
        let expected = "node.id=2 ottla.cluster.id=c advertised.listeners=A://[::1]:1,B://b:2 listeners=A://:1,B://:2 \
            ssl.keystore.location=/etc/kafka/secrets/k.jks";
        assert_eq!(found.settings, pairs(expected).into_iter().collect());
        assert!(errors.len() == 1 && errors[0].starts_with("KAFKA_SSL_KEY_CREDENTIALS"), "{errors:?}");
    }
}
