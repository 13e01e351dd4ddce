//! The threads that drive the owners of a node and carry out their effects, and the router that connects them.

pub(crate) mod accept;
pub(crate) mod disk_tasks;
pub(crate) mod flush_pool;
pub(crate) mod gateway;
pub(crate) mod links;
pub(crate) mod objects;
pub(crate) mod owner;
pub(crate) mod reactor;
pub(crate) mod router;
pub(crate) mod watchdog;
