//! The accounts by which nodes log in to each other.
//!
//! Kafka creates the SCRAM user of its nodes in a format step, which Ottla does not have. A node therefore accepts the account in its
//! own file, on the listener that the account is for.

use auth::sasl::scram::{Credential, ITERATIONS_MIN, ScramMechanism, salt_password};
use auth::sasl::{Client, Mechanism};
use auth::{NodeSecret, Secret};
use cluster::config::{Connector, InitialUser, NodeConfig, NodeLogin, PeerConfig, Route};
use cluster::controller::ScramChange;
use std::sync::Arc;

/// The accounts of this node.
#[derive(Debug)]
pub struct NodeLogins {
    peers: PeerConfig,
    secret: NodeSecret,
    credentials: Vec<NodeCredential>,
}

/// The account of this node as a user of SCRAM.
#[derive(Debug)]
pub(crate) struct NodeCredential {
    listener: String,
    user: String,
    mechanism: ScramMechanism,
    pub(crate) credential: Arc<Credential>,
    /// The metadata reach this node over that listener, so the login must not depend on them.
    pub(crate) is_needed_for_metadata: bool,
}

impl NodeLogins {
    /// The accounts in a node's settings.
    #[must_use]
    pub fn new(config: &NodeConfig, secret: NodeSecret) -> Self {
        let peers = config.peers.clone();
        let credential = |connector: &Connector| {
            let NodeLogin { mechanism: Mechanism::Scram(mechanism), account } = connector.usable_login()?
            else {
                return None;
            };
            let credential = derive(*mechanism, &account.password, ITERATIONS_MIN, secret.nonce(u64::MAX));
            let carries_quorum =
                connector.listener == peers.own.listener && !peers.polls && config.quorum.has_peers();
            Some(NodeCredential {
                listener: connector.listener.clone(),
                user: account.user.clone(),
                mechanism: *mechanism,
                credential: Arc::new(credential),
                is_needed_for_metadata: carries_quorum
                    || config.listeners.is_controller_listener(&connector.listener),
            })
        };
        let broker =
            Some(&peers.broker).filter(|broker| peers.replicates_over_broker && **broker != peers.own);
        let credentials = [&peers.own].into_iter().chain(broker).filter_map(credential).collect();
        Self { peers, secret, credentials }
    }

    /// The SCRAM users with which this node founds a cluster.
    pub(crate) fn initial_users(&self, config: &NodeConfig) -> Vec<ScramChange> {
        let change = |(number, user): (u64, &InitialUser)| {
            let salt = self.secret.nonce(u64::MAX - number);
            let credential = Some(derive(user.mechanism, &user.password, user.iterations, salt));
            ScramChange { user: user.name.clone(), mechanism: Some(user.mechanism), credential }
        };
        (1..).zip(&config.sasl.initial_users).map(change).collect()
    }

    /// Begins a login to another node; `None` if the route needs none. `random` is drawn only for a login.
    pub(crate) fn begin(&self, route: Route, random: impl FnOnce() -> u64) -> Option<(Mechanism, Client)> {
        let NodeLogin { mechanism, account } = self.peers.connector(route).usable_login()?;
        // Reactors number their nonces from zero.
        let nonce = self.secret.nonce(random() | 1 << 63);
        Some((*mechanism, Client::new(*mechanism, account.clone(), nonce)?))
    }

    /// The credential of a user of a listener, if that is the account of this node.
    pub(crate) fn credential(
        &self,
        listener: &str,
        mechanism: ScramMechanism,
        user: &str,
    ) -> Option<&NodeCredential> {
        self.credentials
            .iter()
            .find(|own| own.listener == listener && own.mechanism == mechanism && own.user == user)
    }
}

fn derive(mechanism: ScramMechanism, password: &Secret, iterations: u32, salt: String) -> Credential {
    let salted = salt_password(mechanism, password, salt.as_bytes(), iterations);
    Credential::of_salted(mechanism, salted.expose(), salt.as_bytes(), iterations)
}
