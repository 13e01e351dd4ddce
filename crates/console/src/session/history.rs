//! Takes the samples of the last hour, if this node is one of those that do.

use super::Session;
use crate::node::Cluster;
use crate::state::figures::Figures;
use crate::state::groups;
use crate::state::history::KEPT_FOR;
use crate::state::load::number;
use crate::state::written::Position;
use base::Span;

/// How many groups are behind by more than the last hour and get their lag in time from their records, which are read for it.
const LOOK_UPS_MAX: usize = 16;
/// How many brokers always take samples: those that serve with the lowest ids.
const SAMPLING_BROKERS: usize = 3;
/// For how long any other broker does after a request of a page.
const SAMPLED_AFTER_LOOK: Span = KEPT_FOR;

impl<C: Cluster> Session<C> {
    /// Whether this node takes samples now.
    pub(crate) fn is_sampling(&self) -> bool {
        let image = self.cluster.image();
        let mut always = image.brokers().filter(|broker| !broker.fenced).take(SAMPLING_BROKERS);
        let looked_at = self.shared.history.lock().looked_at;
        let is_used = |at| self.cluster.now().mono.since(at) < SAMPLED_AFTER_LOOK;
        always.any(|broker| broker.id == self.cluster.node()) || looked_at.is_some_and(is_used)
    }

    /// Takes a sample, and returns how long to wait for the next one.
    pub(crate) async fn sample(&self) -> Span {
        let history = &self.shared.history;
        let Figures { load, groups } = self.renew_figures().await;
        let (image, now) = (self.cluster.image(), load.taken_at);
        let kept = history.lock().add(now, &image, &load, &groups);
        let behind: Vec<Option<Position>> =
            groups.all.iter().map(|group| groups::behind(group, &image, &load).into_iter().next()).collect();
        let known: Vec<Position> = behind.iter().flatten().copied().collect();
        let mut times = history.written_at(&known, &load);
        let older = known.into_iter().filter(|position| !times.contains_key(position)).take(LOOK_UPS_MAX);
        times.extend(self.written_at(&image, older.collect()).await);
        let lag = |position: &Option<Position>| match position {
            Some(position) => {
                times.get(position).map_or(f64::NAN, |time| number((now - time).max(0)) / 1_000.0)
            }
            None => 0.0,
        };
        let lags = groups.all.iter().zip(&behind).map(|(group, position)| (group.id.as_str(), lag(position)));
        history.lock().add_lags(lags.collect());
        Span::from_millis(KEPT_FOR.as_millis() / u64::try_from(kept).unwrap_or(1))
    }
}
