//! A job comes back from a backup, and continues where it was.

use super::node::Node;
use crate::harness::eventually;

const JOB: &str = "CREATE TABLE numbers (n BIGINT);
    CREATE TABLE sums AS SELECT MOD(n, 2) AS k, SUM(n) AS s FROM numbers GROUP BY MOD(n, 2)";

#[test]
fn a_restored_job_is_paused_and_then_continues_with_its_state() {
    let (old, new, backup) = (Node::new(&[]), Node::new(&[]), tempfile::tempdir().unwrap());
    old.say("topic create numbers -p 2", "");
    old.say("produce numbers", "{\"n\":1}\n{\"n\":2}\n{\"n\":3}\n");
    old.start(JOB);
    old.say(&format!("backup create {}", backup.path().display()), "");
    new.say(&format!("backup restore {} --timeout 90", backup.path().display()), "");
    new.becomes("sums", "paused", "");
    new.say("produce numbers", "{\"n\":10}\n");
    new.say("job resume sums", "");
    new.shows("SELECT k, s FROM sums ORDER BY k", "0,12 1,4");
    eventually(|| new.job("sums")["records_in"].clone(), |read| *read == 4);
}
