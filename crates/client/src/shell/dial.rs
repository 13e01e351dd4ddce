//! How connections are opened if not by TCP.

use crate::core::Address;
use std::fmt;
use std::future::Future;
use std::io;
use std::pin::Pin;
use tokio::io::{AsyncRead, AsyncWrite};

/// A connection to a broker.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// A connection that is being opened.
pub type Dialled<'a> = Pin<Box<dyn Future<Output = io::Result<Box<dyn Stream>>> + Send + 'a>>;

/// Opens connections in place of the operating system: through a proxy, or to simulated brokers.
pub trait Dial: fmt::Debug + Send + Sync {
    /// Connects to a broker.
    fn dial<'a>(&'a self, address: &'a Address) -> Dialled<'a>;
}
