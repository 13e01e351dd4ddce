//! Logins with tickets of a real KDC (GSSAPI).

use super::{OTTLA, empty_directory, fails, write};
use crate::shell::{capture, locate, say};
use crate::test::harness::members::free_addresses;
use std::process::{Child, Command, Stdio};

const REALM: &str = "OTTLA.TEST";
/// Java asks for the name of the host, the other clients for its address.
const SERVICES: [&str; 2] = ["kafka/localhost", "kafka/127.0.0.1"];

/// MIT's KDC with a realm of its own.
pub(super) struct Kdc {
    directory: String,
    child: Option<Child>,
}

impl Kdc {
    pub(super) fn start() -> Result<Self, String> {
        let (directory, address) = (empty_directory("kdc")?, free_addresses(1)?.remove(0));
        let config = format!(
            "[libdefaults]\ndefault_realm = {REALM}\ndns_canonicalize_hostname = false\ndns_lookup_kdc = false\nqualify_shortname = \"\"\n\
             [realms]\n{REALM} = {{\nkdc = {address}\nkdc_listen = {address}\nkdc_tcp_listen = {address}\n\
             database_name = {directory}/database\nkey_stash_file = {directory}/stash\n}}\n"
        );
        write(&format!("{directory}/krb5.conf"), &config)?;
        let mut kdc = Self { directory, child: None };
        kdc.run("kdb5_util", &["create", "-s", "-P", "master"])?;
        let principals = [
            (SERVICES[0], "node"),
            (SERVICES[1], "node"),
            ("alice", "alice"),
            ("eve/admin", "eve"),
            ("web/127.0.0.1", "web"),
        ];
        for (principal, keytab) in principals {
            kdc.run("kadmin.local", &["addprinc", "-randkey", principal])?;
            kdc.new_key(principal, keytab)?;
        }
        let mut command = Command::new("env");
        command.args(kdc.command_line("krb5kdc")).arg("-n").stderr(Stdio::null());
        kdc.child = Some(command.spawn().map_err(|error| format!("krb5kdc: {error}"))?);
        Ok(kdc)
    }

    /// Where `krb5.conf` and the keytabs are.
    pub(super) fn directory(&self) -> &str {
        &self.directory
    }

    /// The settings of a node that accepts its tickets, for principals with one component.
    pub(super) fn settings(&self) -> Vec<String> {
        let module = format!(
            "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab=\"{}/node.keytab\" principal=\"*\";",
            self.directory
        );
        vec![
            format!("listener.name.clients.gssapi.sasl.jaas.config={module}"),
            format!("sasl.kerberos.principal.to.local.rules=RULE:[1:$1@$0](.*@{REALM})s/@.*//"),
        ]
    }

    /// librdkafka and our command line log in, and wrong tickets are refused.
    pub(super) fn check(&self, broker: &str, ca: &str) -> Result<(), String> {
        let directory = &self.directory;
        let ottla = |settings: &str, rights: &[&str]| {
            let file = format!("{directory}/client.properties");
            write(&file, &format!("security.protocol=SASL_SSL\nssl.truststore.location={ca}\n{settings}"))?;
            self.run(OTTLA, &[&["secure", "check", "-b", broker, "--command-config", &file], rights].concat())
        };
        let keytab = |name: &str| format!("sasl.kerberos.keytab={directory}/{name}.keytab");
        fails(ottla("", &[]), "run kinit")?;
        self.run("kinit", &["-k", "-t", &format!("{directory}/alice.keytab"), "alice"])?;
        ottla("", &["--write", "orders", "--read", "orders", "--group", "readers-new"])?;
        fails(ottla("", &["--read", "salaries"]), "--operation read --topic salaries")?;
        fails(ottla("", &["--group", "others"]), "--operation read --group others")?;
        fails(ottla("sasl.kerberos.service.name=web", &[]), "invalid credentials")?;
        fails(ottla(&keytab("eve"), &[]), "invalid credentials")?;
        self.kcat(broker, ca)?;
        // A new key of the service counts without a restart, once it is in the node's keytab.
        self.new_key(SERVICES[1], "elsewhere")?;
        fails(ottla(&keytab("alice"), &[]), "invalid credentials")?;
        self.new_key(SERVICES[1], "node")?;
        ottla(&keytab("alice"), &["--write", "orders"])?;
        say("kcat, ottla: encrypted, logged in by GSSAPI");
        Ok(())
    }

    fn kcat(&self, broker: &str, ca: &str) -> Result<(), String> {
        let file = format!("{}/kcat.conf", self.directory);
        write(
            &file,
            &format!(
                "security.protocol=SASL_SSL\nssl.ca.location={ca}\nsasl.kerberos.min.time.before.relogin=0\n"
            ),
        )?;
        let read =
            self.run("kcat", &["-F", &file, "-b", broker, "-m", "60", "-C", "-t", "orders", "-e", "-q"])?;
        if read.contains("GSSAPI") { Ok(()) } else { Err(format!("kcat with GSSAPI has read {read:?}")) }
    }

    fn new_key(&self, principal: &str, keytab: &str) -> Result<String, String> {
        self.run("kadmin.local", &["ktadd", "-k", &format!("{}/{keytab}.keytab", self.directory), principal])
    }

    fn run(&self, program: &str, arguments: &[&str]) -> Result<String, String> {
        let line = self.command_line(program);
        capture("env", &[&line.each_ref().map(String::as_str), arguments].concat())
    }

    /// The arguments of `env` for a program that uses this realm, and none of the machine's files.
    fn command_line(&self, program: &str) -> [String; 4] {
        let directory = &self.directory;
        [
            format!("KRB5_CONFIG={directory}/krb5.conf"),
            format!("KRB5_KDC_PROFILE={directory}/krb5.conf"),
            format!("KRB5CCNAME=FILE:{directory}/tickets"),
            locate(program).map_or(program.to_owned(), |path| path.display().to_string()),
        ]
    }
}

impl Drop for Kdc {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            // Both fail only if it has ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
