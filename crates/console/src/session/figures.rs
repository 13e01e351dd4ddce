//! The offsets and sizes of all partitions and groups. The node requests them once for all users, and each user gets the part
//! that the ACLs allow.
//!
//! The larger the cluster is, the longer the same figures are used. So neither more partitions nor more open pages take more of
//! the brokers' time.

use super::Session;
use crate::node::Cluster;
use crate::state::figures::Figures;
use crate::state::groups::Groups;
use crate::state::load::Load;
use base::{Instant, Span};
use broker::Caller;
use cluster::acl::{CLUSTER_NAME, Operation, ResourceType};
use std::sync::Arc;

/// For how long figures are used: for each partition and each committed offset, at least, and at most.
const FRESH_FOR_EACH: Span = Span::from_micros(100);
const FRESH_MIN: Span = Span::from_secs(1);
const FRESH_MAX: Span = Span::from_secs(20);
/// While new figures are requested, pages get the old ones up to this multiple of that time. In large clusters, this is longer than
/// the interval of the samples, so that the first page does not wait either.
const SHOWN_FACTOR: u64 = 12;
/// The same at least. Open pages repeat their requests every five seconds.
const SHOWN_MIN: Span = Span::from_secs(8);

impl<C: Cluster> Session<C> {
    /// The figures that the user may see.
    pub(crate) async fn figures(&self) -> Figures {
        let Figures { load, groups } = self.all_figures().await;
        Figures { groups: self.allowed_groups(groups, &load), load: self.allowed_load(load) }
    }

    /// The same without groups. Partitions are looked up by their topic, for which the caller checks the right.
    pub(crate) async fn load(&self) -> Arc<Load> {
        self.allowed_load(self.all_figures().await.load)
    }

    /// Sizes need the right that DescribeLogDirs needs.
    fn allowed_load(&self, load: Arc<Load>) -> Arc<Load> {
        if self.may(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME) {
            return load;
        }
        Arc::new(load.without_sizes())
    }

    /// When the figures were taken, unless they have to be renewed.
    pub(crate) fn fresh_since(&self) -> Option<Instant> {
        self.figures_within(fresh_for).map(|figures| figures.load.at())
    }

    async fn all_figures(&self) -> Figures {
        if let Some(fresh) = self.figures_within(fresh_for) {
            return fresh;
        }
        let Some(old) = self.figures_within(shown_for) else { return self.renew_figures().await };
        if self.shared.figures.renewal.try_lock().is_ok() {
            let session = self.clone();
            self.cluster.spawn(async move { drop(session.renew_figures().await) });
        }
        old
    }

    /// The figures, unless they are too old for their size or lack a change of the user.
    fn figures_within(&self, age_max: fn(u64) -> Span) -> Option<Figures> {
        let (figures, at) = self.shared.figures.for_user(&self.user())?;
        let size = (figures.load.partition_count() + figures.groups.offset_count) as u64;
        (self.cluster.now().mono.since(at) < age_max(size)).then_some(figures)
    }

    /// Waits until the figures are fresh, and returns them regardless of the user's rights.
    pub(crate) async fn renew_figures(&self) -> Figures {
        let latest = &self.shared.figures;
        let _alone = latest.renewal.lock().await;
        if let Some(fresh) = self.figures_within(fresh_for) {
            return fresh;
        }
        let changes = latest.change_count();
        let node = Self { caller: Arc::new(Caller::of_node(self.cluster.node())), ..self.clone() };
        let figures = node.request_figures(latest.any()).await;
        latest.replace(figures.clone(), self.cluster.now().mono, changes);
        figures
    }

    async fn request_figures(&self, before: Option<Figures>) -> Figures {
        let (load, groups) = before.map(|before| (before.load, before.groups)).unzip();
        // One after the other, so that the groups reuse the memory of the large responses about partitions.
        let load = self.measure(load).await;
        let (mut groups, missing) = self.ask_for_groups(groups).await;
        self.add_extents(&mut groups, &load).await;
        let groups = Groups::with_lags(groups, missing, (&self.cluster.image(), &load));
        Figures { load: Arc::new(load), groups: Arc::new(groups) }
    }
}

fn fresh_for(size: u64) -> Span {
    (FRESH_FOR_EACH * size).clamp(FRESH_MIN, FRESH_MAX)
}

fn shown_for(size: u64) -> Span {
    ((FRESH_FOR_EACH * size).min(FRESH_MAX) * SHOWN_FACTOR).max(SHOWN_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tasks::run;
    use crate::tests::{Fake, OPEN, caller};

    /// After some seconds, the time of the figures that a user gets.
    fn taken_at(session: &Session<Fake>, seconds: u64) -> i64 {
        (0..seconds).for_each(|_| run(session.cluster.sleep(Span::from_secs(1))));
        run(session.load()).taken_at
    }

    #[test]
    fn a_page_does_not_wait_for_figures_that_are_a_few_seconds_old() {
        let session = Fake::new().console(OPEN).session(caller("a"));
        let first = taken_at(&session, 0);
        assert_eq!(taken_at(&session, 7), first);
        assert_eq!(taken_at(&session, 0), first + 7_000, "the page before has started a renewal");
        assert_eq!(taken_at(&session, 8), first + 15_000);
    }

    #[test]
    fn users_share_figures_and_wait_only_after_their_own_changes() {
        let console = Fake::new().console(OPEN);
        let [a, b] = ["a", "b"].map(|user| console.session(caller(user)));
        let first = run(a.load());
        console.shared.figures.outdate(a.user());
        assert!(Arc::ptr_eq(&first, &run(b.load())));
        let second = run(a.load());
        assert!(!Arc::ptr_eq(&first, &second));
        assert!(Arc::ptr_eq(&second, &run(a.load())));
    }
}
