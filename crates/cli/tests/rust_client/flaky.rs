//! Connections that break at random, before a request arrives or before its response does.

use base::{Rng, Span};
use client::core::Address;
use client::{ClusterSettings, Dial, Dialled, Stream};
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// One in this many reads breaks its connection.
const BREAKS: u64 = 16;

#[derive(Debug)]
struct Flaky(Mutex<Rng>);

/// The same cluster over such connections, with short backoffs.
pub(crate) fn over(cluster: &ClusterSettings, seed: u64) -> ClusterSettings {
    let security = cluster.security.clone().over(Arc::new(Flaky(Mutex::new(Rng::new(base::seed(seed))))));
    let backoff = (Span::from_millis(2), Span::from_millis(20));
    ClusterSettings { security, retry_backoff: backoff, reconnect_backoff: backoff, ..cluster.clone() }
}

impl Dial for Flaky {
    fn dial<'a>(&'a self, address: &'a Address) -> Dialled<'a> {
        let rng = Rng::new(self.0.lock().unwrap().next_u64());
        Box::pin(async move {
            let socket = TcpStream::connect(address.to_string()).await?;
            socket.set_nodelay(true)?;
            let (near, far) = tokio::io::duplex(64 << 10);
            let ((from_client, to_client), (from_broker, to_broker)) =
                (tokio::io::split(far), socket.into_split());
            tokio::spawn(async move {
                tokio::select! {
                    () = forward(from_client, to_broker, rng.fork(1)) => {}
                    () = forward(from_broker, to_client, rng.fork(2)) => {}
                }
            });
            Ok(Box::new(near) as Box<dyn Stream>)
        })
    }
}

async fn forward(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, mut rng: Rng) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        if rng.chance(1, BREAKS) || to.write_all(&buffer[..length]).await.is_err() {
            return;
        }
    }
}
