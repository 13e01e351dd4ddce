//! The shell of one node: sockets, threads, timers, HTTP, config file, signals. It decides nothing.
//!
//! Each folder imports only from those before it: `process`, `disk`, `security`, `net`, `runtime`, `settings`,
//! `services`, `sql`, `http`, and `run`, which starts and stops a node.
#![forbid(unsafe_code)]

mod disk;
mod error;
mod http;
mod net;
mod process;
mod run;
mod runtime;
mod security;
mod services;
pub mod settings;
mod sql;

pub use broker::loggers::Levels;
pub use console::{FileFormat, FileRecord, RecordFile};
pub use disk::data_dir::{check_data_dir, is_from_earlier_release, names_data_dir};
pub use disk::past_losses::record as record_past_loss;
pub use error::ServerError;
pub use process::arenas::{TRIM_THRESHOLD_BYTES, can_shrink_arenas};
pub use process::clock::{Clock, entropy};
pub use process::logging::{LogFormat, Logging, log_version, start as start_logging};
pub use run::{Announced, Options, run};
pub use sql::STORES as JOB_STORES;
