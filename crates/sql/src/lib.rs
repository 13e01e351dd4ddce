//! A subset of Flink SQL: its parser, and a planner that turns queries into dataflows.
//!
//! DataFusion resolves names, plans aggregates, prunes columns and evaluates expressions. Flink's types and results differ
//! from DataFusion's, so every operator and function is typed in [`functions`], and anything else is rejected by name.
#![forbid(unsafe_code)]

mod avro;
mod capture;
mod connector;
mod definition;
mod export;
mod parser;
mod plan;
mod session;
mod table;

pub use avro::avro_type;
pub use connector::{Connector, Format};
pub use definition::{Definition, Secrets};
pub use export::Export;
pub use functions::cast::{lenient as try_cast, print};
pub use input::sql_options::HEADER_PREFIX;
use kernels::functions;
pub use kernels::{Error, Position, Result, text, types};
pub use parser::{IfExists, Statement, parse};
pub use plan::{Job, Key, Query, Reading, Source};
pub use session::{Catalog, Mode, NewJob, OnError, Outcome, Session, Topic};
pub use table::{Hidden, Table};
