//! Follows the section "After a power failure" of `docs/operating/recovery.md`, with records that only the journal has. Needs root.

use super::power::{Volume, consume, produce, produce_singly};
use crate::shell::say;
use crate::test::harness::node::{Node, offline};
use std::ops::Range;

/// An idle journal is drained, so a slow machine may cut the power too late.
const ATTEMPTS: usize = 20;
const LINES: usize = 200;

pub(crate) fn run() -> Result<(), String> {
    let volume = Volume::create("power-journal", 256)?;
    let mut node = Node::start_in(volume.mount.join("data"), &[])?;
    let data = node.data().to_string_lossy().into_owned();
    for end in (1..=ATTEMPTS).map(|attempt| attempt * LINES) {
        produce_singly(&node.address, "kept", &lines(end - LINES..end))?;
        volume.cut_power()?;
        node.kill();
        volume.power_on()?;
        if segment_has(&node, end - 1)? {
            node.restart()?;
            continue;
        }
        offline(&["storage", "verify", &data])?;
        expect(offline(&["storage", "dump", &data, "kept-0"]), &format!("offsets={}", end - 1))?;
        let import = node.cli(&["storage", "import", &data, "--dry-run"]);
        expect(import.err().ok_or("the import ignores the journal".into()), "run `ottla storage repair`")?;
        let repair = "kept-0 gets its latest records from the journal";
        expect(offline(&["storage", "repair", &data, "--dry-run"]), repair)?;
        if segment_has(&node, end - 1)? {
            return Err("a command that only reads has replayed the journal".into());
        }
        expect(offline(&["storage", "repair", &data]), repair)?;
        if !segment_has(&node, end - 1)? {
            return Err("the repair has not replayed the journal".into());
        }
        node.restart()?;
        produce(&node.address, "kept", &lines(end..end + 1))?;
        if consume(&node.address, "kept")? != lines(0..end + 1) {
            return Err("records of the journal are lost".into());
        }
        say("after a power failure, the offline commands read and replay the journal");
        node.kill();
        return Ok(());
    }
    Err(format!("in {ATTEMPTS} power failures, no record was only in the journal"))
}

fn lines(numbers: Range<usize>) -> Vec<String> {
    numbers.map(|number| format!("line-{number}.")).collect()
}

fn segment_has(node: &Node, number: usize) -> Result<bool, String> {
    let segment = std::fs::read(node.data().join("kept-0/00000000000000000000.log"));
    let segment = segment.map_err(|error| format!("the segment: {error}"))?;
    Ok(String::from_utf8_lossy(&segment).contains(&lines(number..number + 1)[0]))
}

fn expect(printed: Result<String, String>, text: &str) -> Result<(), String> {
    let printed = printed?;
    if printed.contains(text) { Ok(()) } else { Err(format!("expected {text:?} in: {printed}")) }
}
