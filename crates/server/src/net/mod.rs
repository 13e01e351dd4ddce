//! Sockets and connections: listeners, limits, TLS and buffers. The threads that drive them are in `runtime`.

pub(crate) mod admission;
pub(crate) mod advertised;
pub(crate) mod client_sockets;
pub(crate) mod idle_timeout;
pub(crate) mod inbox;
pub(crate) mod link_security;
pub(crate) mod listen;
pub(crate) mod outbox;
pub(crate) mod transport;
pub(crate) mod unauthenticated;
