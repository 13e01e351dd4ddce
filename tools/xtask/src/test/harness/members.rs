//! A cluster of real `ottla server` processes under test, by config files as a user writes them.

use super::node::cli;
pub(crate) use super::ports::free_addresses;
use crate::shell::{capture, root};
use crate::test::process::net::{Listener, Net};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// A cluster. Its processes end with it.
pub(crate) struct Cluster {
    members: Vec<Member>,
}

/// A node; its place in the row is its id less one.
struct Member {
    child: Option<Child>,
    config: PathBuf,
    clients: String,
    /// The advertised address for clients.
    front: String,
}

/// The addresses of a node: its listeners, and what it advertises.
struct NodeAddresses {
    clients: String,
    peers: String,
    /// The advertised addresses; the same as the others without a proxy.
    front: String,
    back: String,
}

impl NodeAddresses {
    /// So many that are free.
    fn find(count: usize) -> Result<Vec<Self>, String> {
        let mut clients = free_addresses(2 * count)?;
        let peers = clients.split_off(count);
        let addresses = |(clients, peers): (String, String)| {
            let (front, back) = (clients.clone(), peers.clone());
            Self { clients, peers, front, back }
        };
        Ok(clients.into_iter().zip(peers).map(addresses).collect())
    }

    /// Advertises the addresses of a proxy.
    fn behind(mut self, proxied: Self, id: i32, net: &mut Net) -> Result<Self, String> {
        net.open(&proxied.clients, id, Listener::Clients, &self.clients)?;
        net.open(&proxied.peers, id, Listener::Nodes, &self.peers)?;
        (self.front, self.back) = (proxied.clients, proxied.peers);
        Ok(self)
    }
}

/// Which nodes a config file names as the voters of a new cluster.
fn voters(_: usize, backs: &[String]) -> String {
    let voters: Vec<_> = (1..).zip(backs).map(|(id, back)| format!("{id}@{back}")).collect();
    format!("controller.quorum.voters={}", voters.join(","))
}

impl Cluster {
    /// Starts so many nodes on empty directories, which form a cluster, and waits until all serve.
    pub(crate) fn start(name: &str, count: usize) -> Result<Self, String> {
        Self::start_in(&root().join("target/lanes").join(name), count, "")
    }

    /// The same in a directory of its own, with a line more in each config file.
    pub(crate) fn start_in(lane: &Path, count: usize, line: &str) -> Result<Self, String> {
        let line = |at: usize, backs: &[String]| format!("{}\n{line}", voters(at, backs));
        let mut cluster = Self::prepare(lane, NodeAddresses::find(count)?, line)?;
        cluster.restart_all()?;
        Ok(cluster)
    }

    /// The same in the usual place, with a proxy between all nodes, and between clients and nodes.
    pub(crate) fn start_behind(name: &str, count: usize, line: &str, net: &mut Net) -> Result<Self, String> {
        let all_addresses = (1..).zip(NodeAddresses::find(count)?).zip(NodeAddresses::find(count)?);
        let all_addresses: Result<_, _> =
            all_addresses.map(|((id, addresses), proxied)| addresses.behind(proxied, id, net)).collect();
        let line = |at: usize, backs: &[String]| format!("{}\n{line}", voters(at, backs));
        let mut cluster = Self::prepare(&root().join("target/lanes").join(name), all_addresses?, line)?;
        cluster.restart_all()?;
        Ok(cluster)
    }

    /// Starts all nodes on their directories as they are and waits until all serve.
    pub(crate) fn restart_all(&mut self) -> Result<(), String> {
        let begun: Result<Vec<_>, _> = self.members.iter_mut().map(Member::spawn).collect();
        begun?.into_iter().try_for_each(StartingNode::wait)
    }

    /// Starts those that do not run, on their directories as they are.
    pub(crate) fn restart_gone(&mut self) -> Result<(), String> {
        let gone = self.members.iter_mut().filter(|member| member.child.is_none());
        let begun: Result<Vec<_>, _> = gone.map(Member::spawn).collect();
        begun?.into_iter().try_for_each(StartingNode::wait)
    }

    /// SIGKILL to all.
    pub(crate) fn kill_all(&mut self) {
        self.members.iter_mut().for_each(Member::kill);
    }

    /// Starts one node on an empty directory. Other nodes can join it later.
    pub(crate) fn start_one(name: &str, count: usize) -> Result<Self, String> {
        let lane = root().join("target/lanes").join(name);
        let mut cluster = Self::prepare(&lane, NodeAddresses::find(count)?, |at, backs| match at {
            0 => String::new(),
            _ => format!("controller.quorum.bootstrap.servers={}", backs[0]),
        })?;
        cluster.restart(0)?;
        Ok(cluster)
    }

    /// Writes config files, each with a line of its own.
    fn prepare(
        lane: &Path,
        all_addresses: Vec<NodeAddresses>,
        line: impl Fn(usize, &[String]) -> String,
    ) -> Result<Self, String> {
        if lane.exists() {
            std::fs::remove_dir_all(lane).map_err(|error| format!("{}: {error}", lane.display()))?;
        }
        std::fs::create_dir_all(lane).map_err(|error| error.to_string())?;
        let backs: Vec<String> = all_addresses.iter().map(|addresses| addresses.back.clone()).collect();
        let mut members = Vec::new();
        for (at, addresses) in all_addresses.into_iter().enumerate() {
            let config = lane.join(format!("node-{}.properties", at + 1));
            let text = properties(at + 1, &addresses, &line(at, &backs), lane);
            std::fs::write(&config, text).map_err(|error| error.to_string())?;
            members.push(Member { child: None, config, clients: addresses.clients, front: addresses.front });
        }
        Ok(Self { members })
    }

    /// Takes the disk of a node that does not run.
    pub(crate) fn wipe(&self, at: usize) -> Result<(), String> {
        std::fs::remove_dir_all(self.members[at].config.with_extension("")).map_err(|error| error.to_string())
    }

    /// Where clients begin: any of these.
    pub(crate) fn bootstrap(&self) -> String {
        let running = self.members.iter().filter(|member| member.child.is_some());
        running.map(|member| member.clients.as_str()).collect::<Vec<_>>().join(",")
    }

    /// Where clients that go by what is advertised begin.
    pub(crate) fn fronts(&self) -> String {
        self.members.iter().map(|member| member.front.as_str()).collect::<Vec<_>>().join(",")
    }

    /// Where all nodes serve clients, running or not.
    pub(crate) fn all(&self) -> impl Iterator<Item = &str> {
        self.members.iter().map(|member| member.clients.as_str())
    }

    /// Where all running nodes but one serve clients.
    pub(crate) fn others(&self, but: usize) -> Vec<&str> {
        let others = self.members.iter().enumerate().filter(|(at, _)| *at != but);
        others
            .filter(|(_, member)| member.child.is_some())
            .map(|(_, member)| member.clients.as_str())
            .collect()
    }

    /// Runs our command line against it and returns what that prints.
    pub(crate) fn cli(&self, arguments: &[&str]) -> Result<String, String> {
        cli(&self.bootstrap(), arguments)
    }

    /// The index of the node with this id.
    pub(crate) fn index_of(&self, id: u64) -> Result<usize, String> {
        let at = usize::try_from(id).ok().and_then(|id| id.checked_sub(1));
        at.filter(|at| *at < self.members.len()).ok_or_else(|| format!("there is no node {id}"))
    }

    /// SIGKILL.
    pub(crate) fn kill(&mut self, at: usize) {
        self.members[at].kill();
    }

    /// Any signal by its name, to a process that runs.
    pub(crate) fn signal(&self, at: usize, name: &str) -> Result<(), String> {
        let child = self.members[at].child.as_ref().ok_or("the node does not run")?;
        capture("kill", &["-s", name, &child.id().to_string()]).map(|_| ())
    }

    /// What each thread of each process waits for, for a node that has gone silent.
    pub(crate) fn threads(&self) -> String {
        let mut text = String::new();
        for child in self.members.iter().filter_map(|member| member.child.as_ref()) {
            let tasks = std::fs::read_dir(format!("/proc/{}/task", child.id()));
            for task in tasks.into_iter().flatten().flatten() {
                let read = |name: &str| std::fs::read_to_string(task.path().join(name)).unwrap_or_default();
                let state = read("stat").rsplit_once(") ").map(|(_, rest)| rest.chars().take(1).collect());
                let state: String = state.unwrap_or_default();
                let (name, waits, call) = (read("comm"), read("wchan"), read("syscall"));
                text.push_str(&format!("{} {} {state} {waits} {}\n", child.id(), name.trim(), call.trim()));
            }
        }
        text
    }

    /// SIGTERM, and the drain.
    pub(crate) fn terminate(&mut self, at: usize) -> Result<(), String> {
        self.signal(at, "TERM")?;
        let Some(mut child) = self.members[at].child.take() else { return Ok(()) };
        let ended = child.wait().map_err(|error| error.to_string())?;
        if ended.success() { Ok(()) } else { Err(format!("node {} ends with {ended} after SIGTERM", at + 1)) }
    }

    /// Starts a node again on its directory as it is and waits until it serves.
    pub(crate) fn restart(&mut self, at: usize) -> Result<(), String> {
        self.members[at].spawn()?.wait()
    }
}

impl Member {
    fn spawn(&mut self) -> Result<StartingNode, String> {
        let log = self.log();
        let log = std::fs::File::options().create(true).append(true).open(log);
        let mut child = Command::new(root().join("target/debug/ottla"))
            .args(["server", "--http", "127.0.0.1:0", "--config"])
            .arg(&self.config)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(log.map_err(|error| error.to_string())?)
            .spawn()
            .map_err(|error| format!("ottla cannot be started: {error}"))?;
        let output = child.stdout.take().ok_or("no output")?;
        self.child = Some(child);
        Ok(StartingNode { lines: BufReader::new(output).lines(), log: self.log() })
    }

    /// What it prints, outside of the file system that may be cut off.
    fn log(&self) -> PathBuf {
        let name: Vec<_> = self.config.iter().rev().take(2).collect();
        let name: Vec<_> = name.iter().rev().map(|part| part.to_string_lossy()).collect();
        root().join("target/lanes").join(name.join("-")).with_extension("log")
    }

    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Both fail only if the process has ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A process that has been started.
struct StartingNode {
    lines: std::io::Lines<BufReader<std::process::ChildStdout>>,
    log: PathBuf,
}

impl StartingNode {
    /// Waits until it prints its address for clients.
    fn wait(mut self) -> Result<(), String> {
        match self.lines.next() {
            Some(Ok(line)) if line.starts_with("kafka=") => {
                // Keeps the pipe open: it prints a few more lines.
                std::mem::forget(self.lines);
                Ok(())
            }
            Some(other) => Err(format!("expected kafka= on the first line, found {other:?}")),
            None => Err(format!("ottla ended before it served; see {}", self.log.display())),
        }
    }
}

fn properties(id: usize, addresses: &NodeAddresses, line: &str, lane: &Path) -> String {
    let data = lane.join(format!("node-{id}"));
    let NodeAddresses { clients, peers, front, back } = addresses;
    format!(
        "node.id={id}
process.roles=broker,controller
{line}
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://{clients},CONTROLLER://{peers}
advertised.listeners=PLAINTEXT://{front},CONTROLLER://{back}
log.dirs={}
",
        data.display()
    )
}

/// The number that follows a text.
pub(crate) fn number_after(text: &str, before: &str) -> Option<u64> {
    let rest = text.split(before).nth(1)?;
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::number_after;

    #[test]
    fn numbers_are_found_behind_their_names() {
        assert_eq!(number_after("{\"controller\":2,\"x\":3}", "\"controller\":"), Some(2));
        assert_eq!(number_after("{\"controller\":null}", "\"controller\":"), None);
    }
}
