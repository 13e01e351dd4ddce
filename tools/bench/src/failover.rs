//! Coordinators with many groups and transactional ids, and how long they are missing after a node was killed.

use crate::Done;
use crate::groups::{COMMIT_VERSION, commit, is_kept};
use crate::raw::{call, connect};
use std::collections::BTreeMap;
use std::net::TcpStream;
use std::time::{Duration, Instant};
use wire::Str;
use wire::describe_transactions::DescribeTransactionsRequest;
use wire::find_coordinator::FindCoordinatorRequest;
use wire::init_producer_id::InitProducerIdRequest;
use wire::offset_fetch::OffsetFetchRequest;

const FETCH_VERSION: i16 = 2;
const FIND_VERSION: i16 = 2;
const INIT_VERSION: i16 = 1;
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const TIMEOUT: Duration = Duration::from_secs(120);

/// Connections by address.
type Nodes = BTreeMap<String, TcpStream>;

/// Makes `count` groups and as many transactional ids, prints `ready`, waits until `victim` is gone, and prints how long it takes
/// until each of them is served again.
pub fn measure(node: &str, victim: &str, topic: &str, count: usize) -> Done {
    let mut nodes = Nodes::new();
    let names: Vec<Str> = (0..count).map(|n| Str::from(format!("many-{n}"))).collect();
    for name in &names {
        for kind in [GROUP, TRANSACTION] {
            until(|| serve(&mut nodes, node, name, kind, topic))?;
        }
    }
    println!("ready");
    let mut stream = connect(victim)?;
    let request = FindCoordinatorRequest { key: names[0].clone(), ..Default::default() };
    while call(&mut stream, FIND_VERSION, &request).is_ok() {
        std::thread::sleep(Duration::from_millis(1));
    }
    let start = Instant::now();
    nodes.clear();
    // A coordinator serves nothing before it has loaded its whole partition: some of the names are in each.
    for name in names.iter().step_by((count / 500).max(1)) {
        for kind in [GROUP, TRANSACTION] {
            until(|| read(&mut nodes, node, name, kind))?;
        }
    }
    println!("served_s={:.3}", start.elapsed().as_secs_f64());
    Ok(())
}

fn until(mut holds: impl FnMut() -> Done<bool>) -> Done {
    let end = Instant::now() + TIMEOUT;
    while Instant::now() < end {
        if holds().unwrap_or(false) {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    Err("a coordinator does not come back".into())
}

/// The address of the coordinator of a name.
fn find(nodes: &mut Nodes, node: &str, name: &Str, kind: i8) -> Done<String> {
    let request = FindCoordinatorRequest { key: name.clone(), key_type: kind, ..Default::default() };
    let found = on(nodes, node, |stream| call(stream, FIND_VERSION, &request))?;
    if found.error_code == 0 {
        Ok(format!("{}:{}", &*found.host, found.port))
    } else {
        Err("there is no coordinator".into())
    }
}

/// One read from the coordinator of a name; false if it does not serve it.
fn read(nodes: &mut Nodes, node: &str, name: &Str, kind: i8) -> Done<bool> {
    let coordinator = find(nodes, node, name, kind)?;
    if kind == TRANSACTION {
        let request =
            DescribeTransactionsRequest { transactional_ids: vec![name.clone()], ..Default::default() };
        let reply = on(nodes, &coordinator, |stream| call(stream, 0, &request))?;
        return Ok(reply.transaction_states.iter().all(|state| state.error_code == 0));
    }
    let request = OffsetFetchRequest { group_id: name.clone(), ..Default::default() };
    Ok(on(nodes, &coordinator, |stream| call(stream, FETCH_VERSION, &request))?.error_code == 0)
}

/// One write to the coordinator of a name; false if it does not serve it.
fn serve(nodes: &mut Nodes, node: &str, name: &Str, kind: i8, topic: &str) -> Done<bool> {
    let coordinator = find(nodes, node, name, kind)?;
    if kind == TRANSACTION {
        let request = InitProducerIdRequest {
            transactional_id: Some(name.clone()),
            transaction_timeout_ms: 60_000,
            ..Default::default()
        };
        return Ok(on(nodes, &coordinator, |stream| call(stream, INIT_VERSION, &request))?.error_code == 0);
    }
    let request = commit(name, topic, 1);
    Ok(is_kept(&on(nodes, &coordinator, |stream| call(stream, COMMIT_VERSION, &request))?))
}

/// A connection that breaks is made again the next time.
fn on<T>(nodes: &mut Nodes, address: &str, run: impl FnOnce(&mut TcpStream) -> Done<T>) -> Done<T> {
    if !nodes.contains_key(address) {
        nodes.insert(address.to_owned(), connect(address)?);
    }
    let stream = nodes.get_mut(address).ok_or("no connection")?;
    let result = run(stream);
    if result.is_err() {
        nodes.remove(address);
    }
    result
}
