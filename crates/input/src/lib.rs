//! Readers for input that people write or that their tools save, shared by the CLI, the console and the server.
//!
//! - [`text`] decodes whole files and [`Lines`] streams: byte order marks, UTF-16 and line ends.
//! - [`size`] and [`rate`] read numbers of bytes.
//! - [`sql_options`] recognizes the secrets in a SQL script.
//! - With the feature `time`: `timestamp`, `date_time`, `duration`, `seconds` and `millis`.
//!
//! The readers of values can be used as a `value_parser` of clap. None reads a clock or the machine's time zone.

#[cfg(feature = "time")]
mod duration;
mod encoding;
mod lines;
mod size;
pub mod sql_options;
pub mod text;
#[cfg(feature = "time")]
mod timestamp;

#[cfg(feature = "time")]
pub use duration::{duration, millis, seconds};
pub use lines::{Lines, without_line_end};
pub use size::{rate, size};
#[cfg(feature = "time")]
pub use timestamp::{DateTime, PLAUSIBLE_MILLIS, date_time, timestamp};
