//! A blocking connection that knows which versions its broker speaks.

use super::plan::Leader;
use crate::connect::block_on;
use crate::failure::{Done, Failure};
use bytes::Bytes;
use client::core::Address;
use std::collections::BTreeMap;
use std::io::{self, Read, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;
use wire::api_versions::ApiVersionsRequest;
use wire::{ApiKey, Message as _, Reader, Request, Str, decode_response_head, encode_request};

/// What the generator calls itself.
pub(super) const CLIENT_ID: Str = Str::from_static("ottla-perf");
/// The largest answer that is read.
const ANSWER_BYTES_MAX: usize = 512 << 20;

/// A connection to one broker.
pub(super) struct Socket {
    stream: TcpStream,
    versions: BTreeMap<i16, i16>,
    correlation: i32,
}

impl Socket {
    pub(super) fn connect(leader: &Leader, timeout: Duration) -> Done<Self> {
        let address = &leader.address;
        let fail = |error: io::Error| Failure::unhealthy(format!("cannot connect to {address}: {error}"));
        let stream = if leader.security.is_plain() {
            direct(address, timeout)
        } else {
            relayed(leader.clone(), timeout)
        };
        let stream = stream.map_err(fail)?;
        stream.set_read_timeout(Some(timeout)).map_err(fail)?;
        let mut socket =
            Self { stream, versions: BTreeMap::from([(ApiKey::ApiVersions.code(), 0)]), correlation: 0 };
        let response = socket.call(0, &ApiVersionsRequest::default())?;
        socket.versions = response.api_keys.iter().map(|api| (api.api_key, api.max_version)).collect();
        Ok(socket)
    }

    /// The highest version that both sides have, `ours` at most.
    pub(super) fn version(&self, api: ApiKey, ours: i16) -> Done<i16> {
        let theirs = self.versions.get(&api.code());
        theirs
            .map(|theirs| ours.min(*theirs))
            .ok_or_else(|| Failure::failed(format!("the broker does not support {api}")))
    }

    /// One request and its answer.
    pub(super) fn call<R: Request>(&mut self, version: i16, request: &R) -> Done<R::Response> {
        self.correlation += 1;
        let encoded = encode_request(self.correlation, Some(&CLIENT_ID), version, request);
        let encoded = encoded.map_err(|error| Failure::failed(error.to_string()))?;
        self.stream.write_all(&encoded.bytes)?;
        let frame = read_frame(&mut self.stream)?;
        decode::<R>(frame, version).map(|(_, response)| response)
    }

    /// The socket, to be read and written by two threads.
    pub(super) fn into_stream(self) -> TcpStream {
        self.stream
    }
}

fn direct(address: &Address, timeout: Duration) -> io::Result<TcpStream> {
    let mut found = (address.host.as_str(), address.port).to_socket_addrs()?;
    let first = found.next().ok_or_else(|| io::Error::other("it has no IP address"))?;
    let stream = TcpStream::connect_timeout(&first, timeout)?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// A connection with TLS or a login. Two threads cannot share a TLS session, so a third one has it and copies the bytes.
fn relayed(Leader { address, security, .. }: Leader, timeout: Duration) -> io::Result<TcpStream> {
    const BUFFER_BYTES: usize = 256 << 10;
    let (ours, theirs) = UnixStream::pair()?;
    theirs.set_nonblocking(true)?;
    let (report, opened) = std::sync::mpsc::channel();
    let relay = async move {
        let broker = security.open(&address).await;
        let _too_late = report.send(broker.as_ref().map(drop).map_err(ToString::to_string));
        if let Ok(mut broker) = broker {
            let mut local = tokio::net::UnixStream::from_std(theirs)?;
            tokio::io::copy_bidirectional_with_sizes(&mut local, &mut broker, BUFFER_BYTES, BUFFER_BYTES)
                .await?;
        }
        Ok(())
    };
    // An error closes the pair, which the measuring threads report.
    std::thread::Builder::new().name("relay".into()).spawn(move || drop(block_on(relay)))?;
    opened.recv_timeout(timeout).map_err(io::Error::other)?.map_err(io::Error::other)?;
    // Reads, writes and timeouts are the same calls for both kinds of sockets.
    Ok(OwnedFd::from(ours).into())
}

/// The correlation id and the response of a frame.
pub(super) fn decode<R: Request>(frame: Bytes, version: i16) -> Done<(i32, R::Response)> {
    let mut reader = Reader::new(frame);
    let head = decode_response_head(&mut reader, R::KEY, version);
    let correlation = head.map_err(|error| Failure::failed(error.to_string()))?;
    let response = R::Response::decode(&mut reader, version);
    Ok((correlation, response.map_err(|error| Failure::failed(error.to_string()))?))
}

/// The next frame.
pub(super) fn read_frame(stream: &mut impl Read) -> io::Result<Bytes> {
    let mut size = [0; 4];
    stream.read_exact(&mut size)?;
    let size = usize::try_from(i32::from_be_bytes(size)).unwrap_or(usize::MAX);
    if size > ANSWER_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the response is too large"));
    }
    // Unlike `read_exact`, this needs no zeroed memory.
    let mut frame = Vec::with_capacity(size);
    if stream.take(size as u64).read_to_end(&mut frame)? < size {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(frame.into())
}
