//! `ottla produce` and `ottla consume` at the ends of pipes.

use crate::golden::Node;
use crate::harness::OTTLA;
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead as _, BufReader, Write as _};
use std::sync::mpsc;
use std::time::Duration;

fn node() -> Node {
    let node = Node::start();
    node.say(&["topic", "create", "t", "-p", "1", "--timeout", "2m"]);
    node
}

#[test]
fn a_line_is_delivered_while_the_pipe_is_open() {
    let node = node();
    let inputs: [(&[&str], &str); 3] = [
        (&[], "a\n"),
        (&["--input", "json"], "{\"value\":\"a\"}\n"),
        (&["--input", "csv"], "value\na\n\"open\n"),
    ];
    for (flags, text) in inputs {
        let mut child =
            node.spawn(&[&["produce", "t", "--linger", "5ms", "--report", "%v\\n"], flags].concat());
        child.stdin.as_mut().unwrap().write_all(text.as_bytes()).unwrap();
        let (output, (sender, receiver)) = (child.stdout.take().unwrap(), mpsc::channel());
        let reported = std::thread::scope(|scope| {
            scope.spawn(|| sender.send(BufReader::new(output).lines().next()));
            let reported = receiver.recv_timeout(Duration::from_secs(120));
            child.kill().unwrap();
            reported
        });
        child.wait().unwrap();
        assert_eq!(reported.unwrap().unwrap().unwrap(), "a", "{flags:?}");
    }
}

#[test]
fn a_signal_delivers_the_lines_that_were_read() {
    let node = node();
    for (signal, code) in [(Signal::INT, 130), (Signal::TERM, 143)] {
        let mut child = node.spawn(&["produce", "t", "--linger", "1h"]);
        let mut pipe = child.stdin.take().unwrap();
        // The unfinished line is larger than the pipe, so the first two have been read when this returns.
        pipe.write_all(format!("a\nb\n{}", "x".repeat(4 << 20)).as_bytes()).unwrap();
        kill_process(Pid::from_child(&child), signal).unwrap();
        let output = child.wait_with_output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stderr), "ottla: interrupted (2 records written)\n");
        assert_eq!(output.status.code(), Some(code));
    }
    assert_eq!(node.say(&["consume", "t", "-e", "-f", "%v"]), "abab");
}

#[test]
fn a_failed_import_says_how_many_records_it_wrote() {
    let node = node();
    let output =
        node.run(&["produce", "t", "--input", "csv"], &format!("key,value\n{}c\n", "a,0x41\n".repeat(700)));
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        said.ends_with("standard input, line 702: expected 2 cells, found 1 (700 records written)\n"),
        "{said}"
    );
    assert!(
        said.contains("hexadecimal bytes (write '0x for text): 700") && output.status.code() == Some(1),
        "{said}"
    );
    assert_eq!(node.say(&["consume", "t", "-e", "-f", "%v"]), "A".repeat(700));
}

#[test]
fn a_group_does_not_commit_what_it_could_not_print() {
    let node = node();
    // The second value names a schema that no registry has.
    assert!(node.run(&["produce", "t"], "a\n\0\0\0\0\x07b\n").status.success());
    let consume = ["consume", "t", "-G", "readers", "-e", "--timeout", "2m"];
    let mut to_full_disk = std::process::Command::new(OTTLA);
    to_full_disk
        .args(consume)
        .args(["-b", &node.address])
        .stdout(std::fs::File::create("/dev/full").unwrap());
    assert!(!to_full_disk.output().unwrap().status.success());
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let (exit, error) =
        node.fail(&[&consume[..], &["--schema", "--registry", &format!("http://{closed}")]].concat());
    assert_eq!(exit, 4, "{error}");
    assert_eq!(node.say(&[&consume[..], &["-f", "%o,"]].concat()), "0,1,");
    assert_eq!(node.say(&consume), "");
}
