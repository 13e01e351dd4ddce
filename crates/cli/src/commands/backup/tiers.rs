//! `ottla storage verify URL`, and the source of `ottla storage import URL`.

use super::location::{bad_url, open, scheme};
use super::{Meter, timestamp};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, show, table, time};
use backup::Selection;
use indicatif::HumanBytes;
use salvage::import::{DeletedSegments, Source, TieredPartition, Tiers};
use std::path::PathBuf;
use store::{Location, Store};

/// The store that the arguments name. `None` if they are directories.
pub(crate) fn store_among(paths: &[PathBuf], allows_instance_credentials: bool) -> Done<Option<Store>> {
    let Some((url, scheme)) = paths.iter().find_map(|path| Some((path, scheme(path)?))) else {
        if allows_instance_credentials {
            return Err(Failure::usage("--instance-credentials is for buckets, and this is a directory"));
        }
        return refuse_stores(paths).map(|()| None);
    };
    if paths.len() > 1 {
        return Err(bad_url("give at most one URL. Only an import takes directories with it", &scheme));
    }
    let location =
        Location::with_directories(&url.to_string_lossy()).map_err(|cause| bad_url(&cause, &scheme))?;
    open(location, allows_instance_credentials).map(Some)
}

/// Fails if one of the directories is a store.
pub(super) fn refuse_stores(paths: &[PathBuf]) -> Done {
    match paths.iter().find(|path| Tiers::are_in(path)).and_then(|path| path.canonicalize().ok()) {
        Some(store) => {
            Err(Failure::usage(format!("this is tiered storage: give it as file://{}", store.display())))
        }
        None => Ok(()),
    }
}

pub(super) async fn source(store: Store, how: &salvage::import::Import, meter: &Meter) -> Done<Source> {
    if how.deleted == DeletedSegments::Include && !how.paths.is_empty() {
        return Err(Failure::usage(
            "a tier decides where its topic begins: import deleted segments without the URL, and with --accept-gaps",
        ));
    }
    if how.deleted != DeletedSegments::Refuse && how.paths.is_empty() {
        return Err(Failure::usage("--include-deleted and --skip-deleted are for directories"));
    }
    let (mut source, partitions) =
        Source::read_with_tiers(Tiers::open(store, timestamp).await?, how, &|step| meter.show(step)).await?;
    let end = |one: &TieredPartition| {
        let (name, written) = (format!("{}-{}", one.topic, one.index), time(one.written_ms));
        format!("{name} ends at offset {}, as of {written}. Later records are not in the store", one.end)
    };
    let is_open = |one: &&TieredPartition| !one.is_continued() && !source.is_current(&one.topic, one.index);
    let ends = Vec::from_iter(partitions.iter().filter(is_open).map(end));
    source.notes.extend(ends);
    Ok(source)
}

pub(crate) async fn verify(store: Store, output: Output) -> Done {
    let (tiers, meter) = (Tiers::open(store, timestamp).await?, Meter::new());
    let mut report = tiers.read(&Selection::default(), &|step| meter.show(step)).await?;
    report.damage.extend(tiers.damage_of_cluster().await?);
    drop(meter);
    let (partitions, damage, absent) = (&report.partitions, &report.damage, report.absent());
    let bytes: u64 = partitions.iter().map(|one| one.bytes).sum();
    let text = || {
        let header = ["partition", "start", "end", "objects", "size", "written", "folder"];
        let summary =
            format!("{} partitions checked, {bytes} bytes; damage: {}", partitions.len(), damage.len());
        let mut errors = damage.iter().map(|text| format!("error: {text}\n")).collect::<Vec<_>>();
        errors
            .extend((!absent.is_empty()).then(|| format!("note: not in the store: {}\n", absent.join(", "))));
        errors.extend(report.limitations.iter().map(|text| format!("note: {text}\n")));
        format!("{}\n{}{summary}", table(&header, partitions.iter().map(row)), errors.concat())
    };
    let json = || {
        let one = |what: &String| Json::Object(vec![("what", what.as_str().into())]);
        Json::Object(vec![
            ("partitions", partitions.len().into()),
            ("bytes", bytes.into()),
            ("damage", damage.iter().map(one).collect()),
            ("absent", absent.iter().map(String::as_str).collect()),
            ("limitations", report.limitations.iter().map(String::as_str).collect()),
            ("tiers", partitions.iter().map(fields).collect()),
        ])
    };
    let shown = show(output, text, json);
    if damage.is_empty() {
        return shown;
    }
    Err(Failure::unhealthy(format!(
        "{tiers} is damaged: put the objects back from a version or a copy of the store. `ottla storage import --accept-gaps` copies the other records"
    )))
}

fn row(one: &TieredPartition) -> Vec<String> {
    vec![
        format!("{}-{}", one.topic, one.index),
        one.start.to_string(),
        one.end.to_string(),
        one.objects.to_string(),
        HumanBytes(one.bytes).to_string(),
        time(one.written_ms),
        one.url.rsplit('/').next().unwrap_or_default().to_owned(),
    ]
}

fn fields(one: &TieredPartition) -> Json {
    Json::Object(vec![
        ("topic", one.topic.as_str().into()),
        ("partition", i64::from(one.index).into()),
        ("start", one.start.into()),
        ("end", one.end.into()),
        ("objects", one.objects.into()),
        ("later_objects", one.later_objects.into()),
        ("bytes", one.bytes.into()),
        ("written_ms", one.written_ms.into()),
        ("url", one.url.as_str().into()),
    ])
}
