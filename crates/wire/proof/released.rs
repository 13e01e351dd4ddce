//! Programs that name all fields of a released struct still compile, although old versions have one more.

use ottla_wire::describe_configs::DescribeConfigsResourceResult;
use ottla_wire::list_offsets::{ListOffsetsPartition, ListOffsetsPartitionResponse};
use ottla_wire::offset_commit::OffsetCommitRequestPartition;
use ottla_wire::{Message, Str, UnknownTags};

fn through<M: Message>(message: &M, version: i16) -> M {
    M::from_bytes(message.to_bytes(version).unwrap().bytes, version).unwrap()
}

#[test]
fn the_fields_of_old_versions_have_methods() {
    let mut asked = ListOffsetsPartition {
        partition_index: 1,
        current_leader_epoch: -1,
        timestamp: -1,
        unknown_tags: UnknownTags::default(),
    };
    let plain = asked.clone();
    asked.set_max_num_offsets(0);
    assert_eq!(through(&asked, 0).max_num_offsets(), 0);
    assert_eq!([through(&asked, 1), through(&asked, 6)], [plain.clone(), plain.clone()]);
    asked.set_max_num_offsets(1);
    assert_eq!(asked, plain);

    let mut listed = ListOffsetsPartitionResponse {
        partition_index: 1,
        error_code: 0,
        timestamp: -1,
        offset: -1,
        leader_epoch: -1,
        unknown_tags: UnknownTags::default(),
    };
    listed.set_old_style_offsets(vec![7, 0]);
    assert_eq!(through(&listed, 0).old_style_offsets(), [7, 0]);
    assert!(listed.to_bytes(1).is_err());

    let mut committed = OffsetCommitRequestPartition {
        partition_index: 1,
        committed_offset: 2,
        committed_leader_epoch: -1,
        committed_metadata: None,
        unknown_tags: UnknownTags::default(),
    };
    committed.set_commit_timestamp(5);
    assert_eq!(through(&committed, 1), committed);

    let mut described = DescribeConfigsResourceResult {
        name: Str::EMPTY,
        value: None,
        read_only: false,
        config_source: -1,
        is_sensitive: false,
        synonyms: Vec::new(),
        config_type: 0,
        documentation: None,
        unknown_tags: UnknownTags::default(),
    };
    described.set_is_default(true);
    assert!(through(&described, 0).is_default());
}
