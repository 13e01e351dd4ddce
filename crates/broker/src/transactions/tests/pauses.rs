//! The pause of commit markers, as a backup uses it.

use super::Client;
use base::plant::{Bug, assert_caught};
use wire::ErrorCode;
use wire::pause_commits::{PauseCommitsRequest, PauseCommitsResponse};

impl Client {
    fn pause(&mut self, pause_ms: i32) -> PauseCommitsResponse {
        self.cluster.call(self.coordinator, 0, &PauseCommitsRequest { pause_ms, ..Default::default() })
    }

    fn is_settled(&mut self) -> bool {
        let own = i32::try_from(self.coordinator).unwrap();
        self.pause(-1).partitions.iter().filter(|it| it.leader_id == own).all(|it| it.is_settled)
    }

    fn write_to_all(&mut self) {
        (0..3).for_each(|partition| assert_eq!(self.write(partition, "value"), ErrorCode::None));
    }

    /// The last stable offsets.
    fn stable_ends(&mut self) -> [i64; 3] {
        [0, 1, 2].map(|partition| self.committed(partition).0)
    }
}

#[test]
fn a_commit_gets_no_marker_until_the_pause_ends_or_expires() {
    for expires in [false, true] {
        let mut client = Client::new();
        client.write_to_all();
        let sequence = client.pause(i32::MAX).sequence;
        assert_eq!(client.end(true), ErrorCode::None);
        client.cluster.run(1_000);
        assert_eq!((client.stable_ends(), client.is_settled()), ([0; 3], true));
        if expires {
            client.cluster.run(9_000);
        }
        assert_eq!(client.pause(if expires { -1 } else { 0 }).sequence != sequence, expires);
        client.cluster.run(200);
        assert_eq!(client.stable_ends(), [2; 3]);
    }
}

#[test]
fn an_abort_is_not_paused() {
    let mut client = Client::new();
    client.write_to_all();
    client.pause(5_000);
    assert_eq!(client.end(false), ErrorCode::None);
    client.cluster.run(200);
    assert_eq!(client.stable_ends(), [2; 3]);
}

#[test]
fn a_shard_is_settled_only_when_its_earlier_commits_have_all_markers() {
    let mut client = Client::new();
    client.write_to_all();
    assert_eq!(client.end(true), ErrorCode::None);
    client.pause(5_000);
    assert!(!client.is_settled());
    client.cluster.run(200);
    assert_eq!((client.is_settled(), client.stable_ends()), (true, [2; 3]));
}

#[test]
fn without_their_rules_a_backup_would_see_half_a_transaction() {
    assert_caught(Bug::C30, a_commit_gets_no_marker_until_the_pause_ends_or_expires);
    assert_caught(Bug::C31, a_shard_is_settled_only_when_its_earlier_commits_have_all_markers);
}
