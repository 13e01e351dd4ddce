//! Links between real nodes, as an operator uses them from the command line.

pub(crate) mod node;
pub(crate) mod relay;
mod with_deadlines;
