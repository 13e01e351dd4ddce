//! Turns the changes to a result into the records of a topic, or the messages of a connector.

mod letter;
mod rows;
mod timestamps;
mod topic;
pub(crate) mod values;

pub(crate) use letter::DeadLetter;
pub(crate) use rows::{Losses, Origin, Output, Row};
pub(crate) use topic::{Placement, TopicTarget};
