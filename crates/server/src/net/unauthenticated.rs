//! Connections whose clients have not authenticated yet. Their number is bounded: at the bound, new connections replace old ones,
//! first those of the address that has the most. A flood from one address therefore keeps out no client of another.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Between addresses with about as many connections, none is replaced before this time. A login takes a tenth of it on a busy node.
const GRACE: Duration = Duration::from_secs(2);

/// Such connections. Older ones have lower numbers.
#[derive(Debug, Default)]
pub(crate) struct Unauthenticated {
    connections: BTreeMap<u64, Connection>,
    by_address: BTreeMap<IpAddr, BTreeSet<u64>>,
    /// The addresses, by the number of their connections.
    by_count: BTreeSet<(usize, IpAddr)>,
    next: u64,
}

#[derive(Debug)]
struct Connection {
    address: IpAddr,
    since: Instant,
    /// Notified when the connection is replaced.
    replaced: Arc<Notify>,
}

impl Unauthenticated {
    /// Adds a connection. If there are `max` already, it replaces one. Returns `None` if none can be replaced: then the new
    /// connection has to be closed.
    pub(crate) fn add(&mut self, address: IpAddr, max: usize, now: Instant) -> Option<(u64, Arc<Notify>)> {
        if self.connections.len() >= max {
            let number = self.replaceable(address, now)?;
            self.connections.get(&number)?.replaced.notify_one();
            self.remove(number);
        }
        self.next += 1;
        let (number, replaced) = (self.next, Arc::new(Notify::new()));
        self.connections.insert(number, Connection { address, since: now, replaced: replaced.clone() });
        self.change(address, |numbers| numbers.insert(number));
        Some((number, replaced))
    }

    pub(crate) fn len(&self) -> usize {
        self.connections.len()
    }

    /// Removes a connection that has authenticated or is closed.
    pub(crate) fn remove(&mut self, number: u64) {
        if let Some(Connection { address, .. }) = self.connections.remove(&number) {
            self.change(address, |numbers| numbers.remove(&number));
        }
    }

    /// The connection that makes room for a new one from this address.
    fn replaceable(&self, address: IpAddr, now: Instant) -> Option<u64> {
        let own = self.by_address.get(&address);
        let (most, busiest) = self.by_count.last()?;
        if *most > own.map_or(0, BTreeSet::len) + 1 {
            return self.by_address.get(busiest)?.first().copied();
        }
        let oldest = own.and_then(BTreeSet::first).or_else(|| self.connections.keys().next())?;
        (now.duration_since(self.connections.get(oldest)?.since) >= GRACE).then_some(*oldest)
    }

    fn change(&mut self, address: IpAddr, change: impl FnOnce(&mut BTreeSet<u64>) -> bool) {
        let mut numbers = self.by_address.remove(&address).unwrap_or_default();
        self.by_count.remove(&(numbers.len(), address));
        change(&mut numbers);
        if !numbers.is_empty() {
            self.by_count.insert((numbers.len(), address));
            self.by_address.insert(address, numbers);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::Future as _;
    use std::pin::pin;
    use std::task::{Context, Waker};

    fn is_replaced(connection: &Notify) -> bool {
        pin!(connection.notified()).poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    fn host(number: u8) -> IpAddr {
        [192, 0, 2, number].into()
    }

    #[test]
    fn a_flood_from_one_address_keeps_out_no_other() {
        let (mut connections, start) = (Unauthenticated::default(), Instant::now());
        let flood: Vec<_> = (0..100).filter_map(|_| connections.add(host(1), 10, start)).collect();
        assert_eq!(flood.len(), 10);
        let (_, other) = connections.add(host(2), 10, start).unwrap();
        assert!(is_replaced(&flood[0].1));
        for second in 0..100 {
            connections.add(host(1), 10, start + Duration::from_secs(second));
        }
        assert!(!is_replaced(&other));
        (0..=connections.next).for_each(|number| connections.remove(number));
        assert!(connections.by_address.is_empty() && connections.by_count.is_empty());
    }

    #[test]
    fn new_connections_replace_old_ones() {
        let (mut connections, start) = (Unauthenticated::default(), Instant::now());
        let (_, first) = connections.add(host(1), 2, start).unwrap();
        let (second_number, second) = connections.add(host(1), 2, start).unwrap();
        assert!(
            connections.add(host(1), 2, start + Duration::from_secs(1)).is_none(),
            "they may still be logging in"
        );
        let later = start + Duration::from_secs(3);
        assert!(connections.add(host(1), 2, later).is_some());
        assert!(is_replaced(&first) && !is_replaced(&second), "the oldest has to go, and no other");
        connections.remove(second_number);
        assert!(connections.add(host(1), 2, later).is_some(), "one has logged in");
        assert!(connections.add(host(1), 2, later).is_none());
    }
}
