//! Lookups by key in the result of a job, with `POST /sql`.

use super::node::{Node, totals};
use crate::bench::Bench;
use crate::bench::rounds::rounds;
use crate::bench::series::{Sample, Series};
use crate::clock::now;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

const PAGES: u32 = 1_000_000;
/// A prime: its multiples are scattered over the pages.
const STRIDE: u64 = 7_919;

/// One lookup at a time, each for another key and on a new connection.
pub(in crate::bench) fn lookup(bench: &mut Bench) -> Result<Series, String> {
    let (node, pages) = (Node::start(bench)?, bench.sql.events.unwrap_or(PAGES));
    node.broker.create("input", 1, &[])?;
    node.click("input", pages, pages, 0)?;
    node.run(&totals("input", "totals"))?;
    let (address, mut page) = (http_address(&node)?, 0);
    let measure = |bench: &mut Bench, _| {
        let (start, mut times) = (now(), Vec::new());
        while start.elapsed().as_secs() < bench.seconds.into() {
            page = (page + STRIDE) % u64::from(pages);
            times.push(look_up(&address, &format!("/page/{page}"))?);
        }
        times.sort_by(f64::total_cmp);
        let percentile = |percent: usize| times[(times.len() * percent).div_ceil(100) - 1];
        Ok(Sample::from([
            ("p50_ms", percentile(50)),
            ("p99_ms", percentile(99)),
            ("count", times.len() as f64),
        ]))
    };
    rounds(bench, &["ours"], |_| false, measure)
}

/// The node has chosen the port, and printed it.
fn http_address(node: &Node) -> Result<String, String> {
    let log =
        std::fs::read_to_string(node.broker.data.with_extension("log")).map_err(|error| error.to_string())?;
    let address = log.lines().rev().find_map(|line| line.strip_prefix("http="));
    address.map(str::to_owned).ok_or_else(|| "the node has not printed its HTTP address".to_owned())
}

/// Returns the milliseconds until the end of the response.
fn look_up(address: &str, page: &str) -> Result<f64, String> {
    let query = format!("SELECT * FROM totals WHERE page = '{page}'");
    let request = format!(
        "POST /sql HTTP/1.0\r\nHost: {address}\r\nOttla-Console: 1\r\nContent-Length: {}\r\n\r\n{query}",
        query.len()
    );
    let (start, mut response) = (now(), String::new());
    let exchange = TcpStream::connect(address).and_then(|mut stream| {
        stream.write_all(request.as_bytes())?;
        stream.read_to_string(&mut response)
    });
    let millis = start.elapsed().as_secs_f64() * 1e3;
    exchange.map_err(|error| format!("POST /sql: {error}"))?;
    match response.matches(&format!("\"{page}\",1]")).count() {
        1 => Ok(millis),
        _ => Err(format!("the response does not have the row of {page} once: {response}")),
    }
}
