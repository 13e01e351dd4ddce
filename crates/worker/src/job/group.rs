//! Shows a job's positions as the offsets of a group, so that tools for lag work. They are never read.

use super::report::Reporter;
use crate::cluster::Cluster;
use crate::stop::Stop;
use base::EndOffset;
use client::{Admin, GroupOffset};
use jobs::Position;
use std::sync::Arc;
use tokio::task::JoinHandle;

pub(super) struct Group {
    name: String,
    admin: Arc<Admin>,
    shown: Vec<GroupOffset>,
    request: Option<JoinHandle<bool>>,
}

impl Group {
    pub(super) fn new(cluster: &Cluster, name: &str) -> Self {
        let admin = cluster.runtime.block_on(async { Arc::new(Admin::new(cluster.settings.clone())) });
        Self { name: name.to_owned(), admin, shown: Vec::new(), request: None }
    }

    /// Does not wait for the coordinator, and does nothing while an earlier request does.
    pub(super) fn show(&mut self, cluster: &Cluster, positions: &[Position]) {
        let done = self.request.take_if(|request| request.is_finished());
        if done.is_some_and(|done| !cluster.runtime.block_on(done).unwrap_or(false)) {
            self.shown.clear();
        }
        let offset = |at: &Position| GroupOffset {
            topic: at.topic.clone(),
            partition: at.partition,
            offset: EndOffset(at.offset),
            metadata: String::new(),
        };
        let offsets: Vec<_> = positions.iter().map(offset).collect();
        if self.request.is_none() && offsets != self.shown {
            self.shown.clone_from(&offsets);
            let (admin, group) = (self.admin.clone(), self.name.clone());
            let request = async move { admin.set_group_offsets(&group, &offsets).await.is_ok() };
            self.request = Some(cluster.runtime.spawn(request));
        }
    }

    /// Waits for an earlier request, and then for that with the last positions.
    pub(super) fn finish(&mut self, cluster: &Cluster, reporter: &mut Reporter<'_>) -> Result<(), Stop> {
        for _ in 0..2 {
            self.show(cluster, &reporter.status.positions);
            self.request
                .take()
                .map(|request| reporter.during(cluster, "the group coordinator", request))
                .transpose()?;
        }
        Ok(())
    }
}
