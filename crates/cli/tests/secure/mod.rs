//! Real nodes with the files of `ottla secure init`: who counts as a node, what is audited, and logins that expire.

mod anonymous;
mod client_files;
mod deleted_users;
mod logins;
mod replication;
mod settings;

use crate::harness::{HOST, NodeProcess, OTTLA, free_port, run};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use tempfile::TempDir;

/// The directory of a test, and free ports for the clients, the nodes and the schema registry of two nodes.
struct Site {
    directory: TempDir,
    ports: [[u16; 3]; 2],
}

impl Site {
    fn new() -> Self {
        let ports = [[(); 3]; 2].map(|node| node.map(|()| free_port()));
        let site = Self { directory: tempfile::tempdir().unwrap(), ports };
        assert!(site.run(&format!("secure init . --host 127.0.0.1 --host {HOST}"), ""));
        site
    }

    /// Runs a command, and returns whether it succeeds.
    fn run(&self, line: &str, input: &str) -> bool {
        run(Command::new(OTTLA).args(line.split(' ')).current_dir(&self.directory), input).0 == 0
    }

    fn run_as(&self, user: &str, line: &str, input: &str) -> bool {
        self.run(&format!("{line} -b {HOST}:{} --command-config {user}.properties", self.ports[0][0]), input)
    }

    fn start(&self, id: usize, settings: &[&str]) -> NodeProcess {
        let [clients, nodes, registry] = self.ports[id - 1];
        let own = format!(
            "node.id={id} log.dirs=data-{id} listeners=CLIENTS://{HOST}:{clients},NODES://{HOST}:{nodes} \
             advertised.listeners=CLIENTS://{HOST}:{clients} ottla.schema.registry.listeners=http://{HOST}:{registry}"
        );
        let mut command = Command::new(OTTLA);
        command.args(["server", "--config", "server.properties"]).current_dir(&self.directory);
        command.args(own.split(' ').chain(settings.iter().copied()).flat_map(|setting| ["--set", setting]));
        NodeProcess::start(&mut command)
    }

    /// Starts the first node, and waits until it serves clients.
    fn serve(&self, settings: &[&str]) -> NodeProcess {
        let mut node = self.start(1, settings);
        node.printed("kafka=");
        node
    }

    /// Sends a request to the schema registry of the first node.
    fn send(&self, request: &str, headers: &str, body: &str) -> TcpStream {
        let mut socket = TcpStream::connect((HOST.to_string(), self.ports[0][2])).unwrap();
        let text =
            format!("{request} HTTP/1.1\r\nHost: x\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len());
        socket.write_all(text.as_bytes()).unwrap();
        socket
    }
}

fn status(socket: TcpStream) -> u16 {
    BufReader::new(socket).lines().next().unwrap().unwrap().split(' ').nth(1).unwrap().parse().unwrap()
}
