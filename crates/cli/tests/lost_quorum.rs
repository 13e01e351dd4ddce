//! Follows `docs/operating/quorum.md` with real nodes.

use crate::harness::{NodeProcess, OTTLA, eventually, free_address, run};
use client::{ProducerRecord, ProducerSettings, TransactionSettings, TransactionalProducer};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;

const BOTH: &str = "broker,controller";

/// Node `n` has the file `n.properties` and the data directory `n`.
struct Cluster {
    processes: BTreeMap<usize, NodeProcess>,
    directory: tempfile::TempDir,
    /// For clients, for other nodes, for HTTP, and for the schema registry.
    addresses: Vec<[String; 4]>,
    /// The node that commands are sent to.
    bootstrap: usize,
}

impl Cluster {
    /// Starts nodes with these roles. All controllers are voters.
    fn new(roles: &[&str]) -> Self {
        let addresses: Vec<_> = roles.iter().map(|_| [(); 4].map(|()| free_address())).collect();
        let voters = (1..).zip(roles).filter(|(_, role)| role.contains("controller"));
        let voters: Vec<_> =
            voters.map(|(id, _): (usize, _)| format!("{id}@{}", addresses[id - 1][1])).collect();
        let bootstrap = 1 + roles.iter().position(|role| role.contains("broker")).unwrap();
        let mut cluster = Self {
            directory: tempfile::tempdir().unwrap(),
            addresses,
            processes: BTreeMap::new(),
            bootstrap,
        };
        for (id, role) in (1..).zip(roles) {
            let [clients, peers, _, registry] = &cluster.addresses[id - 1];
            let clients =
                if role.contains("broker") { format!("PLAINTEXT://{clients},") } else { String::new() };
            let file = format!(
                "node.id={id}\nprocess.roles={role}\nlog.dirs={id}\nlisteners={clients}CONTROLLER://{peers}\ncontroller.listener.names=CONTROLLER\n\
                 offsets.topic.num.partitions=2\ntransaction.state.log.num.partitions=2\ngroup.initial.rebalance.delay.ms=0\n\
                 controller.quorum.voters={}\nottla.schema.registry.listeners=http://{registry}\n",
                voters.join(",")
            );
            std::fs::write(cluster.path(&format!("{id}.properties")), file).unwrap();
        }
        cluster.start_all(&(1..=roles.len()).collect::<Vec<_>>());
        cluster
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn start(&mut self, id: usize) {
        let mut command = Command::new(OTTLA);
        command.args([
            "server",
            "--config",
            &format!("{id}.properties"),
            "--http",
            &self.addresses[id - 1][2],
        ]);
        assert!(
            self.processes.insert(id, NodeProcess::start(command.current_dir(&self.directory))).is_none()
        );
    }

    /// Starts nodes, and waits until they serve.
    fn start_all(&mut self, ids: &[usize]) {
        ids.iter().for_each(|id| self.start(*id));
        ids.iter().for_each(|id| self.logs(*id, &format!("Node {id} serves")));
    }

    fn signal(&mut self, signal: &str, ids: &[usize]) {
        let processes: Vec<_> = ids.iter().map(|id| self.processes.remove(id).unwrap()).collect();
        crate::harness::signal_all(signal, processes.iter().map(|process| process.id()));
        processes.into_iter().for_each(|mut process| drop(process.wait()));
    }

    #[track_caller]
    fn logs(&self, id: usize, text: &str) {
        eventually(|| self.processes[&id].log(), |log| log.contains(text));
    }

    fn shell(&self, line: &str) {
        assert!(
            Command::new("sh").args(["-ec", line]).current_dir(&self.directory).status().unwrap().success()
        );
    }

    /// The exit code of a command, its standard output, and its standard error.
    fn run(&self, command: &str, input: &str) -> (i32, String, String) {
        run(
            Command::new(OTTLA)
                .args(command.split(' '))
                .env("OTTLA_BOOTSTRAP_SERVER", &self.addresses[self.bootstrap - 1][0])
                .env("OTTLA_SCHEMA_REGISTRY", format!("http://{}", self.addresses[self.bootstrap - 1][3]))
                .current_dir(&self.directory),
            input,
        )
    }

    #[track_caller]
    fn says(&self, command: &str, exit: i32, text: &str) -> String {
        let (code, out, err) = self.run(command, "");
        assert!(code == exit && (out.contains(text) || err.contains(text)), "{command}: {code}, {out}{err}");
        out
    }

    #[track_caller]
    fn soon_says(&self, command: &str, exit: i32, text: &str) {
        eventually(|| self.run(command, ""), |(code, out, _)| *code == exit && out.contains(text));
    }

    /// Each record has its offset as its value. The producer is idempotent.
    #[track_caller]
    fn produce(&self, topic: &str, partitions: usize, offsets: Range<i64>) {
        let lines: Vec<_> = offsets.map(|offset| format!("{offset}\n")).collect();
        for partition in 0..partitions {
            let (code, _, err) = self.run(&format!("produce {topic} -p {partition}"), &lines.concat());
            assert_eq!(code, 0, "{err}");
        }
    }

    #[track_caller]
    fn has(&self, topic: &str, partitions: usize, end: i64) {
        let expected: Vec<_> = (0..end).map(|offset| format!("{offset}={offset};")).collect();
        for partition in 0..partitions {
            let command = format!("consume {topic} -p {partition} -o beginning -e -f %o=%v;");
            eventually(|| self.run(&command, ""), |(code, out, _)| *code == 0 && *out == expected.concat());
        }
    }

    /// Writes a value to `ledger` in a transaction, which stays open unless `commits`.
    fn transact(&self, value: &'static str, commits: bool) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let settings =
                ProducerSettings::new(vec![self.addresses[self.bootstrap - 1][0].parse().unwrap()]);
            let mut producer =
                TransactionalProducer::init(settings, TransactionSettings::new("payments")).await.unwrap();
            let record =
                ProducerRecord { topic: "ledger".into(), value: Some(value.into()), ..Default::default() };
            producer.send(record).await.unwrap().await.unwrap();
            if commits {
                producer.commit().await.unwrap();
            }
        });
    }

    /// Registers a primitive Avro type, and returns the id of its schema.
    fn register(&self, name: &str) -> i64 {
        let (code, _, err) = self.run(&format!("schema register {name} -"), &format!("\"{name}\""));
        assert_eq!(code, 0, "{err}");
        let said = self.says(&format!("schema get {name} --output json"), 0, "");
        serde_json::from_str::<serde_json::Value>(&said).unwrap()["id"].as_i64().unwrap()
    }

    /// Flips a bit near the end of a file.
    fn damage(&self, file: &str) {
        let mut bytes = std::fs::read(self.path(file)).unwrap();
        *bytes.iter_mut().nth_back(3).unwrap() ^= 4;
        std::fs::write(self.path(file), bytes).unwrap();
    }
}

/// The argument of `--join` in the output of a recovery.
fn quorum_id(said: &str) -> &str {
    &said.split_once("--join ").unwrap().1[..22]
}

#[test]
fn one_of_three_nodes_serves_all_records_again_and_the_former_voters_stay_out() {
    let mut cluster = Cluster::new(&[BOTH; 3]);
    cluster.says("topic create orders -p 3 --replication-factor 3 -c min.insync.replicas=1", 0, "");
    cluster.says("topic create ledger -p 1 --replication-factor 3 -c min.insync.replicas=2", 0, "");
    cluster.produce("orders", 3, 0..300);
    assert_eq!(cluster.says("consume orders --group billing -o beginning -e", 0, "").lines().count(), 900);
    assert_eq!(cluster.register("int"), 1);
    cluster.transact("before", true);
    cluster.transact("torn", false);
    let name = cluster.says("cluster info", 0, "0 under-replicated").split(' ').nth(1).unwrap().to_owned();
    cluster.signal("KILL", &[2, 3]);
    cluster.logs(1, "ottla cluster recover ");
    cluster.soon_says("doctor", 4, "ottla cluster recover ");
    cluster.says("cluster recover 1 --voters-stopped", 1, "stop the node first");
    cluster.signal("KILL", &[1]);

    cluster.shell("cp 1.properties kept; sed -i '/quorum.voters/s/,.*//' 1.properties");
    cluster.start(1);
    cluster.logs(1, "records 3 voters, and controller.quorum.voters does not change them");
    cluster.signal("KILL", &[1]);
    cluster.shell("mv kept 1.properties; cp -a 1 before");
    cluster.says("cluster recover 1 --dry-run", 0, "brokers whose data is lost: 2, 3");
    cluster.says("cluster recover 1", 2, "--voters-stopped");
    cluster.says("cluster recover 1 --voters-stopped --lost 2,7", 1, "names 7");
    cluster.shell("diff -r 1 before");
    let said =
        cluster.says("cluster recover 1 --voters-stopped", 0, "topic alter ledger --replication-factor 3");
    let again = cluster.says("cluster recover 1 --voters-stopped", 0, "already the only voter");
    assert_eq!(said.split_once("next:").unwrap().1, again.split_once("next:").unwrap().1);

    cluster.start_all(&[1]);
    cluster.has("orders", 3, 300);
    cluster.produce("orders", 3, 300..310);
    assert_eq!(cluster.says("consume orders --group billing -o beginning -e", 0, "").lines().count(), 30);
    assert!(cluster.register("long") > 1_000);
    cluster.transact("after", true);
    cluster.soon_says("consume ledger -o beginning -e --read-committed -f %v;", 0, "before;after;");

    [2, 3].into_iter().for_each(|id| cluster.start(id));
    for id in [2, 3] {
        cluster.logs(id, &format!("ottla cluster recover DIR --join {}", quorum_id(&said)));
        assert_eq!(cluster.processes.remove(&id).unwrap().wait().unwrap().code(), Some(1));
    }
    cluster.shell("rm -r 2 3");
    cluster.start_all(&[2, 3]);
    [2, 3].into_iter().for_each(|id| drop(cluster.says(&format!("cluster add --voter {id}"), 0, "")));
    cluster.says("topic alter ledger --replication-factor 3 --wait", 0, "");
    cluster.soon_says("cluster info", 0, "0 under-replicated");
    cluster.signal("KILL", &[1]);
    cluster.bootstrap = 2;
    cluster.produce("orders", 3, 310..320);
    cluster.has("orders", 3, 320);
    assert!(cluster.run("cluster info", "").1.contains(&name));
}

#[test]
fn a_controller_from_a_snapshot_stays_down_until_it_gets_the_metadata_of_a_broker() {
    let mut cluster = Cluster::new(&["controller", "broker"]);
    cluster.signal("TERM", &[1]);
    cluster.shell("cp -a 1 snapshot");
    cluster.start_all(&[1]);
    for number in 0..20 {
        cluster.says(&format!("topic create later-{number} -p 1"), 0, "");
    }
    cluster.produce("later-19", 1, 0..10);
    cluster.signal("KILL", &[1]);
    cluster.shell("rm -r 1; mv snapshot 1");
    for has_broker in [true, false] {
        (!has_broker).then(|| cluster.signal("KILL", &[2]));
        cluster.start(1);
        cluster.logs(1, "--metadata-from THAT_NODE --discard-newer-metadata");
        assert_eq!(cluster.processes.remove(&1).unwrap().wait().unwrap().code(), Some(1));
    }
    let recover = "cluster recover 1 --voters-stopped --metadata-from 2 --discard-newer-metadata";
    let said = cluster.says(recover, 0, "keep their replicas: 2");
    cluster.says(recover, 0, "already the only voter");
    cluster.says(&format!("cluster recover 2 --join {}", quorum_id(&said)), 0, "keeps its replicas");
    cluster.start_all(&[1, 2]);
    cluster.produce("later-19", 1, 10..20);
    cluster.has("later-19", 1, 20);
}

#[test]
fn a_broker_replaces_the_only_controller_by_the_printed_steps() {
    let mut cluster = Cluster::new(&["controller", "broker", "broker"]);
    cluster.says("topic create orders -p 2", 0, "");
    cluster.produce("orders", 2, 0..100);
    cluster.signal("KILL", &[1, 2, 3]);
    let said =
        cluster.says("cluster recover 2 --voters-stopped", 0, "add the role controller to process.roles");
    assert!(
        said.contains("replace controller.quorum.voters by controller.quorum.bootstrap.servers"),
        "{said}"
    );
    cluster.says(&format!("cluster recover 3 --join {} --discard-newer-metadata", quorum_id(&said)), 0, "");
    cluster.shell(&format!(
        "rm -r 1; sed -i 's/roles=broker$/roles=broker,controller/' 2.properties
         sed -i 's/quorum.voters=.*/quorum.bootstrap.servers={}/' ?.properties",
        cluster.addresses[1][1]
    ));
    cluster.start_all(&[2, 3]);
    cluster.start_all(&[1]);
    cluster.says("cluster add --voter 1", 0, "");
    cluster.produce("orders", 2, 100..120);
    cluster.has("orders", 2, 120);
}

#[test]
fn brokers_keep_their_replicas_and_give_a_dedicated_controller_their_newer_metadata() {
    let mut cluster = Cluster::new(&["controller", "controller", "controller", "broker", "broker"]);
    cluster.says("topic create orders -p 2 --replication-factor 1", 0, "");
    cluster.produce("orders", 2, 0..100);
    cluster.signal("TERM", &[1]);
    cluster.soon_says("doctor", 0, "the next failure of a voter costs the quorum");
    cluster.says("topic create later -p 2 --replication-factor 2", 0, "");
    cluster.produce("later", 2, 0..100);
    cluster.signal("KILL", &[2, 3, 4, 5]);
    cluster.shell("rm -r 2 3");

    let said = cluster.says("cluster recover 1 --voters-stopped", 0, "keep their replicas: 4, 5");
    cluster.says(&format!("cluster recover 4 --join {}", quorum_id(&said)), 1, "--metadata-from");
    cluster.says("cluster recover 4 --join AAAAAAAAAAAAAAAAAAAAAA", 1, "another cluster");
    cluster.shell("mkdir copy; cd 4; cp -a meta.properties ottla-format quorum-state metadata-snapshot flush-points __cluster_metadata-0 ../copy");
    let said =
        cluster.says("cluster recover 1 --voters-stopped --metadata-from copy", 0, "4 of 4 partitions");
    cluster.says("cluster recover 1 --voters-stopped --metadata-from copy", 0, "already the only voter");
    for id in [4, 4, 5] {
        cluster.says(&format!("cluster recover {id} --join {}", quorum_id(&said)), 0, "keeps its replicas");
    }
    cluster.start_all(&[1, 2, 3, 4, 5]);
    for topic in ["orders", "later"] {
        cluster.produce(topic, 2, 100..110);
        cluster.has(topic, 2, 110);
    }
}

#[test]
fn a_broker_does_not_join_a_restored_controller_whose_term_is_higher() {
    let mut cluster = Cluster::new(&["controller", "controller", "controller", "broker"]);
    cluster.says("topic create orders -c retention.ms=77777777", 0, "");
    cluster.signal("TERM", &[1, 2, 3]);
    cluster.shell("mkdir early; cp -a 1 2 3 early");
    cluster.start_all(&[1, 2, 3]);
    for retention in (0..30).map(|round| 88_888_888 - round).chain([-1]) {
        cluster.says(&format!("topic alter orders -c retention.ms={retention}"), 0, "");
    }
    cluster.soon_says("topic describe orders", 0, "retention.ms=-1");
    cluster.produce("orders", 1, 0..10);
    cluster.signal("KILL", &[1, 2, 3, 4]);
    cluster.shell("rm -r 1 2 3; mv early/* .");
    let term = |cluster: &Cluster, id: usize| -> u64 {
        let said = cluster.says(&format!("cluster recover {id} --dry-run"), 0, "");
        said.split_once("end at term ").unwrap().1.split_once(',').unwrap().0.parse().unwrap()
    };
    while term(&cluster, 1) <= term(&cluster, 4) {
        cluster.start_all(&[1, 2, 3]);
        cluster.signal("TERM", &[1, 2, 3]);
    }

    let said = cluster.says("cluster recover 1 --voters-stopped", 0, "");
    cluster.says(&format!("cluster recover 4 --join {}", quorum_id(&said)), 1, "--metadata-from THIS_NODE");
    let again = "cluster recover 1 --voters-stopped --metadata-from 4 --discard-newer-metadata";
    let said = cluster.says(again, 0, "1 of 1 partitions");
    cluster.says(again, 0, "already the only voter");
    cluster.says(&format!("cluster recover 4 --join {}", quorum_id(&said)), 0, "keeps its replicas");
    cluster.start_all(&[1, 4]);
    cluster.says("topic describe orders", 0, "retention.ms=-1");
    cluster.has("orders", 1, 10);
}

#[test]
fn a_survivor_outside_the_isr_names_what_may_be_lost_and_a_replica_that_returns_warns_of_it() {
    let mut cluster = Cluster::new(&[BOTH; 3]);
    cluster.says("topic create orders -p 3 --replication-factor 3 -c min.insync.replicas=1", 0, "");
    cluster.produce("orders", 3, 0..300);
    cluster.signal("TERM", &[1]);
    cluster.bootstrap = 2;
    cluster.produce("orders", 3, 300..320);
    cluster.signal("TERM", &[2]);
    cluster.signal("KILL", &[3]);

    let said = cluster.says(
        "cluster recover 1 --voters-stopped",
        0,
        "orders-2 may lose acknowledged records from offset 300 on",
    );
    cluster.start_all(&[1]);
    cluster.bootstrap = 1;
    cluster.has("orders", 3, 300);
    cluster.produce("orders", 3, 300..330);
    cluster.says(&format!("cluster recover 2 --join {} --discard-newer-metadata", quorum_id(&said)), 0, "");
    cluster.start_all(&[2]);
    cluster.logs(2, "removes the committed offsets 300 to 319");
    cluster.has("orders", 3, 330);

    cluster.signal("KILL", &[1, 2]);
    let said = cluster.says("cluster recover 3 --voters-stopped", 0, "");
    cluster.says(
        &format!("cluster recover 1 --join {} --discard-newer-metadata", quorum_id(&said)),
        1,
        "cannot be merged",
    );
}

#[test]
fn a_transactional_id_whose_latest_epochs_are_lost_is_not_fenced_by_its_partition() {
    let mut cluster = Cluster::new(&[BOTH]);
    cluster.says("topic create ledger -p 1", 0, "");
    cluster.transact("a", true);
    cluster.signal("TERM", &[1]);
    cluster.shell("mkdir early; cp -a 1/__transaction_state-* early");
    cluster.start_all(&[1]);
    ["b", "c", "d"].into_iter().for_each(|value| cluster.transact(value, true));
    cluster.soon_says("consume ledger -o beginning -e --read-committed -f %v;", 0, "a;b;c;d;");
    cluster.signal("TERM", &[1]);
    cluster.shell("rm -r 1/__transaction_state-*; cp -a early/* 1");
    cluster.damage("1/quorum-state");
    cluster.says("storage repair 1", 0, "may have lost producer epochs");
    cluster.start_all(&[1]);
    cluster.transact("e", true);
    cluster.soon_says("consume ledger -o beginning -e --read-committed -f %v;", 0, "a;b;c;d;e;");
}

#[test]
fn the_only_controller_takes_its_damaged_metadata_from_a_broker() {
    let mut cluster = Cluster::new(&["controller", "broker"]);
    cluster.says("topic create orders -c retention.ms=77777777", 0, "");
    cluster.produce("orders", 1, 0..10);
    let log = "1/__cluster_metadata-0/00000000000000000001.log";
    for (round, file) in (1..).zip([log, "1/metadata-snapshot"]) {
        cluster.signal("TERM", &[2]);
        cluster.signal("TERM", &[1]);
        cluster.damage(file);
        cluster.says("storage repair 1", 1, "ottla cluster recover 1 --metadata-from");
        cluster.says("cluster recover 1 --voters-stopped", 1, "--metadata-from");
        let said =
            cluster.says("cluster recover 1 --voters-stopped --metadata-from 2", 0, "1 of 1 partitions");
        cluster.says(&format!("cluster recover 2 --join {}", quorum_id(&said)), 0, "");
        cluster.start_all(&[1, 2]);
        cluster.produce("orders", 1, round * 10..round * 10 + 10);
        cluster.has("orders", 1, round * 10 + 10);
        cluster.says("topic describe orders", 0, "retention.ms=77777777");
    }
}

#[test]
fn a_single_node_rebuilds_its_snapshot_and_its_quorum_state() {
    let mut cluster = Cluster::new(&[BOTH]);
    cluster.shell("echo ottla.metadata.snapshot.entries=2 >> 1.properties");
    cluster.says("topic create orders -c retention.ms=77777777", 0, "");
    cluster.signal("TERM", &[1]);
    cluster.start_all(&[1]);
    cluster.produce("orders", 1, 0..10);
    cluster.signal("TERM", &[1]);
    cluster.shell("mv 1/quorum-state kept");
    cluster.start(1);
    cluster.logs(1, "'quorum-state' is missing. `ottla storage verify");
    assert_eq!(cluster.processes.remove(&1).unwrap().wait().unwrap().code(), Some(1));
    cluster.shell("mv kept 1/quorum-state");
    cluster.start_all(&[1]);
    // The first repair sets the log aside, so the last one has only the directories of partitions.
    let cases = [("metadata-snapshot", true), ("quorum-state", true), ("metadata-snapshot", false)];
    for (round, (file, keeps_settings)) in (1..).zip(cases) {
        cluster.signal("TERM", &[1]);
        cluster.damage(&format!("1/{file}"));
        cluster.says("storage verify 1", 4, &format!("{file}: it is damaged"));
        let said = cluster.says("storage repair 1", 0, &format!("{file} is rebuilt"));
        assert_eq!(said.contains("topic orders is adopted"), !keeps_settings, "{said}");
        cluster.says("storage verify 1", 0, "damage: 0");
        cluster.start_all(&[1]);
        cluster.produce("orders", 1, round * 10..round * 10 + 10);
        cluster.has("orders", 1, round * 10 + 10);
        assert_eq!(cluster.says("topic describe orders", 0, "").contains("77777777"), keeps_settings);
    }
}

#[test]
fn a_group_is_described_although_one_of_its_partitions_has_no_leader() {
    let mut cluster = Cluster::new(&[BOTH; 3]);
    cluster.says("topic create orders -p 3 --replication-factor 1", 0, "");
    cluster.produce("orders", 3, 0..2);
    cluster.says("consume orders --group billing -o beginning -e", 0, "");
    cluster.produce("orders", 3, 2..7);
    cluster.signal("TERM", &[3]);
    cluster.soon_says("cluster info", 4, "");
    let said = cluster.says("group describe billing --output json", 1, "the lag is unknown");
    assert_eq!(["\"lag\":5", "\"lag\":null"].map(|lag| said.matches(lag).count()), [2, 1], "{said}");
}
