//! With more brokers than replicas, no node has all partitions. The metrics, the command line and the console still agree.

use crate::backups::node::{Node, Site, eventually, samples};
use serde_json::Value;

const GROUPS: [&str; 7] = ["a", "b", "c", "d", "e", "f", "queue"];

/// A name, and the values that its sources give.
type Figure = (String, Vec<f64>);

struct Sources<'a> {
    node: &'a Node<'a>,
    /// The metrics of each broker.
    pages: Vec<String>,
    info: Value,
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or(f64::NAN)
}

fn total(rows: &Value, of: impl Fn(&Value) -> f64) -> f64 {
    rows.as_array().map_or(f64::NAN, |rows| rows.iter().map(of).sum())
}

fn sum(rows: &Value, field: &str) -> f64 {
    total(rows, |row| number(&row[field]))
}

fn count(rows: &Value) -> f64 {
    total(rows, |_| 1.0)
}

fn cli(node: &Node<'_>, command: &str) -> Value {
    serde_json::from_str(node.run(&format!("{command} --output json"), "").1.lines().next().unwrap()).unwrap()
}

fn named<const N: usize>(subject: &str, all: [(&str, Vec<f64>); N]) -> Vec<Figure> {
    all.into_iter().map(|(name, values)| (format!("{name} of {subject}"), values)).collect()
}

impl Sources<'_> {
    fn console(&self, path: &str) -> Value {
        serde_json::from_str(&self.node.get(4, &format!("/ui/api/{path}"))).unwrap()
    }

    fn each(&self, metric: &str) -> Vec<f64> {
        samples(&self.pages.concat(), metric)
    }

    fn all(&self, metric: &str) -> f64 {
        self.each(metric).into_iter().reduce(|sum, value| sum + value).unwrap_or(f64::NAN)
    }

    fn of_cluster(&self) -> Vec<Figure> {
        let (info, counts, brokers) =
            (&self.info, &self.console("health")["counts"], &self.console("brokers")["rows"]);
        let global = |name: &str, others: &[f64]| {
            let metric = format!("kafka_controller_kafkacontroller_{name} ");
            [&self.each(&metric), others, &[self.all(&metric) / 5.0]].concat()
        };
        let replicas = |name: &str| self.all(&format!("kafka_server_replicamanager_{name} "));
        let groups = |name: &str| self.all(&format!("kafka_coordinator_group_groupmetadatamanager_{name} "));
        let active = [5.0, count(&info["brokers"]), number(&counts["brokers"][0])];
        let partitions =
            [number(&info["partitions"]), number(&counts["partitions"]), replicas("leadercount")];
        named(
            "the cluster",
            [
                ("brokers", global("activebrokercount", &active)),
                ("fenced brokers", global("fencedbrokercount", &[0.0])),
                ("topics", global("globaltopiccount", &[number(&info["topics"]), number(&counts["topics"])])),
                ("partitions", global("globalpartitioncount", &partitions)),
                (
                    "offline partitions",
                    global(
                        "offlinepartitionscount",
                        &[0.0, count(&info["leaderless"]), replicas("offlinereplicacount")],
                    ),
                ),
                ("displaced leaders", global("preferredreplicaimbalancecount", &[])),
                (
                    "under-replicated",
                    vec![
                        replicas("underreplicatedpartitions"),
                        replicas("underminisrpartitioncount"),
                        count(&info["under_replicated"]),
                        sum(brokers, "out_of_sync"),
                    ],
                ),
                (
                    "groups",
                    vec![
                        7.0,
                        groups("numgroups"),
                        groups("numgroupsempty"),
                        count(&cli(self.node, "group list")),
                        number(&counts["groups"]),
                    ],
                ),
                ("committed offsets", vec![60.0, groups("numoffsets")]),
                (
                    "offsets with and without series",
                    vec![
                        70.0,
                        self.all("ottla_consumergroup_left_out ")
                            + count(&self.each("kafka_consumergroup_lag{").into()),
                    ],
                ),
                (
                    "bytes of t",
                    vec![
                        self.all("kafka_log_log_size{topic=\"t\"") / 3.0,
                        number(&self.console("topics/t")["bytes"]),
                    ],
                ),
            ],
        )
    }

    fn of_broker(&self, at: usize) -> Vec<Figure> {
        let (cli, console) = (&self.info["brokers"][at], &self.console("brokers")["rows"][at]);
        let own = |metric| samples(&self.pages[at], metric).iter().sum();
        let leads_quorum = |row: &Value| f64::from(row["controller"] == true);
        named(
            &format!("broker {}", at + 1),
            [
                (
                    "leaders",
                    vec![
                        own("kafka_server_replicamanager_leadercount "),
                        number(&cli["leads"]),
                        number(&console["leads"]),
                    ],
                ),
                (
                    "replicas",
                    vec![
                        own("kafka_server_replicamanager_partitioncount "),
                        number(&cli["replicas"]),
                        number(&console["leads"]) + number(&console["follows"]),
                    ],
                ),
                ("bytes", vec![own("kafka_log_log_size{"), number(&cli["log_bytes"])]),
                (
                    "controllers",
                    vec![
                        own("kafka_controller_kafkacontroller_activecontrollercount "),
                        leads_quorum(cli),
                        leads_quorum(console),
                    ],
                ),
            ],
        )
    }

    /// Five records are deleted. The consumer groups have read none, and the share group the first 100.
    fn of_group(&self, group: &str) -> Vec<Figure> {
        let (cli, console) =
            (cli(self.node, &format!("group describe {group}")), self.console(&format!("groups/{group}")));
        let metric = |name: &str| self.all(&format!("kafka_consumergroup_{name}{{consumergroup=\"{group}\""));
        let (field, offset, lag) =
            if group == "queue" { ("start_offset", 100.0, 200.0) } else { ("committed", 0.0, 295.0) };
        let mut lags = vec![
            lag,
            metric("lag_sum"),
            sum(&cli["partitions"], "lag"),
            number(&console["lag"]),
            sum(&console["partitions"], "lag"),
        ];
        lags.extend(Some(metric("lag")).filter(|by_partition| !by_partition.is_nan()));
        named(
            group,
            [
                ("lag", lags),
                (
                    "offsets",
                    vec![
                        offset,
                        metric("current_offset_sum"),
                        sum(&cli["partitions"], field),
                        sum(&console["partitions"], "committed"),
                    ],
                ),
                ("members", vec![metric("members"), count(&cli["members"]), count(&console["members"])]),
                (
                    "log ends",
                    vec![
                        300.0,
                        self.all("kafka_log_log_logendoffset{topic=\"t\"") / 3.0,
                        sum(&console["partitions"], "end"),
                    ],
                ),
            ],
        )
    }
}

#[test]
fn five_brokers_with_three_replicas_report_the_same_figures_everywhere() {
    let site = Site::new();
    let settings = "--set offsets.topic.num.partitions=5 --set share.coordinator.state.topic.num.partitions=5 \
                    --set ottla.metrics.group.offsets.max=15";
    let (node, _) = site.start_cluster("data", 5, settings);
    node.ok("topic create t -p 10 -r 3 -c max.message.bytes=2000");
    let write = |count| {
        (0..10).for_each(|index| node.feed(&format!("produce t -p {index}"), &"value\n".repeat(count)))
    };
    write(10);
    let read = || Sources {
        node: &node,
        pages: (0..5).map(|at| node.get(at, "/metrics")).collect(),
        info: cli(&node, "cluster info"),
    };
    let traffic = |name: &str| read().all(&format!("kafka_server_brokertopicmetrics_{name}_total "));
    let failed = traffic("failedproducerequests");
    node.ok("consume t -e");
    assert_eq!(["messagesin", "bytesout"].map(traffic), [100.0, traffic("bytesin")]);
    assert_eq!(node.run("produce t", &(0..9_000).map(|n| n.to_string()).collect::<String>()).0, 1);
    assert!(traffic("failedproducerequests") > failed);
    node.ok("config set --group queue share.auto.offset.reset=earliest");
    node.ok("consume t -G queue --share -e");
    write(20);
    GROUPS[..6].iter().for_each(|group| drop(node.ok(&format!("group reset {group} t --to beginning"))));
    node.trim("t", 5);
    let differences = || {
        let sources = read();
        let mut all = sources.of_cluster();
        all.extend((0..5).flat_map(|at| sources.of_broker(at)));
        all.extend(GROUPS.iter().flat_map(|group| sources.of_group(group)));
        all.retain(|(_, values)| values.iter().any(|value| *value != values[0]));
        all
    };
    eventually(differences, Vec::is_empty);
    assert!(read().all("ottla_consumergroup_left_out ") >= 20.0);
}
