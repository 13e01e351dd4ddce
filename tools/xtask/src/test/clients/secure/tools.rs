//! Kafka's own tools for security. Each change that they make is tried with a client.

use super::{Admin, OTTLA, fails, make_files, write};
use crate::clock::{now, sleep};
use crate::shell::{capture, say};
use crate::test::harness::packages::jars;
use std::time::Duration;

const ACLS: &str = "org.apache.kafka.tools.AclCommand";
const CONFIGS: &str = "org.apache.kafka.tools.ConfigCommand";
const TOKENS: &str = "org.apache.kafka.tools.DelegationTokenCommand";
const BOB: &str = "username=bob password=sesame";
/// A node looks at its stores every five seconds.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn run(admin: &Admin<'_>) -> Result<(), String> {
    fails(admin.may_write(admin.files, BOB), "invalid credentials")?;
    admin.tool(
        CONFIGS,
        "--alter --entity-type users --entity-name bob --add-config",
        "SCRAM-SHA-512=[password=sesame]",
    )?;
    fails(admin.may_write(admin.files, BOB), "lacks permissions")?;
    admin.tool(ACLS, "--add --producer --topic orders --allow-principal", "User:bob")?;
    admin.may_write(admin.files, BOB)?;
    delegate(admin)?;
    change_certificate(admin)?;
    say("kafka-configs (users, key stores), kafka-acls, kafka-delegation-tokens: their changes have effect");
    Ok(())
}

fn delegate(admin: &Admin<'_>) -> Result<String, String> {
    let table = admin.tool(TOKENS, "--create --max-life-time-period -1 --owner-principal", "User:bob")?;
    let row = table.lines().rfind(|line| line.contains("User:bob")).unwrap_or_default();
    let [id, hmac, ..] = row.split_whitespace().collect::<Vec<_>>()[..] else {
        return Err(format!("no token in {table}"));
    };
    admin.may_write(admin.files, &format!("username=\"{id}\" password=\"{hmac}\" tokenauth=true"))
}

/// The listener gets a certificate of another authority.
fn change_certificate(admin: &Admin<'_>) -> Result<(), String> {
    let new = make_files("renewed")?;
    let store = |file: &str| format!("listener.name.clients.ssl.keystore.location={new}/{file}");
    let without_key = [
        "config",
        "set",
        "--broker",
        "1",
        &store("ca.pem"),
        "-b",
        admin.broker,
        "--command-config",
        &admin.settings(),
    ];
    fails(capture(OTTLA, &without_key), "keeps its certificate")?;
    fails(admin.may_write(&new, BOB), "TLS handshake failed")?;
    admin.tool(CONFIGS, "--alter --entity-type brokers --entity-name 1 --add-config", &store("node.pem"))?;
    let start = now();
    while admin.may_write(&new, BOB).is_err() && start.elapsed() < RELOAD_TIMEOUT {
        sleep(Duration::from_millis(500));
    }
    admin.may_write(&new, BOB).map(drop)
}

impl Admin<'_> {
    /// Runs a tool. Only the value of its last option may have spaces.
    fn tool(&self, class: &str, options: &str, value: &str) -> Result<String, String> {
        let (jars, settings) = (jars("tools.xml", "tools")?, self.settings());
        let mut arguments = vec!["-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", &jars, class];
        arguments.extend(["--bootstrap-server", self.broker, "--command-config", &settings]);
        arguments.extend(options.split(' ').chain([value]));
        capture("java", &arguments)
    }

    /// Checks that a client of SCRAM, which trusts the authority in `files`, may write to `orders`.
    fn may_write(&self, files: &str, login: &str) -> Result<String, String> {
        let file = format!("{files}/bob.properties");
        let settings = format!(
            "security.protocol=SASL_SSL\nssl.truststore.location={files}/ca.pem\n\
             sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=ScramLoginModule required {login};"
        );
        write(&file, &settings)?;
        capture(
            OTTLA,
            &["secure", "check", "--write", "orders", "-b", self.broker, "--command-config", &file],
        )
    }
}
