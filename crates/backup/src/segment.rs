//! Writes, reads and checks files of record batches. They have the format of Kafka's log segments.

use crate::error::{BackupError, Outcome, at};
use crate::manifest::Segment;
use crate::run::{Progress, blocking, each};
use bytes::{Bytes, BytesMut};
use cluster::config::PRODUCER_ID_MAX;
use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use wire::record::{BatchHeader, Crc32c, parse_batches};

/// How many bytes are read, fetched or produced at once, unless a batch is larger.
pub(crate) const CHUNK_BYTES: u32 = 4 << 20;
/// A checksum is computed over pieces that fit a CPU's cache.
const CHECK_BYTES: usize = 256 << 10;

/// A segment file while it is written.
pub(crate) struct Writer {
    file: File,
    crc: Crc32c,
    segment: Segment,
}

impl Segment {
    /// An empty one after `previous`.
    pub(crate) fn after(previous: Option<&Self>, base: i64) -> Self {
        let open_transactions =
            previous.map(|previous| previous.open_transactions.clone()).unwrap_or_default();
        Self { base, end: base, producer_id: -1, open_transactions, ..Self::default() }
    }

    /// The name of its file in a backup. Kafka's tools read the base offset from it.
    pub(crate) fn file_name(&self) -> String {
        format!("{:020}.{}.log", self.base, self.copy)
    }

    /// Accounts for its next batch.
    pub(crate) fn add(&mut self, batch: &BatchHeader) {
        (self.end, self.last_batch) = (batch.end_offset().0, (batch.crc, batch.partition_leader_epoch));
        self.bytes += batch.total_bytes();
        if batch.producer_id < PRODUCER_ID_MAX / 2 {
            self.producer_id = self.producer_id.max(batch.producer_id);
        }
        if !batch.attributes.is_control() {
            if batch.max_timestamp >= 0 && batch.record_count > 0 {
                self.oldest_ms = Some(
                    self.oldest_ms.map_or(batch.max_timestamp, |oldest| oldest.min(batch.max_timestamp)),
                );
            }
            if batch.attributes.is_transactional() {
                self.open_transactions.entry(batch.producer_id).or_insert(batch.base_offset);
            }
        } else if batch.has_producer() {
            self.open_transactions.remove(&batch.producer_id);
        } else {
            self.open_transactions.clear();
        }
    }

    /// The whole batches from a position on. Empty at the end.
    pub(crate) fn read(&self, position: u64, spent: Bytes) -> impl Future<Output = Outcome<Bytes>> + use<> {
        let (path, end) = (self.path.clone(), self.bytes);
        blocking(move || {
            let batches = read_batches(&File::open(&path).map_err(at(&path))?, position, end, spent)
                .map_err(at(&path))?;
            if batches.is_empty() && position < end {
                return Err(BackupError::Damaged(format!(
                    "{} has no record batch at position {position}",
                    path.display()
                )));
            }
            Ok(batches)
        })
    }

    /// Whether its file is there, with the right size.
    pub(crate) fn is_present(&self) -> bool {
        self.path.metadata().is_ok_and(|file| file.len() == self.bytes)
    }

    /// What is wrong with its file.
    fn damage(&self) -> Option<String> {
        let compare = || {
            let file = File::open(&self.path)?;
            let bytes = file.metadata()?.len();
            if bytes != self.bytes {
                return Ok(Some(format!("it has {bytes} bytes instead of {}", self.bytes)));
            }
            let (mut crc, mut buffer) = (Crc32c::new(), vec![0; CHECK_BYTES]);
            for position in (0..bytes).step_by(CHECK_BYTES) {
                let piece = &mut buffer
                    [..usize::try_from(bytes - position).map_or(CHECK_BYTES, |left| left.min(CHECK_BYTES))];
                file.read_exact_at(piece, position)?;
                crc.update(piece);
            }
            Ok((crc.finish() != self.crc32c).then(|| "its checksum is wrong".to_owned()))
        };
        let damage = compare().unwrap_or_else(|error: std::io::Error| Some(error.to_string()))?;
        Some(format!("{} (offsets {} to {}): {damage}", self.path.display(), self.base, self.end - 1))
    }
}

impl Writer {
    /// Creates the file of an empty segment in a directory.
    pub(crate) fn create(directory: &Path, mut segment: Segment) -> Outcome<Self> {
        loop {
            segment.path = directory.join(segment.file_name());
            match private().create_new(true).open(&segment.path) {
                Ok(file) => return Ok(Self { file, crc: Crc32c::new(), segment }),
                Err(error) if error.kind() == ErrorKind::AlreadyExists => segment.copy += 1,
                Err(error) => return Err(at(&segment.path)(error)),
            }
        }
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.segment.bytes
    }

    /// Appends batches whose checksums are right.
    pub(crate) fn append(&mut self, batches: &[u8]) -> Outcome {
        parse_batches(batches).map_while(Result::ok).for_each(|batch| self.segment.add(batch.header()));
        self.crc.update(batches);
        self.file.write_all(batches).map_err(at(&self.segment.path))
    }

    /// Makes the file and its name durable.
    pub(crate) fn finish(self) -> Outcome<Segment> {
        self.file.sync_all().map_err(at(&self.segment.path))?;
        sync_parent(&self.segment.path)?;
        Ok(Segment { crc32c: self.crc.finish(), ..self.segment })
    }
}

/// Reads files completely, and returns what is wrong with them.
pub(crate) async fn damage_of(segments: Vec<&Segment>, progress: &dyn Fn(Progress)) -> Outcome<Vec<String>> {
    progress(Progress::Stage("verifying", Some(segments.iter().map(|segment| segment.bytes).sum())));
    let found = each(segments, async |segment| {
        let own = segment.clone();
        let damage = blocking(move || Ok(own.damage())).await;
        progress(Progress::Bytes(segment.bytes));
        damage
    });
    Ok(found.await?.into_iter().flatten().collect())
}

/// The whole batches that begin at `position` and end up to `end`: a chunk of them, or a larger one. They take the memory of
/// `spent` if nothing else refers to it.
pub(crate) fn read_batches(file: &File, position: u64, end: u64, spent: Bytes) -> std::io::Result<Bytes> {
    let read = |wanted: u64, bytes: &mut BytesMut| {
        bytes.resize(usize::try_from(wanted.min(end - position)).unwrap_or(0), 0);
        file.read_exact_at(bytes, position)
    };
    let mut bytes = spent.try_into_mut().unwrap_or_default();
    read(CHUNK_BYTES.into(), &mut bytes)?;
    let first = BatchHeader::decode(&bytes).map_or(0, |first| first.total_bytes());
    if first > u64::from(CHUNK_BYTES) && first <= end - position {
        read(first, &mut bytes)?;
    }
    let whole = parse_batches(&bytes).map_while(Result::ok).map(|batch| batch.bytes().len()).sum();
    bytes.truncate(whole);
    Ok(bytes.freeze())
}

/// Opens files for writing that only their owner can read.
pub(crate) fn private() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).mode(0o600);
    options
}

/// Makes the name of a file durable.
pub(crate) fn sync_parent(path: &Path) -> Outcome {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .map_or(PathBuf::from("."), Path::to_owned);
    File::open(&parent).and_then(|directory| directory.sync_all()).map_err(at(&parent))
}
