//! The ACLs of mirror topics.

use crate::mirrors::node::{Node, eventually};

const AUTHORIZER: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

#[test]
fn mirrored_acls_permit_nothing_that_the_source_denies() {
    let (east, west) = (Node::source(&AUTHORIZER), Node::source(&AUTHORIZER));
    east.ok("topic create orders payments");
    east.ok("acl add --user * --operation read --topic orders");
    east.ok("acl add --user bob --deny --operation read --topic ord --prefix");
    east.ok("acl add --user carol --operation read --topic payments");
    west.ok("acl add --user analyst --operation read --topic payments");
    west.ok(&format!("mirror link create east --from {}", east.address));
    let may_read = |(user, topic): (&str, &str)| {
        west.run(&format!("acl explain --user {user} --operation read --topic {topic}"), "")
            .1
            .starts_with("allowed")
    };
    let readers = || {
        [("alice", "orders"), ("bob", "orders"), ("carol", "payments"), ("analyst", "payments")].map(may_read)
    };
    eventually(readers, |found| *found == [true, false, true, true]);
    // The link then has only what it has stored.
    west.ok("mirror link pause east");
    east.ok("acl remove --user carol --operation read --topic payments");
    west.ok("mirror link resume east");
    eventually(readers, |found| *found == [true, false, false, true]);
}
