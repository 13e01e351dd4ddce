//! A subset of Flink SQL: its parser, and a planner that turns queries into dataflows.
//!
//! DataFusion resolves names, plans aggregates, prunes columns and evaluates expressions. Flink's types and results differ
//! from DataFusion's, so every operator and function is typed in [`functions`], and anything else is rejected by name.
#![forbid(unsafe_code)]

mod avro;
mod capture;
mod catalog;
mod connector;
mod definition;
mod encoding;
mod export;
mod parser;
mod plan;
mod replication;
mod session;
mod settings;
mod table;
mod topic;

pub use avro::avro_schema;
pub use catalog::{Catalog, Mode, Topic};
pub use connector::{CA_FILE_OPTION, DELIVERY_OPTION, SSL_MODES};
pub use definition::{Definition, Secrets};
pub use encoding::{Encoding, Envelope, Format, IGNORE_RECORD_KEY};
pub use export::{Export, Exported, TopicFacts};
pub use functions::cast::{lenient as try_cast, print};
pub use functions::pattern::reformatter;
pub use input::sql_options::{HEADER_PREFIX, REDACTED};
use kernels::functions;
pub use kernels::{Error, Position, Result, text, types};
pub use parser::{IfExists, Statement, parse};
pub use plan::{Job, Key, Query, Reading, Source, Wanted, Widening, published};
pub use replication::{Login, Replication, TablePattern};
pub use session::{Naming, NewJob, Outcome, Outline, OutlinedJob, Session};
pub use settings::OnError;
pub use table::{Connector, EVENT_METADATA, Hidden, RecordKey, Start, Table};
