//! `ottla sql` on a real node and on files. The lane `sql` builds the program `ottla-sql` that it needs.

mod backups;
mod change_events;
mod connectors;
mod driven;
mod event_time;
mod faults;
mod files;
mod formats;
mod http;
mod jobs;
mod keys;
mod lookups;
mod moves;
mod node;
mod postgres;
mod postgres_cdc;
mod postgres_copies;
mod postgres_server;
mod postgres_sources;
mod recovery;
mod rejections;
mod releases;
mod revisions;
mod statements;
mod topics;
