//! The variables that the start script of Bitnami's image turns into settings: accounts, and stores at fixed paths.
//!
//! The image's default password is public, so an account without a password is left out.

use super::environment::Variables;
use auth::jaas::LoginModule;
use auth::sasl::scram::ScramMechanism;
use cluster::config::{INITIAL_USERS_KEY, InitialUser, Overrides, items};
use std::path::Path;

/// Where users mount their configuration.
pub(super) const CONFIG_DIRS: [&str; 2] = ["/bitnami/kafka/config", "/opt/bitnami/kafka/config"];
const MECHANISMS: &str = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512";
const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

/// A user and its password.
type Account = (String, String);

/// Adds to `variables` what neither they nor `file` set.
pub(super) struct Script<'a> {
    pub(super) variables: &'a mut Variables,
    pub(super) file: &'a Overrides,
    pub(super) config_dirs: &'a [&'a str],
    pub(super) errors: &'a mut Vec<String>,
    pub(super) warnings: &'a mut Vec<String>,
}

/// The first of these files that is mounted.
pub(super) fn mounted(config_dirs: &[&str], name: &str) -> Option<String> {
    config_dirs.iter().map(|dir| format!("{dir}/{name}")).find(|path| Path::new(path).exists())
}

impl Script<'_> {
    /// Returns the settings for the image's console producer and consumer.
    pub(super) fn run(mut self) -> Overrides {
        let map = self.get("listener.security.protocol.map").unwrap_or_default();
        let listeners = self.get("listeners").unwrap_or_default();
        let controllers = self.get("controller.listener.names").unwrap_or_default();
        let names = items(&listeners).filter_map(|listener| Some(listener.split_once("://")?.0));
        let protocol = |name: &str| {
            let mut entries = items(&map).filter_map(|entry| entry.split_once(':'));
            entries.find(|(mapped, _)| *mapped == name).map_or(name, |(_, protocol)| protocol).to_owned()
        };
        let names: Vec<&str> = names.chain(items(&controllers)).collect();
        let with =
            |part| names.iter().copied().filter(|name| protocol(name).contains(part)).collect::<Vec<_>>();
        self.add_stores(&with("SSL"));
        let clients = self.clients();
        self.add_accounts(&clients, &with("SASL"), &items(&controllers).collect::<Vec<_>>());
        let listener = self.take("client.listener.name").unwrap_or_else(|| "CLIENT".to_owned());
        self.client_settings(protocol(&listener), clients.first())
    }

    /// The image's clients use the node's stores and the first account.
    fn client_settings(&mut self, protocol: String, account: Option<&Account>) -> Overrides {
        let is_store = |key: &str| key.starts_with("ssl.key") || key.starts_with("ssl.truststore.");
        let mut settings = self.variables.settings.clone();
        settings.retain(|key, _| is_store(key) || key == "max.request.size");
        let enabled = self.get("sasl.enabled.mechanisms").unwrap_or_else(|| MECHANISMS.to_owned());
        let strongest = MECHANISMS.rsplit(',').find(|name| enabled.contains(name)).map(str::to_owned);
        if let Some(mechanism) = self.take("client.sasl.mechanism").or(strongest)
            && protocol.starts_with("SASL_")
        {
            settings
                .extend(entry(&mechanism, account, &[]).map(|login| ("sasl.jaas.config".to_owned(), login)));
            settings.insert("sasl.mechanism".to_owned(), mechanism);
        }
        if protocol.starts_with("SASL_") || protocol == "SSL" {
            settings.insert("security.protocol".to_owned(), protocol);
        }
        settings
    }

    fn add_stores(&mut self, listeners: &[&str]) {
        let is_pem = self.take("tls.type").is_some_and(|kind| kind == "PEM");
        let (password, trusted) = (self.take("certificate.password"), self.take("tls.truststore.file"));
        let client_auth = self.take("tls.client.auth");
        for listener in listeners.iter().map(|name| name.to_ascii_lowercase()) {
            let own = self.take(&format!("tls.{}.client.auth", listener.replace('_', ".")));
            self.set(&format!("listener.name.{listener}.ssl.client.auth"), own);
        }
        if listeners.is_empty() {
            return;
        }
        let store = |name: &str| mounted(self.config_dirs, &format!("certs/kafka.{name}"));
        let (chain, key) =
            (store(if is_pem { "keystore.pem" } else { "keystore.jks" }), store("keystore.key"));
        let trusted = trusted.or_else(|| store(if is_pem { "truststore.pem" } else { "truststore.jks" }));
        // Unlike Kafka, the image demands client certificates by default.
        self.set("ssl.client.auth", client_auth.or_else(|| chain.as_ref().map(|_| "required".to_owned())));
        self.set("ssl.truststore.location", trusted);
        self.set("ssl.key.password", password.clone());
        if is_pem {
            let (chain, key) = (self.read(chain), self.read(key));
            self.set("ssl.keystore.certificate.chain", chain);
            self.set("ssl.keystore.key", key);
        } else {
            self.set("ssl.keystore.location", chain);
            self.set("ssl.keystore.password", password.clone());
            self.set("ssl.truststore.password", password);
        }
    }

    fn add_accounts(&mut self, clients: &[Account], listeners: &[&str], controllers: &[&str]) {
        let broker = self.account("inter.broker", "user");
        let controller = self.account("controller", "controller_user");
        let has_accounts = !clients.is_empty() || broker.is_some() || controller.is_some();
        // A controller cannot know the listeners of the brokers.
        if !listeners.is_empty() || self.get("process.roles").is_some_and(|roles| roles == "controller") {
            self.add_scram_users(clients, broker.as_ref());
        }
        if listeners.is_empty() || mounted(self.config_dirs, "kafka_jaas.conf").is_some() {
            return;
        }
        if !has_accounts {
            let keys = || self.variables.settings.keys().chain(self.file.keys());
            if !keys().any(|key| key.ends_with("sasl.jaas.config")) {
                let text = "Bitnami's default accounts are not created, because their password is public. Set KAFKA_CLIENT_USERS and \
                            KAFKA_CLIENT_PASSWORDS, and for SASL between nodes KAFKA_INTER_BROKER_PASSWORD or KAFKA_CONTROLLER_PASSWORD";
                self.warnings.push(text.to_owned());
                self.set("sasl.enabled.mechanisms", Some(MECHANISMS.to_owned()));
            }
            return;
        }
        self.set("sasl.enabled.mechanisms", Some(MECHANISMS.to_owned()));
        let enabled = self.get("sasl.enabled.mechanisms").unwrap_or_default();
        let between_brokers = self.get("inter.broker.listener.name").unwrap_or_else(|| "INTERNAL".to_owned());
        for listener in listeners {
            let prefix = format!("listener.name.{}", listener.to_ascii_lowercase());
            let (mechanisms, own, others) = if controllers.contains(listener) {
                let mechanism = self.get("sasl.mechanism.controller.protocol");
                self.set(&format!("{prefix}.sasl.enabled.mechanisms"), mechanism.clone());
                (mechanism.unwrap_or_default(), controller.as_ref(), &[][..])
            } else {
                (enabled.clone(), broker.as_ref().filter(|_| *listener == between_brokers), clients)
            };
            for mechanism in items(&mechanisms) {
                let key = format!("{prefix}.{}.sasl.jaas.config", mechanism.to_ascii_lowercase());
                self.set(&key, entry(mechanism, own, others));
            }
        }
    }

    /// The brokers' account is a user as well, with which setup commands often authenticate.
    fn add_scram_users(&mut self, clients: &[Account], broker: Option<&Account>) {
        let broker = broker.filter(|(name, _)| clients.iter().all(|(client, _)| client != name));
        let between_brokers = self.get("sasl.mechanism.inter.broker.protocol").unwrap_or_default();
        let enabled = self.get("sasl.enabled.mechanisms").unwrap_or_else(|| MECHANISMS.to_owned());
        let mechanisms =
            ScramMechanism::ALL.into_iter().filter(|mechanism| enabled.contains(mechanism.name()));
        let entries = Vec::from_iter(mechanisms.flat_map(|mechanism| {
            let users = clients.iter().chain(broker.filter(|_| between_brokers == mechanism.name()));
            users.map(move |(user, password)| InitialUser::entry(mechanism, user, password))
        }));
        self.set(INITIAL_USERS_KEY, (!entries.is_empty()).then(|| entries.join(" ")));
    }

    fn clients(&mut self) -> Vec<Account> {
        let words = |text: Option<String>| -> Vec<String> {
            let text = text.unwrap_or_default();
            text.split([',', ';', ' ']).filter(|word| !word.is_empty()).map(str::to_owned).collect()
        };
        let passwords = words(self.take("client.passwords"));
        let users =
            words(self.take("client.users").or_else(|| (!passwords.is_empty()).then(|| "user".to_owned())));
        if users.len() != passwords.len() {
            self.errors
                .push("KAFKA_CLIENT_PASSWORDS needs one password for each of KAFKA_CLIENT_USERS".to_owned());
        }
        users.into_iter().zip(passwords).collect()
    }

    fn account(&mut self, role: &str, default_user: &str) -> Option<Account> {
        let password = self.take(&format!("{role}.password"))?;
        Some((self.take(&format!("{role}.user")).unwrap_or_else(|| default_user.to_owned()), password))
    }

    fn read(&mut self, path: Option<String>) -> Option<String> {
        let path = path?;
        let text = input::text::read(Path::new(&path));
        text.map_err(|error| self.errors.push(format!("{path} cannot be read: {error}"))).ok()
    }

    fn get(&self, key: &str) -> Option<String> {
        self.variables.settings.get(key).or_else(|| self.file.get(key)).cloned()
    }

    fn take(&mut self, key: &str) -> Option<String> {
        self.variables.settings.remove(key)
    }

    fn set(&mut self, key: &str, value: Option<String>) {
        if let Some(value) = value.filter(|_| self.get(key).is_none()) {
            self.variables.settings.insert(key.to_owned(), value);
        }
    }
}

/// The JAAS entry of a listener for a mechanism, with the node's `own` account.
fn entry(mechanism: &str, own: Option<&Account>, others: &[Account]) -> Option<String> {
    let login = own
        .into_iter()
        .flat_map(|(user, password)| [("username".to_owned(), user), ("password".to_owned(), password)]);
    let users = own.into_iter().chain(others).map(|(user, password)| (format!("user_{user}"), password));
    let (class, options): (_, Vec<_>) = match mechanism {
        "PLAIN" => (PLAIN_MODULE, login.chain(users).collect()),
        _ if mechanism.starts_with("SCRAM") => (SCRAM_MODULE, login.collect()),
        _ => return None,
    };
    let has_options = !options.is_empty();
    let options = options.into_iter().map(|(name, value)| (name, value.as_str().into()));
    has_options.then(|| LoginModule::new(class, options).to_text())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(variables: &str, mounts: &[&str]) -> (Overrides, Vec<String>) {
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join("certs")).unwrap();
        mounts.iter().for_each(|name| std::fs::write(home.path().join(name), name).unwrap());
        let pairs = variables.split_whitespace().filter_map(|pair| pair.split_once('='));
        let pairs: Vec<_> = pairs.map(|(name, value)| (format!("KAFKA_{name}"), value.to_owned())).collect();
        let (mut variables, mut errors) = (Variables::of_kafka(&pairs), Vec::new());
        Script {
            variables: &mut variables,
            file: &Overrides::new(),
            config_dirs: &[home.path().to_str().unwrap()],
            errors: &mut errors,
            warnings: &mut Vec::new(),
        }
        .run();
        (variables.settings, errors)
    }

    #[test]
    fn mounted_stores_demand_client_certificates_unless_a_variable_says_otherwise() {
        let (tls, jks) = ("CFG_LISTENERS=SSL://:1 CERTIFICATE_PASSWORD=p", ["certs/kafka.keystore.jks"]);
        let found = settings(tls, &jks).0;
        assert!(found["ssl.keystore.location"].ends_with(jks[0]));
        assert_eq!([&found["ssl.client.auth"], &found["ssl.keystore.password"]], ["required", "p"]);
        assert_eq!(settings(&format!("{tls} TLS_CLIENT_AUTH=none"), &jks).0["ssl.client.auth"], "none");
        let pem = ["certs/kafka.keystore.pem", "certs/kafka.keystore.key"];
        let found = settings(&format!("{tls} TLS_TYPE=PEM TLS_SSL_CLIENT_AUTH=requested"), &pem).0;
        assert_eq!([&found["ssl.keystore.certificate.chain"], &found["ssl.keystore.key"]], pem);
        assert_eq!(found["listener.name.ssl.ssl.client.auth"], "requested");
    }

    #[test]
    fn no_account_gets_the_default_password() {
        let sasl = "CFG_LISTENERS=SASL_PLAINTEXT://:1 CFG_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT";
        let found = settings(&format!("{sasl} CLIENT_USERS=a;b CLIENT_PASSWORDS=1,\"2"), &[]).0;
        let module =
            LoginModule::parse(&found["listener.name.sasl_plaintext.plain.sasl.jaas.config"]).unwrap();
        let users: Vec<_> = module.users().map(|(user, password)| (user, password.expose_text())).collect();
        assert_eq!((users, module.account()), (vec![("a", "1"), ("b", "\"2")], None));
        assert_eq!(settings(&format!("{sasl} CLIENT_USERS=a"), &[]).1.len(), 1);
    }
}
