//! A corrupt base offset that fits into a gap from compaction, or looks like one.

use super::Site;
use base::plant::{Bug, assert_caught};
use seglog::disk::{Disk as _, OpenMode};
use seglog::durable::read_small;
use wire::ErrorCode;

const SEGMENT: &str = "t-0/00000000000000000000.log";
const INDEX: &str = "t-0/00000000000000000000.gapindex";

/// Leaves the offsets 0, 6, 12 and 17 in the first segment.
fn compacted(replicas: &[i32], file: &str) -> Site {
    let file = format!("log.cleaner.backoff.ms=100 log.roll.ms=1000 ottla.balancer.enable=false {file}");
    let mut site = Site::start(&[&*file; 3]);
    site.create("t", replicas, "cleanup.policy=compact");
    for offset in 0..18 {
        assert_eq!(site.write_aged(0, &[if offset % 6 == 0 { offset } else { 1 }], Some(b"value")), 0);
    }
    site.run(2_000);
    site.fill(1, 10).run(70_000);
    site
}

/// Moves the offset 6 of node 1 to 7 or 4. Returns the intact segment.
fn shift(mut site: Site, bit: u64) -> (Site, Vec<u8>) {
    let batches = site.batches(0);
    assert_eq!(Vec::from_iter(batches.iter().map(|batch| batch.base_offset)), [0, 6, 12, 17]);
    let intact = read_small(site.disk(1), SEGMENT).unwrap().unwrap();
    site.disk(1).flip_bit(SEGMENT, (batches[0].total_bytes() + 7) * 8 + bit).unwrap();
    (site, intact)
}

#[test]
fn the_only_copy_is_reported_and_not_served() {
    for bit in [0, 1] {
        let (mut site, _) = shift(compacted(&[1], "ottla.scrub.bytes.per.second=0"), bit);
        assert_eq!(site.batches(0).len(), 1);
        for _ in 0..2 {
            for offset in [1, 6] {
                let code = site.fetch(offset).responses[0].partitions[0].error_code;
                assert_eq!(code, ErrorCode::KafkaStorageError as i16);
            }
            site.run(1_000);
            assert!(
                format!("{:?}", site.node(1).unwrap().shared.health.findings()).contains("t-0 is damaged")
            );
            assert_eq!(site.batches(8)[0].base_offset, 12);
            site.take_down(1);
            site.bring_up(1);
        }
    }
}

#[test]
fn the_scrubber_or_a_new_replica_has_it_replaced_by_an_intact_copy() {
    for (file, replicas) in [("ottla.scrub.interval.ms=1000", 2), ("ottla.scrub.bytes.per.second=0", 3)] {
        let (mut site, intact) = shift(compacted(&[1, 2], file), 0);
        site.reassign(&[1, 2, 3][..replicas]);
        site.run(30_000);
        assert_eq!(site.partition().isr.len(), replicas, "{:#?}", site.log);
        for node in 1..=replicas {
            assert!(read_small(site.disk(node), SEGMENT).unwrap().unwrap().starts_with(&intact));
        }
    }
}

#[test]
fn the_scrubber_has_a_missing_or_corrupt_gap_index_written_again_once() {
    for is_missing in [true, false] {
        let mut site = compacted(&[1], "ottla.scrub.interval.ms=1000");
        let index = read_small(site.disk(1), INDEX).unwrap();
        site.take_down(1);
        match is_missing {
            true => site.disk(1).remove(INDEX).unwrap(),
            false => site.disk(1).flip_bit(INDEX, 12 * 8 + 70).unwrap(),
        }
        site.bring_up(1);
        site.run(70_000);
        assert_eq!(read_small(site.disk(1), INDEX).unwrap(), index);
        let written = site.disk(1).open(INDEX, OpenMode::Read).unwrap().modified();
        site.run(70_000);
        assert_eq!(site.disk(1).open(INDEX, OpenMode::Read).unwrap().modified(), written);
        assert_eq!(shift(site, 0).0.batches(0).len(), 1);
    }
}

#[test]
fn without_the_gap_index_records_would_move() {
    assert_caught(Bug::B46, the_scrubber_or_a_new_replica_has_it_replaced_by_an_intact_copy);
}

#[test]
fn a_consumer_gets_no_corrupt_header_from_the_middle_of_a_read() {
    /// The bits of a batch with the lowest two bytes of its base offset, and the lowest of its leader epoch.
    const BITS: [u64; 5] = [48, 56, 57, 58, 120];
    for bytes in [10, 3_000] {
        let mut site = Site::start(&["ottla.scrub.bytes.per.second=0"]);
        site.create("t", &[1], "");
        site.fill(6, bytes).run(2_000);
        let intact = site.batches(0);
        for (batch, bit) in (1..6).flat_map(|batch| BITS.map(|bit| (batch, bit))) {
            let bit = batch as u64 * intact[0].total_bytes() * 8 + bit;
            site.disk(1).flip_bit(SEGMENT, bit).unwrap();
            assert_eq!(site.batches(0), intact[..batch], "bit {bit}");
            site.disk(1).flip_bit(SEGMENT, bit).unwrap();
        }
    }
}

#[test]
fn without_the_check_a_consumer_would_get_moved_records() {
    assert_caught(Bug::B47, a_consumer_gets_no_corrupt_header_from_the_middle_of_a_read);
}
