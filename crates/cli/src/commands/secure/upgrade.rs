//! `ottla secure upgrade`: the way from a plaintext cluster to a secure one, node by node and without downtime. It reads how
//! far the nodes are, and prints the next step. It changes nothing.

use super::steps::{Connected, KEYS, Node, SECRET, Stage, connections, unencrypted};
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{list, say, table};
use clap::Args;
use client::{Admin, ConfigResource};
use cluster::config::Overrides;
use server::settings;
use std::path::PathBuf;

/// `ottla secure upgrade`
#[derive(Debug, Args)]
pub(crate) struct Upgrade {
    /// The directory that `ottla secure init` has made, or will make.
    directory: PathBuf,
    /// Dedicated controllers, separated by commas. Their settings cannot be read.
    #[arg(long, value_delimiter = ',', value_name = "ID")]
    without: Vec<i32>,
    #[command(flatten)]
    connect: Connect,
}

/// The connections of this program do not count.
const CLIENT_ID: &str = "ottla-secure-upgrade";
/// The largest page of metrics.
const PAGE_BYTES_MAX: u64 = 64 << 20;

impl Upgrade {
    pub(super) fn run(self) -> Done {
        let settings =
            client::ClusterSettings { client_id: Some(CLIENT_ID.to_owned()), ..self.connect.settings()? };
        let (nodes, users) = block_on(async { read(&Admin::new(settings), &self.without).await })?;
        say(&overview(&nodes))?;
        let file = self.directory.join("server.properties");
        if !file.exists() {
            return say(&self.make_certificates(&nodes));
        }
        let made = settings::read_file(&file).map_err(|error| Failure::failed(error.0))?;
        if let Some(node) = nodes.iter().find(|node| node.stage() == Stage::Open) {
            return say(&self.open(node, &nodes, &made)?);
        }
        let Some(node) = nodes.iter().find(|node| node.stage() == Stage::Both) else {
            return say("All connections are encrypted. Nothing is left to do.");
        };
        let mut left = Vec::new();
        for node in nodes.iter().filter(|node| node.stage() == Stage::Both) {
            left.extend(
                unencrypted(node, connected(node)?, CLIENT_ID).into_iter().map(|client| (node.id, client)),
            );
        }
        if left.is_empty() {
            return say(&close(node));
        }
        say(&self.remaining(&left, &users))?;
        Err(Failure::unhealthy("Connections without TLS are open: the plaintext listeners have to stay"))
    }

    fn make_certificates(&self, nodes: &[Node]) -> String {
        let mut hosts: Vec<&str> = nodes.iter().map(|node| &*node.host).collect();
        let own: Vec<_> = nodes.iter().filter_map(Node::for_nodes).collect();
        hosts.extend(own.iter().map(|listener| listener.host()));
        hosts.sort_unstable();
        hosts.dedup();
        let directory = self.directory.display();
        format!(
            "Next: make certificates for the nodes, and an administrator:\n\n  \
             ottla secure init {directory} --host {}\n\n\
             Copy node.pem, ca.pem and secrets.key to the same directory on every node. Then run this command again.",
            hosts.join(" --host ")
        )
    }

    fn open(&self, node: &Node, all: &[Node], made: &Overrides) -> Done<String> {
        let id = node.id;
        let lines = node.opened_lines(all, made).ok_or_else(|| {
            Failure::failed(format!(
                "Node {id} has no separate controller listener. Add one to listeners, for instance CONTROLLER://{}:9093, name it \
                 in controller.listener.names, and restart the nodes one after the other",
                node.host
            ))
        })?;
        Ok(format!(
            "Next: let node {id} accept TLS as well. Put these lines into its file, in place of those with the same keys:\n\n\
             {}\n\n{SECRET} stands for a password: copy the value from {}.\n\
             Restart node {id}, wait until `ottla cluster info` shows no under-replicated partitions, and run this \
             command again.",
            lines.join("\n"),
            self.directory.join("server.properties").display(),
        ))
    }

    fn remaining(&self, left: &[(i32, Connected)], users: &[String]) -> String {
        let row = |(node, client): &(i32, Connected)| {
            let kind = if client.is_node { "node" } else { "client" };
            let client = client.clone();
            vec![
                node.to_string(),
                client.listener,
                kind.to_owned(),
                client.user,
                client.client_id,
                client.host,
            ]
        };
        let rows = table(&["NODE", "LISTENER", "KIND", "USER", "CLIENT ID", "HOST"], left.iter().map(row));
        let users = if users.is_empty() { "none yet".to_owned() } else { users.join(", ") };
        let admin = self.directory.join("admin.properties");
        format!(
            "These connect without TLS:\n\n{rows}\n\
             Next: let the clients connect to the listener with TLS, each with a user and its permissions. Users: {users}.\n\n  \
             export OTTLA_COMMAND_CONFIG={}\n  \
             ottla user set NAME -b HOST:PORT\n  \
             ottla acl add --user NAME --operation read,write --topic TOPIC -b HOST:PORT\n\n\
             If a node is listed, the log of the node at HOST says why its TLS handshake fails. Remove the cause and restart it.",
            admin.display()
        )
    }
}

fn overview(nodes: &[Node]) -> String {
    let yes = |is_so: bool| if is_so { "yes" } else { "no" }.to_owned();
    let row = |node: &Node| {
        let clients = node.for_clients();
        let clients: Vec<String> =
            clients.iter().map(|listener| format!("{} ({})", listener.name, listener.protocol)).collect();
        let for_nodes = match node.for_nodes() {
            Some(listener) if node.is_tls_optional() => format!("{}, optional", listener.protocol),
            Some(listener) => listener.protocol,
            None => "as clients".to_owned(),
        };
        let stage = match node.stage() {
            Stage::Open => "plaintext",
            Stage::Both => "both",
            Stage::Secure => "secure",
        };
        vec![node.id.to_string(), clients.join(", "), for_nodes, yes(node.has_authorizer()), stage.to_owned()]
    };
    table(&["NODE", "CLIENTS", "BETWEEN NODES", "AUTHORIZER", "STAGE"], nodes.iter().map(row))
}

fn close(node: &Node) -> String {
    format!(
        "No client and no node connects without TLS.\n\n\
         Next: close the plaintext listeners of node {id}. Remove ottla.nodes.tls.optional from its file, \
         and User:ANONYMOUS from its super.users. Put these lines in place of those with the same keys:\n\n{}\n\n\
         Restart node {id}, wait until `ottla cluster info` shows no under-replicated partitions, and run this command again.",
        node.closed_lines().join("\n"),
        id = node.id,
    )
}

/// The brokers and the users of the cluster.
async fn read(admin: &Admin, without: &[i32]) -> Done<(Vec<Node>, Vec<String>)> {
    let mut nodes = Vec::new();
    for broker in admin.describe_cluster().await?.brokers {
        let configs = admin.describe_configs(&ConfigResource::Broker(broker.id), Some(&KEYS)).await?;
        let settings = configs.into_iter().filter_map(|entry| Some((entry.name, entry.value?))).collect();
        nodes.push(Node { id: broker.id, host: broker.address.host, settings });
    }
    nodes.sort_by_key(|node| node.id);
    let quorum = admin.describe_quorum().await?;
    let members = quorum.voters.iter().chain(&quorum.observers).map(|member| member.id);
    let is_known = |id: &i32| without.contains(id) || nodes.iter().any(|node| node.id == *id);
    let hidden: Vec<i32> = members.filter(|id| !is_known(id)).collect();
    if !hidden.is_empty() {
        return Err(hidden_nodes(&hidden));
    }
    let users = admin.scram_users().await?.into_iter().map(|user| user.name).collect();
    Ok((nodes, users))
}

/// A cluster shows only the brokers that have the listener of the connection.
fn hidden_nodes(hidden: &[i32]) -> Failure {
    let ids = list(hidden);
    Failure::failed(format!(
        "The cluster does not show the settings of these nodes: {ids}. If they are brokers, connect to a listener that all \
         nodes have: the plaintext one, until all have one with TLS. If they are dedicated controllers, give them the same \
         settings for the listener between nodes, and repeat this command with --without {ids}"
    ))
}

/// The connections of a node, from its metrics.
fn connected(node: &Node) -> Done<Vec<Connected>> {
    let id = node.id;
    let Some(url) = node.metrics_url() else {
        return Err(Failure::failed(format!(
            "The clients of node {id} are not known, because it serves no metrics: set \
             ottla.http.listeners=http://{}:8080 in its file and restart it",
            node.host
        )));
    };
    let failed = |error: String| {
        Failure::failed(format!(
            "The clients of node {id} are not known: {url}: {error}. This command has to reach the address in \
             ottla.http.listeners"
        ))
    };
    let agent = oauth::agent(&url).map_err(failed)?;
    let mut response = agent.get(&url).call().map_err(|error| failed(error.to_string()))?;
    let page = response.body_mut().with_config().limit(PAGE_BYTES_MAX).read_to_string();
    let page = page.map_err(|error| failed(error.to_string()))?;
    if !response.status().is_success() {
        return Err(failed(page));
    }
    connections(&page).ok_or_else(|| failed("not all connections are listed".to_owned()))
}
