//! Keys of users leave the cluster only over encrypted connections.

use crate::test_node::TestNode;
use wire::ErrorCode;
use wire::alter_user_scram_credentials::{AlterUserScramCredentialsRequest, ScramCredentialUpsertion};
use wire::describe_scram_keys::{DescribeScramKeysRequest, DescribeScramKeysResponse};

fn keys(node: &mut TestNode, listener: &str) -> DescribeScramKeysResponse {
    let conn = node.connect_by(listener);
    let sent = node.send_on(conn, 0, &DescribeScramKeysRequest::default());
    node.reply::<DescribeScramKeysRequest>(sent).unwrap()
}

#[test]
fn keys_of_users_are_given_out_over_tls_only() {
    let mut node = TestNode::new();
    let alice = ScramCredentialUpsertion {
        name: "alice".into(),
        mechanism: 1,
        iterations: 4_096,
        salt: b"salt"[..].into(),
        salted_password: b"salted"[..].into(),
        ..Default::default()
    };
    let request = AlterUserScramCredentialsRequest { upsertions: vec![alice], ..Default::default() };
    assert_eq!(node.latest(&request).results[0].error_code, 0);

    let refused = keys(&mut node, "PLAINTEXT");
    assert_eq!((refused.error_code, refused.keys.len()), (ErrorCode::PolicyViolation.code(), 0));
    let given = keys(&mut node, "SSL");
    assert_eq!((given.error_code, given.keys.len()), (0, 1));
    assert_eq!((&*given.keys[0].user, given.keys[0].stored_key.len()), ("alice", 32));
}
