//! The protection of topics that hold Ottla's own state.

use super::Site;
use cluster::config::ResourceKind;
use cluster::{AUDIT_TOPIC, OFFSETS_TOPIC, SCHEMAS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use wire::ErrorCode;
use wire::alter_configs::{AlterConfigsRequest, AlterConfigsResource};
use wire::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};

/// The error codes of all operations that destroy a topic's state.
fn destroy(site: &mut Site, topic: &str) -> [i16; 3] {
    let policy = site.try_set(ResourceKind::Topic, topic, "cleanup.policy=compact,delete").0;
    let topics =
        vec![CreatePartitionsTopic { name: topic.into(), count: 2, assignments: None, ..Default::default() }];
    let grown = site.ask(3, &CreatePartitionsRequest { topics, timeout_ms: 5_000, ..Default::default() });
    [policy, grown.results[0].error_code, site.delete(topic)]
}

#[test]
fn own_state_is_destroyed_only_on_purpose() {
    const REFUSED: i16 = ErrorCode::PolicyViolation as i16;
    let mut site = Site::start(&[""]);
    for topic in [SCHEMAS_TOPIC, OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_STATE_TOPIC, AUDIT_TOPIC] {
        assert_eq!(site.create(topic, &[1], "cleanup.policy=compact"), 0);
        assert_eq!(destroy(&mut site, topic), [REFUSED; 3], "{topic}");
        // AlterConfigs unsets the keys that it does not name.
        let resources = vec![AlterConfigsResource {
            resource_type: ResourceKind::Topic as i8,
            resource_name: topic.into(),
            ..Default::default()
        }];
        assert_eq!(
            site.ask(2, &AlterConfigsRequest { resources, ..Default::default() }).responses[0].error_code,
            REFUSED
        );
        site.set(ResourceKind::Topic, topic, "segment.ms=3600000");
        site.set(ResourceKind::Topic, topic, "ottla.state.protection.enable=false");
        assert_eq!(destroy(&mut site, topic), [0; 3], "{topic}");
    }
    for topic in ["t", "__sql.without-a-job"] {
        assert_eq!(site.create(topic, &[1], "cleanup.policy=compact"), 0);
        assert_eq!(destroy(&mut site, topic), [0; 3], "{topic}");
    }
}

#[test]
fn without_the_rule_one_request_would_destroy_it() {
    base::plant::assert_caught(base::plant::Bug::D6, own_state_is_destroyed_only_on_purpose);
}
