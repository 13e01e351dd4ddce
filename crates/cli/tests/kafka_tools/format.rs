//! The flags of `kafka-storage format` take effect when the node starts.

use crate::harness::{NodeProcess, free_address};
use crate::kafka_tools::Shell;

const LOGIN: &str = "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required";

fn settings(id: usize, [client, controller]: [&str; 2], protocol: &str, bootstrap: &str) -> String {
    format!(
        "node.id={id}\nprocess.roles=broker,controller\nlog.dirs=data-{id}\ncontroller.listener.names=CONTROLLER\n\
         listeners=CLIENT://{client},CONTROLLER://{controller}\ncontroller.quorum.bootstrap.servers={bootstrap}\n\
         listener.security.protocol.map=CLIENT:{protocol},CONTROLLER:PLAINTEXT\n"
    )
}

fn start(shell: &Shell, arguments: &str) -> NodeProcess {
    NodeProcess::start(
        shell.command(&format!("exec kafka-server-start {arguments}")).env("KAFKA_NODE_ID", "99"),
    )
}

#[test]
fn a_standalone_node_gets_its_id_and_its_first_user_once() {
    let [client, controller, absent] = [(); 3].map(|()| free_address());
    let shell = Shell::new(&client);
    shell.write(
        "node",
        &settings(1, [&client, &controller], "SASL_PLAINTEXT", &format!("{controller},{absent}")),
    );
    for password in ["hunter2", "changed"] {
        let sasl = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256";
        shell.write(password, &format!("{sasl}\n{LOGIN} username=\"admin\" password=\"{password}\";"));
    }
    let format_and_start = |id: &str| {
        let user = "SCRAM-SHA-256=[name=admin,password=hunter2]";
        shell.output(&format!(
            "kafka-storage format -t {id} -c node --standalone --ignore-formatted --add-scram '{user}'"
        ));
        let mut node = start(&shell, "node --override sasl.enabled.mechanisms=SCRAM-SHA-256");
        node.printed("Ottla is ready");
        node
    };
    let mut node = format_and_start("first");
    shell.output("kafka-configs $B --command-config hunter2 --alter --user admin --add-config 'SCRAM-SHA-256=[password=changed]'");
    node.stop();
    let _node = format_and_start("second");
    assert_eq!(shell.output("kafka-cluster cluster-id $B -c changed"), "Cluster ID: first\n");
    assert!(!shell.output("! kafka-cluster cluster-id $B -c hunter2 2>&1").contains("Timed out"));
    assert_eq!(shell.output("cat data-1/ottla-format.properties"), "ottla.cluster.id=first\n");
}

#[test]
fn a_tool_waits_for_a_broker_that_waits_for_its_controller() {
    let [client, other, controller] = [(); 3].map(|()| free_address());
    let shell = Shell::new(&client);
    shell.write("controller", &settings(1, [&other, &controller], "PLAINTEXT", &controller));
    let only_broker = format!("process.roles=broker\nlisteners=CLIENT://{client}");
    shell.write("broker", &(settings(2, [&client, ""], "PLAINTEXT", &controller) + &only_broker));
    let _broker = start(&shell, "broker");
    let mut tool = NodeProcess::start(&mut shell.command("exec kafka-topics $B --create --topic t"));
    tool.log_until("closed the connection; trying again");
    let _controller = start(&shell, "controller");
    assert_eq!(tool.printed("Created topic "), "t.");
}

#[test]
fn the_initial_controllers_vote_and_another_one_observes() {
    let [clients, controllers] = [(); 2].map(|()| [(); 3].map(|()| free_address()));
    let shell = Shell::new(&clients[0]);
    let initial = [0, 1].map(|id| format!("{id}@{}:$(kafka-storage random-uuid)", controllers[id])).join(",");
    for _start in 0..2 {
        let mut nodes = [0, 1, 2].map(|id| {
            shell.write(
                &id.to_string(),
                &settings(id, [&clients[id], &controllers[id]], "PLAINTEXT", &controllers[0]),
            );
            let quorum =
                if id < 2 { &format!("--initial-controllers {initial}") } else { "--no-initial-controllers" };
            shell.output(&format!("kafka-storage format -g -t three -c {id} {quorum}"));
            start(&shell, &id.to_string())
        });
        nodes.iter_mut().for_each(|node| drop(node.printed("Ottla is ready")));
        shell.output("kafka-topics $B --create --if-not-exists --topic t --replication-factor 3");
        let roles = shell.output("kafka-metadata-quorum $B describe --replication | cut -f7 | xargs");
        assert_eq!(roles, "Status Leader Follower Observer\n");
    }
}
