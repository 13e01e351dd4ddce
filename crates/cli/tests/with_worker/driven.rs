//! A worker whose parent is the test, and whose requests and responses the test can hold back.

use super::node::Node;
use crate::harness::OTTLA;
use jobs::Status;
use jobs::protocol::{Cluster, Event, Request, Task, VERSION};
use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;
use wire::ApiKey;

/// Says of each request and then of its response, with their API, whether it is held back.
pub(super) type Trap = Box<dyn FnMut(i16, &[u8]) -> bool + Send>;

/// What is known about a worker.
#[derive(Default)]
pub(super) struct Seen {
    pub(super) status: Status,
    pub(super) reports: usize,
    pub(super) is_held: bool,
    pub(super) has_ended: bool,
    trap: Option<Trap>,
}

#[derive(Default)]
struct Shared(Mutex<Seen>, Condvar);

pub(super) struct Driven {
    process: Child,
    shared: Arc<Shared>,
    _socket: tempfile::TempDir,
}

/// The job `j`, which reads the topic `t` and writes `out`.
pub(super) struct Job {
    pub(super) node: Node,
    pub(super) task: Task,
    bug: &'static str,
    /// The version and the worker of an earlier release, to start in place of this build's.
    pub(super) earlier: Option<(&'static str, String)>,
}

/// Holds a step of the worker's transactions, and all after it. Each request and each response is one.
pub(super) fn at_step(step: usize) -> Trap {
    let apis = [ApiKey::InitProducerId, ApiKey::AddPartitionsToTxn, ApiKey::Produce, ApiKey::EndTxn];
    let mut steps = 0..;
    Box::new(move |api, _| apis.iter().any(|one| *one as i16 == api) && steps.next() >= Some(step))
}

impl Shared {
    fn change(&self, change: impl FnOnce(&mut Seen)) {
        change(&mut self.0.lock().unwrap());
        self.1.notify_all();
    }

    /// Copies frames until either side closes. `api` finds the API of one.
    fn relay(
        &self,
        mut from: impl Read,
        mut to: impl Write,
        api: impl Fn(&[u8]) -> i16,
    ) -> std::io::Result<()> {
        loop {
            let mut length = [0; 4];
            from.read_exact(&mut length)?;
            let mut frame = vec![0; u32::from_be_bytes(length) as usize];
            from.read_exact(&mut frame)?;
            let (api, mut seen) = (api(&frame), self.0.lock().unwrap());
            if seen.trap.as_mut().is_some_and(|trap| trap(api, &frame)) {
                seen.is_held = true;
                self.1.notify_all();
                seen = self.1.wait_while(seen, |seen| seen.trap.is_some()).unwrap();
            }
            if seen.has_ended {
                return Ok(());
            }
            drop(seen);
            to.write_all(&[&length[..], &frame].concat())?;
        }
    }

    fn serve(&self, worker: &UnixStream, broker: &TcpStream) {
        let (mut requests, apis) = (BufReader::new(worker), Mutex::new(BTreeMap::new()));
        let _ended = requests.read_line(&mut String::new());
        std::thread::scope(|scope| {
            scope.spawn(|| self.relay(broker, worker, |response| apis.lock().unwrap()[&response[..4]]));
            let _ended = self.relay(requests, broker, |request| {
                let api = i16::from_be_bytes([request[0], request[1]]);
                apis.lock().unwrap().insert(request[4..8].to_vec(), api);
                api
            });
            let _closed = broker.shutdown(Shutdown::Both);
        });
    }
}

impl Job {
    /// `bug` is one of `tests/sim/planted.md`, or empty.
    pub(super) fn new(table: &str, query: &str, bug: &'static str) -> Self {
        let node = Node::new(&[]);
        for topic in ["t", "out", "state"] {
            node.say(&format!("topic create {topic} -p 1"), "");
        }
        let state: serde_json::Value =
            serde_json::from_str(&node.say("topic describe state --output json", "")).unwrap();
        let definition = serde_json::json!({
            "statement": format!("CREATE TABLE `out` AS {query}"), "relations": [format!("CREATE TABLE t {table}")],
            "topics": {}, "on_error": "skip", "ttl_millis": null, "generation": 0, "format": 2, "began_in_format_2": true,
        });
        let task = Task {
            name: "j".to_owned(),
            definition: definition.to_string(),
            secrets: None,
            client_name: "j".to_owned(),
            state_topic: "state".to_owned(),
            state_topic_id: state[0]["id"].as_str().unwrap().to_owned(),
            directory: String::new(),
            state_bytes_max: u64::MAX,
            allowed_targets: None,
            is_paused: false,
            released: Vec::new(),
            is_index: false,
            is_guard: false,
            undeleted: Vec::new(),
            has_committed: false,
            level: jobs::REVISION_LEVEL,
            command: None,
        };
        Self { node, task, bug, earlier: None }
    }

    /// Starts a worker with the local store of this name.
    #[expect(clippy::disallowed_methods, reason = "the relay and the parent run beside the test")]
    pub(super) fn start(&self, store: &str, trap: Option<Trap>) -> Driven {
        let (shared, unique) = (Arc::<Shared>::default(), tempfile::tempdir().unwrap());
        shared.change(|seen| seen.trap = trap);
        let socket = unique.path().display().to_string();
        let listener = UnixListener::bind_addr(&SocketAddr::from_abstract_name(&socket).unwrap()).unwrap();
        let (broker, relay) = (self.node.kafka.clone(), shared.clone());
        std::thread::spawn(move || {
            for worker in listener.incoming().flatten() {
                let (broker, relay) = (TcpStream::connect(&broker).unwrap(), relay.clone());
                std::thread::spawn(move || relay.serve(&worker, &broker));
            }
        });
        let directory = self.node.data.path().join("stores").join(store).display().to_string();
        let request = Request {
            version: self.earlier.as_ref().map_or(VERSION, |(version, _)| version).to_owned(),
            memory_bytes: 512 << 20,
            cluster: Some(Cluster {
                bootstrap: self.node.kafka.clone(),
                timeout_ms: 90_000,
                socket: Some(socket),
                ..Cluster::default()
            }),
            job: Some(Task { directory, ..self.task.clone() }),
            ..Request::default()
        };
        let mut command = Command::new(self.earlier.as_ref().map_or_else(
            || Path::new(OTTLA).with_file_name(jobs::process::PROGRAM),
            |(_, path)| path.into(),
        ));
        command.env("OTTLA_PLANTED", self.bug).stdin(Stdio::piped()).stdout(Stdio::piped());
        let (mut process, parent) = (command.spawn().unwrap(), shared.clone());
        let (mut replies, events) =
            (process.stdin.take().unwrap(), BufReader::new(process.stdout.take().unwrap()));
        writeln!(replies, "{}", serde_json::json!(request)).unwrap();
        std::thread::spawn(move || {
            for line in events.lines().map_while(Result::ok) {
                let Some(Event::Status(status)) = Event::parse(line.as_bytes()) else { continue };
                parent.change(|seen| (seen.status, seen.reports) = (*status, seen.reports + 1));
                let _ended = writeln!(replies, "[]");
            }
            parent.change(|seen| seen.has_ended = true);
        });
        Driven { process, shared, _socket: unique }
    }

    /// Changes the definition, as another release would have stored it.
    pub(super) fn edit(&mut self, edit: impl FnOnce(&mut serde_json::Map<String, serde_json::Value>)) {
        let mut definition = serde_json::from_str(&self.task.definition).unwrap();
        edit(&mut definition);
        self.task.definition = serde_json::json!(definition).to_string();
    }

    /// The committed values of the output.
    pub(super) fn output(&self) -> String {
        self.node.records("out", r"%v\n")
    }
}

impl Seen {
    pub(super) fn has_read(&self, count: usize) -> bool {
        self.status.positions.first().is_some_and(|at| usize::try_from(at.offset) == Ok(count))
    }
}

impl Driven {
    /// Waits for a condition, and returns whether the worker is held back.
    #[track_caller]
    pub(super) fn until(&self, holds: impl Fn(&Seen) -> bool) -> bool {
        let Shared(seen, changed) = &*self.shared;
        let patience = Duration::from_secs(120);
        let (seen, _) =
            changed.wait_timeout_while(seen.lock().unwrap(), patience, |seen| !holds(seen)).unwrap();
        let (is_reached, is_held, status) = (holds(&seen), seen.is_held, seen.status.clone());
        drop(seen);
        assert!(is_reached, "still {status:?}");
        is_held
    }

    pub(super) fn release(&self) {
        self.shared.change(|seen| seen.trap = None);
    }
}

/// What is held back is lost with the worker.
impl Drop for Driven {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        self.shared.change(|seen| (seen.has_ended, seen.trap) = (true, None));
    }
}
