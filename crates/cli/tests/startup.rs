//! What a node reports and refuses before it starts.

use crate::harness::OTTLA;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

const KRAFT: &str =
    "version=1\nnode.id=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\ndirectory.id=rA8y_zj2g8u8PfTliKE7JQ\n";
const DEV: &str = "dev --listen 127.0.0.1:0 --http 127.0.0.1:0 --data-dir";

/// Whether the command succeeds, and its standard error. A node that starts is ended after a minute.
fn run(directory: &Path, line: &str) -> (bool, String) {
    let mut command = Command::new("timeout");
    let output = command.args(["60", OTTLA]).args(line.split(' ')).current_dir(directory).output().unwrap();
    (output.status.success(), String::from_utf8(output.stderr).unwrap())
}

fn contents(path: &Path) -> BTreeMap<PathBuf, (SystemTime, Vec<u8>)> {
    let own =
        (path.to_owned(), (path.metadata().unwrap().modified().unwrap(), fs::read(path).unwrap_or_default()));
    let below = fs::read_dir(path).into_iter().flatten().flat_map(|entry| contents(&entry.unwrap().path()));
    below.chain([own]).collect()
}

#[test]
fn a_data_directory_of_kafka_is_refused_and_left_unchanged() {
    let partition = ("orders-0/leader-epoch-checkpoint", "0\n1\n0 0\n");
    let quorum = ("__cluster_metadata-0/quorum-state", "{}");
    let layouts: [&[(&str, &str)]; 6] = [
        &[("meta.properties", KRAFT), (".kafka_cleanshutdown", "{}"), partition, quorum],
        // With metadata.log.dir elsewhere; from ZooKeeper; only formatted; touched by an earlier release; copied in part.
        &[("meta.properties", KRAFT), partition],
        &[("meta.properties", "version=0\nbroker.id=1\n"), partition],
        &[("meta.properties", KRAFT), ("bootstrap.checkpoint", "")],
        &[("meta.properties", KRAFT), ("ottla-format", ""), quorum],
        &[partition],
    ];
    for files in layouts {
        let home = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let file = home.path().join("kafka").join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        let file = "log.dirs=kafka\nlisteners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n";
        fs::write(home.path().join("node"), file).unwrap();
        let before = contents(home.path());
        let mut lines = vec![
            "server --config node".to_owned(),
            "server --config node --set zookeeper.connect=127.0.0.1:1".to_owned(),
            "server --config node --set controller.quorum.voters=1@127.0.0.1:1,2@127.0.0.1:2,3@127.0.0.1:3"
                .to_owned(),
            format!("{DEV} kafka"),
            format!("{DEV} kafka --secure"),
            format!("{DEV} kafka --brokers 3"),
        ];
        lines.extend((files.len() > 1).then(|| format!("{DEV} kafka/ottla")));
        for line in lines {
            let (succeeds, error) = run(home.path(), &line);
            assert!(
                !succeeds && error.contains("of Apache Kafka") && error.contains("ottla mirror"),
                "{line}: {error}"
            );
            assert_eq!(contents(home.path()), before, "{line}");
        }
    }
}

#[test]
fn the_check_names_each_setting_without_effect() {
    let home = tempfile::tempdir().unwrap();
    let warnings = |settings: &str| {
        let base = "log.dirs=data listeners=PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2";
        fs::write(home.path().join("node"), format!("{base} {settings}").replace(' ', "\n")).unwrap();
        let (succeeds, warnings) = run(home.path(), "config check node");
        assert!(succeeds, "{warnings}");
        warnings
    };
    assert_eq!(warnings("num.partitions=3 auto.create.topics.enable=False"), "");
    for (settings, expected) in [
        ("num.io.threads=8", "num.io.threads has no effect"),
        ("inter.broker.protocol.version=3.6", "is unknown and has no effect"),
        ("listener.name.plaintext.max.connections=5", "cannot be set per listener"),
        ("listener.name.outer.ssl.keystore.location=f", "no listener OUTER"),
        ("max.connections.per.ip.overrides=localhost:5", "host names are not resolved"),
        ("offsets.topic.segment.bytes=4096", "raised to its minimum"),
        ("process.roles=controller min.insync.replicas=2", "brokers' files"),
        (
            "node.id=1 process.roles=broker controller.quorum.voters=9@127.0.0.1:3 broker.session.timeout.ms=1",
            "controllers' files",
        ),
    ] {
        let found = warnings(settings);
        assert!(found.contains(expected) && found.lines().count() == 1, "{settings}: {found}");
    }
}

#[test]
#[ignore = "needs user namespaces and ip"]
fn the_default_address_as_a_flag_of_dev_overrides_a_variable() {
    let home = tempfile::tempdir().unwrap();
    let script = r#"ip link set lo up
        for flag in "" --listen=127.0.0.1:9092; do
            KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:1234 "$0" dev $flag > out & until grep -s kafka= out; do sleep 0.05; done
            kill $!; wait; rm out
        done"#;
    let output = Command::new("timeout")
        .args(["-s", "KILL", "60", "unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child"])
        .args(["sh", "-ec", script, OTTLA])
        .current_dir(home.path())
        .output()
        .unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), "kafka=127.0.0.1:1234\nkafka=127.0.0.1:9092\n");
}

#[test]
fn help_and_man_pages_show_no_value_from_the_environment() {
    let home = tempfile::tempdir().unwrap();
    let names = ["BOOTSTRAP_SERVER", "COMMAND_CONFIG", "CONFIG", "PROFILE", "SCHEMA_REGISTRY"];
    let variables = names.map(|name| (format!("OTTLA_{name}"), "http://user:hunter2@registry.test"));
    for line in ["schema list --help", "produce -h", "help consume", "server --help", "manual . && cat *.1"] {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("\"$0\" {line}"), OTTLA]).envs(variables.clone()).current_dir(&home);
        let (code, out, _) = crate::harness::run(&mut command, "");
        assert!(code == 0 && out.contains("OTTLA_") && !out.contains("hunter2"), "{line}: {out}");
    }
}

#[test]
#[ignore = "needs user namespaces and ip"]
fn a_new_node_needs_a_data_directory_and_one_below_tmp_is_a_finding() {
    // The descriptor keeps the program within reach if it was built below /tmp.
    let script = r#"ip link set lo up
        exec 3< "$0"
        mount -t tmpfs tmpfs /tmp
        mount -t proc proc /proc
        cd /tmp
        ottla=/proc/self/fd/3
        $ottla server 2>&1 | grep 'log.dirs is not set'
        test ! -e kafka-logs
        for flag in --set=log.dirs=/tmp/kafka-logs ""; do
            $ottla server $flag > out & until grep -qs kafka= out; do sleep 0.05; done
            $ottla doctor | grep -c 'the system may clear' || true
            kill $!; wait; rm out
        done"#;
    let namespaces = ["--map-root-user", "--net", "--mount", "--pid", "--fork", "--kill-child"];
    let mut command = Command::new("timeout");
    command.args(["-s", "KILL", "120", "unshare"]).args(namespaces).args(["sh", "-ec", script, OTTLA]);
    let (code, out, log) = crate::harness::run(&mut command, "");
    assert!(code == 0 && out.ends_with("\n0\n1\n"), "{out}{log}");
}

#[test]
fn a_store_that_lacks_a_ca_or_a_supported_identity_names_what_works() {
    let home = tempfile::tempdir().unwrap();
    assert!(run(home.path(), "secure init . --host localhost").0);
    fs::write(home.path().join("federated.json"), r#"{"type":"external_account"}"#).unwrap();
    // The check sends no request, and the system has no CAs.
    let check = |url: &str, variables: &str, more: &[&str]| {
        let variables = variables.split(' ').filter_map(|pair| pair.split_once('='));
        let mut command = Command::new(OTTLA);
        command
            .env("SSL_CERT_FILE", "/dev/null")
            .env_remove("SSL_CERT_DIR")
            .env_remove("AWS_CA_BUNDLE")
            .envs(variables)
            .current_dir(&home);
        command.args([
            "config",
            "check",
            "--set=log.dirs=data",
            &format!("--set=ottla.remote.storage.url={url}"),
        ]);
        let (code, _, error) = crate::harness::run(command.args(more), "");
        (code == 0, error)
    };
    let private_ca = ["--set=ottla.store.ca.file=ca.pem"];
    for (url, variables) in [
        ("s3://bucket", "AWS_ENDPOINT_URL=https://127.0.0.1:1 AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b"),
        (
            "az://bucket",
            "AZURE_STORAGE_ENDPOINT=https://127.0.0.1:1 AZURE_STORAGE_ACCOUNT_NAME=a AZURE_STORAGE_TOKEN=b",
        ),
    ] {
        let (is_valid, error) = check(url, variables, &[]);
        assert!(!is_valid && error.contains("ca-certificates"), "{error}");
        assert_eq!(check(url, variables, &private_ca), (true, String::new()));
    }
    let variables = "GOOGLE_BASE_URL=https://127.0.0.1:1 GOOGLE_APPLICATION_CREDENTIALS=federated.json";
    let (_, error) = check("gs://bucket", variables, &private_ca);
    assert!(
        error.contains("key file of a service account") && error.contains("ottla.store.instance.credentials"),
        "{error}"
    );
}
