use super::*;
use crate::disk::tests::contract;
use crate::disk::{DiskErrorKind, Fault, MemDisk, Operation, Resource};
use base::Rng;

fn cached(open_max: usize) -> (MemDisk, HandleCache) {
    let disk = MemDisk::new();
    (disk.clone(), HandleCache::new(Arc::new(disk), open_max))
}

fn write(file: &dyn DiskFile, at: u64, data: &[u8]) {
    file.write_at(&mut [IoSlice::new(data)], at).unwrap();
}

fn content(file: &dyn DiskFile) -> Vec<u8> {
    let mut bytes = vec![0; 64];
    let read = file.read_at(&mut bytes, 0).unwrap();
    bytes.truncate(read);
    bytes
}

/// Files `0`, `1` … with their own number as flushed content.
fn files(disk: &HandleCache, count: u8) -> Vec<Arc<dyn DiskFile>> {
    let make = |number: u8| {
        let file = disk.open(&number.to_string(), OpenMode::Create).unwrap();
        write(&*file, 0, &[number]);
        file.sync_data().unwrap();
        file
    };
    (0..count).map(make).collect()
}

#[test]
fn it_keeps_the_contract_of_a_disk() {
    for open_max in [0, 1, 2, 100] {
        contract(&cached(open_max).1);
    }
}

#[test]
fn many_files_are_in_use_and_few_are_open() {
    let (disk, cache) = cached(4);
    let files = files(&cache, 50);
    for round in 0..3 {
        for (number, file) in (0..).zip(&files) {
            assert_eq!(content(&**file), [number], "round {round}");
            assert!(disk.open_files() <= 5, "{}", disk.open_files());
        }
    }
    drop(files);
    assert_eq!(disk.open_files(), 0);
}

#[test]
fn a_file_with_unflushed_bytes_stays_open_until_it_is_flushed() {
    let (disk, cache) = cached(2);
    let clean = files(&cache, 10);
    let dirty: Vec<_> =
        (10..20).map(|number| cache.open(&number.to_string(), OpenMode::Create).unwrap()).collect();
    dirty.iter().for_each(|file| write(&**file, 0, b"x"));
    clean.iter().for_each(|file| assert_eq!(content(&**file).len(), 1));
    assert!(disk.open_files() >= dirty.len());
    assert!(cache.wants_flush(), "nothing can be closed");
    let read_all = || clean.iter().for_each(|file| assert_eq!(content(&**file).len(), 1));
    dirty[0].sync_data().unwrap();
    cache.sync_fs().unwrap();
    assert!(!cache.wants_flush());
    assert!(disk.open_files() <= 2, "{}", disk.open_files());
    // A failed flush covers nothing: the handle that could report the lost write again is kept.
    write(&*dirty[1], 1, b"y");
    disk.inject(Operation::Sync, 0, Fault::LostSync);
    dirty[1].sync_data().unwrap_err();
    (0..5).for_each(|_| read_all());
    assert!(cache.shared.files_at("11")[0].state().handle.is_some());
}

#[test]
fn a_write_during_a_flush_of_the_file_system_is_not_covered_by_it() {
    let (_, cache) = cached(2);
    let file = cache.open("f", OpenMode::Create).unwrap();
    let known = cache.shared.files_at("f").remove(0);
    let covered = cache.shared.flushes.fetch_add(1, Ordering::AcqRel);
    write(&*file, 0, b"late");
    cache.shared.flushed.fetch_max(covered, Ordering::AcqRel);
    known.was_used.store(false, Ordering::Relaxed);
    assert!(known.close_if_idle().is_none());
    cache.sync_fs().unwrap();
    assert!(known.close_if_idle().is_some());
}

#[test]
fn a_handle_that_is_held_stays_open() {
    let (disk, cache) = cached(1);
    let files = files(&cache, 5);
    let held: Vec<_> = files.iter().map(|file| file.clone().held_open().unwrap()).collect();
    files.iter().for_each(|file| assert_eq!(content(&**file).len(), 1));
    assert_eq!(disk.open_files(), 5);
    drop(held);
    cache.sync_fs().unwrap();
    assert_eq!(disk.open_files(), 1);
}

#[test]
fn a_shortage_of_open_files_closes_some_and_tries_again() {
    let (disk, cache) = cached(1_000);
    let files = files(&cache, 60);
    disk.set_open_files_max(Some(60));
    let more = cache.open("more", OpenMode::Create).unwrap();
    assert!(disk.open_files() < 60, "idle files made way");
    cache.list("").unwrap();
    cache.sync_dir("").unwrap();
    disk.set_open_files_max(Some(0));
    let refused = cache.open("5", OpenMode::Read).unwrap_err();
    assert_eq!(refused.kind, DiskErrorKind::Lacks(Resource::OpenFiles));
    assert!(refused.is_retriable());
    disk.set_open_files_max(None);
    assert!(files.iter().all(|file| content(&**file).len() == 1));
    drop(more);
}

#[test]
fn files_are_found_by_their_new_names_and_read_after_their_removal() {
    let (disk, cache) = cached(0);
    cache.create_dir("a").unwrap();
    let file = cache.open("a/f", OpenMode::Create).unwrap();
    write(&*file, 0, b"first");
    cache.sync_fs().unwrap();
    let others = files(&cache, 5);
    let churn =
        || (0..4).for_each(|_| others.iter().for_each(|other| assert_eq!(content(&**other).len(), 1)));
    churn();
    cache.rename("a/f", "a/g").unwrap();
    cache.rename("a", "b").unwrap();
    churn();
    assert!(cache.shared.files_at("b/g")[0].state().handle.is_none(), "it was closed meanwhile");
    assert_eq!(content(&*file), b"first");
    // Another file takes its name, then that one is removed: both can still be read.
    let second = cache.open("b/h", OpenMode::Create).unwrap();
    write(&*second, 0, b"second");
    cache.sync_fs().unwrap();
    churn();
    cache.rename("b/h", "b/g").unwrap();
    churn();
    assert_eq!((content(&*file), content(&*second)), (b"first".to_vec(), b"second".to_vec()));
    cache.remove("b/g").unwrap();
    churn();
    assert_eq!((content(&*file), content(&*second)), (b"first".to_vec(), b"second".to_vec()));
    drop((file, second, others));
    assert_eq!(disk.open_files(), 0);
    assert!(lock(&cache.shared.names).is_empty());
}

/// The same operations on a plain disk and on a cached one read the same.
#[test]
fn it_reads_what_a_disk_without_a_bound_reads() {
    for seed in 0..200 {
        let mut rng = Rng::new(seed);
        let plain = MemDisk::new();
        let (_, cache) = cached(rng.index(4));
        let mut open: Vec<(Arc<dyn DiskFile>, Arc<dyn DiskFile>)> = Vec::new();
        for _ in 0..200 {
            let (name, other) = (rng.below(6).to_string(), rng.below(6).to_string());
            match rng.below(8) {
                0..=2 => {
                    let mode = [OpenMode::Read, OpenMode::Write, OpenMode::Replace][rng.index(3)];
                    match (plain.open(&name, mode), cache.open(&name, mode)) {
                        (Ok(expected), Ok(found)) => open.push((expected, found)),
                        (expected, found) => assert_eq!(expected.unwrap_err(), found.unwrap_err()),
                    }
                }
                3 => assert_eq!(plain.rename(&name, &other), cache.rename(&name, &other)),
                4 => assert_eq!(plain.remove(&name), cache.remove(&name)),
                5 if rng.chance(1, 3) => cache.sync_fs().unwrap(),
                _ if open.is_empty() => {}
                6 => {
                    let (expected, found) = &open[rng.index(open.len())];
                    let (at, byte) = (rng.below(10), [u8::try_from(rng.below(256)).unwrap()]);
                    write(&**expected, at, &byte);
                    write(&**found, at, &byte);
                }
                _ if rng.chance(1, 4) => drop(open.swap_remove(rng.index(open.len()))),
                _ => {
                    let (expected, found) = &open[rng.index(open.len())];
                    assert_eq!(content(&**expected), content(&**found), "seed {seed}");
                }
            }
        }
    }
}
