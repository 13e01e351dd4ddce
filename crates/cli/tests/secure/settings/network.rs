//! Identity, directories, listeners, and the limits of connections.

use super::{Case, Machine, PORT, SECOND_PORT, Trial, case};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;
use wire::api_versions::ApiVersionsRequest;

const SASL: &str =
    "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT sasl.enabled.mechanisms=SCRAM-SHA-256";
const FILE_PROVIDER: &str = "org.apache.kafka.common.config.provider.FileConfigProvider";

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("node.id broker.id", "7", |t| t.node("", |t| t.ottla("cluster info --output json").unwrap().contains("\"id\":7"))),
    case("log.dir log.dirs", "data/other", |t| t.node("", uses_other_directory)),
    case("config.providers.file.class", FILE_PROVIDER, |t| t.node("config.providers=file log.dirs=${file:values:dir}", uses_other_directory)),
    case("listeners", "PLAINTEXT://HOST:19093", |t| t.node("", |t| t.check_client("").is_some())),
    case("advertised.listeners", "PLAINTEXT://HOST:19093", |t| t.node("", |t| advertises(t, PORT, SECOND_PORT))),
    case("controller.listener.names", "INNER", |t| t.node("listeners=PLAINTEXT://HOST:19092,INNER://HOST:19093 max.connections=0", |t| is_served(&mut connect(t, SECOND_PORT), 0))),
    case("ottla.http.listeners", "http://HOST:19093", |t| t.node("", |t| get(t, "/health/ready").contains(" 200 "))),
    case("ottla.schema.registry.listeners", "http://HOST:19093", |t| t.node("", |t| get(t, "/schemas/types").contains("AVRO"))),
    case("ottla.http.metrics.public", "true", |t| t.node(&format!("{SASL} ottla.http.listeners=http://HOST:19093"), |t| get(t, "/metrics").contains(" 200 OK"))),
    case("ottla.metrics.group.offsets.max", "0", |t| t.node("ottla.http.listeners=http://HOST:19093", group_is_left_out)),
    case("connections.max.idle.ms", "300", |t| t.node("", idle_connection_is_closed)),
    case("max.connections", "3", |t| t.node("", sixth_connection_is_not_served)),
    case("max.connections.per.ip.overrides", "127.0.0.1:3", |t| t.node("", sixth_connection_is_not_served)),
    case("max.connection.creation.rate", "1", |t| t.node("", sixth_connection_is_not_served)),
    case("socket.request.max.bytes", "1000", |t| t.node("", large_request_is_rejected)),
    case("sasl.server.max.receive.size", "1000", |t| t.node(SASL, large_request_is_rejected)),
    case("queued.max.request.bytes", "100000", |t| t.node("socket.request.max.bytes=100000", second_large_request_waits)),
];

#[test]
fn each_setting_takes_effect() {
    let machine = Machine::new(1);
    machine.write_settings("values", "dir=data/other");
    machine.check(CASES);
}

fn uses_other_directory(trial: &Trial<'_>) -> bool {
    trial.machine.path("data/other/meta.properties").exists()
}

/// A response may take long where one is expected, so that a slow machine cannot fail a test.
fn connect(trial: &Trial<'_>, port: u16) -> TcpStream {
    let socket = TcpStream::connect((trial.machine.host.as_str(), port)).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    socket
}

/// For a request that the setting is to hold back.
fn connect_impatiently(trial: &Trial<'_>) -> TcpStream {
    let socket = connect(trial, PORT);
    if trial.place != super::SettingSource::Nowhere {
        socket.set_read_timeout(Some(Duration::from_millis(500))).unwrap();
    }
    socket
}

fn request(padding: usize) -> Vec<u8> {
    let text = wire::Str::from("a".repeat(1 + padding / 3));
    let request = ApiVersionsRequest {
        client_software_name: text.clone(),
        client_software_version: text.clone(),
        ..Default::default()
    };
    wire::encode_request(1, Some(&text), 3, &request).unwrap().bytes.to_vec()
}

fn exchange(socket: &mut TcpStream, request: &[u8]) -> std::io::Result<Vec<u8>> {
    socket.write_all(request)?;
    let mut size = [0; 4];
    socket.read_exact(&mut size)?;
    let mut response = vec![0; u32::from_be_bytes(size) as usize];
    socket.read_exact(&mut response).map(|()| response)
}

fn is_served(socket: &mut TcpStream, padding: usize) -> bool {
    exchange(socket, &request(padding)).is_ok()
}

fn advertises(trial: &Trial<'_>, port: u16, advertised: u16) -> bool {
    let request = wire::encode_request(1, None, 1, &wire::metadata::MetadataRequest::default()).unwrap();
    let response = exchange(&mut connect(trial, port), &request.bytes).unwrap();
    response.windows(4).any(|field| field == u32::from(advertised).to_be_bytes())
}

fn get(trial: &Trial<'_>, path: &str) -> String {
    let mut response = String::new();
    if let Ok(mut socket) = TcpStream::connect((trial.machine.host.as_str(), SECOND_PORT)) {
        write!(socket, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
        socket.read_to_string(&mut response).unwrap();
    }
    response
}

fn group_is_left_out(trial: &Trial<'_>) -> bool {
    trial.ottla("topic create t").unwrap();
    trial.ottla("group reset g t --to beginning").unwrap();
    trial.soon(|| {
        get(trial, "/metrics").lines().any(|line| {
            line.strip_prefix("ottla_consumergroup_left_out ").is_some_and(|count| !count.starts_with('0'))
        })
    })
}

fn idle_connection_is_closed(trial: &Trial<'_>) -> bool {
    let mut socket = connect(trial, PORT);
    is_served(&mut socket, 0);
    socket.set_nonblocking(true).unwrap();
    trial.soon(|| matches!(socket.read(&mut [0]), Ok(0)))
}

fn sixth_connection_is_not_served(trial: &Trial<'_>) -> bool {
    let _open = [(); 5].map(|()| connect(trial, PORT));
    !is_served(&mut connect_impatiently(trial), 0)
}

fn large_request_is_rejected(trial: &Trial<'_>) -> bool {
    is_served(&mut connect(trial, PORT), 500) && !is_served(&mut connect(trial, PORT), 2_000)
}

fn second_large_request_waits(trial: &Trial<'_>) -> bool {
    let mut stalled = connect(trial, PORT);
    stalled.write_all(&request(90_000)[..1_000]).unwrap();
    trial.soon(|| !is_served(&mut connect_impatiently(trial), 90_000))
}
