//! A device whose writes fail, and file systems on which syncfs(2) is not enough: what a node acknowledges is there after a
//! reboot. Needs root.

use super::power::{Volume, consume, produce};
use crate::shell::{capture, root, say};
use crate::test::Extent;
use crate::test::harness::node::{Node, offline};
use std::path::{Path, PathBuf};

const VOLUME_MIB: u64 = 128;
/// The size of the tmpfs below a healthy device.
const POOL_SIZE: &str = "size=256m";
/// Enough for a flush of the whole file system.
const PARTITIONS: usize = 40;
/// Too large for the journal.
const RECORD_BYTES: &str = "100000";
const TOPIC: &str = "wide";

pub(crate) fn run_all(extent: Extent) -> Result<(), String> {
    restart_after_failed_flush()?;
    if extent == Extent::Long {
        failing_device_below_overlayfs()?;
        power_failure_below_fuse()?;
        power_failure_of_linked_partitions()?;
    }
    Ok(())
}

/// A mount that lasts as long as this value.
struct Mount(PathBuf);

impl Mount {
    /// Runs a program that mounts on its last argument, a directory with this name.
    fn new(name: &str, program: &str, arguments: &[&str]) -> Result<Self, String> {
        let path = root().join("target/lanes").join(name);
        std::fs::create_dir_all(&path).map_err(|error| error.to_string())?;
        run_on(&path, program, arguments)?;
        Ok(Self(path))
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _already_unmounted = run_on(&self.0, "umount", &["-l"]);
    }
}

/// ext4 in a sparse image on a tmpfs. While that is full, `write` succeeds and the writeback of new blocks fails.
struct ThinDevice {
    volume: Volume,
    pool: Mount,
}

impl ThinDevice {
    fn create(name: &str) -> Result<Self, String> {
        let pool = Mount::new(name, "mount", &["-t", "tmpfs", "-o", POOL_SIZE, "tmpfs"])?;
        // No two blocks share a page of the tmpfs, and no late initialisation frees pages.
        let options = ["-b", "4096", "-E", "lazy_itable_init=0"];
        let volume = Volume::create_with(&format!("{name}/{name}"), VOLUME_MIB, &options)?;
        // Only the metadata of ext4 keep their space. A later trim would spare the blocks that it has set aside for files.
        run_on(&volume.image, "fallocate", &["-l", &format!("{VOLUME_MIB}M")])?;
        run_on(&volume.mount, "fstrim", &[])?;
        Ok(Self { volume, pool })
    }

    fn fail(&self) -> Result<(), String> {
        run_on(&self.volume.mount, "sync", &["-f"])?;
        let used = run_on(&self.pool.0, "df", &["--output=used", "-k"])?;
        self.resize(&format!("size={}k", used.lines().last().unwrap_or_default().trim()))
    }

    fn heal(&self) -> Result<(), String> {
        self.resize(POOL_SIZE)
    }

    fn resize(&self, size: &str) -> Result<(), String> {
        run_on(&self.pool.0, "mount", &["-o", &format!("remount,{size}")]).map(drop)
    }
}

fn restart_after_failed_flush() -> Result<(), String> {
    let device = ThinDevice::create("failed-flush")?;
    let mut node = Node::start_in(device.volume.mount.join("data"), &[])?;
    let lines: Vec<_> = (0..200).map(|line| format!("line-{line}")).collect();
    produce(&node.address, TOPIC, &lines[..100])?;
    device.fail()?;
    write_to_each(&node, 1, 0)?;
    node.kill();
    device.heal()?;
    if node.restart().is_ok() {
        return Err("a node starts after a failed flush, without a reboot".into());
    }
    node.kill();
    // As if the process had been killed before it wrote the marker.
    run_on(&node.data().join("fenced"), "rm", &[])?;
    node.restart()?;
    produce(&node.address, TOPIC, &lines[100..])?;
    let served = consume(&node.address, TOPIC)?;
    node.kill();
    device.volume.power_on()?;
    verify(&node)?;
    node.restart()?;
    if consume(&node.address, TOPIC)? != served || !lines.iter().all(|line| served.contains(line)) {
        return Err("records that were served after a failed flush and a restart are lost".into());
    }
    say("a failed flush: the directory stays closed, and a start without the marker loses nothing");
    Ok(())
}

fn failing_device_below_overlayfs() -> Result<(), String> {
    let device = ThinDevice::create("overlay-device")?;
    let mut options = Vec::new();
    for layer in ["lowerdir", "upperdir", "workdir"] {
        let path = device.volume.mount.join(layer);
        run_on(&path, "mkdir", &[])?;
        options.push(format!("{layer}={}", path.display()));
    }
    let overlay = Mount::new("overlay", "mount", &["-t", "overlay", "-o", &options.join(","), "overlay"])?;
    let node = start_with_records(&overlay.0)?;
    device.fail()?;
    write_to_each(&node, PARTITIONS, 0)?;
    say("overlayfs on a failing device: nothing is acknowledged");
    device.heal()
}

fn power_failure_below_fuse() -> Result<(), String> {
    let volume = Volume::create("fuse-device", VOLUME_MIB)?;
    let fuse = Mount::new("fuse", "bindfs", &[&volume.mount.to_string_lossy()])?;
    let node = start_with_records(&fuse.0)?;
    write_to_each(&node, PARTITIONS, PARTITIONS)?;
    volume.cut_power()?;
    drop((node, fuse));
    volume.power_on()?;
    has_both_writes(&Node::start_in(volume.mount.join("data"), &[])?, "FUSE")
}

fn power_failure_of_linked_partitions() -> Result<(), String> {
    let (first, second) = (Volume::create("links", VOLUME_MIB)?, Volume::create("linked", VOLUME_MIB)?);
    let mut node = start_with_records(&first.mount)?;
    node.kill();
    for name in (0..PARTITIONS / 2).map(|index| format!("{TOPIC}-{index}")) {
        let (link, target) = (node.data().join(&name), second.mount.join(&name));
        run_on(&target, "mv", &[&link.to_string_lossy()])?;
        std::os::unix::fs::symlink(target, link).map_err(|error| error.to_string())?;
    }
    run_on(&second.mount, "sync", &["-f"])?;
    node.restart()?;
    write_to_each(&node, PARTITIONS, PARTITIONS)?;
    second.cut_power()?;
    node.kill();
    second.power_on()?;
    verify(&node)?;
    node.restart()?;
    has_both_writes(&node, "partitions behind symbolic links")
}

/// A node with one record in each partition.
fn start_with_records(mount: &Path) -> Result<Node, String> {
    let node = Node::start_in(mount.join("data"), &[])?;
    node.cli(&["topic", "create", TOPIC, "--partitions", &PARTITIONS.to_string()])?;
    write_to_each(&node, PARTITIONS, PARTITIONS)?;
    Ok(node)
}

/// Writes a record to so many partitions in one request, of which `expected` have to be acknowledged.
fn write_to_each(node: &Node, partitions: usize, expected: usize) -> Result<(), String> {
    let script = "tests/interop/python/wide_produce.py";
    let printed = capture("python3", &[script, &node.address, TOPIC, &partitions.to_string(), RECORD_BYTES])?;
    if printed.trim().parse() == Ok(expected) {
        return Ok(());
    }
    Err(format!(
        "{}: {} records are acknowledged instead of {expected}",
        node.data().display(),
        printed.trim()
    ))
}

fn has_both_writes(node: &Node, case: &str) -> Result<(), String> {
    let offsets = capture(
        "timeout",
        &["60", "kcat", "-C", "-b", &node.address, "-t", TOPIC, "-e", "-q", "-f", "%o\n"],
    )?;
    let (found, written) = (offsets.lines().count(), 2 * PARTITIONS);
    let outcome = format!("{case}: {found} of {written} acknowledged records survive a power failure");
    if found != written {
        return Err(outcome);
    }
    say(&outcome);
    Ok(())
}

fn verify(node: &Node) -> Result<(), String> {
    offline(&["storage", "verify", &node.data().to_string_lossy()]).map(drop)
}

/// Runs a program whose last argument is a path.
fn run_on(path: &Path, program: &str, arguments: &[&str]) -> Result<String, String> {
    capture(program, &[arguments, &[&*path.to_string_lossy()]].concat())
}
