use super::*;
use crate::directory::create_directory;
use crate::manifest::Partition;
use crate::sealed::FORMAT;
use crate::segment::Writer;
use std::fs;
use std::path::Path;
use store::Store;

async fn with_generations(path: &Path, count: u32) -> Backup {
    let mut backup =
        Backup::open_for(Location::Directory(path.to_owned()), "cluster", Timestamp(0), false).await.unwrap();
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
    let refusal = Backup::open(Location::Directory(directory.path().to_owned())).await.unwrap_err();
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
    async fn step(&mut self, location: &Location) -> Outcome {
        self.steps += 1;
        let Some(backup) = &mut self.backup else {
            let backup =
                self.backup.insert(Backup::open_for(location.clone(), "cluster", Timestamp(0), false).await?);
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
            _ => backup.remove_unused().await.map(drop),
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
        let location = Location::Bucket(Store::in_memory("s3://b/x".parse().unwrap()));
        let mut runs = [false, true, false]
            .map(|is_full| Some(Stepped { is_full, steps: 0, backup: None, segments: Vec::new() }));
        let mut commits = 0;
        for at in &order {
            let Some(run) = &mut runs[*at] else { continue };
            match run.step(&location).await {
                Ok(()) => commits += u32::from(run.steps == 3),
                // A run that has committed may find its manifest removed by a later one.
                Err(error)
                    if *at < 2 && (run.steps == STEPS || error.to_string().contains("has taken over")) =>
                {
                    runs[*at] = None
                }
                Err(error) => panic!("{order:?}: {error}"),
            }
            let backup = Backup::open(location.clone()).await.unwrap();
            assert_eq!(backup.generations(), Vec::from_iter((commits > 0).then_some(commits)), "{order:?}");
            assert_eq!(backup.verify(&backup.generations(), &|_| {}).await, Ok(Vec::new()), "{order:?}");
        }
    }
}

/// Runs with `--keep`, each with a segment of its own, an hour after the previous one.
struct Runs {
    store: Store,
    now: Timestamp,
}

impl Runs {
    fn new() -> Self {
        Self { store: Store::in_memory("s3://b/x".parse().unwrap()), now: Timestamp(1_800_000_000_000) }
    }

    async fn begin(&mut self) -> Backup {
        self.now.0 += 3_600_000;
        Backup::open_for(Location::Bucket(self.store.clone()), "cluster", self.now, false).await.unwrap()
    }

    /// Returns the note on spared objects.
    async fn finish(mut backup: Backup, keep: u32) -> Option<String> {
        let mut writer = Writer::create(&backup.partition_path("t", 0), backup.new_segment(None, 0)).unwrap();
        writer.append(mirror::admin::placeholder(0).into()).unwrap();
        let (generation, topics) = (backup.next_generation(), topics(vec![writer.finish().await.unwrap()]));
        let manifest =
            Manifest { generation, topics, cluster_id: "cluster".to_owned(), ..Manifest::default() };
        let dropped = backup.surplus(keep, &Selection::default()).await.unwrap();
        backup.commit(&manifest, &dropped).await.unwrap();
        backup.remove_unused().await.unwrap()
    }

    async fn add(&mut self, keep: u32) -> Option<String> {
        Self::finish(self.begin().await, keep).await
    }

    async fn objects(&self) -> BTreeMap<String, bytes::Bytes> {
        let mut all = BTreeMap::new();
        for name in self.store.list(|_| true).await.unwrap().into_keys().filter(|name| name != INDEX) {
            all.insert(name.clone(), self.store.get(&name).await.unwrap().unwrap().0);
        }
        all
    }
}

#[tokio::test]
async fn a_generation_that_is_neither_indexed_nor_listed_survives_later_runs() {
    for (hidden, hides_segments) in [(1..4, true), (3..4, true), (3..4, false), (2..3, false)] {
        let (mut runs, mut omitted) = (Runs::new(), BTreeMap::new());
        for generation in 1..4 {
            let earlier = runs.objects().await;
            assert_eq!(runs.add(10).await, None);
            let own = runs.objects().await.into_iter().filter(|(name, _)| !earlier.contains_key(name));
            omitted.extend(own.filter(|_| hidden.contains(&generation)));
        }
        let unlisted = omitted.iter().filter(|(name, _)| hides_segments || !name.ends_with(".log"));
        let names = unlisted.clone().map(|(name, _)| name.clone()).chain([INDEX.to_owned()]);
        runs.store.delete(names.collect()).await.unwrap();
        runs.add(10).await;
        for (name, content) in unlisted {
            assert!(!runs.objects().await.contains_key(name), "{name} is used again");
            runs.store.put(name, vec![content.clone()]).await.unwrap();
        }
        let note = runs.add(1).await.unwrap();
        assert!(note.starts_with(&format!("{} objects are kept", omitted.len())), "{note}");
        let left = runs.objects().await;
        assert!(
            left.len() == omitted.len() + 2 && omitted.iter().all(|(name, it)| left.get(name) == Some(it))
        );
    }
}

#[tokio::test]
async fn a_reverted_index_is_reported_and_loses_no_generation() {
    for is_from_its_run in [false, true] {
        let mut runs = Runs::new();
        runs.add(10).await;
        let before = runs.store.get(INDEX).await.unwrap().unwrap().0;
        let backup = runs.begin().await;
        let during = runs.store.get(INDEX).await.unwrap().unwrap().0;
        Runs::finish(backup, 10).await;
        let doubt = async || {
            Backup::open(Location::Bucket(runs.store.clone())).await.unwrap().doubt_about_index().await
        };
        assert_eq!(doubt().await, None);
        runs.store.put(INDEX, vec![if is_from_its_run { during } else { before }]).await.unwrap();
        assert!(doubt().await.unwrap().contains("lacks generation 2"));
        let objects = runs.objects().await;
        for _ in 0..2 {
            assert!(runs.add(10).await.unwrap().starts_with("2 objects are kept"));
        }
        let left = runs.objects().await;
        assert!(objects.keys().all(|name| left.contains_key(name)));
    }
}

#[tokio::test]
async fn a_generation_outside_the_index_keeps_the_segments_that_it_shares() {
    let mut runs = Runs::new();
    runs.add(10).await;
    let mut backup = runs.begin().await;
    let index = runs.store.get(INDEX).await.unwrap().unwrap().0;
    let shared = backup.manifest(None).await.unwrap();
    backup.commit(&Manifest { generation: 2, ..shared.clone() }, &[]).await.unwrap();
    runs.store.put(INDEX, vec![index]).await.unwrap();
    let segment = shared.segments().next().unwrap().path.to_string_lossy().into_owned();
    assert!(runs.add(1).await.is_some() && runs.objects().await.contains_key(&segment));
    runs.store.delete(vec![backup.index.manifest_name(2)]).await.unwrap();
    assert!(runs.add(1).await.is_none() && runs.objects().await.len() == 2);
}

#[tokio::test]
async fn the_index_forgets_runs_without_objects() {
    let mut runs = Runs::new();
    for _ in 0..40 {
        assert_eq!(runs.add(2).await, None);
    }
    assert_eq!((runs.objects().await.len(), runs.begin().await.index.begun.unwrap().len()), (4, 17));
}
