//! The one validation of a node's settings, for `ottla config check` and for the start. It changes nothing and opens no socket.

use super::sources::{Merged, Sources};
use crate::disk::data_dir;
use crate::net::advertised;
use crate::net::link_security::ControllerTls;
use crate::security::key_file::KeyFile;
use crate::security::keytabs::Keytabs;
use crate::security::peers;
use crate::security::tls_files;
use cluster::config::{HTTP_LISTENER, NodeConfig, Overrides, data_dirs, review};
use std::collections::BTreeMap;

/// Everything that there is to say about the settings of a node.
#[derive(Debug)]
pub struct Validation {
    /// What does not take effect.
    pub warnings: Vec<String>,
    /// The settings, or one message with all that has to change.
    pub outcome: Result<Checked, String>,
}

/// Settings with which a node can start.
#[derive(Debug)]
pub struct Checked {
    pub(crate) settings: Overrides,
    pub(crate) config: NodeConfig,
}

/// Reads and checks the settings of a node, and the files that they name.
#[must_use]
pub fn validate(sources: &Sources) -> Validation {
    let Merged { settings, variables, mut errors, mut warnings } = match sources.merge() {
        Ok(merged) => merged,
        Err(error) => return Validation { warnings: Vec::new(), outcome: Err(error) },
    };
    // A further directory that cannot be read is offline, and does not keep the node from starting.
    let is_checked = |(at, dir): &(usize, String)| *at == 0 || data_dir::is_readable(dir.as_ref());
    let dirs = data_dirs(&settings).into_iter().enumerate().filter(is_checked);
    errors.extend(dirs.filter_map(|(_, dir)| Some(crate::check_data_dir(dir.as_ref()).err()?.0)));
    match data_dir::unnamed(&settings) {
        Some(dir) if data_dir::is_new(dir.as_ref()) => errors.push(data_dir::UNNAMED.to_owned()),
        Some(dir) => warnings.push(data_dir::temporary(&dir).to_string()),
        None => {}
    }
    let mut review = review(&settings);
    errors.append(&mut review.errors);
    warnings.append(&mut review.warnings);
    if let Some(config) = &mut review.config {
        if config.roles.controller && config.quorum.bootstrap_servers.len() == 1 {
            config.quorum.forget_own_server(&config.listeners, &advertised::host_name());
        }
        errors.extend(advertised::errors(config));
        errors.extend(unusable_files(config));
        errors.extend(crate::runtime::objects::Objects::open(&config.remote, &review.settings).err());
        errors.extend(data_dir::other_owner(config));
        errors.extend(config.exposure_error().filter(|_| data_dir::is_new(config.log.dir.as_ref())));
        config.peers.own_subjects = peers::own_subjects(config);
        errors.extend(refused_certificates(config));
        peers::review(config, &mut errors, &mut warnings);
        let may_form = config.roles.controller
            && !config.quorum.has_peers()
            && data_dir::is_new(config.log.dir.as_ref());
        errors
            .extend(broker::check_forming(config).err().filter(|_| may_form).map(|error| error.to_string()));
    }
    let name_variables = |texts: Vec<String>| {
        texts.into_iter().map(|text| with_variable(text, &variables)).collect::<Vec<_>>()
    };
    let outcome = match (review.config, name_variables(errors).as_slice()) {
        (Some(config), []) => Ok(Checked { settings: review.settings, config }),
        (_, [error]) => Err(error.clone()),
        (_, errors) => Err(format!("{} things have to change:\n- {}", errors.len(), errors.join("\n- "))),
    };
    Validation { warnings: name_variables(warnings), outcome }
}

fn unusable_files(config: &NodeConfig) -> Vec<String> {
    let listeners = config.listeners.tls.iter().map(|(name, tls)| (name.as_str(), tls));
    let stores = listeners.chain(config.http.tls.iter().map(|tls| (HTTP_LISTENER, tls)));
    let mut errors: Vec<String> = stores
        .flat_map(|(name, tls)| {
            tls_files::errors(tls).into_iter().map(move |error| format!("listener {name}: {error}"))
        })
        .collect();
    errors.extend(ControllerTls::open(&config.peers).err());
    errors.extend(config.secrets_key_file.as_deref().and_then(|path| KeyFile::open(path).err()));
    errors.extend(Keytabs::open(&config.sasl).err());
    errors
}

fn refused_certificates(config: &NodeConfig) -> Vec<String> {
    let peers = &config.peers;
    let is_between_nodes = |name: &str| {
        name == peers.own.listener || (peers.replicates_over_broker && name == peers.broker.listener)
    };
    let used =
        config.listeners.tls.iter().filter(|(name, _)| config.quorum.has_peers() && is_between_nodes(name));
    used.filter_map(|(name, tls)| Some(format!("listener {name}: {}", tls_files::error_between_nodes(tls)?)))
        .collect()
}

/// Names the variable of the first key in a message, if that key comes from one.
fn with_variable(text: String, variables: &BTreeMap<String, String>) -> String {
    let subject = text.split_once(" for configuration ").map_or(&*text, |(_, rest)| rest);
    let subject = subject.strip_prefix("Unknown broker config name: ").unwrap_or(subject);
    let key = subject.split([' ', ':']).next().unwrap_or_default().trim_end_matches('.');
    match variables.get(key) {
        Some(variable) if lacks_escape(key) => {
            format!("{text} ({variable}; in a variable, write __ for an underscore and ___ for a hyphen)")
        }
        Some(variable) => format!("{text} ({variable})"),
        None => text,
    }
}

/// Whether a key has a dot where the usual names of listeners and mechanisms have another sign.
fn lacks_escape(key: &str) -> bool {
    key.starts_with("listener.name.sasl.") || key.contains(".scram.sha.")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    fn validated(home: &Path, file: &str, variables: &str, sets: &str) -> Validation {
        let pairs = |text: &str| -> Vec<(String, String)> {
            text.split_whitespace()
                .filter_map(|pair| pair.split_once('='))
                .map(|(key, value)| (key.into(), value.into()))
                .collect()
        };
        std::fs::write(home.join("node"), format!("log.dirs={}/data\n{file}", home.display())).unwrap();
        let sets = pairs(sets).into_iter().collect();
        validate(&Sources {
            file: Some(home.join("node")),
            environment: pairs(variables),
            sets,
            ..Sources::default()
        })
    }

    #[test]
    fn set_wins_over_ottla_over_kafka_over_the_file() {
        let home = tempfile::tempdir().unwrap();
        let rack = |variables, sets| {
            validated(home.path(), "broker.rack=file", variables, sets).outcome.unwrap().config.rack.unwrap()
        };
        let both = "OTTLA_BROKER_RACK=ottla KAFKA_BROKER_RACK=kafka";
        assert_eq!(
            [
                rack("", ""),
                rack("KAFKA_BROKER_RACK=kafka", ""),
                rack(both, ""),
                rack(both, "broker.rack=set")
            ],
            ["file", "kafka", "ottla", "set"]
        );
    }

    #[test]
    fn a_certificate_from_a_provider_is_reported_as_read_once() {
        let home = tempfile::tempdir().unwrap();
        let file = "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
            ssl.keystore.certificate.chain=${env:CARGO_PKG_NAME}";
        let warnings = validated(home.path(), file, "", "").warnings;
        assert!(warnings.iter().any(|text| text.contains("is read only at start-up")), "{warnings:?}");
    }

    #[test]
    fn a_certificate_of_version_1_serves_clients_and_nodes() {
        let home = tempfile::tempdir().unwrap();
        let file = format!(
            "node.id=1
            controller.quorum.voters=1@localhost:9093,2@localhost:9193
            controller.listener.names=CONTROLLER
            listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093,SSL://localhost:9094
            ssl.keystore.location={}/../tls/tests/keytool/version-1.p12
            ssl.keystore.password=store-secret",
            env!("CARGO_MANIFEST_DIR")
        );
        let between = |name| validated(home.path(), &file, "", &format!("inter.broker.listener.name={name}"));
        between("PLAINTEXT").outcome.unwrap();
        between("SSL").outcome.unwrap();
    }

    #[test]
    fn a_variable_without_its_escape_gets_the_remedy() {
        let home = tempfile::tempdir().unwrap();
        let warnings =
            validated(home.path(), "", "KAFKA_LISTENER_NAME_SASL_SSL_PLAIN_SASL_JAAS_CONFIG=x", "").warnings;
        assert!(warnings.iter().any(|text| text.contains("write __ for an underscore")), "{warnings:?}");
    }

    #[test]
    fn a_data_directory_of_another_node_or_cluster_is_reported() {
        let home = tempfile::tempdir().unwrap();
        let disk = data_dir::create(&home.path().join("data")).unwrap();
        let identity = seglog::text::DirIdentity {
            cluster_id: "first".into(),
            node_id: 1,
            directory_id: base::Uuid([1; 16]),
        };
        seglog::dir::LogDir::open(std::sync::Arc::new(disk), "boot")
            .unwrap()
            .write_identity(&identity)
            .unwrap();
        let outcome = |variables| validated(home.path(), "node.id=1", variables, "").outcome;
        outcome("CLUSTER_ID=first").unwrap();
        assert!(outcome("CLUSTER_ID=second").unwrap_err().contains("belongs to cluster first"));
        assert!(outcome("KAFKA_NODE_ID=2").unwrap_err().contains("belongs to node 1"));
    }

    #[test]
    fn a_node_of_an_early_release_refuses_settings_whose_meaning_would_change() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("data");
        data_dir::create(&data).unwrap();
        for name in ["meta.properties", "ottla-format"] {
            std::fs::write(data.join(name), "").unwrap();
        }
        let read = |file, sets| {
            let config = validated(home.path(), file, "KAFKA_NODE_ID=7", sets).outcome?.config;
            Ok::<_, String>(format!("{} {}", config.node_id.0, config.rack.unwrap_or_default()))
        };
        let (escaped, doubled) = (r"broker.rack=a\b", r"broker.rack=a\\b");
        assert_eq!(read(escaped, "").unwrap(), "7 ab");

        std::fs::remove_file(data.join("ottla-settings")).unwrap();
        assert!(read(escaped, "").unwrap_err().contains("kept the backslashes in broker.rack"));
        assert!(read(doubled, "").unwrap_err().contains("ignored KAFKA_NODE_ID"));
        assert_eq!(read(doubled, "ottla.kafka.environment.enable=true").unwrap(), r"7 a\b");
        assert_eq!(read(doubled, "ottla.kafka.environment.enable=false").unwrap(), r"1 a\b");
    }

    #[test]
    fn one_message_has_faults_of_values_addresses_and_stores() {
        let home = tempfile::tempdir().unwrap();
        let file = "listeners=SSL://0.0.0.0:1\nssl.keystore.location=no-key\nssl.truststore.location=no-ca";
        let Validation { warnings, outcome } =
            validated(home.path(), file, "KAFKA_NUM_PARTITIONS=many OTTLA_SERVIS_HOST=h", "");
        let error = outcome.unwrap_err();
        assert!(
            ["4 things", "(KAFKA_NUM_PARTITIONS)", "no-key", "no-ca", "advertised.listeners"]
                .iter()
                .all(|text| error.contains(text)),
            "{error}"
        );
        assert_eq!(warnings, ["servis.host is unknown and has no effect (OTTLA_SERVIS_HOST)"]);
    }
}
