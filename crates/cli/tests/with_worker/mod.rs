//! `ottla sql` on a real node and on files. The lane `sql` builds the program `ottla-sql` that it needs.

mod backups;
mod connectors;
mod driven;
mod faults;
mod files;
mod http;
mod jobs;
mod lookups;
mod node;
mod postgres;
mod postgres_cdc;
mod recovery;
mod topics;
