//! Commits drop objects, and the garbage list passes them on to the next leader.

use super::manifests::is_manifest_put;
use super::snapshots::with_records;
use super::{REMOTE, Site, tiered};
use tier::Operation;

impl Site {
    fn listed_garbage(&self) -> Option<usize> {
        self.newest_manifest().garbage.as_ref().map(|list| list.names().len())
    }

    fn has_empty_store(&self) -> bool {
        self.paths(|path| path.matches('/').count() > 1).is_empty()
    }
}

fn is_deletion(operation: &Operation) -> bool {
    matches!(operation, Operation::Delete(_))
}

#[test]
fn expired_objects_are_deleted_by_a_later_leader() {
    for commits in [true, false] {
        let mut site = tiered(1, &[1], REMOTE);
        site.stream(120).store.fails = Some(if commits { is_deletion } else { is_manifest_put });
        assert!(site.newest_manifest().pages.len() > 2);
        commits.then(|| site.restart(1));
        site.trim(110);
        site.run(2_000);
        site.kill(1, 100);
        site.store.fails = None;
        site.bring_up(1);
        site.stream(1).run(200_000);
        let stored: usize = site.files().values().map(bytes::Bytes::len).sum();
        assert!((stored as u64) < 2 * site.usage(1).remote_bytes);
        assert_eq!((site.stream(1).listed_garbage(), &*site.findings(1)), (Some(0), "[]"));
        site.has_exactly(110..122);
    }
}

#[test]
fn a_leader_deletes_its_own_uploads_that_no_commit_has_taken() {
    let mut site = with_records();
    site.store.fails = Some(|it| matches!(it, Operation::Put(path, _) if path.ends_with(".data")));
    site.store.loses_responses = true;
    let failed = site.uploaded_by(|site| site.stream(5).run(3_000));
    site.trim(15);
    site.store.fails = None;
    site.stream(1).run(100_000);
    assert!(site.files().keys().all(|name| !failed.contains_key(name)));
    assert_eq!(site.findings(1), "[]");
}

#[test]
fn what_compaction_has_replaced_before_a_restart_is_deleted() {
    let mut site = super::compaction::compacted();
    site.store.fails = Some(|operation| matches!(operation, Operation::Delete(_)));
    (0..200).for_each(|key| site.put(key % 20, key % 7 != 0));
    let before = site.data_objects().len();
    site.kill(1, 100);
    site.store.fails = None;
    site.bring_up(1);
    site.run(20_000);
    assert!(site.data_objects().len() < before / 4);
    assert_eq!(site.findings(1), "[]");
}

#[test]
fn an_idle_partition_drops_the_list_of_a_large_deletion() {
    let mut site = tiered(1, &[1], REMOTE);
    (0..2_200).for_each(|_| site.fill(1, 230).run(250));
    site.stream(1).store.fails = Some(is_deletion);
    site.trim(2_200);
    site.run(5_000);
    assert!(site.listed_garbage() > Some(1_000), "{:?}", site.listed_garbage());
    site.store.fails = None;
    site.run(100_000);
    assert_eq!((site.listed_garbage(), site.data_objects().len()), (Some(0), 1));
    site.has_exactly(2_200..2_201);
}

#[test]
fn a_purge_goes_on_in_a_full_store() {
    let mut site = with_records();
    site.store.fails = Some(|it| matches!(it, Operation::Put(..)));
    assert_eq!(site.delete("t"), 0);
    site.run(100_000);
    assert!(site.has_empty_store());
}

#[test]
fn a_purge_deletes_the_uploads_that_the_deletion_has_interrupted_also_if_they_land_late() {
    let mut site = with_records();
    site.store.fails = Some(is_manifest_put);
    let interrupted = site.uploaded_by(|site| site.stream(1).run(0));
    let late = site.remove(&interrupted);
    site.store.objects.0.extend(late.clone());
    assert_eq!(site.delete("t"), 0);
    site.run(100_000);
    assert!(site.has_empty_store());
    site.store.objects.0.extend(late);
    site.run(100_000);
    assert!(site.has_empty_store() && site.findings(1) == "[]");
}

#[test]
fn the_catalog_follows_each_commit() {
    let mut site = tiered(1, &[1], REMOTE);
    for end in [10, 20] {
        let path = site.stream(10).paths(|path| path.ends_with(tier::CATALOG)).pop_first().unwrap();
        let cluster = path.split('/').next().unwrap().into();
        let read = tier::Request { cluster, place: tier::TierPartition::NONE, task: tier::Task::ReadCatalog };
        let answer = read.finish(Ok(site.store.objects.apply(read.operation())));
        let Ok(tier::Answer::Catalog(catalog)) = answer else { panic!("{answer:?}") };
        assert_eq!(Vec::from_iter(catalog.commits.unwrap().iter().map(|(_, it)| it.end.0)), [end]);
    }
}
