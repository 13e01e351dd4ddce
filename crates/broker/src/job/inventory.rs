//! Looks for missing segments in the metadata log and in all partitions of the node, one after the other.

use crate::monitoring::health::{Check, Finding, Health};
use crate::node::view::Replicas;
use crate::raft_store::RaftStore;
use replica::{LogLine, Replica};
use std::sync::Arc;

/// The result of a pass.
#[derive(Debug, Default)]
pub struct Inventoried {
    /// Each with what it lacks.
    pub(crate) damaged: Vec<(Arc<Replica>, String)>,
    pub(crate) lines: Vec<LogLine>,
}

pub(super) fn run(replicas: &Replicas, store: Option<&RaftStore>, health: &Health) -> Inventoried {
    let remedy = "It cannot start again like this. Run `ottla backup create` now; then stop it, and run `ottla storage repair`";
    let damage = store.and_then(RaftStore::take_inventory);
    health.set_part(Check::Damage, "metadata", damage.map(|what| Finding::fault(what, remedy)));
    let mut done = Inventoried::default();
    for replica in replicas.values() {
        done.damaged.extend(replica.take_inventory(&mut done.lines).map(|what| (replica.clone(), what)));
    }
    done
}
