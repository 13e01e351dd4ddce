//! Follows the sections of `docs/operating/backup.md`, `docs/learning/queues.md` and `docs/operating/metrics.md` with real nodes.

pub(crate) mod node;
mod with_deadlines {
    mod backlogs;
    mod damage;
    mod figures;
    mod import;
    mod increments;
    mod interruptions;
    mod mirrored;
    mod queues;
    mod remedies;
    mod restore;
    mod secure;
}
