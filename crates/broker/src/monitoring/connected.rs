//! The clients that are connected to this node, by listener, for metrics. Before a listener is closed, they show who still
//! uses it.

use crate::security::caller::Caller;
use base::BrokerId;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

/// Clients choose their names. Longer ones are cut.
const NAME_CHARS_MAX: usize = 200;

/// What connections of the same client have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectedClient {
    /// The listener.
    pub listener: Arc<str>,
    /// The node, if the client is one.
    pub node: Option<BrokerId>,
    /// The user, such as `User:alice`.
    pub user: String,
    /// The `client.id`, or nothing.
    pub client_id: String,
    /// The address.
    pub host: IpAddr,
}

/// The number of connections of each client. Bounded by the number of connections.
#[derive(Clone, Debug, Default)]
pub struct Connected(Arc<Mutex<BTreeMap<ConnectedClient, u64>>>);

/// A connection that is counted until this is dropped.
#[derive(Debug)]
pub(crate) struct Counted {
    client: ConnectedClient,
    all: Connected,
}

impl Connected {
    /// At most this many clients, and how many others there are.
    #[must_use]
    pub fn list(&self, clients_max: usize) -> (Vec<(ConnectedClient, u64)>, usize) {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let listed = all.iter().take(clients_max).map(|(client, count)| (client.clone(), *count));
        (listed.collect(), all.len().saturating_sub(clients_max))
    }

    pub(crate) fn count(&self, caller: &Caller) -> Counted {
        let client = ConnectedClient::of(caller);
        self.add(&client);
        Counted { client, all: self.clone() }
    }

    fn add(&self, client: &ConnectedClient) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *all.entry(client.clone()).or_default() += 1;
    }

    fn remove(&self, client: &ConnectedClient) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = all.get_mut(client) {
            *count -= 1;
            if *count == 0 {
                all.remove(client);
            }
        }
    }
}

impl Counted {
    /// The client has logged in, or has changed its `client.id`.
    pub(crate) fn change(&mut self, caller: &Caller) {
        let client = ConnectedClient::of(caller);
        if client != self.client {
            self.all.remove(&self.client);
            self.all.add(&client);
            self.client = client;
        }
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.all.remove(&self.client);
    }
}

impl ConnectedClient {
    fn of(caller: &Caller) -> Self {
        Self {
            listener: caller.listener.clone(),
            node: caller.node,
            user: label(&caller.principal.to_string()),
            client_id: label(caller.client_id.as_deref().unwrap_or_default()),
            host: caller.host,
        }
    }
}

/// Some characters would break the page with the metrics.
pub(crate) fn label(name: &str) -> String {
    let safe = |c: char| if c.is_control() || c == '"' || c == '\\' { '_' } else { c };
    name.chars().take(NAME_CHARS_MAX).map(safe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_count_as_those_of_their_latest_client_until_they_end() {
        let connected = Connected::default();
        let mut caller = Caller::new([10, 0, 0, 7].into(), "PLAINTEXT".into());
        let mut first = connected.count(&caller);
        let second = connected.count(&caller);
        caller.client_id = Some("a\"} 1\nb".into());
        first.change(&caller);
        let (clients, more) = connected.list(10);
        let clients: Vec<_> = clients.iter().map(|(client, count)| (&*client.client_id, *count)).collect();
        assert_eq!((clients, more), (vec![("", 1), ("a_} 1_b", 1)], 0));
        assert_eq!(connected.list(1).1, 1);
        drop((first, second));
        assert_eq!(connected.list(10), (Vec::new(), 0));
    }
}
