//! Change data capture from PostgreSQL. A [capture] reads one table for a SQL job, and a [replication] copies a database
//! to another one and to topics.
//!
//! Both read their slot with [`postgres::slot`], decode it with [`postgres::pgoutput`], and keep their positions in a
//! [`postgres::ledger`]. What they do with a change differs, and is part of what they store:
//!
//! | | capture | replication |
//! |---|---|---|
//! | decodes | in the thread of the slot | in the job, which checks the catalog before each transaction |
//! | numbers the changes of | its own table | all tables |
//! | writes | JSON rows with the declared types | Debezium's events and SQL statements with the table's types |
//!
//! The worker provides the job's state through [`capture::StoredRows`] and [`replication::runtime::Runtime`].
#![forbid(unsafe_code)]

pub mod capture;
pub mod replication;
mod status;
