//! Real nodes with the files of `ottla secure init`: who counts as a node, what is audited, and logins that expire.

#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]

mod with_deadlines;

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
