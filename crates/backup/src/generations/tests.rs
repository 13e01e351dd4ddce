use super::*;
use crate::directory::create_directory;
use crate::manifest::Partition;
use crate::sealed::FORMAT;
use crate::segment::Writer;
use std::fs;
use std::path::Path;
use store::Store;

async fn with_generations(path: &Path, count: u32) -> Backup {
    let mut backup = Backup::open_for(Place::Directory(path.to_owned()), "cluster", false).await.unwrap();
    for generation in 1..=count {
        backup.commit(&Manifest { generation, ..Manifest::default() }, &[]).await.unwrap();
    }
    backup
}

fn topics(segments: Vec<Segment>) -> Vec<Topic> {
    vec![Topic {
        name: "t".to_owned(),
        partitions: vec![Partition { segments, ..Default::default() }],
        ..Topic::default()
    }]
}

#[tokio::test]
async fn a_later_format_is_refused_with_its_remedy() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join(INDEX), format!("{INDEX} {} anything\n", FORMAT + 1)).unwrap();
    let refusal = Backup::open(Place::Directory(directory.path().to_owned())).await.unwrap_err();
    assert!(
        matches!(&refusal, BackupError::Refused(text) if text.contains("use a later release")),
        "{refusal}"
    );
}

#[tokio::test]
async fn a_directory_keeps_format_1() {
    let directory = tempfile::tempdir().unwrap();
    with_generations(directory.path(), 1).await;
    for name in [INDEX, "generation-000001"] {
        let text = fs::read_to_string(directory.path().join(name)).unwrap();
        assert!(text.starts_with("ottla-backup 1 ") && !text.contains("\"run"), "{text}");
    }
}

#[tokio::test]
async fn a_copy_that_lacks_its_latest_manifest_does_not_pass_for_an_earlier_backup() {
    let directory = tempfile::tempdir().unwrap();
    let backup = with_generations(directory.path(), 2).await;
    fs::remove_file(directory.path().join(layout::manifest(2, 0))).unwrap();
    assert!(matches!(backup.manifest(None).await, Err(BackupError::Damaged(_))));
    assert_eq!(backup.manifest(Some(1)).await.unwrap().generation, 1);
}

#[tokio::test]
async fn no_file_is_removed_while_a_manifest_is_unreadable() {
    let directory = tempfile::tempdir().unwrap();
    let backup = with_generations(directory.path(), 2).await;
    let segment = backup.partition_path("t", 0).join(Segment::default().file_name());
    create_directory(&backup.partition_path("t", 0)).unwrap();
    fs::write(&segment, "batches").unwrap();
    fs::write(directory.path().join(layout::manifest(1, 0)), "").unwrap();
    assert!(backup.remove_unused().await.is_err() && segment.exists());
}

#[tokio::test]
async fn a_manifest_cannot_name_a_file_outside_of_the_backup() {
    let directory = tempfile::tempdir().unwrap();
    let mut backup = with_generations(directory.path(), 0).await;
    let topics = vec![Topic { name: "../../elsewhere".to_owned(), ..Topic::default() }];
    backup.commit(&Manifest { generation: 1, topics, ..Manifest::default() }, &[]).await.unwrap();
    assert!(matches!(backup.manifest(None).await, Err(BackupError::Damaged(_))));
}

#[tokio::test]
async fn the_files_of_an_interrupted_run_are_kept_until_a_run_has_finished() {
    let directory = tempfile::tempdir().unwrap();
    let mut backup = with_generations(directory.path(), 1).await;
    backup.save_unfinished(topics(vec![Segment::default()])).await.unwrap();
    let path = backup.unfinished().await.unwrap().unwrap().segments().next().unwrap().path.clone();
    create_directory(&backup.partition_path("t", 0)).unwrap();
    fs::write(&path, "batches").unwrap();
    backup.remove_unused().await.unwrap();
    assert!(path.exists());
    backup.commit(&Manifest { generation: 2, ..Manifest::default() }, &[]).await.unwrap();
    backup.remove_unused().await.unwrap();
    assert!(!path.exists() && !directory.path().join(layout::UNFINISHED).exists());
}

/// A run with `--keep 1` that adds one segment, in steps between which others may run.
struct Stepped {
    is_full: bool,
    steps: usize,
    backup: Option<Backup>,
    segments: Vec<Segment>,
}

const STEPS: usize = 4;

impl Stepped {
    async fn step(&mut self, place: &Place) -> Outcome {
        self.steps += 1;
        let Some(backup) = &mut self.backup else {
            let backup = self.backup.insert(Backup::open_for(place.clone(), "cluster", false).await?);
            backup.remove_unused().await?;
            let earlier = backup.unfinished().await?.or(backup.manifest(None).await.ok());
            self.segments =
                earlier.iter().filter(|_| !self.is_full).flat_map(Manifest::segments).cloned().collect();
            return Ok(());
        };
        match self.steps {
            2 => {
                let base = self.segments.last().map_or(0, |last| last.end);
                let mut writer =
                    Writer::create(&backup.partition_path("t", 0), backup.new_segment(None, base))?;
                writer.append(mirror::admin::placeholder(base).into())?;
                self.segments.push(writer.finish().await?);
                backup.save_unfinished(topics(self.segments.clone())).await
            }
            3 => {
                let (generation, topics) = (backup.next_generation(), topics(self.segments.clone()));
                let manifest =
                    Manifest { generation, topics, cluster_id: "cluster".to_owned(), ..Manifest::default() };
                backup.commit(&manifest, &backup.generations()).await
            }
            _ => backup.remove_unused().await,
        }
    }
}

/// All sequences in which three runs take their steps, given that they begin in order.
fn interleavings(done: &[usize], all: &mut Vec<Vec<usize>>) {
    let steps = |run: usize| done.iter().filter(|other| **other == run).count();
    all.extend((done.len() == 3 * STEPS).then(|| done.to_vec()));
    for run in (0..3).filter(|run| steps(*run) < STEPS && (*run == 0 || steps(run - 1) > 0)) {
        interleavings(&[done, &[run]].concat(), all);
    }
}

#[tokio::test]
async fn in_any_order_of_three_runs_a_bucket_has_whole_generations_and_the_latest_run_succeeds() {
    let mut all = Vec::new();
    interleavings(&[], &mut all);
    assert_eq!(all.len(), 5_775);
    for order in all {
        let place = Place::Bucket(Store::in_memory("s3://b/x".parse().unwrap()));
        let mut runs = [false, true, false]
            .map(|is_full| Some(Stepped { is_full, steps: 0, backup: None, segments: Vec::new() }));
        let mut commits = 0;
        for at in &order {
            let Some(run) = &mut runs[*at] else { continue };
            match run.step(&place).await {
                Ok(()) => commits += u32::from(run.steps == 3),
                // A run that has committed may find its manifest removed by a later one.
                Err(error)
                    if *at < 2 && (run.steps == STEPS || error.to_string().contains("has taken over")) =>
                {
                    runs[*at] = None
                }
                Err(error) => panic!("{order:?}: {error}"),
            }
            let backup = Backup::open(place.clone()).await.unwrap();
            assert_eq!(backup.generations(), Vec::from_iter((commits > 0).then_some(commits)), "{order:?}");
            assert_eq!(backup.verify(&backup.generations(), &|_| {}).await, Ok(Vec::new()), "{order:?}");
        }
    }
}
