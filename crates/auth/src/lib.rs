//! Authentication: SASL exchanges of servers and clients, JAAS strings, and principals of certificates.
//!
//! State machines without I/O, clock or random numbers. Nonces and the node's secret are arguments. Hashes, key derivation and
//! comparisons are those of RustCrypto.
#![no_std]
#![forbid(unsafe_code)]
extern crate alloc;

pub mod delegation;
pub mod encryption;
pub mod jaas;
mod mac;
pub mod principal;
pub mod sasl;
pub mod secret;

pub use delegation::DelegationKey;
pub use encryption::{Encryption, NoEncryption};
pub use secret::{NodeSecret, Secret};
