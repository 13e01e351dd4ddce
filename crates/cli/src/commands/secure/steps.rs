//! The steps from a plaintext cluster to a secure one: which one is next, and the settings for it.

use cluster::config::Overrides;
use std::collections::BTreeSet;

/// Clients that do not log in. They may do everything until the plaintext listeners are closed.
const ANONYMOUS: &str = "User:ANONYMOUS";
/// The first port that is tried for a new listener.
const FIRST_PORT: u16 = 9094;
/// Stands for a value with a password, which is not printed.
pub(super) const SECRET: &str = "(the value in server.properties)";
/// Stands for the super users that a node already has.
const AS_BEFORE: &str = "(as before)";
/// The settings of nodes that this program reads.
pub(super) const KEYS: [&str; 8] = [
    "advertised.listeners",
    "authorizer.class.name",
    "controller.listener.names",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "listeners",
    "ottla.http.listeners",
    "ottla.nodes.tls.optional",
];

/// A node, as it runs.
#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    pub(super) id: i32,
    /// Where clients reach it.
    pub(super) host: String,
    /// Those of [`KEYS`] that have values.
    pub(super) settings: Overrides,
}

/// How far a node is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// It has no listener with TLS for clients.
    Open,
    /// It has one, and one without.
    Both,
    /// All connections are encrypted.
    Secure,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Listener {
    pub(super) name: String,
    host: String,
    port: u16,
    pub(super) protocol: String,
}

impl Listener {
    pub(super) fn is_encrypted(&self) -> bool {
        self.protocol.ends_with("SSL")
    }

    pub(super) fn host(&self) -> &str {
        &self.host
    }

    fn address(&self) -> String {
        format!("{}://{}:{}", self.name, self.host, self.port)
    }
}

impl Node {
    fn get(&self, key: &str) -> &str {
        self.settings.get(key).map_or("", String::as_str)
    }

    /// The addresses in a setting, and the protocols of the listeners.
    fn addresses(&self, key: &str) -> Vec<Listener> {
        let map: Vec<(&str, &str)> = items(self.get("listener.security.protocol.map"))
            .filter_map(|item| item.split_once(':'))
            .collect();
        let listener = |text: &str| {
            let (name, address) = text.split_once("://")?;
            let (host, port) = address.rsplit_once(':')?;
            let mapped = map.iter().rfind(|(mapped, _)| mapped.eq_ignore_ascii_case(name));
            let protocol = match mapped {
                Some((_, protocol)) => (*protocol).to_ascii_uppercase(),
                None => "PLAINTEXT".to_owned(),
            };
            Some(Listener {
                name: name.to_owned(),
                host: host.to_owned(),
                port: port.parse().ok()?,
                protocol,
            })
        };
        items(self.get(key)).filter_map(listener).collect()
    }

    pub(super) fn listeners(&self) -> Vec<Listener> {
        self.addresses("listeners")
    }

    /// The listener by which nodes reach each other, if it is for them alone.
    pub(super) fn for_nodes(&self) -> Option<Listener> {
        let names = self.get("controller.listener.names");
        items(names).find_map(|name| {
            self.listeners().into_iter().find(|listener| name.eq_ignore_ascii_case(&listener.name))
        })
    }

    pub(super) fn for_clients(&self) -> Vec<Listener> {
        let own = self.for_nodes();
        self.listeners().into_iter().filter(|listener| Some(listener) != own.as_ref()).collect()
    }

    pub(super) fn is_tls_optional(&self) -> bool {
        self.get("ottla.nodes.tls.optional") == "true"
    }

    pub(super) fn has_authorizer(&self) -> bool {
        !self.get("authorizer.class.name").is_empty()
    }

    /// Where the node serves its metrics. An address for all interfaces becomes that of the node.
    pub(super) fn metrics_url(&self) -> Option<String> {
        let address = items(self.get("ottla.http.listeners")).next()?.trim_end_matches('/');
        let (scheme, address) = address.split_once("://")?;
        let (host, port) = address.rsplit_once(':')?;
        let host = if matches!(host, "" | "0.0.0.0" | "[::]") { &self.host } else { host };
        Some(format!("{scheme}://{host}:{port}/metrics"))
    }

    pub(super) fn stage(&self) -> Stage {
        let clients = self.for_clients();
        let nodes_encrypt = self.for_nodes().is_some_and(|listener| listener.is_encrypted());
        if !nodes_encrypt || !clients.iter().any(Listener::is_encrypted) {
            Stage::Open
        } else if self.is_tls_optional() || !clients.iter().all(Listener::is_encrypted) {
            Stage::Both
        } else {
            Stage::Secure
        }
    }

    /// The settings with which an open node also serves clients and nodes over TLS. `made` are those of `ottla secure init`.
    pub(super) fn opened_lines(&self, all: &[Self], made: &Overrides) -> Option<Vec<String>> {
        let for_nodes = self.for_nodes()?;
        let mut listeners = self.listeners();
        let name =
            ["CLIENTS", "SECURE"].into_iter().find(|name| listeners.iter().all(|own| own.name != *name))?;
        let host = self.for_clients().first().map_or(String::new(), |listener| listener.host.clone());
        let new = Listener {
            name: name.to_owned(),
            host,
            port: self.free_port(all),
            protocol: "SASL_SSL".to_owned(),
        };
        let mut advertised = self.addresses("advertised.listeners");
        if !advertised.is_empty() {
            advertised.push(Listener { host: self.host.clone(), ..new.clone() });
        }
        listeners.push(new);
        for listener in listeners.iter_mut().filter(|listener| listener.name == for_nodes.name) {
            "SSL".clone_into(&mut listener.protocol);
        }
        let mut lines = listener_lines(&listeners, &advertised);
        let own = for_nodes.name.to_ascii_lowercase();
        lines.push(format!("listener.name.{own}.ssl.client.auth=required"));
        lines.push("ottla.nodes.tls.optional=true".to_owned());
        // Clusters do not show their super users. With an authorizer, those of a plaintext cluster include the nodes.
        let before = if self.has_authorizer() { AS_BEFORE } else { ANONYMOUS };
        let users = made.get("super.users").map_or("", String::as_str);
        lines.push(format!("super.users={before};{users}"));
        let rest = made.iter().filter(|(key, _)| {
            !key.contains("listeners")
                && !key.starts_with("listener.name.nodes.")
                && !matches!(
                    &***key,
                    "listener.security.protocol.map" | "controller.listener.names" | "super.users"
                )
        });
        let of_clients = format!("listener.name.{}.", name.to_ascii_lowercase());
        lines.extend(rest.map(|(key, value)| {
            let value = if key.ends_with("jaas.config") { SECRET } else { value };
            format!("{}={value}", key.replace("listener.name.clients.", &of_clients))
        }));
        Some(lines)
    }

    /// The settings without the plaintext listeners.
    pub(super) fn closed_lines(&self) -> Vec<String> {
        let kept =
            |key: &str| self.addresses(key).into_iter().filter(Listener::is_encrypted).collect::<Vec<_>>();
        let mut lines = listener_lines(&kept("listeners"), &kept("advertised.listeners"));
        let for_clients = self.for_clients().into_iter().find(Listener::is_encrypted);
        if let Some(listener) = for_clients.filter(|_| !self.get("inter.broker.listener.name").is_empty()) {
            lines.push(format!("inter.broker.listener.name={}", listener.name));
        }
        lines
    }

    /// Several nodes can be on one machine.
    fn free_port(&self, all: &[Self]) -> u16 {
        let neighbours = all.iter().filter(|node| node.host == self.host);
        let used: BTreeSet<u16> =
            neighbours.flat_map(|node| node.listeners()).map(|listener| listener.port).collect();
        (FIRST_PORT..u16::MAX).find(|port| !used.contains(port)).unwrap_or(FIRST_PORT)
    }
}

fn listener_lines(listeners: &[Listener], advertised: &[Listener]) -> Vec<String> {
    let addresses = |of: &[Listener]| of.iter().map(Listener::address).collect::<Vec<_>>().join(",");
    let protocols: Vec<String> =
        listeners.iter().map(|listener| format!("{}:{}", listener.name, listener.protocol)).collect();
    let mut lines = vec![format!("listeners={}", addresses(listeners))];
    if !advertised.is_empty() {
        lines.push(format!("advertised.listeners={}", addresses(advertised)));
    }
    lines.push(format!("listener.security.protocol.map={}", protocols.join(",")));
    lines
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Connections of one client, as a node lists them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Connected {
    pub(super) listener: String,
    /// Whether the client is a node.
    pub(super) is_node: bool,
    pub(super) user: String,
    pub(super) client_id: String,
    pub(super) host: String,
}

/// The connections on a page of metrics. `None` if it does not list them all.
pub(super) fn connections(page: &str) -> Option<Vec<Connected>> {
    let left_out = page.lines().find_map(|line| line.strip_prefix("ottla_connections_left_out "))?;
    let row = |line: &str| {
        // Values do not contain quotes.
        let values: Vec<&str> =
            line.strip_prefix("ottla_connections{")?.split('"').skip(1).step_by(2).collect();
        let &[listener, node, user, client_id, host] = &values[..] else { return None };
        let [listener, user, client_id, host] = [listener, user, client_id, host].map(str::to_owned);
        Some(Connected { listener, is_node: !node.is_empty(), user, client_id, host })
    };
    let is_whole = left_out.trim().parse::<f64>().is_ok_and(|count| count < 1.0);
    is_whole.then(|| page.lines().filter_map(row).collect())
}

/// The connections without TLS, which end when the plaintext listeners are closed.
pub(super) fn unencrypted(node: &Node, connected: Vec<Connected>, own_client_id: &str) -> Vec<Connected> {
    let listeners = node.listeners();
    let for_nodes = node.for_nodes().map(|listener| listener.name);
    let is_plain = |client: &Connected| {
        if Some(&client.listener) == for_nodes.as_ref() {
            // Over TLS, a node shows its certificate.
            return client.user == ANONYMOUS;
        }
        let listener = listeners.iter().find(|listener| listener.name == client.listener);
        listener.is_none_or(|listener| !listener.is_encrypted()) && client.client_id != own_client_id
    };
    connected.into_iter().filter(is_plain).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: i32, settings: &[(&str, &str)]) -> Node {
        let settings = settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        Node { id, host: "kafka".to_owned(), settings }
    }

    fn open_node() -> Node {
        node(
            1,
            &[
                ("listeners", "PLAINTEXT://0.0.0.0:9092,CONTROLLER://kafka:9093"),
                ("advertised.listeners", "PLAINTEXT://kafka:9092"),
                ("controller.listener.names", "CONTROLLER"),
            ],
        )
    }

    fn made() -> Overrides {
        let made = [
            ("listeners", "CLIENTS://0.0.0.0:9092,NODES://kafka:9093"),
            ("listener.name.nodes.ssl.client.auth", "required"),
            ("listener.name.clients.plain.sasl.jaas.config", "secret"),
            ("authorizer.class.name", "StandardAuthorizer"),
            ("super.users", "User:admin;User:CN=ottla-node"),
        ];
        made.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
    }

    /// The node with lines added to its file.
    fn restarted(mut node: Node, lines: &[String]) -> Node {
        node.settings.remove("ottla.nodes.tls.optional");
        node.settings.extend(lines.iter().map(|line| {
            let (key, value) = line.split_once('=').unwrap();
            (key.to_owned(), value.to_owned())
        }));
        node
    }

    #[test]
    fn a_node_becomes_secure_in_two_steps() {
        let neighbour = node(2, &[("listeners", "PLAINTEXT://kafka:9094")]);
        let open = open_node();
        assert_eq!(open.stage(), Stage::Open);
        let lines = open.opened_lines(&[open.clone(), neighbour], &made()).unwrap();
        let expected = [
            "listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://kafka:9093,CLIENTS://0.0.0.0:9095",
            "advertised.listeners=PLAINTEXT://kafka:9092,CLIENTS://kafka:9095",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL,CLIENTS:SASL_SSL",
            "listener.name.controller.ssl.client.auth=required",
            "ottla.nodes.tls.optional=true",
            "super.users=User:ANONYMOUS;User:admin;User:CN=ottla-node",
            "authorizer.class.name=StandardAuthorizer",
            "listener.name.clients.plain.sasl.jaas.config=(the value in server.properties)",
        ];
        assert_eq!(lines, expected);
        let both = restarted(open, &lines);
        assert_eq!(both.stage(), Stage::Both);
        let lines = both.closed_lines();
        let expected = [
            "listeners=CONTROLLER://kafka:9093,CLIENTS://0.0.0.0:9095",
            "advertised.listeners=CLIENTS://kafka:9095",
            "listener.security.protocol.map=CONTROLLER:SSL,CLIENTS:SASL_SSL",
        ];
        assert_eq!(lines, expected);
        assert_eq!(restarted(both, &lines).stage(), Stage::Secure);
    }

    #[test]
    fn clients_and_nodes_without_tls_are_found() {
        let open = open_node();
        let both = restarted(open.clone(), &open.opened_lines(&[], &made()).unwrap());
        let row = |listener: &str, node: &str, user: &str, id: &str| {
            format!(
                "ottla_connections{{listener=\"{listener}\",node=\"{node}\",user=\"{user}\",client_id=\"{id}\",host=\"h\"}} 1.0\n"
            )
        };
        let rows = [
            row("PLAINTEXT", "", ANONYMOUS, "own"),
            row("PLAINTEXT", "", ANONYMOUS, "old, app"),
            row("CLIENTS", "", "User:alice", "new"),
            row("CONTROLLER", "2", "User:CN=ottla-node", ""),
            row("CONTROLLER", "3", ANONYMOUS, ""),
        ];
        let page = |left_out: &str| rows.concat() + "ottla_connections_left_out " + left_out + "\n# EOF\n";
        let found = unencrypted(&both, connections(&page("0.0")).unwrap(), "own");
        let found: Vec<_> = found.iter().map(|client| (&*client.client_id, client.is_node)).collect();
        assert_eq!(found, [("old, app", false), ("", true)]);
        assert_eq!(connections(&page("3.0")), None);
    }
}
