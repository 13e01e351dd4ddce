//! Removes the files of deleted segments and topics when their delay is over, or their disk is short of space.

use crate::directories::{Directories, Key};
use crate::owner::effects::{Level, LogLine};
use base::Now;
use seglog::dir::RemoveDirJob;
use seglog::disk::DiskError;

/// The result of a purge.
#[derive(Debug, Default)]
pub struct Purged {
    pub(crate) lines: Vec<LogLine>,
    /// Removals that lacked a resource, such as a descriptor.
    pub(crate) postponed: Vec<RemoveDirJob>,
    /// The former files of replicas that are being copied again, whose space is needed.
    pub(crate) replaced: Vec<(Key, RemoveDirJob)>,
}

impl Purged {
    fn remove(&mut self, removal: RemoveDirJob) {
        match removal.run() {
            Ok(()) => {}
            Err(error) if error.is_retriable() => self.postponed.push(removal),
            Err(error) => self.lines.push(left(error)),
        }
    }
}

fn left(error: DiskError) -> LogLine {
    LogLine { level: Level::Error, text: format!("Deleted files are left for the next start: {error}") }
}

/// Also saves the list of deleted topics. Waits for the devices.
pub(super) fn run(directories: &Directories, now: Now) -> Purged {
    let mut purged = Purged::default();
    purged.lines.extend(directories.online().filter_map(|dir| dir.purge_segments(now.mono).err()).map(left));
    for (key, removal) in directories.take_replaced(|_, dir| dir.is_short_of_space()) {
        let text = format!("{} is removed early, because the disk is short of space", removal.path());
        purged.lines.push(LogLine { level: Level::Warn, text });
        purged.replaced.push((key, removal));
    }
    while let Some((topic, removals)) = directories.expire_one(now.wall) {
        if topic.expires_at_ms > now.wall.0 && !removals.is_empty() {
            let text = format!(
                "The files of the deleted topic {} are removed early, because the disk is short of space",
                topic.name
            );
            purged.lines.push(LogLine { level: Level::Warn, text });
        }
        removals.into_iter().for_each(|removal| purged.remove(removal));
    }
    // The next purge tries again, unless the error has fenced the directory.
    let _unsaved = directories.save_trash();
    purged
}

#[cfg(test)]
mod tests {
    use crate::test_node::TestNode;
    use seglog::disk::Disk as _;
    use wire::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};

    #[test]
    fn a_deleted_topic_leaves_the_disk_after_a_shortage_of_descriptors() {
        let mut node = TestNode::new();
        let (name, value) = ("file.delete.delay.ms".into(), Some("5000".into()));
        let topic = CreatableTopic {
            name: "delayed".into(),
            num_partitions: 2,
            replication_factor: 1,
            configs: vec![CreatableTopicConfig { name, value, ..Default::default() }],
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 1_000, ..Default::default() };
        assert_eq!(node.latest(&request).topics[0].error_code, 0);
        node.delete("delayed");
        node.advance(2);
        node.disk.set_open_files_max(Some(0));
        node.advance(10);
        node.disk.set_open_files_max(None);
        let left = |node: &TestNode| {
            node.disk.list("").unwrap().iter().filter(|entry| entry.name.starts_with("delayed")).count()
        };
        assert_eq!(left(&node), 2);
        node.advance(10);
        assert_eq!(left(&node), 0);
    }
}
