//! Links between real nodes, as an operator uses them from the command line.

#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]

mod dev;
mod eventually;
mod mirrors {
    pub(crate) mod node;
    pub(crate) mod relay;
    mod with_deadlines;
}

use mirrors::{node, relay};
