//! Real nodes with the files of `ottla secure init`: who counts as a node, what is audited, and logins that expire.

#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]

use std::io::{BufRead as _, BufReader, Lines, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, ChildStderr, Command, Stdio};
use tempfile::TempDir;

const OTTLA: &str = env!("CARGO_BIN_EXE_ottla");

/// The directory of a test, and free ports for the clients, the nodes and the schema registry of two nodes.
struct Site {
    directory: TempDir,
    ports: [[u16; 3]; 2],
}

/// A node that ends with the test, or after two minutes.
struct Node {
    process: Child,
    log: Lines<BufReader<ChildStderr>>,
}

impl Site {
    fn new() -> Self {
        let sockets = [[(); 3]; 2].map(|node| node.map(|()| TcpListener::bind("127.0.0.1:0").unwrap()));
        let ports = sockets.map(|node| node.map(|socket| socket.local_addr().unwrap().port()));
        let site = Self { directory: tempfile::tempdir().unwrap(), ports };
        assert!(site.run("secure init . --host 127.0.0.1", ""));
        site
    }

    /// Runs a command, and returns whether it succeeds.
    fn run(&self, line: &str, input: &str) -> bool {
        let mut command = Command::new(OTTLA);
        command
            .args(line.split(' '))
            .current_dir(&self.directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::null());
        let mut child = command.spawn().unwrap();
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        child.wait().unwrap().success()
    }

    fn run_as(&self, user: &str, line: &str, input: &str) -> bool {
        self.run(
            &format!("{line} -b 127.0.0.1:{} --command-config {user}.properties", self.ports[0][0]),
            input,
        )
    }

    fn start(&self, id: usize, settings: &[&str]) -> Node {
        let [clients, nodes, registry] = self.ports[id - 1];
        let own = format!(
            "node.id={id} log.dirs=data-{id} listeners=CLIENTS://127.0.0.1:{clients},NODES://127.0.0.1:{nodes} \
             advertised.listeners=CLIENTS://127.0.0.1:{clients} ottla.schema.registry.listeners=http://127.0.0.1:{registry}"
        );
        let mut process = Command::new("timeout")
            .args(["120", OTTLA, "server", "--config", "server.properties"])
            .args(own.split(' ').chain(settings.iter().copied()).flat_map(|setting| ["--set", setting]))
            .current_dir(&self.directory)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        Node { log: BufReader::new(process.stderr.take().unwrap()).lines(), process }
    }

    /// Starts the first node, and waits until it serves clients.
    fn serve(&self, settings: &[&str]) -> Node {
        let mut node = self.start(1, settings);
        node.process.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        node
    }

    /// Sends a request to the schema registry of the first node.
    fn send(&self, request: &str, headers: &str, body: &str) -> TcpStream {
        let mut socket = TcpStream::connect(("127.0.0.1", self.ports[0][2])).unwrap();
        let text =
            format!("{request} HTTP/1.1\r\nHost: x\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len());
        socket.write_all(text.as_bytes()).unwrap();
        socket
    }
}

fn status(socket: TcpStream) -> u16 {
    BufReader::new(socket).lines().next().unwrap().unwrap().split(' ').nth(1).unwrap().parse().unwrap()
}

impl Node {
    /// Reads the log up to a line with this text.
    fn log_until(&mut self, text: &str) -> String {
        let mut read = String::new();
        while !read.contains(text) {
            read += &self.log.next().unwrap_or_else(|| panic!("no {text} in\n{read}")).unwrap();
            read.push('\n');
        }
        read
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // `timeout` leads a process group of its own.
        let group = rustix::process::Pid::from_child(&self.process);
        let _gone = rustix::process::kill_process_group(group, rustix::process::Signal::KILL);
        let _gone = self.process.wait();
    }
}

const NOT_A_NODE: &str = "User:CN=mallory is not accepted as a node";
const MALLORY: &str = "ssl.keystore.location=mallory.pem";

#[test]
fn the_certificate_of_a_client_cannot_form_a_cluster() {
    let site = Site::new();
    assert!(site.run("secure certificate mallory.pem --ca . --user mallory", ""));
    let voters =
        format!("controller.quorum.voters=1@127.0.0.1:{},2@127.0.0.1:{}", site.ports[0][1], site.ports[1][1]);
    let (mut first, _second) = (site.start(1, &[&voters]), site.start(2, &[&voters, MALLORY]));
    first.log_until(NOT_A_NODE);
}

#[test]
fn the_certificate_of_a_client_cannot_join_a_cluster_without_acls() {
    let site = Site::new();
    assert!(site.run("secure certificate mallory.pem --ca . --user mallory", ""));
    assert!(site.run("secure certificate new.pem --ca . --host 127.0.0.1", ""));
    let _first = site.serve(&["allow.everyone.if.no.acl.found=true", "ssl.keystore.location=new.pem"]);
    let servers = format!("controller.quorum.bootstrap.servers=127.0.0.1:{}", site.ports[0][1]);
    site.start(2, &[&servers, MALLORY]).log_until(NOT_A_NODE);
}

#[test]
fn refusals_and_changes_are_audited() {
    let site = Site::new();
    let mut node = site.serve(&[]);
    let bob = "security.protocol=SASL_SSL\nssl.truststore.location=ca.pem\nsasl.mechanism=SCRAM-SHA-512\n\
               sasl.username=bob\nsasl.password=secret";
    std::fs::write(site.directory.path().join("bob.properties"), bob).unwrap();
    for (user, line, input, entry) in [
        ("admin", "user set bob", "secret\n", "password of bob"),
        (
            "admin",
            "topic create t",
            "",
            "CreateTopics: topic t user=User:admin host=127.0.0.1 listener=CLIENTS",
        ),
        ("bob", "topic describe t", "", "refused: Describe on Topic t user=User:bob"),
        ("admin", "group delete g", "", "DeleteGroups: group g"),
        ("admin", "acl add --user ANONYMOUS --operation write --topic t", "", "CreateAcls"),
    ] {
        site.run_as(user, line, input);
        node.log_until(entry);
    }
    assert_eq!(status(site.send("POST /subjects/t-value/versions", "", r#"{"schema":"\"int\""}"#)), 200);
    node.log_until("SchemaRegistry: Post /subjects/t-value/versions");
    let referring = r#"{"schema":"\"int\"","references":[{"name":"n","subject":"hidden","version":1}]}"#;
    assert_eq!(status(site.send("POST /subjects/t-value/versions", "", referring)), 401);
    node.log_until("refused: Describe on Topic hidden");
}

#[test]
fn the_registry_demands_a_login_and_slows_parallel_guesses() {
    let site = Site::new();
    let _node = site.serve(&["authorizer.class.name="]);
    assert_eq!(status(site.send("GET /subjects", "", "")), 401);
    let guesses: Vec<_> =
        (0..30).map(|_| site.send("GET /subjects", "Authorization: Basic YTpi\r\n", "")).collect();
    let checked = guesses.into_iter().map(status).filter(|status| *status != 429).count();
    assert!(checked < 15, "{checked} passwords were checked");
}

#[test]
fn the_client_logs_in_again_without_a_new_connection() {
    let site = Site::new();
    let mut node = site.serve(&["connections.max.reauth.ms=6000"]);
    assert!(site.run_as("admin", "topic create t", ""));
    let consume = format!("consume t -b 127.0.0.1:{} --command-config admin.properties", site.ports[0][0]);
    let ended = Command::new("timeout")
        .args(["9", OTTLA])
        .args(consume.split(' '))
        .current_dir(&site.directory)
        .status();
    assert_eq!(ended.unwrap().code(), Some(124), "it reads until the time is over");
    assert!(site.run_as("admin", "topic create last", ""));
    let log = node.log_until("topic last");
    assert!(!log.contains("has not logged in again"), "{log}");
}

#[test]
fn a_secure_node_can_be_measured() {
    let site = Site::new();
    let _node = site.serve(&[]);
    assert!(site.run_as("admin", "perf e2e t -p 1 --rate 100 -d 2 -w 0", ""));
}
