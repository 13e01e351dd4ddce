//! Uploads to MinIO, and one consumer that reads from it through a relay that delays each request, beside `curl` with the same objects.

use super::{BYTES, PROMPT, consume, fill, move_to_store};
use crate::bench::broker::{Broker, On, free_port};
use crate::bench::rounds::rounds;
use crate::bench::series::{Sample, Series};
use crate::bench::{Bench, empty};
use crate::clock::{now, sleep};
use crate::shell::capture;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const DELAY: Duration = Duration::from_millis(30);
const CREDENTIALS: (&str, &str) = ("bench", "bench-secret");
const CURL: [&str; 6] = [
    "-fsS",
    "--noproxy",
    "*",
    "--aws-sigv4",
    "aws:amz:us-east-1:s3",
    "-Hx-amz-content-sha256:UNSIGNED-PAYLOAD",
];

struct Minio(Child);

impl Drop for Minio {
    fn drop(&mut self) {
        let _has_ended = self.0.kill().and_then(|()| self.0.wait());
    }
}

pub(in crate::bench) fn catch_up(bench: &mut Bench) -> Result<Series, String> {
    bench.stop_all();
    let (dir, server) = (bench.fresh_dir("bucket")?, format!("127.0.0.1:{}", free_port()?));
    let minio = start_minio(&dir.join("minio"), &server)?;
    let endpoint = relay(server).map_err(|error| error.to_string())?;
    let broker = start_broker(&dir.join("ours"), &endpoint, &[])?;
    broker.create("old", 1, &[])?;
    let bytes = fill(&broker.target(), "old", 2.0 * BYTES)?;
    move_to_store(&broker, &broker.data, "old")?;
    let user = format!("-u{}:{}", CREDENTIALS.0, CREDENTIALS.1);
    let curl = |arguments: &[&str]| capture("curl", &[&CURL[..], &[&user], arguments].concat());
    let listing = curl(&[&format!("{endpoint}/bench")])?;
    let keys = listing.split("<Key>").skip(1).filter_map(|rest| Some(rest.split_once('<')?.0));
    let urls: Vec<_> =
        keys.filter(|key| key.ends_with(".data")).map(|key| format!("{endpoint}/bench/{key}")).collect();
    let mut download = vec!["--parallel", "--parallel-immediate", "--parallel-max", "8"];
    download.extend(urls.iter().flat_map(|url| ["-o", "/dev/null", url]));
    let measure = |_: &mut Bench, at: usize| {
        let start = now();
        if at == 0 { consume(&broker, "old").map(drop) } else { curl(&download).map(drop) }?;
        Ok(Sample::from([("mb_per_s", bytes / start.elapsed().as_secs_f64() / 1e6)]))
    };
    let series = rounds(bench, &["ours", "curl"], |_| false, measure)?;
    drop((broker, minio));
    empty(&dir).map(|()| series)
}

/// With the CRC that MinIO gets by default, also without the read-back, and with the signed SHA-256 of a server that does not check one.
pub(in crate::bench) fn upload(bench: &mut Bench) -> Result<Series, String> {
    bench.stop_all();
    let (dir, server) = (bench.fresh_dir("upload")?, format!("127.0.0.1:{}", free_port()?));
    let (minio, endpoint) = (start_minio(&dir.join("minio"), &server)?, format!("http://{server}"));
    let brokers = [
        start_broker(&dir.join("crc"), &endpoint, &[])?,
        start_broker(&dir.join("unread"), &endpoint, &["ottla.remote.read.back.enable=false"])?,
        start_broker(&dir.join("signed"), &endpoint, &["AWS_UNSIGNED_PAYLOAD=false"])?,
    ];
    let measure = |bench: &mut Bench, at: usize| {
        let (broker, topic) = (&brokers[at], bench.topic_name(1));
        broker.create(&topic, 1, &["segment.bytes=134217728"])?;
        let (bytes, before) = (fill(&broker.target(), &topic, BYTES)?, broker.cpu()?);
        move_to_store(broker, &broker.data, &topic)?;
        let sample = Sample::from([("cpu_per_gb", (broker.cpu()? - before) / bytes * 1e9)]);
        broker.delete(&topic).map(|()| sample)
    };
    let series = rounds(bench, &["ours", "ours unread", "ours signed"], |_| false, measure)?;
    drop((brokers, minio));
    empty(&dir).map(|()| series)
}

fn start_broker(data: &Path, endpoint: &str, more: &[&str]) -> Result<Broker, String> {
    let store = [
        "ottla.remote.storage.url=s3://bench/tier".to_owned(),
        format!("ottla.store.endpoint={endpoint}"),
        format!("ottla.store.access.key.id={}", CREDENTIALS.0),
        format!("ottla.store.secret.access.key={}", CREDENTIALS.1),
    ];
    Broker::start(On::Ours, data, &[&PROMPT[..], &store.each_ref().map(String::as_str), more].concat())
}

fn start_minio(data: &Path, address: &str) -> Result<Minio, String> {
    std::fs::create_dir_all(data.join("bench")).map_err(|error| error.to_string())?;
    let mut command = Command::new("minio");
    command.arg("server").arg(data).args(["--address", address, "--quiet"]).env("HOME", data);
    command.envs(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"].map(|name| (name, "off")));
    command.env("MINIO_ROOT_USER", CREDENTIALS.0).env("MINIO_ROOT_PASSWORD", CREDENTIALS.1);
    let mut minio =
        command.stdout(Stdio::null()).spawn().map(Minio).map_err(|error| format!("minio: {error}"))?;
    // Until then, its port could be given to a broker.
    while TcpStream::connect(address).is_err() {
        if !matches!(minio.0.try_wait(), Ok(None)) {
            return Err("minio has ended".into());
        }
        sleep(Duration::from_millis(50));
    }
    Ok(minio)
}

/// Returns its URL. Its threads end with the process.
fn relay(server: String) -> std::io::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("http://{}", listener.local_addr()?);
    let spawn = std::thread::Builder::new;
    let connect = move |client: TcpStream| {
        let mut server = TcpStream::connect(&server)?;
        client.set_nodelay(true).and_then(|()| server.set_nodelay(true))?;
        let (mut responses, requests) = (client.try_clone()?, server.try_clone()?);
        spawn().spawn(move || {
            std::io::copy(&mut server, &mut responses).and(responses.shutdown(Shutdown::Both))
        })?;
        spawn().spawn(move || delay_requests(client, requests))
    };
    spawn().spawn(move || listener.incoming().flatten().for_each(|client| drop(connect(client))))?;
    Ok(url)
}

fn delay_requests(mut client: TcpStream, mut server: TcpStream) -> std::io::Result<()> {
    let mut buffer = vec![0; 256 << 10];
    while let count @ 1.. = client.read(&mut buffer)? {
        if ["GET /", "HEAD /", "PUT /", "POST /"].iter().any(|method| buffer.starts_with(method.as_bytes())) {
            sleep(DELAY);
        }
        server.write_all(&buffer[..count])?;
    }
    server.shutdown(Shutdown::Both)
}
