//! A cluster, and what the tests do with it.

pub(crate) use crate::harness::eventually;
use crate::harness::{HOST, NodeProcess, OTTLA, free_address, free_ranges};
use base::EndOffset;
use client::core::{Target, parse_addresses};
use client::{
    Admin, ClusterSettings, GroupOffset, ProducerRecord, ProducerSettings, TransactionSettings,
    TransactionalProducer,
};
use std::collections::BTreeMap;
use std::io::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use wire::init_producer_id::InitProducerIdRequest;

/// The free space of the machine must not decide which segments a tiered topic keeps.
const SETTINGS: &str = "--set offsets.topic.num.partitions=1 --set transaction.state.log.num.partitions=1 \
                        --set log.retention.check.interval.ms=200 --set log.cleaner.backoff.ms=200 \
                        --set ottla.remote.disk.free.percent=0";

/// The directory of a test, in which all commands run, and their environment variables.
/// Also the Kafka and HTTP addresses of each cluster, which a restart keeps.
pub(crate) struct Site(
    tempfile::TempDir,
    Mutex<BTreeMap<String, String>>,
    Mutex<BTreeMap<String, [String; 2]>>,
);

/// A node, or a cluster of `ottla dev`. It ends with the test.
pub(crate) struct Node<'a> {
    pub(crate) site: &'a Site,
    process: NodeProcess,
    pub(crate) address: String,
    registry: String,
    /// The HTTP address of the first node.
    http: String,
    /// What every command ends with.
    pub(crate) options: String,
}

impl Site {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().unwrap(), Mutex::default(), Mutex::default())
    }

    /// Sets a variable for later commands.
    pub(crate) fn export(&self, name: &str, value: &str) {
        self.1.lock().unwrap().insert(name.to_owned(), value.to_owned());
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(OTTLA);
        command.args(line.split_whitespace()).current_dir(&self.0);
        // Tests must not inherit the developer's AWS credentials or HTTP proxy.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("AWS_")) {
            command.env_remove(name);
        }
        command.env("NO_PROXY", "*").envs(self.1.lock().unwrap().iter());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Runs a command that needs no cluster.
    pub(crate) fn run(&self, line: &str) -> (i32, String) {
        finish(self.command(line).spawn().unwrap(), "")
    }

    #[track_caller]
    pub(crate) fn says(&self, line: &str, exit: i32, text: &str) -> String {
        expect(line, self.run(line), (exit, text))
    }

    /// Starts a node with its data in a directory of the site.
    pub(crate) fn start(&self, data: &str) -> Node<'_> {
        self.start_with(data, &[])
    }

    pub(crate) fn start_with(&self, data: &str, flags: &[&str]) -> Node<'_> {
        let registry = format!("http://{}", free_address());
        let own = format!(
            "--listen 127.0.0.1:0 --http 127.0.0.1:0 --set ottla.schema.registry.listeners={registry}"
        );
        let line = format!("dev {own} --data-dir {data} {SETTINGS} {}", flags.join(" "));
        let mut node = self.spawn(line.trim_end());
        (node.address, node.registry) = (node.process.printed("kafka="), registry);
        node.http = node.process.printed("http=");
        node
    }

    /// Starts three nodes. Also returns their process ids.
    pub(crate) fn start_three(&self, data: &str) -> (Node<'_>, Vec<u32>) {
        self.start_cluster(data, 3, "")
    }

    pub(crate) fn start_cluster(&self, data: &str, count: usize, options: &str) -> (Node<'_>, Vec<u32>) {
        let [kafka, http] = self.2.lock().unwrap().entry(data.to_owned()).or_insert_with(free_ranges).clone();
        let mut nodes = self.spawn(&format!(
            "dev --brokers {count} --listen {kafka} --http {http} --data-dir {data} {SETTINGS} {options}"
        ));
        (nodes.address, nodes.http) = (nodes.process.printed("kafka="), http);
        let pids = nodes.process.broker_pids(count);
        (nodes, pids)
    }

    /// Writes certificates and keys for the address of this process's nodes.
    pub(crate) fn secure_init(&self, files: &str) {
        self.says(&format!("secure init {files} --host {HOST}"), 0, "");
    }

    /// Starts a node with the files of `ottla secure init` in a directory. Commands run as its super user.
    pub(crate) fn start_secure(&self, files: &str, data: &str) -> Node<'_> {
        let (clients, nodes) = (free_address(), free_address());
        let mut node = self.spawn(&format!(
            "server --config {files}/server.properties --set node.id=1 --set log.dirs={data} {SETTINGS} \
             --set listeners=CLIENTS://{clients},NODES://{nodes} --set advertised.listeners=CLIENTS://{clients}"
        ));
        node.process.printed("");
        (node.address, node.options) = (clients, format!("--command-config {files}/admin.properties"));
        node
    }

    fn spawn(&self, line: &str) -> Node<'_> {
        let process = NodeProcess::start(&mut self.command(line));
        Node {
            site: self,
            process,
            address: String::new(),
            registry: String::new(),
            http: String::new(),
            options: String::new(),
        }
    }

    pub(crate) fn copy(&self, from: &str, to: &str) {
        assert!(
            Command::new("cp").arg("-a").args([self.path(from), self.path(to)]).status().unwrap().success()
        );
    }

    /// The content of every file below a directory.
    pub(crate) fn files(&self, directory: &str) -> BTreeMap<PathBuf, Vec<u8>> {
        fn add(path: &Path, all: &mut BTreeMap<PathBuf, Vec<u8>>) {
            match std::fs::read_dir(path) {
                Ok(entries) => entries.for_each(|entry| add(&entry.unwrap().path(), all)),
                Err(_) => drop(all.insert(path.to_owned(), std::fs::read(path).unwrap())),
            }
        }
        let mut all = BTreeMap::new();
        add(&self.path(directory), &mut all);
        all
    }

    /// Changes the bytes of a file.
    pub(crate) fn edit(&self, file: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = std::fs::read(self.path(file)).unwrap();
        change(&mut bytes);
        std::fs::write(self.path(file), bytes).unwrap();
    }
}

impl Node<'_> {
    pub(crate) fn stop(mut self) {
        self.process.stop();
    }

    /// Runs `work` while its process is stopped.
    pub(crate) fn frozen(&self, work: impl FnOnce()) {
        crate::harness::signal("STOP", self.process.id());
        work();
        crate::harness::signal("CONT", self.process.id());
    }

    /// The names of its threads.
    pub(crate) fn threads(&self) -> Vec<String> {
        let tasks = std::fs::read_dir(format!("/proc/{}/task", self.process.id())).unwrap();
        tasks.filter_map(|task| std::fs::read_to_string(task.ok()?.path().join("comm")).ok()).collect()
    }

    /// Returns the exit code of a shutdown that may fail.
    pub(crate) fn terminate(mut self) -> Option<i32> {
        crate::harness::signal("TERM", self.process.id());
        self.process.wait().unwrap().code()
    }

    /// Starts a command.
    pub(crate) fn begin(&self, line: &str) -> Child {
        let line = match line.starts_with("schema") {
            true => format!("{line} --registry {}", self.registry),
            false => format!("{line} -b {} --timeout 60 {}", self.address, self.options),
        };
        self.site.command(&line).spawn().unwrap()
    }

    pub(crate) fn run(&self, line: &str, input: &str) -> (i32, String) {
        finish(self.begin(line), input)
    }

    #[track_caller]
    pub(crate) fn says(&self, line: &str, exit: i32, text: &str) -> String {
        expect(line, self.run(line, ""), (exit, text))
    }

    #[track_caller]
    pub(crate) fn ok(&self, line: &str) -> String {
        self.says(line, 0, "")
    }

    #[track_caller]
    pub(crate) fn feed(&self, line: &str, input: &str) {
        expect(line, self.run(line, input), (0, ""));
    }

    /// Writes a record for each key, with an idempotent producer.
    #[track_caller]
    pub(crate) fn write(&self, topic: &str, keys: Range<i64>, value: &str) {
        self.feed(
            &format!("produce {topic} -K :"),
            &keys.map(|key| format!("{key}:{value}\n")).collect::<String>(),
        );
    }

    /// All committed records of a topic, with their partitions, offsets and timestamps.
    #[track_caller]
    pub(crate) fn records(&self, topic: &str) -> Vec<String> {
        let all =
            self.ok(&format!("consume {topic} -o beginning -e --read-committed -f %p/%o/%T/%h/%k=%v\\n"));
        let mut lines: Vec<String> = all.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    }

    /// The topic has exactly these records, and stores those of a new idempotent producer after them.
    #[track_caller]
    pub(crate) fn continues(&self, topic: &str, records: &[String]) {
        assert!(self.records(topic) == records, "{topic} has other records");
        eventually(
            || self.run(&format!("produce {topic} -K :"), "-1:new\n-2:new\n-3:new\n"),
            |(exit, _)| *exit == 0,
        );
        let (new, old): (Vec<_>, Vec<_>) =
            self.records(topic).into_iter().partition(|line| line.ends_with("=new"));
        assert!(
            new.len() == 3 && old == records,
            "{topic} has {} new records and {} others",
            new.len(),
            old.len()
        );
    }

    /// The HTTP listener of a node; the first one is 0.
    pub(crate) fn http_address(&self, node: u16) -> std::net::SocketAddr {
        let mut address: std::net::SocketAddr = self.http.parse().unwrap();
        address.set_port(address.port() + 100 * node);
        address
    }

    /// The body of a page of a node.
    pub(crate) fn get(&self, node: u16, path: &str) -> String {
        let address = self.http_address(node);
        let mut socket = std::net::TcpStream::connect(address).unwrap();
        socket.write_all(format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes()).unwrap();
        std::io::read_to_string(socket).unwrap().split_once("\r\n\r\n").unwrap().1.to_owned()
    }

    pub(crate) fn metric(&self, start: &str) -> Vec<f64> {
        samples(&self.get(0, "/metrics"), start)
    }

    pub(crate) fn settings(&self) -> ClusterSettings {
        ClusterSettings::new(parse_addresses(&self.address).unwrap())
    }

    pub(crate) fn admin<T>(&self, work: impl AsyncFnOnce(&Admin) -> T) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async { work(&Admin::new(self.settings())).await })
    }

    pub(crate) fn trim(&self, topic: &str, offset: i64) {
        self.admin(async |admin| admin.delete_records(topic, 0, EndOffset(offset)).await.unwrap());
    }

    pub(crate) fn commit(&self, group: &str, topic: &str, offset: i64) {
        let offset = GroupOffset {
            topic: topic.into(),
            partition: 0,
            offset: EndOffset(offset),
            metadata: "own".into(),
        };
        self.admin(async |admin| admin.set_group_offsets(group, &[offset]).await.unwrap());
    }

    pub(crate) fn committed(&self, group: &str) -> Vec<GroupOffset> {
        self.admin(async |admin| admin.group_offsets(group).await.unwrap())
    }

    /// The log start offset and the end of a topic's first partition, if it exists.
    pub(crate) fn extent(&self, topic: &str) -> Option<Range<i64>> {
        self.admin(async |admin| {
            let offset =
                async |spec| Some(admin.list_offsets(topic, Some(&[0]), spec).await.ok()?[0].offset?.0);
            Some(offset(client::OffsetSpec::Earliest).await?..offset(client::OffsetSpec::Latest).await?)
        })
    }

    /// The leader of a topic's first partition, and its epoch.
    pub(crate) fn leader(&self, topic: &str) -> (i32, i32) {
        let state = self.admin(async |admin| {
            admin.describe_topics(&[topic]).await.unwrap().remove(0).partitions.remove(0)
        });
        (state.leader.unwrap(), state.leader_epoch)
    }

    pub(crate) fn new_producer_id(&self) -> i64 {
        let request = InitProducerIdRequest { transactional_id: None, ..InitProducerIdRequest::default() };
        self.admin(async |admin| admin.call(Target::Any, 4..=4, request).await.unwrap().producer_id)
    }

    /// Writes a transaction with one record for each outcome: committed, aborted, or left open.
    pub(crate) fn transact(&self, topic: &str, outcomes: &[Option<bool>]) {
        let mut last_marker = None;
        self.admin(async |_| {
            let settings = ProducerSettings { cluster: self.settings(), ..ProducerSettings::new(Vec::new()) };
            let mut transactions = TransactionSettings::new("ledger");
            transactions.timeout = base::Span::from_secs(600);
            let mut producer = TransactionalProducer::init(settings, transactions).await.unwrap();
            for outcome in outcomes {
                let value = Some(format!("{outcome:?}").into());
                let record = ProducerRecord {
                    topic: topic.into(),
                    partition: Some(0),
                    key: None,
                    value,
                    headers: Vec::new(),
                    timestamp: None,
                };
                let offset = producer.send(record).await.unwrap().await.unwrap().offset.unwrap();
                match outcome {
                    Some(true) => producer.commit().await.unwrap(),
                    Some(false) => producer.abort().await.unwrap(),
                    None => continue,
                }
                last_marker = Some(offset.0 + 1);
            }
        });
        // The coordinator responds before it writes the marker.
        if let Some(marker) = last_marker {
            eventually(|| self.extent(topic), |log| log.as_ref().is_some_and(|log| log.end > marker));
        }
    }
}

/// The exit code of a command, and all that it prints.
pub(crate) fn finish(child: Child, input: &str) -> (i32, String) {
    let (code, out, err) = crate::harness::finish(child, input);
    (code, out + &err)
}

/// Texts are compared with any spacing.
#[track_caller]
fn expect(line: &str, (code, said): (i32, String), (exit, text): (i32, &str)) -> String {
    let has_text = text.is_empty() || said.split_whitespace().collect::<Vec<_>>().join(" ").contains(text);
    assert!(code == exit && has_text, "{line}: {code}, {said}");
    said
}

/// The values of the lines of metrics that begin so.
pub(crate) fn samples(page: &str, start: &str) -> Vec<f64> {
    page.lines()
        .filter(|line| line.starts_with(start))
        .map(|line| line.rsplit(' ').next().unwrap().parse().unwrap())
        .collect()
}
