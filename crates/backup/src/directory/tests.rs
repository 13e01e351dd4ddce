use super::*;

fn with_generations(path: &Path, count: u32) -> Backup {
    let mut backup = Backup::open_for(path, "cluster", false).unwrap();
    for generation in 1..=count {
        backup.commit(&Manifest { generation, ..Manifest::default() }, &[]).unwrap();
    }
    backup
}

#[test]
fn a_later_format_is_refused_with_its_remedy() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join(INDEX), format!("{INDEX} {} anything\n", FORMAT + 1)).unwrap();
    let refusal = Backup::open(directory.path()).unwrap_err();
    assert!(
        matches!(&refusal, BackupError::Refused(text) if text.contains("use a later release")),
        "{refusal}"
    );
}

#[test]
fn a_copy_that_lacks_its_latest_manifest_does_not_pass_for_an_earlier_backup() {
    let directory = tempfile::tempdir().unwrap();
    let backup = with_generations(directory.path(), 2);
    fs::remove_file(backup.manifest_path(2)).unwrap();
    assert!(matches!(backup.manifest(None), Err(BackupError::Damaged(_))));
    assert_eq!(backup.manifest(Some(1)).unwrap().generation, 1);
}

#[test]
fn no_file_is_removed_while_a_manifest_is_unreadable() {
    let directory = tempfile::tempdir().unwrap();
    let backup = with_generations(directory.path(), 2);
    let segment = backup.partition_path("t", 0).join(Segment::default().file_name());
    create_directory(&backup.partition_path("t", 0)).unwrap();
    fs::write(&segment, "batches").unwrap();
    fs::write(backup.manifest_path(1), "").unwrap();
    assert!(backup.remove_unused().is_err() && segment.exists());
}

#[test]
fn a_manifest_cannot_name_a_file_outside_of_the_backup() {
    let directory = tempfile::tempdir().unwrap();
    let mut backup = with_generations(directory.path(), 0);
    let topics = vec![Topic { name: "../../elsewhere".to_owned(), ..Topic::default() }];
    backup.commit(&Manifest { generation: 1, topics, ..Manifest::default() }, &[]).unwrap();
    assert!(matches!(backup.manifest(None), Err(BackupError::Damaged(_))));
}

#[test]
fn the_files_of_an_interrupted_run_are_kept_until_a_run_has_finished() {
    let directory = tempfile::tempdir().unwrap();
    let mut backup = with_generations(directory.path(), 1);
    let partitions =
        vec![crate::manifest::Partition { segments: vec![Segment::default()], ..Default::default() }];
    backup.save_unfinished(vec![Topic { name: "t".to_owned(), partitions, ..Topic::default() }]).unwrap();
    let path = backup.unfinished().unwrap().segments().next().unwrap().path.clone();
    create_directory(&backup.partition_path("t", 0)).unwrap();
    fs::write(&path, "batches").unwrap();
    backup.remove_unused().unwrap();
    assert!(path.exists());
    backup.commit(&Manifest { generation: 2, ..Manifest::default() }, &[]).unwrap();
    backup.remove_unused().unwrap();
    assert!(!path.exists() && !directory.path().join(UNFINISHED).exists());
}
