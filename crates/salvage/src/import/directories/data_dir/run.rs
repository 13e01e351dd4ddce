//! Dates a log directory by the broker epoch in its clean shutdown marker.

use super::DataDir;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The run of its broker that a log directory is from, compared with the registration in the latest metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Run {
    /// The clean shutdown of that run has closed it.
    Closed,
    /// Its broker has crashed, or was running when it was copied.
    #[default]
    Unclosed,
    /// It is from before a restart, or from before a shutdown that has closed the directory with the metadata.
    Earlier,
    /// It is from after a restart that the metadata lack, so those are outdated.
    Later,
}

impl Run {
    /// Takes the broker epoch in its clean shutdown marker, those in its own and in the latest metadata, and whether the node's
    /// directory with the metadata is closed.
    fn of(closed_in: Option<i64>, (own, latest): (Option<i64>, Option<i64>), is_node_closed: bool) -> Self {
        match closed_in.map(|epoch| latest.map_or(Ordering::Equal, |latest| epoch.cmp(&latest))) {
            Some(Ordering::Equal) => Self::Closed,
            Some(Ordering::Less) => Self::Earlier,
            Some(Ordering::Greater) => Self::Later,
            None if is_node_closed || (own.is_some() && own < latest) => Self::Earlier,
            None => Self::Unclosed,
        }
    }
}

impl DataDir {
    /// Finds the run of its broker that each directory is from.
    pub(crate) fn date_runs(all: &mut BTreeMap<PathBuf, Self>) {
        let run = |dir: &Self| {
            let with_metadata =
                || all.values().filter(|it| it.metadata_position.is_some() && it.is_of_cluster_of(dir));
            let latest = with_metadata().max_by_key(|it| it.metadata_position)?;
            let of_node = with_metadata().filter(|it| it.node() == dir.node());
            let is_node_closed = of_node
                .max_by_key(|it| it.metadata_position)
                .is_some_and(|it| it.closed_in.is_some() && it.closed_in == latest.broker_epoch(dir));
            let own_epoch = dir.broker_epoch(dir).filter(|_| dir.metadata_position.is_some());
            Some(Run::of(dir.closed_in, (own_epoch, latest.broker_epoch(dir)), is_node_closed))
        };
        let runs = Vec::from_iter(all.values().map(run));
        all.values_mut().zip(runs).for_each(|(dir, run)| dir.run = run.unwrap_or_default());
    }

    /// That of the node of a directory, according to these metadata.
    fn broker_epoch(&self, of: &Self) -> Option<i64> {
        Some(self.image.as_ref()?.broker(of.node()?)?.epoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_marker_of_the_latest_registration_closes_a_directory() {
        assert_eq!(Run::of(Some(7), (None, Some(7)), false), Run::Closed);
        assert_eq!(Run::of(Some(5), (None, Some(7)), false), Run::Earlier);
        assert_eq!(Run::of(Some(9), (None, Some(7)), true), Run::Later);
        assert_eq!(Run::of(None, (Some(7), Some(7)), false), Run::Unclosed);
        assert_eq!(Run::of(None, (Some(5), Some(7)), false), Run::Earlier);
        assert_eq!(Run::of(None, (None, Some(7)), true), Run::Earlier);
        // A controller has no registration.
        assert_eq!(Run::of(Some(-1), (None, None), false), Run::Closed);
        assert_eq!(Run::of(Some(9), (None, None), false), Run::Closed);
    }
}
