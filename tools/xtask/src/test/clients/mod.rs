//! Real clients against a real broker: at least ten thousand records per client and codec, with their content checked.
//! The clients are installed from their registries into `target/clients`. The results fill the matrix in
//! `docs/reference/clients.md`.

mod histories;
mod lines;
pub(crate) mod lint;
mod matrix;
mod queues;
mod reset;
mod schemas;
mod secure;
mod tools;

use super::harness::kafka::Kafka;
use super::harness::node::Node;
use super::harness::packages::{environment, go_programs, jars, package};
use super::harness::threads::join;
use super::{script, unit};
use crate::shell::{capture, root, say};
use matrix::Column;

/// A client's program: fills its column, or returns an error.
type Program = fn(&Node) -> Result<Column, String>;

/// Each waits for groups most of the time: they run side by side.
const PROGRAMS: &[Program] = &[java, confluent, kafka_python, aiokafka, kafkajs, kcat, ottla];
/// The clients in `tests/interop/go`, and their programs.
const GO_CLIENTS: [(&str, &str); 3] =
    [("sarama 1.63", "sarama"), ("sarama 1.38", "sarama-1.38"), ("kafka-go 0.4", "kafka-go")];
const RUST_CLIENT_SETTINGS: &str =
    include_str!("../../../../../crates/cli/tests/rust_client/broker.properties");

pub(super) fn run() -> Result<(), String> {
    let go = go_programs()?;
    let node = Node::start("clients")?;
    own_examples(&node)?;
    let (columns, tools) = std::thread::scope(|scope| {
        let programs: Vec<_> = PROGRAMS.iter().map(|program| scope.spawn(|| program(&node))).collect();
        let tools = scope.spawn(|| tools::run(&node));
        let secure = scope.spawn(|| secure::run().and_then(|()| secure::attacks()));
        let schemas = scope.spawn(|| schemas::run(&node));
        let reset = scope.spawn(|| reset::run(&node));
        let columns: Result<Vec<Column>, String> = programs.into_iter().map(join).collect();
        let others = [join(secure), join(schemas), join(reset)];
        (columns, join(tools).and_then(|tools| others.into_iter().collect::<Result<(), _>>().map(|()| tools)))
    });
    let (mut columns, tools) = (columns?, tools?);
    // A second round, so that the clients above keep their sessions on a machine with two cores.
    let histories = std::thread::scope(|scope| {
        let column = |(client, program)| {
            Column::parse(client, &capture(&go.join(program).to_string_lossy(), &[&node.address])?)
        };
        let programs = GO_CLIENTS.map(|client| scope.spawn(move || column(client)));
        let faust = scope.spawn(|| python(&node, "faust", "faust_app.py"));
        let queues = scope.spawn(|| queues::run(&node));
        let histories = histories::run(&go);
        join(queues)?;
        join(faust)?;
        columns.extend(programs.into_iter().map(join).collect::<Result<Vec<_>, _>>()?);
        histories
    })?;
    let matrix = matrix::table(&columns)?;
    say(&format!("\n{matrix}\n{histories}\n{tools}"));
    matrix::check_page(&[("clients", &matrix), ("histories", &histories), ("tools", &tools)])
}

fn kcat(node: &Node) -> Result<Column, String> {
    lines::kcat(&node.address)
}

fn ottla(node: &Node) -> Result<Column, String> {
    lines::ottla(&node.address)
}

/// Slice `clients-kafka`: our clients use only Kafka's protocol. Kafka 3.9 has transactions without KIP-890, and no stable consumer protocol.
pub(super) fn against_kafka() -> Result<(), String> {
    let mut settings = script::settings()?;
    settings.extend(RUST_CLIENT_SETTINGS.lines().map(str::to_owned));
    let kafka = Kafka::start("client-kafka", &settings)?;
    lines::ottla(&kafka.address)?;
    unit::rust_client(&kafka.address, "all()")?;
    drop(kafka);
    let old = Kafka::start_old("client-old-kafka", &settings)?;
    unit::rust_client(&old.address, "test(/::transactions::|classic/)")
}

fn java(node: &Node) -> Result<Column, String> {
    let class_path = jars("pom.xml", "java")?;
    let cells = capture(
        "java",
        &[
            "-Xmx512m",
            "-XX:TieredStopAtLevel=1",
            "-cp",
            &class_path,
            "tests/interop/java/RoundTrip.java",
            &node.address,
        ],
    )?;
    example(
        "java",
        &[
            "-Xmx256m",
            "-XX:TieredStopAtLevel=1",
            "-cp",
            &class_path,
            "examples/java/Orders.java",
            &node.address,
        ],
    )?;
    Column::parse("Java 4.4.0", &cells)
}

fn confluent(node: &Node) -> Result<Column, String> {
    let cells = python(node, "confluent", "confluent_kafka_client.py")?;
    example(&environment("confluent")?.to_string_lossy(), &["examples/python/orders.py", &node.address])?;
    Column::parse("confluent-kafka 2.16", &cells)
}

fn kafka_python(node: &Node) -> Result<Column, String> {
    Column::parse("kafka-python 3.0", &python(node, "kafka-python", "kafka_python_client.py")?)
}

fn aiokafka(node: &Node) -> Result<Column, String> {
    Column::parse("aiokafka 0.15", &python(node, "aiokafka", "aiokafka_client.py")?)
}

/// Runs a Python program in an environment of its own.
fn python(node: &Node, name: &str, script: &str) -> Result<String, String> {
    let python = environment(name)?;
    capture(&python.to_string_lossy(), &[&format!("tests/interop/python/{script}"), &node.address])
}

fn kafkajs(node: &Node) -> Result<Column, String> {
    let script = package("kafkajs_client.js")?;
    let cells = capture("node", &[&script.to_string_lossy(), &node.address])?;
    // Beside its package, too.
    let orders = script.with_file_name("orders.js");
    std::fs::copy(root().join("examples/javascript/orders.js"), &orders)
        .map_err(|error| error.to_string())?;
    example("node", &[&orders.to_string_lossy(), &node.address])?;
    Column::parse("kafkajs 2.2", &cells)
}

/// Runs one of the programs in `examples`: ten orders, each read once.
fn example(program: &str, arguments: &[&str]) -> Result<(), String> {
    let output = capture(program, arguments)?;
    let mut orders: Vec<&str> = output.lines().filter_map(|line| line.split(" (").next()).collect();
    orders.sort_unstable_by_key(|line| line.rsplit(' ').next());
    let read_once = orders.iter().zip(0..).all(|(line, n)| line.ends_with(&format!(": order {n}")));
    if orders.len() == 10 && read_once {
        return Ok(());
    }
    Err(format!("{program} {} does not show ten orders: {output}", arguments.join(" ")))
}

/// The examples that need no package of another language.
fn own_examples(node: &Node) -> Result<(), String> {
    example("sh", &["examples/shell/orders.sh", &node.address])?;
    for name in ["orders", "by_tenant"] {
        let program = root().join("target/debug/examples").join(name);
        example(&program.to_string_lossy(), &[&node.address])?;
    }
    let script = "target/debug/examples/exactly_once $0 && target/debug/ottla consume orders-rust-upper -e --read-committed -b $0";
    let copied = capture("sh", &["-c", script, &node.address])?;
    let orders = copied.lines().filter(|line| line.starts_with("ORDER ")).count();
    if orders == 10 { Ok(()) } else { Err(format!("exactly_once does not copy ten orders: {copied}")) }
}
