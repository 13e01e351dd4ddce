//! Fetches that meet a changed record before the scrubber does.

use super::Site;
use base::plant::{Bug, assert_caught};
use seglog::durable::read_small;
use wire::record::parse_batches;
use wire::{ErrorCode, Records};

const SEGMENT: &str = "t-0/00000000000000000000.log";
const NO_SCRUBBER: &str = "ottla.scrub.bytes.per.second=0";

/// Writes four batches, and two seconds later flips a bit in the value of one of them on a node.
fn change_record(site: &mut Site, node: usize, batch: usize, value_bytes: usize) {
    site.fill(4, value_bytes).run(2_000);
    let batch_bytes = read_small(site.disk(node), SEGMENT).unwrap().unwrap().len() / 4;
    site.disk(node).flip_bit(SEGMENT, ((batch + 1) * batch_bytes - 10) as u64 * 8).unwrap();
}

/// The offsets that a consumer without CRC checks gets from `from` on, and the error that stops it.
fn consume(site: &mut Site, from: i64) -> (Vec<i64>, ErrorCode) {
    let mut offsets = Vec::new();
    loop {
        let next = offsets.last().map_or(from, |last| last + 1);
        let data = site.fetch(next).responses.remove(0).partitions.remove(0);
        let Some(Records::Bytes(bytes)) = data.records.filter(|it| *it != Records::Bytes(<_>::default()))
        else {
            return (offsets, ErrorCode::from_code(data.error_code));
        };
        for batch in parse_batches(&bytes).map(Result::unwrap) {
            assert_eq!(batch.check_crc(), Ok(()));
            offsets.push(batch.header().base_offset);
        }
    }
}

#[test]
fn a_sole_replica_returns_a_storage_error_and_names_the_offsets() {
    // The reactor checks the small response, and a job the large one.
    for (batch, value_bytes) in [(0, 100), (2, 100), (3, 100), (0, 900_000), (2, 900_000)] {
        let mut site = Site::start(&[NO_SCRUBBER]);
        site.create("t", &[1], "");
        change_record(&mut site, 1, batch, value_bytes);
        let offset = i64::try_from(batch).unwrap();
        for _before_and_after_the_quarantine in 0..2 {
            assert_eq!(consume(&mut site, 0), (Vec::from_iter(0..offset), ErrorCode::KafkaStorageError));
            assert_eq!(consume(&mut site, offset + 1), (Vec::from_iter(offset + 1..4), ErrorCode::None));
            site.run(1_000);
        }
        let findings = format!("{:?}", site.node(1).unwrap().shared.health.findings());
        assert!(findings.contains(&format!("t-0 is damaged at offsets {batch} to {batch}")), "{findings}");
    }
}

#[test]
fn a_replica_that_a_consumer_finds_corrupt_is_replaced() {
    // The leader, and a follower that the consumer reads from.
    for node in [1, 2] {
        let mut site = Site::start(&[NO_SCRUBBER; 3]);
        site.create("t", &[1, 2, 3], "");
        change_record(&mut site, node, 1, 100);
        site.via = node;
        assert_eq!(consume(&mut site, 0), (vec![0], ErrorCode::KafkaStorageError));
        site.run(500);
        site.via = usize::try_from(site.leader().unwrap()).unwrap();
        assert_ne!(site.via, node);
        assert_eq!(consume(&mut site, 0), (vec![0, 1, 2, 3], ErrorCode::None));
        site.run(10_000);
        assert_eq!(site.partition().isr.len(), 3);
        assert_eq!(read_small(site.disk(node), SEGMENT), read_small(site.disk(3), SEGMENT));
    }
}

#[test]
fn a_read_at_the_tail_is_not_checked() {
    let mut site = Site::start(&[NO_SCRUBBER]);
    site.create("t", &[1], "");
    site.fill(1, 100).run(2_000);
    site.fill(40, 100).disk(1).flip_bit(SEGMENT, 300 * 8).unwrap();
    assert_eq!((site.batches(1).len(), site.batches(0).len()), (40, 1));
}

#[test]
fn without_the_check_a_changed_record_would_be_sent() {
    assert_caught(Bug::B49, a_sole_replica_returns_a_storage_error_and_names_the_offsets);
    assert_caught(Bug::B49, a_replica_that_a_consumer_finds_corrupt_is_replaced);
}
