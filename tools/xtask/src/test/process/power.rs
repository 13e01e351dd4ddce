//! Power loss, on real files: the unmodified program on a file system of its own (ext4 in an
//! image), under real idempotent clients.
//!
//! Power failures, simulated by the file system's own shutdown call, which stops it at once without writing anything
//! more: unflushed data is missing after the next mount, as after a real power failure. Needs root.

use crate::clock::{now, sleep};
use crate::shell::{capture, root, say};
use crate::test::Extent;
use crate::test::harness::node::Node;
use std::collections::HashSet;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Number of power failures per durability, in an ordinary run and in a long one.
const CUTS: [usize; 2] = [20, 200];
/// Lines that are acknowledged before each cut.
const LINES: usize = 40;
/// Size of the volume for each cut, in MiB. The records of the other client stay.
const MIB_PER_CUT: u64 = 13;
/// How long another mount namespace may keep a volume.
const RELEASE_PATIENCE: Duration = Duration::from_secs(300);
/// Ends a file system: EXT4_IOC_SHUTDOWN, without flushing its journal.
const SHUTDOWN: &str = "import fcntl,os,struct,sys
d=os.open(sys.argv[1],os.O_RDONLY)
fcntl.ioctl(d,0x8004587D,struct.pack('I',2))";

pub(crate) fn run_all(extent: Extent) -> Result<(), String> {
    let cuts = extent.choose(CUTS[0], CUTS[1]);
    let flushed = cut_power("flushed", cuts)?;
    if flushed > 0 {
        return Err(format!("{flushed} acknowledged records of flushed topics were lost"));
    }
    let replicated = cut_power("replicated", cuts)?;
    if replicated == 0 {
        return Err("no record of a replicated topic was lost: the power loss takes nothing".into());
    }
    let kept = cuts * LINES;
    say(&format!(
        "{cuts} power losses: flushed 0 of {kept} acknowledged lines lost, replicated {replicated}"
    ));
    Ok(())
}

/// A file system in an image.
pub(crate) struct Volume {
    pub(crate) image: PathBuf,
    pub(crate) mount: PathBuf,
}

impl Volume {
    pub(crate) fn create(name: &str, mebibytes: u64) -> Result<Self, String> {
        Self::create_with(name, mebibytes, &[])
    }

    /// The same with options for `mkfs.ext4`.
    pub(crate) fn create_with(name: &str, mebibytes: u64, options: &[&str]) -> Result<Self, String> {
        let lanes = root().join("target/lanes");
        let volume = Self { image: lanes.join(format!("{name}.img")), mount: lanes.join(name) };
        std::fs::create_dir_all(&volume.mount).map_err(|error| error.to_string())?;
        let image = std::fs::File::create(&volume.image).map_err(|error| error.to_string())?;
        image.set_len(mebibytes << 20).map_err(|error| error.to_string())?;
        capture("mkfs.ext4", &[options, &["-q", "-F", &volume.image.to_string_lossy()]].concat())?;
        volume.mount()?;
        Ok(volume)
    }

    fn mount(&self) -> Result<(), String> {
        let (image, mount) = (self.image.to_string_lossy(), self.mount.to_string_lossy());
        capture("mount", &["-o", "loop", &image, &mount]).map(|_| ())
    }

    /// From here on nothing reaches the image.
    pub(crate) fn cut_power(&self) -> Result<(), String> {
        capture("python3", &["-c", SHUTDOWN, &self.mount.to_string_lossy()]).map(|_| ())
    }

    pub(crate) fn power_on(&self) -> Result<(), String> {
        // Lazily, because a FUSE daemon above it may still be exiting.
        capture("umount", &["-l", &self.mount.to_string_lossy()])?;
        // A mount namespace that another test created meanwhile has a copy of the mount. Until that namespace ends, mounting
        // the image would bring back the stopped file system.
        let started = now();
        while !capture("losetup", &["--associated", &self.image.to_string_lossy()])?.trim().is_empty() {
            if now().duration_since(started) > RELEASE_PATIENCE {
                return Err(format!("{} is still mounted in another namespace", self.image.display()));
            }
            sleep(Duration::from_millis(100));
        }
        self.mount()
    }

    pub(crate) fn free_bytes(&self) -> Result<u64, String> {
        let printed = capture("df", &["--output=avail", "-B1", &self.mount.to_string_lossy()])?;
        let free = printed.lines().last().and_then(|line| line.trim().parse().ok());
        free.ok_or_else(|| format!("df prints {printed:?}"))
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        // Fails only if it is not mounted.
        let _ = Command::new("umount").arg("-l").arg(&self.mount).stderr(Stdio::null()).status();
        let _ = std::fs::remove_file(&self.image);
    }
}

/// Returns how many acknowledged lines were lost.
fn cut_power(durability: &str, cuts: usize) -> Result<usize, String> {
    let volume = Volume::create(&format!("power-{durability}"), MIB_PER_CUT * cuts as u64)?;
    let setting = format!("ottla.durability={durability}");
    let mut node = Node::start_in(volume.mount.join("data"), &[&setting])?;
    let (mut kept, mut lost) = (Vec::new(), 0);
    for cut in 0..cuts {
        // Another client writes during the power failure.
        let noise = Noise::start(&node.address, cut)?;
        let lines: Vec<String> = (0..LINES).map(|line| format!("line-{cut}-{line}")).collect();
        let produce = if cut % 2 == 0 { produce } else { produce_singly };
        produce(&node.address, "kept", &lines)?;
        kept.extend(lines);
        // From right after the acknowledgement to a while later.
        sleep(Duration::from_millis((cut as u64 * 7) % 40));
        volume.cut_power()?;
        node.kill();
        drop(noise);
        volume.power_on()?;
        node.restart()?;
        let found = consume(&node.address, "kept")?;
        lost += check(durability, &mut kept, found)?;
    }
    node.kill();
    Ok(lost)
}

/// Counts what is missing; on a topic that promises more, nothing may be out of order or there twice either.
pub(crate) fn check(durability: &str, kept: &mut Vec<String>, found: Vec<String>) -> Result<usize, String> {
    let there: HashSet<&String> = found.iter().collect();
    let lost = kept.iter().filter(|line| !there.contains(line)).count();
    if durability == "flushed" && lost == 0 && *kept != found {
        return Err(format!("{} lines were acknowledged and {} are there", kept.len(), found.len()));
    }
    *kept = found;
    Ok(lost)
}

/// A client that writes continuously whatever happens to the broker.
struct Noise(Child);

impl Noise {
    fn start(address: &str, round: usize) -> Result<Self, String> {
        let script = format!(
            "i=0; while :; do i=$((i+1)); echo noise-{round}-$i; done | kcat -P -E -b {address} -t noise -p 0 -q \
             -X enable.idempotence=true -X message.timeout.ms=0"
        );
        let child = Command::new("timeout").args(["20", "sh", "-c", &script]).stderr(Stdio::null()).spawn();
        child.map(Self).map_err(|error| format!("kcat cannot be started: {error}"))
    }
}

impl Drop for Noise {
    fn drop(&mut self) {
        // `timeout` hands the signal on to the shell and to kcat.
        let _ = Command::new("kill").arg(self.0.id().to_string()).status();
        let _ = self.0.wait();
    }
}

pub(crate) fn producer(address: &str, topic: &str, more: &[&str]) -> Result<Child, String> {
    Command::new("kcat")
        .args(["-P", "-E", "-b", address, "-t", topic, "-p", "0", "-q", "-X", "enable.idempotence=true"])
        .args(more)
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| format!("kcat cannot be started: {error}"))
}

/// Hands lines to a producer.
pub(crate) fn feed(producer: &mut Child, lines: &[String]) -> Result<(), String> {
    let mut input = producer.stdin.take().ok_or("no input")?;
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    input.write_all(text.as_bytes()).map_err(|error| error.to_string())
}

/// Sends lines and waits until all of them are acknowledged.
pub(crate) fn produce(address: &str, topic: &str, lines: &[String]) -> Result<(), String> {
    produce_with(address, topic, lines, &[])
}

/// The same with a request for each line, and one at a time: many small flush rounds, which go through the journal.
pub(crate) fn produce_singly(address: &str, topic: &str, lines: &[String]) -> Result<(), String> {
    produce_with(address, topic, lines, &["-X", "batch.num.messages=1", "-X", "max.in.flight=1"])
}

fn produce_with(address: &str, topic: &str, lines: &[String], more: &[&str]) -> Result<(), String> {
    let mut producer = producer(address, topic, &[&["-X", "message.timeout.ms=30000"], more].concat())?;
    feed(&mut producer, lines)?;
    let ended = producer.wait_with_output().map_err(|error| error.to_string())?;
    if ended.status.success() {
        return Ok(());
    }
    Err(format!("lines were not acknowledged: {}", String::from_utf8_lossy(&ended.stderr)))
}

pub(crate) fn consume(address: &str, topic: &str) -> Result<Vec<String>, String> {
    let found = capture("kcat", &["-C", "-b", address, "-t", topic, "-p", "0", "-e", "-q"])?;
    Ok(found.lines().map(str::to_owned).collect())
}
