//! A real Prometheus scrapes a real node; every query of docs/operating/metrics.md, the dashboard and the alerts must find something.

use super::queries;
use crate::clock::sleep;
use crate::shell::{capture, root, say};
use crate::test::harness::node::Node;
use crate::test::harness::ports::free_address;
use std::io::Write as _;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// How often to check for a result, and the time between two checks.
const LOOKS_MAX: usize = 60;
const LOOK_EVERY: Duration = Duration::from_millis(500);

pub(crate) fn run() -> Result<(), String> {
    let node = Node::start("metrics")?;
    let prometheus = Prometheus::start(&node)?;
    let queries = [queries::of_the_docs()?, queries::of_the_dashboard()?].concat();
    let alerts = queries::of_the_alerts()?;
    capture("promtool", &["check", "rules", queries::ALERTS])?;
    // Quantiles count from the first scrape, and that of Prometheus may follow the traffic.
    page(&node).map_err(|error| format!("{}: {error}", node.http))?;
    node.cli(&["topic", "create", "tiered", "-c", "remote.storage.enable=true"])?;
    // Rates need traffic between two scrapes.
    for round in 0..3 {
        write_and_read(&node, round)?;
        sleep(Duration::from_millis(1_200));
    }
    let page = page(&node).map_err(|error| format!("{}: {error}", node.http))?;
    queries.iter().chain(&alerts).try_for_each(|query| check_names(query, &page))?;
    for query in &queries {
        prometheus.until_found(query)?;
    }
    for alert in &alerts {
        prometheus.query(alert)?;
        if has_samples(alert, &page) {
            prometheus.until_found(queries::measured(alert))?;
        }
    }
    let (queries, alerts) = (queries.len(), alerts.len());
    say(&format!("Prometheus finds something for each of {queries} queries, and evaluates {alerts} alerts"));
    Ok(())
}

/// The node's page of metrics.
fn page(node: &Node) -> std::io::Result<String> {
    let mut socket = TcpStream::connect(&node.http)?;
    socket.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
    std::io::read_to_string(socket)
}

/// The page declares all metrics, also those that have no samples now. Prometheus itself adds `up`.
fn check_names(query: &str, page: &str) -> Result<(), String> {
    let exists = |name: &str| {
        let counter = name.strip_suffix("_total").map(|family| format!("# TYPE {family} counter\n"));
        name == "up" || page.contains(&counter.unwrap_or_else(|| format!("# TYPE {name} gauge\n")))
    };
    match queries::metrics(query).into_iter().find(|name| !exists(name)) {
        Some(name) => Err(format!("a node has no metric {name}, which this query names: {query}")),
        None => Ok(()),
    }
}

/// A node without certificates, links and open transactions has no samples for some alerts.
fn has_samples(query: &str, page: &str) -> bool {
    queries::metrics(query).into_iter().all(|name| name == "up" || page.contains(&format!("\n{name}")))
}

fn write_and_read(node: &Node, round: usize) -> Result<(), String> {
    let text: String = (0..500).map(|n| format!("{round} {n}\n")).collect();
    let file = root().join("target/lanes/metrics.txt");
    std::fs::write(&file, text).map_err(|error| error.to_string())?;
    let path = file.to_string_lossy();
    capture("kcat", &["-P", "-b", &node.address, "-t", "measured", "-l", &path])?;
    capture("kcat", &["-C", "-b", &node.address, "-t", "measured", "-e", "-q"])?;
    // A group reads all but the last round's half.
    let count = if round < 2 { "500" } else { "250" };
    node.cli(&["consume", "measured", "-G", "watchers", "-n", count]).map(|_| ())
}

struct Prometheus {
    process: Child,
    address: String,
}

impl Prometheus {
    fn start(node: &Node) -> Result<Self, String> {
        let lanes = root().join("target/lanes");
        let config = lanes.join("prometheus.yml");
        let text = format!(
            "global: {{scrape_interval: 1s}}\nscrape_configs: [{{job_name: ottla, static_configs: [{{targets: ['{}']}}]}}]\n",
            node.http
        );
        std::fs::write(&config, text).map_err(|error| error.to_string())?;
        let data = lanes.join("prometheus");
        if data.exists() {
            std::fs::remove_dir_all(&data).map_err(|error| error.to_string())?;
        }
        let address = free_address()?;
        let log = std::fs::File::create(lanes.join("prometheus.log")).map_err(|error| error.to_string())?;
        let option = |name: &str, path: &Path| format!("--{name}={}", path.display());
        let process = Command::new("prometheus")
            .args([option("config.file", &config), option("storage.tsdb.path", &data)])
            .arg(format!("--web.listen-address={address}"))
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .map_err(|error| format!("prometheus cannot be started: {error}"))?;
        Ok(Self { process, address })
    }

    fn query(&self, query: &str) -> Result<String, String> {
        capture("promtool", &["query", "instant", &format!("http://{}", self.address), query])
    }

    fn until_found(&self, query: &str) -> Result<(), String> {
        let mut last = String::new();
        for _ in 0..LOOKS_MAX {
            // It refuses while it starts.
            last = self.query(query).unwrap_or_else(|error| error);
            if last.contains("=> ") && !last.contains("=> NaN") {
                return Ok(());
            }
            sleep(LOOK_EVERY);
        }
        Err(format!("Prometheus finds nothing for {query}: {last}"))
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        // Both fail only if it has ended already.
        let _gone = self.process.kill();
        let _ended = self.process.wait();
    }
}
