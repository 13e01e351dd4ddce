//! Requests about users that a link copies.

use super::Guarded;
use super::requests::Told;
use wire::copy_scram_users::{CopiedScramUser, CopyScramUsersRequest};
use wire::describe_scram_keys::DescribeScramKeysRequest;

/// Keys are given out over encrypted connections only.
pub(super) fn keys(guarded: &mut Guarded) -> Told {
    let encrypted = guarded.node.connect_by("SSL");
    let sent = guarded.node.send_on(encrypted, 0, &DescribeScramKeysRequest::default());
    vec![("request", guarded.node.reply::<DescribeScramKeysRequest>(sent).unwrap().error_code)]
}

pub(super) fn copy(guarded: &mut Guarded) -> Told {
    let users = vec![CopiedScramUser { name: "u".into(), ..Default::default() }];
    let request = CopyScramUsersRequest { link: "east".into(), users, ..Default::default() };
    let results = guarded.node.latest(&request).results;
    results.into_iter().map(|user| ("user", user.error_code)).collect()
}
