//! What the SQL worker and its connectors share: why a job stops, the clock, and the addresses and CAs that they may use.
#![forbid(unsafe_code)]

pub mod authorities;
pub mod clock;
pub mod excerpt;
pub mod stop;
pub mod targets;
