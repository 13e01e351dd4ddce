//! `ottla storage gc`: lists and deletes the orphaned objects of tiered storage.

use super::tiers::store_among;
use super::timestamp;
use crate::connect::block_on;
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, show, table};
use clap::Args;
use indicatif::HumanBytes;
use salvage::import::{OrphanRun, OrphanStatus, Orphans, Tiers};
use std::path::PathBuf;
use store::Store;

/// `ottla storage gc`
#[derive(Debug, Args)]
pub(crate) struct Gc {
    /// The URL of tiered storage (ottla.remote.storage.url), or of a folder in it.
    #[arg(value_name = "URL")]
    url: PathBuf,
    /// Delete the orphans that are duplicates and at least a day old. Without it, nothing changes.
    #[arg(long)]
    apply: bool,
    /// Also delete those that may be the only copy of their records.
    #[arg(long)]
    discard_unverified: bool,
    /// Ask the instance metadata service for the credentials of a bucket, if the environment has none.
    #[arg(long)]
    instance_credentials: bool,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

const fn status_name(status: OrphanStatus) -> &'static str {
    match status {
        OrphanStatus::Duplicate => "duplicate",
        OrphanStatus::Unverified => "unverified",
        OrphanStatus::Recent => "recent",
    }
}

impl Gc {
    pub(crate) fn run(self) -> Done {
        let store = store_among(std::slice::from_ref(&self.url), self.instance_credentials)?;
        block_on(self.collect(store.ok_or_else(|| {
            Failure::usage("give the URL of tiered storage, as in ottla.remote.storage.url")
        })?))
    }

    const fn selects(&self, run: &OrphanRun) -> bool {
        match run.status {
            OrphanStatus::Duplicate => true,
            OrphanStatus::Unverified => self.discard_unverified,
            OrphanStatus::Recent => false,
        }
    }

    async fn collect(&self, store: Store) -> Done {
        let tiers = Tiers::open(store, timestamp).await?;
        let found = tiers.orphans().await?;
        for run in found.runs.iter().filter(|run| self.apply && self.selects(run)) {
            tiers.delete(run).await?;
        }
        let json = || {
            Json::Object(vec![
                ("orphans", found.runs.iter().map(|run| self.fields(&tiers, run)).collect()),
                ("damage", found.damage.iter().map(String::as_str).collect()),
            ])
        };
        show(self.output, || self.text(&tiers, &found), json)?;
        if !found.damage.is_empty() {
            return Err(Failure::unhealthy("some partitions were not examined: run `ottla storage verify`"));
        }
        if self.apply
            && found.runs.iter().any(|run| run.status == OrphanStatus::Unverified && !self.selects(run))
        {
            return Err(Failure::failed(
                "the unverified orphans are kept: import those that you need, and then add --discard-unverified",
            ));
        }
        Ok(())
    }

    fn text(&self, tiers: &Tiers, Orphans { runs, damage }: &Orphans) -> String {
        let deleted = if self.apply { "deleted" } else { "would be deleted" };
        let row = |run: &OrphanRun| {
            vec![
                format!("{}-{}", run.topic, run.place.partition),
                run.offsets
                    .as_ref()
                    .map_or("unreadable".to_owned(), |it| format!("{}-{}", it.start, it.end.0 - 1)),
                run.names.len().to_string(),
                HumanBytes(run.bytes).to_string(),
                status_name(run.status).to_owned(),
                if self.selects(run) { deleted } else { "kept" }.to_owned(),
            ]
        };
        let header = ["partition", "offsets", "objects", "size", "status", "result"];
        let mut lines = Vec::from_iter((!runs.is_empty()).then(|| table(&header, runs.iter().map(row))));
        let remaining = runs
            .iter()
            .filter(|run| run.status != OrphanStatus::Duplicate && !(self.apply && self.selects(run)));
        let imports = Vec::from_iter(remaining.filter_map(|run| tiers.import_command(run)));
        if !imports.is_empty() {
            lines.push(
                "These orphans may be the only copy of their records. To copy them to new topics, run:"
                    .to_owned(),
            );
            lines.extend(imports.iter().map(|command| format!("  {command}")));
        }
        for (status, note) in [
            (OrphanStatus::Unverified, "Unverified orphans are deleted only with --discard-unverified."),
            (OrphanStatus::Recent, "Recent orphans cannot be deleted until they are a day old."),
        ] {
            lines.extend(
                runs.iter().any(|run| run.status == status && !self.selects(run)).then(|| note.to_owned()),
            );
        }
        lines.extend(damage.iter().map(|text| format!("error: {text}")));
        let count = |is_selected| -> usize {
            runs.iter().filter(|run| self.selects(run) == is_selected).map(|run| run.names.len()).sum()
        };
        let hint = if self.apply || count(true) == 0 { "" } else { ". Add --apply to delete them" };
        lines.push(format!("orphaned objects: {} kept, {} {deleted}{hint}", count(false), count(true)));
        lines.join("\n")
    }

    fn fields(&self, tiers: &Tiers, run: &OrphanRun) -> Json {
        Json::Object(vec![
            ("topic", run.topic.as_str().into()),
            ("partition", i64::from(run.place.partition.0).into()),
            ("start", run.offsets.as_ref().map(|it| it.start.0).into()),
            ("end", run.offsets.as_ref().map(|it| it.end.0).into()),
            ("objects", run.names.len().into()),
            ("bytes", run.bytes.into()),
            ("status", status_name(run.status).into()),
            ("deleted", (self.apply && self.selects(run)).into()),
            ("import", tiers.import_command(run).as_deref().into()),
        ])
    }
}
