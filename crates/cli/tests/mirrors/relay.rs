//! Makes a node look like an old broker: Fetch 4 and SaslAuthenticate 0, a quota window, a topic `secret` whose settings
//! are denied, and a topic `ancient` in an old message format.

#![expect(clippy::disallowed_methods, reason = "the relay stands between real processes")]

use crate::mirrors::node::Node;
use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wire::api_versions::ApiVersionsResponse;
use wire::describe_configs::DescribeConfigsResponse;
use wire::fetch::FetchResponse;
use wire::metadata::MetadataResponse;
use wire::{ApiKey, ErrorCode, Message, Reader, Records, Writer};

const NEWEST: [(ApiKey, i16); 4] =
    [(ApiKey::Fetch, 4), (ApiKey::Metadata, 5), (ApiKey::SaslAuthenticate, 0), (ApiKey::DescribeConfigs, 2)];
/// Larger fetch responses are never served.
const QUOTA_WINDOW: usize = 200_000;
/// Where a batch has the version of its format.
const MAGIC: usize = 16;

pub(crate) struct Relay {
    pub(crate) address: String,
    /// Requests get no response while it is set.
    pub(crate) is_silent: Arc<AtomicBool>,
}

impl Relay {
    pub(crate) fn before(node: &Node) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let relay = Self { address: listener.local_addr().unwrap().to_string(), is_silent: Arc::default() };
        let (node, is_silent) = (node.address.clone(), relay.is_silent.clone());
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (node, is_silent) = (node.clone(), is_silent.clone());
                std::thread::spawn(move || serve(client, TcpStream::connect(node)?, &is_silent));
            }
        });
        relay
    }
}

fn serve(mut client: TcpStream, mut node: TcpStream, is_silent: &AtomicBool) -> io::Result<()> {
    loop {
        let request = receive(&mut client)?;
        let [key, version] = [0, 2].map(|at| i16::from_be_bytes([request[at], request[at + 1]]));
        let key = ApiKey::try_from(key).unwrap();
        if NEWEST.iter().any(|(api, newest)| *api == key && version > *newest) {
            return Ok(());
        }
        let body = if key == ApiKey::SaslHandshake || key == ApiKey::SaslAuthenticate {
            // No error, and empty fields.
            vec![0; if key == ApiKey::SaslHandshake { 6 } else { 8 }]
        } else {
            send(&mut node, &request)?;
            aged((key, version), receive(&mut node)?.split_off(4), client.local_addr()?.port())
        };
        if !is_silent.load(Ordering::Relaxed) {
            send(&mut client, &[&request[4..8], &body].concat())?;
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "all other responses pass unchanged")]
fn aged((key, version): (ApiKey, i16), body: Vec<u8>, port: u16) -> Vec<u8> {
    match key {
        ApiKey::ApiVersions => edit(body, version, |response: &mut ApiVersionsResponse| {
            for (api, newest) in NEWEST {
                response.api_keys.iter_mut().find(|known| known.api_key == api.code()).unwrap().max_version =
                    newest;
            }
        }),
        ApiKey::Metadata => {
            edit(body, version, |response: &mut MetadataResponse| response.brokers[0].port = port.into())
        }
        ApiKey::DescribeConfigs => edit(body, version, |response: &mut DescribeConfigsResponse| {
            for result in
                response.results.iter_mut().filter(|result| result.resource_name.as_str() == "secret")
            {
                (result.error_code, result.configs) =
                    (ErrorCode::TopicAuthorizationFailed.code(), Vec::new());
            }
        }),
        ApiKey::Fetch if body.len() > QUOTA_WINDOW => edit(body, version, |response: &mut FetchResponse| {
            (response.throttle_time_ms, response.responses) = (100, Vec::new());
        }),
        ApiKey::Fetch => edit(body, version, |response: &mut FetchResponse| {
            for topic in response.responses.iter_mut().filter(|topic| topic.topic.as_str() == "ancient") {
                if let Some(Records::Bytes(bytes)) = &mut topic.partitions[0].records
                    && bytes.len() > MAGIC
                {
                    *bytes = [&bytes[..MAGIC], &[1], &bytes[MAGIC + 1..]].concat().into();
                }
            }
        }),
        _ => body,
    }
}

fn edit<M: Message>(body: Vec<u8>, version: i16, change: impl FnOnce(&mut M)) -> Vec<u8> {
    let mut message = M::decode(&mut Reader::new(body.into()), version).unwrap();
    change(&mut message);
    let mut writer = Writer::default();
    message.encode(&mut writer, version);
    writer.finish().unwrap().bytes.to_vec()
}

fn receive(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut size = [0; 4];
    stream.read_exact(&mut size)?;
    let mut frame = vec![0; u32::from_be_bytes(size) as usize];
    stream.read_exact(&mut frame).map(|()| frame)
}

fn send(stream: &mut TcpStream, frame: &[u8]) -> io::Result<()> {
    stream.write_all(&[&u32::try_from(frame.len()).unwrap().to_be_bytes(), frame].concat())
}
