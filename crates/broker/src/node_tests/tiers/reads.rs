//! Clients read across both tiers.

use super::super::requests::{batch, produce_request};
use super::{REMOTE, TIERED, fetch_request, records, tiered};
use base::plant::{Bug, assert_caught};
use cluster::config::ResourceKind;

use wire::fetch::FetchRequest;

use wire::record::{BatchMeta, parse_batches};

#[test]
fn the_log_start_stays_when_local_segments_go() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(100).restart(1);
    let usage = site.usage(1);
    assert!(usage.local_start > 90 && usage.tier_end >= usage.local_start, "{usage:?}");
    site.has_exactly(0..100);
    let listed = [-2, -4, -5, -6].map(|special| site.offset_in(11, special).unwrap());
    assert_eq!(listed, [0, usage.local_start, usage.tier_end - 1, usage.tier_end]);
}

#[test]
fn searches_by_time_cover_the_store() {
    let mut site = tiered(1, &[1], REMOTE);
    let between = site.stream(30).now();
    assert_eq!(site.write_aged(-200, b"greatest", Some(b"")), 0);
    for _ in 0..30 {
        assert_eq!(site.write_aged(5_000, b"late", Some(&[0; 200])), 0);
        site.run(30);
    }
    site.set(ResourceKind::Topic, "t", "segment.ms=1");
    site.write_aged(9_000, b"late", None);
    site.run(3_000);
    assert!(site.usage(1).local_start > 30);
    assert_eq!([1, between, -3].map(|time| site.offset(time)), [Ok(0), Ok(30), Ok(30)]);
}

#[test]
fn an_object_lists_an_aborted_transaction_whose_marker_follows_it() {
    let mut site = tiered(1, &[1], REMOTE).with_coordinators();
    let abort = site.open_transaction();
    assert_eq!(site.stream(30).usage(1).tier_end, 0, "an open transaction is not uploaded");

    assert_eq!(site.ask(5, &abort).error_code, 0);
    assert!(site.stream(10).usage(1).local_start > 31);
    for offset in [0, 31] {
        let aborted = site.poll(offset).aborted_transactions.unwrap();
        assert_eq!(
            Vec::from_iter(aborted.iter().map(|it| (it.producer_id, it.first_offset))),
            [(abort.producer_id, 0)]
        );
    }
}

#[test]
fn a_download_outlives_its_fetch_and_delays_no_recent_records() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(20).store.delay = 800;
    let waiting = site.poll(0);
    assert_eq!((waiting.error_code, records(&waiting).len()), (0, 0));
    let took = site.timed(|site| assert!(!records(&site.fill(1, 10).poll(20)).is_empty()));
    assert!(took < 20, "{took}");
    site.has_exactly(0..21);
}

#[test]
fn all_partitions_of_a_fetch_are_downloaded_at_once() {
    let mut site = tiered(1, &[1], REMOTE);
    let topics = ["u", "v", "w"];
    for name in topics {
        site.create(name, &[1], REMOTE);
        for _ in 0..10 {
            let mut request = produce_request(batch(BatchMeta::default(), site.now(), b"", None).finish());
            request.topic_data[0].name = name.into();
            site.ask(9, &request);
            site.run(60);
        }
    }
    site.run(2_000);
    site.store.delay = 200;
    assert!(site.poll_all(&topics, 0, 1).iter().all(|part| records(part).is_empty()));
    // A manifest, a footer and a block.
    for _ in 0..4 {
        site.run(201);
        site.poll_all(&topics, 0, 1);
    }
    assert!(site.poll_all(&topics, 0, 1).iter().all(|part| !records(part).is_empty()));
}

#[test]
fn a_sequential_reader_downloads_several_blocks_with_one_request() {
    let mut site = tiered(1, &[1], &format!("{REMOTE} segment.ms=2000"));
    site.stream(300).restart(1);
    site.run(2_000);
    let (before, remote) = (site.store.reads, site.usage(1).local_start);
    let conn = site.send(1, 11, &fetch_request(&["t"], 0, 100));
    let mut next = 0;
    while next < 300 {
        let response = site.await_response::<FetchRequest>(1, 11, conn);
        for batch in parse_batches(records(&response.responses[0].partitions[0])) {
            assert_eq!(batch.unwrap().header().base_offset, next);
            next += 1;
        }
        site.send_on((1, conn), 11, &fetch_request(&["t"], next, 100));
    }
    // Each batch is a block.
    assert!(remote > 200 && site.store.reads - before < 180, "{} requests", site.store.reads - before);
}

#[test]
fn a_new_replica_copies_only_the_tail_and_serves_everything() {
    let mut site = tiered(2, &[1], TIERED);
    site.stream(100).reassign(&[2]);
    site.run(5_000);
    site.via = 2;
    assert_eq!(site.leader(), Some(2));
    assert!(site.usage(2).local_start > 90 && site.replicated.iter().sum::<usize>() < 10_000);
    site.stream(10).has_exactly(0..110);
}

#[test]
fn without_their_rules_reads_would_be_wrong_or_stuck() {
    assert_caught(Bug::T2, the_log_start_stays_when_local_segments_go);
    assert_caught(Bug::T8, an_object_lists_an_aborted_transaction_whose_marker_follows_it);
    assert_caught(Bug::T10, a_download_outlives_its_fetch_and_delays_no_recent_records);
    assert_caught(Bug::T11, all_partitions_of_a_fetch_are_downloaded_at_once);
}
