//! `ottla secure …`: certificates, a first administrator and client files, so that secure connections need no reading.

mod certificate;
mod check;
mod steps;
mod upgrade;

use crate::clock::now;
use crate::connect::block_on;
use crate::failure::{Done, Failure};
use crate::output::say;
use clap::{Args, Subcommand};
use cluster::config::Overrides;
use server::settings;
use std::fs::{OpenOptions, create_dir_all};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use tls::{Authority, SecretKeys};

/// `ottla secure …`
#[derive(Debug, Subcommand)]
pub(crate) enum Secure {
    /// Create a CA, a node certificate, an admin user and client config files.
    Init(Init),
    /// Issue or renew a certificate for a node or a client.
    Certificate(certificate::Certificate),
    /// Create an encryption key for secrets in the metadata, or add one to the file.
    Key(Key),
    /// Diagnose a connection: network, TLS, authentication and permissions.
    Check(check::Check),
    /// Show the next step from a plaintext cluster to a secure one.
    Upgrade(upgrade::Upgrade),
}

/// `ottla secure init`
#[derive(Debug, Args)]
pub(crate) struct Init {
    /// Where the files are written.
    directory: PathBuf,
    /// The names and addresses by which clients and nodes connect to the nodes. May be repeated.
    #[arg(long, required = true, value_name = "NAME")]
    host: Vec<String>,
}

/// `ottla secure key`
#[derive(Debug, Args)]
pub(crate) struct Key {
    /// The file for `ottla.secrets.key.file`.
    file: PathBuf,
}

/// The user of the administrator, who may do everything.
const ADMIN: &str = "admin";
/// The name in the certificate of the nodes.
const NODE: &str = "ottla-node";
/// What Kafka's settings call the mechanism PLAIN.
const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

impl Secure {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::Init(init) => init.run(),
            Self::Certificate(certificate) => certificate.run(),
            Self::Key(key) => key.run(),
            Self::Check(check) => block_on(check.run()),
            Self::Upgrade(upgrade) => upgrade.run(),
        }
    }
}

impl Init {
    fn run(self) -> Done {
        let directory = std::path::absolute(&self.directory)?;
        let files = Files::create(&directory, &self.host)?;
        let shown = self.directory.display();
        let host = self.host.first().map_or("localhost", String::as_str);
        say(&format!(
            "{shown} has\n  \
             server.properties  settings to add to the file of every node\n  \
             node.pem           the private key and the certificate of the nodes\n  \
             secrets.key        the key for secrets in the metadata, for the nodes\n  \
             ca.pem, ca.key     the CA; keep ca.key elsewhere\n  \
             admin.properties   for Kafka's tools (--command-config) and `ottla`\n  \
             admin.conf         for kcat (-F) and other clients with librdkafka\n\n\
             Next:\n  \
             1. Copy node.pem, ca.pem and secrets.key to every node, and the lines of server.properties into its config file.\n  \
             2. Start the nodes.\n  \
             3. ottla profile set admin --from {admin} -b {host}:9092 --use\n     \
             ottla secure check\n     \
             ottla user set alice\n     \
             ottla acl add --user alice --operation read,write --topic orders",
            admin = files.client.display(),
        ))
    }
}

impl Key {
    fn run(self) -> Done {
        let file = self.file.display();
        let key = SecretKeys::generate().map_err(|error| Failure::failed(error.0))?;
        if !self.file.exists() {
            write(&self.file, &key)?;
            return say(&format!(
                "{file} has a new key: copy it to every node, and set ottla.secrets.key.file there"
            ));
        }
        let bytes = std::fs::read(&self.file)?;
        let old = input::text::decode(&bytes).map_err(|error| Failure::usage(format!("{file}: {error}")))?;
        if std::str::from_utf8(&bytes).is_err() {
            return Err(Failure::usage(format!(
                "{file}: cannot append a key to UTF-16; save the file as UTF-8"
            )));
        }
        SecretKeys::parse(&old).map_err(|error| Failure::usage(format!("{file}: {}", error.0)))?;
        let separator = if old.ends_with('\n') { "" } else { "\n" };
        OpenOptions::new()
            .append(true)
            .open(&self.file)?
            .write_all(format!("{separator}{key}").as_bytes())?;
        say(&format!(
            "{file} has one more key, at its end. Copy the file to every node. Ten seconds later, move the key to the first line, and \
             copy the file again: the cluster then encrypts its secrets with it."
        ))
    }
}

/// The settings of a single node on this machine whose clients log in. The files are made if they are not there yet.
pub(crate) fn dev_settings(directory: &Path, listen: &str) -> Done<Overrides> {
    let directory = &std::path::absolute(directory)?;
    let file = directory.join("server.properties");
    if !file.exists() {
        let host = listen.rsplit_once(':').map_or(listen, |(host, _)| host).to_owned();
        let mut hosts = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
        hosts.retain(|known| *known != host);
        hosts.insert(0, host);
        Files::create(directory, &hosts)?;
    }
    let mut settings = settings::read_file(&file).map_err(|error| Failure::failed(error.0))?;
    settings.retain(|key, _| !key.contains("listeners") && !key.starts_with("listener.name.nodes"));
    settings.remove("controller.listener.names");
    settings.insert("listeners".to_owned(), format!("CLIENTS://{listen}"));
    settings.insert("listener.security.protocol.map".to_owned(), "CLIENTS:SASL_SSL".to_owned());
    Ok(settings)
}

/// What `init` has made.
struct Files {
    /// The settings of a node, without its listeners.
    settings: Vec<(String, String)>,
    /// The file for Java clients and this program.
    client: PathBuf,
    /// The file for librdkafka.
    librdkafka: PathBuf,
}

impl Files {
    /// Makes all files; those that exist are not replaced.
    fn create(directory: &Path, hosts: &[String]) -> Done<Self> {
        let failed = |error: tls::TlsError| Failure::failed(error.0);
        create_dir_all(directory)?;
        let now = now();
        let authority = Authority::new("Ottla", now).map_err(failed)?;
        let own = authority.pem();
        let node = authority.issue(NODE, hosts, now).map_err(failed)?;
        let password = tls::nonce().map_err(failed)?;
        let file = |name: &str| directory.join(name);
        write(&file("ca.key"), &own.key)?;
        write(&file("ca.pem"), &own.certificate)?;
        write(&file("node.pem"), &(node.key + &node.certificate))?;
        write(&file("secrets.key"), &SecretKeys::generate().map_err(failed)?)?;
        let files = Self::of(directory, &password);
        let lines = |pairs: &[(String, String)]| -> String {
            pairs.iter().map(|(key, value)| format!("{key}={value}\n")).collect()
        };
        let host = hosts.first().map_or("localhost", String::as_str);
        let listeners = format!(
            "# Clients authenticate on CLIENTS; nodes reach each other on NODES, by certificate.\n\
             listeners=CLIENTS://0.0.0.0:9092,NODES://{host}:9093\n\
             advertised.listeners=CLIENTS://{host}:9092\n\
             listener.security.protocol.map=CLIENTS:SASL_SSL,NODES:SSL\n\
             controller.listener.names=NODES\n\
             listener.name.nodes.ssl.client.auth=required\n"
        );
        write(&file("server.properties"), &(listeners + &lines(&files.settings)))?;
        write(&files.client, &lines(&client_settings(directory, &password)))?;
        write(&files.librdkafka, &lines(&librdkafka_settings(directory, &password)))?;
        Ok(files)
    }

    fn of(directory: &Path, password: &str) -> Self {
        let path = |name: &str| directory.join(name).display().to_string();
        let settings = [
            ("ssl.keystore.location", path("node.pem")),
            ("ssl.truststore.location", path("ca.pem")),
            ("ottla.secrets.key.file", path("secrets.key")),
            ("sasl.enabled.mechanisms", "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN".to_owned()),
            (
                "listener.name.clients.plain.sasl.jaas.config",
                format!("{PLAIN_MODULE} required user_{ADMIN}=\"{password}\";"),
            ),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned()),
            ("super.users", format!("User:{ADMIN};User:CN={NODE}")),
        ];
        Self {
            settings: settings.into_iter().map(|(key, value)| (key.to_owned(), value)).collect(),
            client: directory.join("admin.properties"),
            librdkafka: directory.join("admin.conf"),
        }
    }
}

fn client_settings(directory: &Path, password: &str) -> Vec<(String, String)> {
    let settings = [
        ("security.protocol", "SASL_SSL".to_owned()),
        ("sasl.mechanism", "PLAIN".to_owned()),
        (
            "sasl.jaas.config",
            format!("{PLAIN_MODULE} required username=\"{ADMIN}\" password=\"{password}\";"),
        ),
        ("ssl.truststore.type", "PEM".to_owned()),
        ("ssl.truststore.location", directory.join("ca.pem").display().to_string()),
    ];
    settings.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

fn librdkafka_settings(directory: &Path, password: &str) -> Vec<(String, String)> {
    let settings = [
        ("security.protocol", "sasl_ssl".to_owned()),
        ("sasl.mechanism", "PLAIN".to_owned()),
        ("sasl.username", ADMIN.to_owned()),
        ("sasl.password", password.to_owned()),
        ("ssl.ca.location", directory.join("ca.pem").display().to_string()),
    ];
    settings.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

/// Writes a new file that only its owner can read.
fn write(file: &Path, content: &str) -> Done {
    let opened = OpenOptions::new().write(true).create_new(true).mode(0o600).open(file);
    let written = opened.and_then(|mut opened| opened.write_all(content.as_bytes()));
    written.map_err(|error| {
        let advice = "choose another path. Files are never replaced, because clients may rely on them";
        Failure::failed(format!("{}: {error}; {advice}", file.display()))
    })
}
