//! The handlers of the JSON interface, by subject.

pub(crate) mod brokers;
pub(crate) mod drain;
pub(crate) mod groups;
pub(crate) mod list;
pub(crate) mod logs;
pub(crate) mod mirrors;
pub(crate) mod moves;
pub(crate) mod overview;
pub(crate) mod plan;
pub(crate) mod records;
pub(crate) mod rules;
pub(crate) mod series;
pub(crate) mod settings;
pub(crate) mod sql_jobs;
pub(crate) mod topics;
pub(crate) mod who_can;
