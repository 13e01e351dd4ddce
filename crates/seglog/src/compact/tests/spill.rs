//! Compaction of more keys than fit in memory.

use super::*;
use crate::compact::CompactError;
use crate::compact::scratch::Scratch;

const KEYS: u32 = 3_000;
/// Four buckets. Two thirds of the keys fit.
const LITTLE_MEMORY: usize = 256 << 10;

/// Writes each key once, in batches of 50.
fn write_keys(log: &mut Log, keys: impl Iterator<Item = u32>, value: u8) {
    for keys in keys.collect::<Vec<_>>().chunks(50) {
        let mut builder = BatchBuilder::new(BatchMeta::default());
        for key in keys {
            let key = format!("{key:064}");
            let (key, value) = (Some(key.as_bytes()), Some(&[value][..]));
            builder.push(&RecordFields { timestamp: at(0).wall.0, key, value, headers: &[] });
        }
        let bytes = builder.finish();
        let checked = CheckedBatches::from_produce(&bytes).unwrap();
        log.append(&checked, Origin::Client { strict: false }, LeaderEpoch(1), at(0)).unwrap();
    }
    log.roll(at(0)).unwrap();
}

/// A log with every key twice.
fn written(disk: &MemDisk) -> Log {
    let mut log = open(disk, at(0));
    log.configure(LogConfig { segment_bytes: 50_000, ..config() });
    write_keys(&mut log, 0..KEYS, 0);
    write_keys(&mut log, (0..KEYS).rev(), 1);
    flush(&mut log);
    log
}

#[test]
fn one_run_compacts_more_keys_than_fit_in_memory() {
    let disk = MemDisk::new();
    let mut log = written(&disk);
    for value in 2..4 {
        let expected: Vec<_> = latest(&consume(&mut log).unwrap().0).into_values().collect();
        assert!(compact(&mut log, at(0), LITTLE_MEMORY));
        assert_eq!(log.cleaned_to(), log.end());
        let mut after = consume(&mut log).unwrap().0;
        after.sort_by(|a, b| a.key.cmp(&b.key));
        assert_eq!(after, expected);
        assert!(disk.list("c-0").unwrap().iter().all(|entry| !entry.name.ends_with(".cleaned")));
        // These void some records of the compacted part.
        write_keys(&mut log, KEYS / 2..KEYS * 2, value);
    }
}

#[test]
fn keys_that_overflow_a_bucket_wait_for_the_next_run() {
    let mut log = written(&MemDisk::new());
    let (before, spans) = consume(&mut log).unwrap();
    let mut runs = 0;
    while compact(&mut log, at(0), LITTLE_MEMORY / 4) {
        runs += 1;
        let cleaned_to = log.cleaned_to().0;
        assert!(spans.iter().any(|span| span.1 == cleaned_to), "{cleaned_to} is within a batch");
        check(&before, &consume(&mut log).unwrap().0, cleaned_to, runs);
    }
    assert_eq!(log.cleaned_to(), log.end());
    assert!((2..10).contains(&runs), "memory alone takes 12 runs, and this took {runs}");
}

#[test]
fn without_space_for_the_keys_a_run_compacts_those_that_fit_in_memory() {
    let disk = MemDisk::new();
    let mut log = written(&disk);
    let (before, _) = consume(&mut log).unwrap();
    // Recording the flush point allocates its file.
    log.dir().flush_round(Vec::new()).unwrap();
    let space = disk.space().unwrap();
    disk.set_capacity(Some(space.total - space.free + 60_000));
    // The temporary file gets half of the space, which is less than the keys that fit in memory.
    assert!(compact(&mut log, at(0), LITTLE_MEMORY / 4));
    assert_eq!(log.cleaned_to(), EndOffset(500));
    check(&before, &consume(&mut log).unwrap().0, 500, 0);
}

#[test]
fn a_disk_that_fails_at_any_time_loses_no_value() {
    for operations in (0..).step_by(23) {
        let disk = MemDisk::new();
        let mut log = written(&disk);
        let (before, _) = consume(&mut log).unwrap();
        let end = log.end();
        let job = plan(&mut log, end, at(0)).unwrap();
        disk.fail_from(Some(disk.operations() + operations));
        let result = job.run(&InvertingCodec, LITTLE_MEMORY);
        assert!(!matches!(result, Err(CompactError::Damaged(_))));
        disk.fail_from(None);
        drop(log);
        let after = disk.crash_clone(&mut Rng::new(operations), 50);
        check(&before, &consume(&mut open(&after, at(0))).unwrap().0, 0, operations);
        assert!(after.list("c-0").unwrap().iter().all(|entry| !entry.name.ends_with(".cleaned")));
        if result.is_ok() {
            return;
        }
    }
}

#[test]
fn entries_larger_than_a_chunk_are_read_whole_and_in_order() {
    let mut log = written(&MemDisk::new());
    let end = log.end();
    let job = plan(&mut log, end, at(0)).unwrap();
    let mut scratch = Scratch::create(&job, 2, 4).unwrap();
    for (stream, entry) in [(0, "ab"), (1, "x"), (0, "cd"), (0, "e"), (0, "fghijk"), (0, "l")] {
        scratch.push(stream, [entry.as_bytes()]).unwrap();
    }
    scratch.release(0).unwrap();
    let read = |index| {
        let mut chunk = Vec::new();
        scratch.read(0, index, &mut chunk).unwrap().then(|| String::from_utf8(chunk).unwrap())
    };
    assert_eq!((0..).map_while(read).collect::<Vec<_>>(), ["abcd", "e", "fghijk", "l"]);
}
