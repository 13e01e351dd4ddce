//! The fuzz targets, fed from a fixed generator, so that CI needs no nightly compiler.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod certificates;
mod codecs;
mod damage;
mod logins;
mod messages;
mod schemas;
mod tokens;
