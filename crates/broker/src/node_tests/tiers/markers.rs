//! A transaction spans the tier end, and the leader has lost its marker.

use super::{Site, TIERED, records, tiered};
use base::plant::{Bug, assert_caught};
use wire::end_txn::EndTxnRequest;
use wire::record::{EndTxn, parse_batches};

impl Site {
    /// Ends a transaction whose first record is then uploaded, and whose marker is not.
    fn span_the_tier_end(&mut self, committed: bool) {
        let end = self.open_transaction();
        assert_eq!(
            self.stream(30)
                .at_coordinator(|site| site.ask(5, &EndTxnRequest { committed, ..end }))
                .error_code,
            0
        );
        self.run(2_000);
        let usage = self.usage(self.via);
        assert!(usage.tier_end > 10 && usage.tier_end < self.replica(self.via).end.0, "{usage:?}");
    }

    /// The markers after the tier end that a reader of committed records gets.
    fn markers_from(&mut self, offset: i64) -> Vec<EndTxn> {
        let part = self.poll(offset);
        assert_eq!(part.last_stable_offset, part.high_watermark);
        let (mut markers, mut next) = (Vec::new(), offset);
        while next < part.high_watermark {
            for batch in parse_batches(records(&self.poll(next))).map_while(Result::ok) {
                markers.extend(seglog::marker_of(&batch).map(|marker| marker.end));
                next = batch.header().end_offset().0;
            }
        }
        markers
    }
}

const OUTCOMES: [(bool, EndTxn); 2] = [(true, EndTxn::Commit), (false, EndTxn::Abort)];

#[test]
fn an_unclean_leader_takes_the_marker_from_the_tier() {
    for (committed, marker) in OUTCOMES {
        let settings = format!("{TIERED} min.insync.replicas=1 unclean.leader.election.enable=true");
        let mut site = tiered(3, &[2, 3], &settings).with_coordinators();
        site.take_down(3);
        site.span_the_tier_end(committed);
        let end = site.usage(2).tier_end;
        site.take_down(2);
        site.bring_up(3);
        site.via = 3;
        site.run(15_000);
        assert_eq!(site.markers_from(end), [marker]);
    }
}

#[test]
fn after_a_repair_transactions_wait_for_the_marker_from_the_tier() {
    for (committed, marker) in OUTCOMES {
        let mut site = tiered(1, &[1], TIERED).with_coordinators();
        site.span_the_tier_end(committed);
        let end = site.usage(1).tier_end;
        site.kill(1, 100);
        site.lose_and_repair(1, ..);
        site.store.fails = Some(|_| true);
        site.bring_up(1);
        site.run(70_000);
        assert_eq!(site.try_transaction().0, wire::ErrorCode::KafkaStorageError as i16);
        assert!(site.findings(1).contains("The store fails for t-0"), "{}", site.findings(1));
        site.fill(1, 10).store.fails = None;
        site.run(7_000);
        assert_eq!(site.markers_from(site.replica(1).start.0.max(end)).first(), Some(&marker));
        site.open_transaction();
    }
}

#[test]
fn without_the_rule_an_uploaded_transaction_would_hang() {
    assert_caught(Bug::T22, an_unclean_leader_takes_the_marker_from_the_tier);
}
