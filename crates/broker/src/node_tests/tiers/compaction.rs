//! Compacted topics are compacted in the store.

use super::{FILE, Site};
use base::plant::{Bug, assert_caught};
use std::collections::BTreeMap;

pub(super) fn compacted() -> Site {
    let mut site = Site::start(&[&format!("{FILE} log.cleaner.backoff.ms=100")]);
    let topic = "remote.storage.enable=true local.retention.ms=200 cleanup.policy=compact delete.retention.ms=500 \
        min.cleanable.dirty.ratio=0.01";
    assert_eq!(site.create("t", &[1], topic), 0);
    site
}

impl Site {
    pub(super) fn put(&mut self, key: u32, has_value: bool) {
        assert_eq!(self.write_aged(0, &key.to_be_bytes(), has_value.then_some(&[1; 100])), 0);
        self.run(20);
    }
}

#[test]
fn the_store_keeps_the_latest_record_of_each_key() {
    let (mut site, mut latest, mut rng) = (compacted(), BTreeMap::new(), base::Rng::new(1));
    // More keys than one pass holds.
    for offset in 0..1_200 {
        let (key, has_value) = (u32::try_from(rng.below(300)).unwrap(), rng.chance(9, 10));
        site.put(key, has_value);
        latest.insert(key.to_be_bytes().to_vec(), (offset, has_value));
    }
    site.stream(10).run(30_000);
    site.stream(10).run(30_000);
    let mut expected: Vec<_> =
        latest.into_iter().filter(|(_, last)| last.1).map(|(key, last)| (last.0, key, true)).collect();
    expected.sort();
    let mut found = site.read_all().unwrap();
    found.retain(|record| record.0 < 1_200);
    assert_eq!(found, expected);
    let stored: usize = site.store.objects.0.values().map(bytes::Bytes::len).sum();
    assert!(stored < 100_000, "{stored}");
}

#[test]
fn a_deleted_key_does_not_come_back_from_the_store() {
    let mut site = compacted();
    site.put(1, true);
    assert!(site.stream(10).usage(1).local_start > 0);
    site.store.fails = Some(|_| true);
    site.put(1, false);
    site.stream(10).stream(10).stream(10);
    site.store.fails = None;
    site.stream(10).run(70_000);
    let last = site.read_all().unwrap().into_iter().rfind(|record| record.1 == 1_u32.to_be_bytes());
    assert!(last.is_none_or(|record| !record.2));
}

#[test]
fn without_their_rules_compaction_would_stop_readers_or_revive_keys() {
    assert_caught(Bug::T9, the_store_keeps_the_latest_record_of_each_key);
    assert_caught(Bug::T16, a_deleted_key_does_not_come_back_from_the_store);
}
