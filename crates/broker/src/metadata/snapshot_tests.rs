//! Snapshots between the nodes of a cluster.

use super::tests::create;
use crate::test_cluster::TestCluster;

#[test]
fn a_voter_fetches_a_snapshot_while_its_registration_waits_for_a_commit() {
    let mut cluster = TestCluster::new(3, &[("ottla.metadata.snapshot.entries", "8")]);
    cluster.all_serve();
    let controller = cluster.controller().unwrap();
    let behind = controller % 3 + 1;
    cluster.kill(behind, 100);
    for number in 0..20 {
        assert_eq!(create(&mut cluster, controller, &format!("t{number}")), 0);
    }
    cluster.run(100);
    cluster.kill(behind % 3 + 1, 100);
    cluster.start(behind);
    cluster.run(5_000);
    assert!(cluster.is_serving(behind), "{:#?}", cluster.log);
    assert!(cluster.log.iter().any(|line| line.contains("Took over a snapshot")), "{:#?}", cluster.log);
}
