//! Links between real nodes, as an operator uses them from the command line.

mod acls;
mod links;
pub(crate) mod node;
pub(crate) mod relay;
