//! Links between real nodes, as an operator uses them from the command line.

#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]

#[path = "../dev/mod.rs"]
mod dev;
mod node;
mod relay;
mod with_deadlines;
