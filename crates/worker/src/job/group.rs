//! Shows a job's positions as the offsets of a group, so that tools for lag work.

use super::report::Reporter;
use crate::clock;
use crate::cluster::Cluster;
use crate::stop::Stop;
use base::EndOffset;
use client::{Admin, GroupOffset};
use jobs::Position;
use jobs::protocol::Task;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// The offsets of an idle job are committed again, so that they do not expire.
const RENEW_EVERY: Duration = Duration::from_secs(6 * 3_600);
const COORDINATOR: &str = "the group coordinator";

pub(super) struct Group {
    name: String,
    admin: Arc<Admin>,
    shown: Vec<GroupOffset>,
    shown_at: Instant,
    request: Option<JoinHandle<bool>>,
}

impl Group {
    pub(super) fn new(cluster: &Cluster, task: &Task) -> Self {
        let admin = cluster.runtime.block_on(async { Arc::new(Admin::new(cluster.settings.clone())) });
        Self {
            name: task.client_name.clone(),
            admin,
            shown: Vec::new(),
            shown_at: clock::now(),
            request: None,
        }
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
        if self.request.is_none()
            && (offsets != self.shown || (!offsets.is_empty() && clock::now() - self.shown_at >= RENEW_EVERY))
        {
            self.shown_at = clock::now();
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
            self.request.take().map(|request| reporter.during(cluster, COORDINATOR, request)).transpose()?;
        }
        Ok(())
    }
}
