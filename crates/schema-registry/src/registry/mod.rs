//! The state of the registry: what the records of the topic `_schemas` say.

pub mod content;
pub mod contract;
pub mod names;
pub mod record;
pub mod settings;
pub mod state;

pub use content::{Content, Guid};
pub use contract::{Metadata, Reference, Rule, RuleSet};
pub use record::{Record, VersionRecord};
pub use settings::{Config, Level, Mode};
pub use state::{State, Version};
