//! Flink SQL's types, operators and functions, as kernels over Arrow arrays.
//!
//! Every row of a query passes through this code, so release builds optimize it. The planner runs once per
//! statement, and is a separate crate so that it can be compiled cheaply.
#![forbid(unsafe_code)]

mod error;
pub mod functions;
pub mod text;
pub mod types;
pub mod zone;

pub use error::{Error, NESTING_MAX, Position, Result};
