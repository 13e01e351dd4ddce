//! Event time: watermarks, windows and time zones.

pub(crate) mod barrier;
pub(crate) mod timeline;
pub(crate) mod watermarks;
pub(crate) mod window;
pub(crate) mod zone;
