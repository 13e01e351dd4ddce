//! Topics, groups, producer ids and connections that come and go.

use crate::Done;
use crate::groups::{COMMIT_VERSION, commit, find_coordinator, is_kept};
use crate::raw::{TIMEOUT, append, call, connect, now_millis, succeeded};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::net::TcpStream;
use std::time::{Duration, Instant};
use wire::Str;
use wire::api_versions::ApiVersionsRequest;
use wire::create_topics::{CreatableTopic, CreateTopicsRequest};
use wire::delete_groups::DeleteGroupsRequest;
use wire::delete_topics::DeleteTopicsRequest;
use wire::init_producer_id::InitProducerIdRequest;
use wire::record::{BatchBuilder, BatchMeta, RecordFields};

const TOPICS: usize = 3_000;
const GROUPS: usize = 40_000;
const PRODUCERS: usize = 60_000;
const CONNECTIONS: usize = 8_000;
/// Topics or groups in one request.
const NAMES_PER_REQUEST: usize = 500;
/// Connections that commit offsets or produce at the same time.
const CLIENTS: usize = 32;
const TIMEOUT_MS: i32 = 120_000;

/// Creates and removes all of them, in `waves` equal parts. The producer ids are left to expire. `topic` stays: it takes the
/// records and the committed offsets.
pub fn round(node: &str, topic: &str, round: u32, waves: usize) -> Done {
    let mut stream = connect(node)?;
    for wave in 0..waves {
        let name = |kind, n| Str::from(format!("{kind}-{round}-{wave}-{n}"));
        let names = |kind, count| (0..count / waves).map(|n| name(kind, n)).collect::<Vec<_>>();
        let (topics, groups) = (names("topic", TOPICS), names("group", GROUPS));
        topics.chunks(NAMES_PER_REQUEST).try_for_each(|names| create_topics(&mut stream, names))?;
        find_coordinator(&mut stream, &name("group", 0))?;
        in_parallel(node, groups.len(), |stream, n| create_group(stream, &groups[n], topic))?;
        in_parallel(node, PRODUCERS / waves, |stream, _| produce_once(stream, topic))?;
        drop(open_connections(node, CONNECTIONS / waves)?);
        groups.chunks(NAMES_PER_REQUEST).try_for_each(|names| delete_groups(&mut stream, names))?;
        topics.chunks(NAMES_PER_REQUEST).try_for_each(|names| delete_topics(&mut stream, names))?;
    }
    Ok(())
}

fn create_topics(stream: &mut TcpStream, names: &[Str]) -> Done {
    let topic = |name: &Str| CreatableTopic {
        name: name.clone(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let topics = names.iter().map(topic).collect();
    let reply =
        call(stream, 5, &CreateTopicsRequest { topics, timeout_ms: TIMEOUT_MS, ..Default::default() })?;
    succeeded("CreateTopics", reply.topics.iter().map(|topic| topic.error_code))
}

/// Calls `step` with each number below `count`.
fn in_parallel(node: &str, count: usize, step: impl Fn(&mut TcpStream, usize) -> Done + Sync) -> Done {
    let client = |first: usize| -> Done {
        let mut stream = connect(node)?;
        (first..count).step_by(CLIENTS).try_for_each(|n| step(&mut stream, n))
    };
    std::thread::scope(|scope| {
        let spawn = |first| scope.spawn(move || client(first).map_err(|error| error.to_string()));
        let clients: Vec<_> = (0..CLIENTS).map(spawn).collect();
        clients.into_iter().try_for_each(|client| Ok(client.join().map_err(|_| "a client panicked")??))
    })
}

fn create_group(stream: &mut TcpStream, group: &Str, topic: &str) -> Done {
    let start = Instant::now();
    // The coordinator may still be loading.
    while !is_kept(&call(stream, COMMIT_VERSION, &commit(group, topic, 1))?) {
        if start.elapsed() > TIMEOUT {
            return Err(format!("the group {group} cannot commit").into());
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

/// Writes one record with a new producer id.
fn produce_once(stream: &mut TcpStream, topic: &str) -> Done {
    let id = call(stream, 2, &InitProducerIdRequest { transactional_id: None, ..Default::default() })?;
    succeeded("InitProducerId", [id.error_code])?;
    let (producer_id, producer_epoch) = (id.producer_id, id.producer_epoch);
    let mut batch =
        BatchBuilder::new(BatchMeta { producer_id, producer_epoch, base_sequence: 0, ..Default::default() });
    batch.push(&RecordFields { timestamp: now_millis()?, value: Some(b"value"), ..Default::default() });
    append(stream, topic, batch.finish())
}

fn open_connections(node: &str, count: usize) -> Done<Vec<TcpStream>> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    let open = |_| {
        let mut stream = connect(node)?;
        call(&mut stream, 0, &ApiVersionsRequest::default())?;
        Ok(stream)
    };
    (0..count).map(open).collect()
}

fn delete_groups(stream: &mut TcpStream, names: &[Str]) -> Done {
    let reply = call(stream, 2, &DeleteGroupsRequest { groups_names: names.to_vec(), ..Default::default() })?;
    succeeded("DeleteGroups", reply.results.iter().map(|group| group.error_code))
}

fn delete_topics(stream: &mut TcpStream, names: &[Str]) -> Done {
    let request =
        DeleteTopicsRequest { topic_names: names.to_vec(), timeout_ms: TIMEOUT_MS, ..Default::default() };
    succeeded("DeleteTopics", call(stream, 5, &request)?.responses.iter().map(|topic| topic.error_code))
}
