//! Admin operations that take more than one request. The command line and the console parse and print around them.
//!
//! An operation is a plan, which changes nothing and can be shown, and its `apply`. Both send their requests through a
//! [`client::Admin`]: over sockets for the command line, over the node's [`Gateway`] for the console. Either way the
//! brokers check the permissions of the user; nothing here does.
#![forbid(unsafe_code)]

pub mod demotion;
mod gateway;
pub mod health;
pub mod lag;
pub mod offset_reset;
pub mod permissions;
pub mod probes;
pub mod promotion;
pub mod queues;
pub mod reassignment;
pub mod retained;
pub mod survey;
pub mod tasks;
pub mod traffic;
pub mod transactions;
pub mod undelete;

pub use gateway::{Gateway, GatewayFailure};
