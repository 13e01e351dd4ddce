//! Runs `transcript.txt`. After each `$ COMMAND` is its standard output, and then `[exit N]` unless the code is 0.
//!
//! Blanks at the end of a line do not count. A command that ends with `# Kafka: exit 0` fails only here.

use crate::harness::{dev, run};
use crate::kafka_tools::{Shell, uses_kafkas_tools};

#[test]
fn the_tools_have_kafkas_output_and_exit_codes() {
    let (_node, _data, [broker, _]) = dev::start(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS",
        "ottla.cluster.id=transcript",
    ]);
    let (shell, mut differences) = (Shell::new(&broker), String::new());
    for case in concat!("\n", include_str!("transcript.txt")).split("\n$ ").skip(1) {
        let (command, expected) = case.split_once('\n').unwrap_or((case, ""));
        let (code, out, err) = run(&mut shell.command(command), "");
        let mut found = String::from_iter(
            out.replace(&broker, "BROKER").lines().flat_map(|line| [line.trim_end(), "\n"]),
        );
        if code != 0 {
            found += &format!("[exit {code}]");
        }
        let differs = uses_kafkas_tools() && command.ends_with("# Kafka: exit 0");
        let is_expected = if differs { code == 0 } else { found.trim_end() == expected.trim_end() };
        if !is_expected {
            differences +=
                &format!("$ {command}\n{found}\n--- expected\n{expected}\n--- standard error\n{err:.500}\n");
        }
    }
    assert!(differences.is_empty(), "\n{differences}");
}
