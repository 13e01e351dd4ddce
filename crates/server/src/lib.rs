//! The shell of one node: sockets, threads, timers, HTTP, config file, signals. It decides nothing.
#![forbid(unsafe_code)]

mod accept;
mod admission;
mod advertised;
mod arenas;
mod audit;
mod clock;
mod connection;
mod data_dir;
mod descriptors;
mod disk_space;
mod forming;
mod free_memory;
mod gateway;
mod group_surveys;
mod http;
mod idle_timeout;
mod inbox;
mod issuers;
mod jobs;
mod key_file;
mod keytabs;
mod links;
mod listen;
mod logging;
mod mirrors;
mod owner;
mod peer_trust;
mod reactor;
mod router;
mod run;
mod saved_journals;
pub mod settings;
mod sql;
pub mod stopped;
mod thread;
mod tls_files;
mod transport;
mod unauthenticated;
mod watchdog;

pub use arenas::{TRIM_THRESHOLD_BYTES, can_shrink_arenas};
pub use broker::loggers::Levels;
pub use console::{FileFormat, FileRecord, RecordFile};
pub use data_dir::{check_data_dir, is_from_earlier_release};
pub use logging::{LogFormat, Logging, log_version, start as start_logging};
pub use run::{Announced, Options, ServerError, run};
