//! TLS for a [session](crate::session). Its library connects to a port on loopback, whose bytes are relayed to the server.
//!
//! The library's own TLS takes the digest for channel binding from the certificate's key instead of its signature, so it
//! cannot log in to some servers. This way all connections also verify certificates alike.

use crate::ssl::Ssl;
use socket2::{SockRef, TcpKeepalive};
use std::io::{Error, Result};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tls::rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional_with_sizes};
use tokio::net::{TcpListener, TcpStream};
use tokio_postgres::config::SslMode;
use tokio_rustls::TlsConnector;

const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const KEEPALIVE: Duration = Duration::from_secs(30);
const BUFFER_BYTES: usize = 64 << 10;

/// The address for one connection without TLS: that of a relay, or of the server if that is to get none.
pub(crate) async fn open(
    host: &str,
    addresses: &[SocketAddr],
    ssl: &Ssl,
    mode: SslMode,
) -> Result<SocketAddr> {
    let opened = tokio::time::timeout(CONNECT_TIMEOUT, connect(host, addresses, ssl, mode)).await;
    opened.map_err(|_| Error::other("it does not respond"))?
}

async fn connect(host: &str, addresses: &[SocketAddr], ssl: &Ssl, mode: SslMode) -> Result<SocketAddr> {
    let mut server = TcpStream::connect(addresses).await?;
    if mode == SslMode::Disable {
        return server.peer_addr();
    }
    server.write_all(&SSL_REQUEST).await?;
    match (server.read_u8().await?, mode) {
        (b'S', _) => {}
        (_, SslMode::Prefer) => return server.peer_addr(),
        _ => return Err(Error::other("the server does not support TLS")),
    }
    server.set_nodelay(true)?;
    SockRef::from(&server).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE))?;
    SockRef::from(&server).set_tcp_user_timeout(Some(2 * KEEPALIVE))?;
    let name = ServerName::try_from(host.to_owned()).map_err(Error::other)?;
    let mut server = TlsConnector::from(ssl.config().map_err(Error::other)?).connect(name, server).await?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        let (mut library, _) = listener.accept().await?;
        drop(listener);
        library.set_nodelay(true)?;
        copy_bidirectional_with_sizes(&mut library, &mut server, BUFFER_BYTES, BUFFER_BYTES).await
    });
    Ok(address)
}
