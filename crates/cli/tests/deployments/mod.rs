//! Starts configurations in the shapes that Kafka's users have, and produces and consumes through each. `shapes.txt` lists them.
//!
//! Each deployment has namespaces of its own for the network, the host name and processes, so it can use wildcard hosts and
//! Kafka's ports. `SHAPE=TEXT` runs those whose name has that text.

use crate::harness::OTTLA;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;

/// Makes a certificate for all nodes, in each format.
const STORES: &str = r#"
    "$OTTLA" secure init . --host localhost --host 127.0.0.1 --host machine.test
    openssl pkcs12 -export -in node.pem -name node -out node.p12 -passout pass:changeit
    keytool -importkeystore -srckeystore node.p12 -srcstorepass changeit -destkeystore node.jks -deststoretype JKS -deststorepass changeit
    keytool -importcert -noprompt -file ca.pem -keystore ca.jks -storetype JKS -storepass changeit
    # With OpenSSL 3.0, the last certificate has version 1.
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=old-ca -keyout old-ca.key -out old-ca.pem
    openssl req -newkey rsa:2048 -nodes -subj /CN=localhost -keyout old.key -out old.csr
    printf 'basicConstraints=CA:TRUE' > issuing.ext
    printf 'certificatePolicies=critical,1.2.3.4' > policy.ext
    for kind in issuing policy plain; do
        openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -in old.key -passout pass:changeit > $kind.pem
        openssl x509 -req -in old.csr -CA old-ca.pem -CAkey old-ca.key $([ $kind = plain ] || echo -extfile $kind.ext) >> $kind.pem
    done
"#;

const NAMESPACES: &str = r"
    ip link set lo up
    hostname machine
    printf '127.0.0.1 localhost\n::1 localhost6\n127.0.1.1 machine.test machine\n' > hosts
    mount --bind hosts /etc/hosts
";

const HTTP_STATUS: &str = r#"import http.client, sys
host, path = sys.argv[1].split("/", 1)
connection = http.client.HTTPConnection(host)
connection.request("GET", "/" + path)
print(connection.getresponse().status)"#;

/// One deployment of `shapes.txt`, as a script.
#[derive(Default)]
struct Shape {
    start: String,
    check: String,
}

impl Shape {
    /// Writes the files of a deployment.
    fn prepare(text: &str, home: &Path) -> Self {
        let mut shape = Self::default();
        for section in text.split("\n-- ").skip(1) {
            let (head, body) = section.split_once('\n').unwrap_or((section, ""));
            match head.split(' ').collect::<Vec<_>>().as_slice() {
                ["nodes", ids @ ..] => {
                    ids.iter().for_each(|id| shape.add_node(id, &body.replace("{id}", id), home))
                }
                ["file", name] => fs::write(home.join(name), body).unwrap(),
                ["client", address, replicas] => shape.add_client(address, replicas, body, home),
                ["logs"] => body.lines().filter(|line| !line.is_empty()).for_each(|line| {
                    writeln!(shape.check, "grep -qF '{line}' *.log").unwrap();
                }),
                ["http"] => body.lines().filter_map(|line| line.split_once(' ')).for_each(|(status, url)| {
                    let get = format!("python3 -c '{HTTP_STATUS}' {url}");
                    writeln!(shape.check, "[ \"$({get})\" = {status} ]").unwrap();
                }),
                _ => panic!("unknown section {head}"),
            }
        }
        shape
    }

    fn add_node(&mut self, id: &str, body: &str, home: &Path) {
        let (variables, lines): (Vec<_>, Vec<_>) = body.lines().partition(|line| line.starts_with("$ "));
        let variables: Vec<_> = variables.iter().map(|line| format!("'{}'", &line[2..])).collect();
        let (variables, has_file) = (variables.join(" "), lines.iter().any(|line| !line.is_empty()));
        fs::write(home.join(format!("{id}.properties")), lines.join("\n")).unwrap();
        let (file, flag) =
            if has_file { (format!("{id}.properties"), "--config") } else { (String::new(), "") };
        writeln!(self.start, "env {variables} \"$OTTLA\" config check {file}").unwrap();
        writeln!(self.start, "env {variables} \"$OTTLA\" server {flag} {file} > {id}.log 2>&1 &").unwrap();
        writeln!(self.check, "until grep -qs 'Node {id} serves' {id}.log; do sleep 0.05; done").unwrap();
    }

    /// With `min.insync.replicas`, the write succeeds only if every replica has fetched it.
    fn add_client(&mut self, address: &str, replicas: &str, settings: &str, home: &Path) {
        let topic = format!("t{}", self.check.len());
        fs::write(home.join(&topic), settings).unwrap();
        let run = |command: &str| {
            format!("\"$OTTLA\" {command} -b '{address}' --command-config {topic} --timeout 60")
        };
        let create =
            run(&format!("topic create {topic} -p 2 -r {replicas} -c min.insync.replicas={replicas}"));
        let (produce, consume) = (run(&format!("produce {topic}")), run(&format!("consume {topic} -e")));
        writeln!(
            self.check,
            "{create}\nseq 100 | {produce}\n[ \"$({consume} | sort -n)\" = \"$(seq 100)\" ]"
        )
        .unwrap();
    }
}

/// Returns the output of a script that fails. Its processes end with it.
fn run(script: &str, home: &Path) -> Option<String> {
    let namespaces = ["--map-root-user", "--net", "--uts", "--mount", "--pid", "--fork", "--kill-child"];
    let mut command = Command::new("timeout");
    command.args(["-s", "KILL", "150", "unshare"]).args(namespaces).args(["sh", "-exc", script]);
    let output = command.env("OTTLA", OTTLA).current_dir(home).output().unwrap();
    let files = fs::read_dir(home).unwrap().map(|entry| entry.unwrap().path());
    let logs = files.filter(|file| file.extension().is_some_and(|extension| extension == "log"));
    let trace = String::from_utf8_lossy(&output.stderr).into_owned();
    let trace = trace.lines().filter(|line| !line.starts_with("+ sleep") && !line.starts_with("+ grep -qs"));
    let all = trace.map(str::to_owned).chain(logs.map(|log| fs::read_to_string(log).unwrap()));
    (!output.status.success()).then(|| all.collect::<Vec<_>>().join("\n"))
}

#[test]
#[ignore = "needs user namespaces, ip, OpenSSL, keytool and Python"]
#[expect(clippy::disallowed_methods, reason = "the user may choose shapes, which run side by side")]
fn every_shape_starts_and_carries_records() {
    let all: Vec<&str> = include_str!("shapes.txt").split("\n== ").skip(1).collect();
    assert!(all.len() >= 20);
    let root = tempfile::tempdir().unwrap();
    assert_eq!(run(STORES, root.path()), None);
    let wanted = std::env::var("SHAPE").unwrap_or_default();
    let name = |text: &str| text.lines().next().unwrap().to_owned();
    let shapes = Mutex::new(all.iter().enumerate().filter(|(_, text)| name(text).contains(&wanted)));
    let next = || shapes.lock().unwrap().next();
    let work = || {
        let failures = std::iter::from_fn(next).filter_map(|(number, text)| {
            let home = root.path().join(number.to_string());
            fs::create_dir(&home).unwrap();
            let Shape { start, check } = Shape::prepare(text, &home);
            Some(format!("== {}\n{}\n", name(text), run(&format!("{NAMESPACES}{start}{check}"), &home)?))
        });
        failures.collect::<String>()
    };
    let failures = std::thread::scope(|scope| {
        [(); 3].map(|()| scope.spawn(work)).map(|thread| thread.join().unwrap()).concat()
    });
    assert!(failures.is_empty(), "{failures}");
}
