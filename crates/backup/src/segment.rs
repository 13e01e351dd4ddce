//! Writes, reads and checks files of record batches. They have the format of Kafka's log segments.

use crate::directory::{create_directory, private, sync_parent};
use crate::error::{BackupError, Outcome, at};
use crate::layout;
use crate::manifest::Segment;
use crate::run::{Progress, blocking, each};
use bytes::{Bytes, BytesMut};
use cluster::config::PRODUCER_ID_MAX;
use std::fmt;
use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use store::{Download, Store};
use wire::record::{BatchHeader, Crc32c, HEADER_BYTES, parse_batches};

/// How many bytes are read, fetched or produced at once, unless a batch is larger.
pub const CHUNK_BYTES: u32 = 4 << 20;
/// A checksum is computed over pieces that fit a CPU's cache.
const CHECK_BYTES: usize = 256 << 10;

/// A segment file while it is written.
pub(crate) struct Writer {
    target: Target,
    crc: Crc32c,
    segment: Segment,
}

enum Target {
    File(File),
    /// Its bytes so far.
    Object(Store, Vec<Bytes>),
}

/// What the check of a file has found so far.
struct Check {
    crc: Crc32c,
    /// The start of a header that is cut off.
    header: Vec<u8>,
    /// The bytes before the next header.
    skipped: u64,
    end: i64,
    /// The first base offset that is not after the batch before it.
    overlap: Option<i64>,
}

impl Check {
    fn new() -> Self {
        Self { crc: Crc32c::new(), header: Vec::new(), skipped: 0, end: 0, overlap: None }
    }

    fn update(&mut self, mut piece: &[u8]) {
        self.crc.update(piece);
        while let Some(rest) = usize::try_from(self.skipped).ok().and_then(|skipped| piece.get(skipped..)) {
            let head;
            (head, piece) = rest.split_at(rest.len().min(HEADER_BYTES - self.header.len()));
            self.header.extend(head);
            self.skipped = 0;
            let Ok(header) = BatchHeader::decode(&self.header) else { return };
            self.overlap = self.overlap.or(Some(header.base_offset).filter(|base| *base < self.end));
            self.end = header.end_offset().0;
            self.skipped = header.total_bytes().saturating_sub(HEADER_BYTES as u64);
            self.header.clear();
        }
        self.skipped -= piece.len() as u64;
    }
}

impl Segment {
    /// An empty one after `previous`.
    pub fn after(previous: Option<&Self>, base: i64) -> Self {
        let open_transactions =
            previous.map(|previous| previous.open_transactions.clone()).unwrap_or_default();
        Self { base, end: base, producer_id: -1, open_transactions, ..Self::default() }
    }

    /// The name of its file in a backup.
    pub(crate) fn file_name(&self) -> String {
        layout::segment(self.base, self.copy, self.run)
    }

    /// Accounts for its next batch.
    pub fn add(&mut self, batch: &BatchHeader) {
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

    /// Accounts for all batches of an imported one.
    pub fn add_all(&mut self, batches: &[u8]) {
        let mut crc = Crc32c::new();
        for batch in parse_batches(batches).map_while(Result::ok) {
            crc.update(&batch.header().crc.to_be_bytes());
            self.add(batch.header());
        }
        self.crc32c = crc.finish();
    }

    /// Its content, unless it is in a file. A batch's own checksum does not cover its offsets, so no byte is used before all are checked.
    pub(crate) async fn download(&self) -> Outcome<Option<Bytes>> {
        let Some(store) = &self.store else { return Ok(self.content.clone()) };
        let found = self.download_from(store).await?;
        found.map(Some).map_err(|damage| BackupError::Damaged(self.with_damage(&damage)))
    }

    /// The whole batches from a position on, out of its download or its file. Empty at the end.
    pub(crate) fn read(
        &self,
        download: Option<Bytes>,
        position: u64,
        spent: Bytes,
    ) -> impl Future<Output = Outcome<Bytes>> + use<> {
        let (path, from, end, name) = (self.path.clone(), self.position, self.bytes, self.to_string());
        blocking(move || {
            let batches = match download {
                _ if position == end => return Ok(Bytes::new()),
                Some(whole) => next_batches(&whole, position),
                None => {
                    read_batches(&File::open(&path).map_err(at(&path))?, from + position, from + end, spent)
                        .map_err(at(&path))?
                }
            };
            if batches.is_empty() {
                return Err(BackupError::Damaged(format!(
                    "{name} has no record batch at position {position}"
                )));
            }
            Ok(batches)
        })
    }

    /// What is wrong with its file. A store that fails is an error instead.
    async fn damage(&self) -> Outcome<Option<String>> {
        let damage = match &self.store {
            Some(store) => self.download_from(store).await?.err(),
            None => {
                let own = self.clone();
                blocking(move || Ok(own.damage_on_disk().unwrap_or_else(|error| Some(error.to_string()))))
                    .await?
            }
        };
        Ok(damage.map(|damage| self.with_damage(&damage)))
    }

    /// Names it and its offsets, followed by what is wrong with it.
    pub fn with_damage(&self, damage: &str) -> String {
        format!("{self} (offsets {} to {}): {damage}", self.base, self.end - 1)
    }

    fn damage_on_disk(&self) -> std::io::Result<Option<String>> {
        let file = File::open(&self.path)?;
        let bytes = file.metadata()?.len();
        let (mut check, mut buffer) = (Check::new(), vec![0; CHECK_BYTES]);
        for position in (0..bytes).step_by(CHECK_BYTES).take_while(|_| bytes == self.bytes) {
            let piece = &mut buffer
                [..usize::try_from(bytes - position).map_or(CHECK_BYTES, |left| left.min(CHECK_BYTES))];
            file.read_exact_at(piece, position)?;
            check.update(piece);
        }
        Ok(self.difference(bytes, check))
    }

    /// Its content, or what is wrong with it. That is confirmed by a second download, since the network may have caused it.
    async fn download_from(&self, store: &Store) -> Outcome<Result<Bytes, String>> {
        if let Some(request) = &self.tier {
            return crate::tier_object::download(store, request).await;
        }
        let attempt = async || {
            let (bytes, content) = match store.get_sized(&self.path.to_string_lossy(), self.bytes).await? {
                Download::Whole(content) => (content.len() as u64, content),
                Download::OtherSize(bytes) => (bytes, Bytes::new()),
                Download::Missing => return Outcome::Ok(Err("it is missing".to_owned())),
            };
            let mut check = Check::new();
            check.update(&content);
            Ok(self.difference(bytes, check).map_or(Ok(content), Err))
        };
        match attempt().await? {
            Err(_) => attempt().await,
            whole => Ok(whole),
        }
    }

    /// What is wrong with a file of this size.
    fn difference(&self, bytes: u64, check: Check) -> Option<String> {
        if bytes != self.bytes {
            return Some(format!("it has {bytes} bytes instead of {}", self.bytes));
        }
        if check.crc.finish() != self.crc32c {
            return Some("its checksum is wrong".to_owned());
        }
        check.overlap.map(overlap_at)
    }
}

/// Its path or its URL.
impl fmt::Display for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.store.iter().try_for_each(|store| write!(f, "{store}/"))?;
        self.path.display().fmt(f)
    }
}

impl Writer {
    /// Begins the file of an empty segment in a folder.
    pub(crate) fn create(folder: &Path, mut segment: Segment) -> Outcome<Self> {
        let target = loop {
            segment.path = folder.join(segment.file_name());
            if let Some(store) = &segment.store {
                break Target::Object(store.clone(), Vec::new());
            }
            create_directory(folder)?;
            match private().create_new(true).open(&segment.path) {
                Ok(file) => break Target::File(file),
                Err(error) if error.kind() == ErrorKind::AlreadyExists => segment.copy += 1,
                Err(error) => return Err(at(&segment.path)(error)),
            }
        };
        Ok(Self { target, crc: Crc32c::new(), segment })
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.segment.bytes
    }

    /// Appends batches whose checksums are right.
    pub(crate) fn append(&mut self, batches: Bytes) -> Outcome {
        parse_batches(&batches).map_while(Result::ok).for_each(|batch| self.segment.add(batch.header()));
        self.crc.update(&batches);
        match &mut self.target {
            Target::File(file) => file.write_all(&batches).map_err(at(&self.segment.path))?,
            Target::Object(_, parts) => parts.push(batches),
        }
        Ok(())
    }

    /// Makes the file and its name durable.
    pub(crate) async fn finish(self) -> Outcome<Segment> {
        let path = self.segment.path.clone();
        match self.target {
            Target::File(file) => {
                blocking(move || file.sync_all().map_err(at(&path)).and_then(|()| sync_parent(&path))).await?
            }
            Target::Object(store, parts) => store.put(&path.to_string_lossy(), parts).await?,
        }
        Ok(Segment { crc32c: self.crc.finish(), ..self.segment })
    }
}

/// Earlier releases have copied batches with a corrupt base offset.
pub(crate) fn overlap_at(offset: i64) -> String {
    format!("two batches have offset {offset}")
}

/// Reads files completely, and returns what is wrong with them.
pub(crate) async fn damage_of(segments: Vec<&Segment>, progress: &dyn Fn(Progress)) -> Outcome<Vec<String>> {
    progress(Progress::Stage("verifying", Some(segments.iter().map(|segment| segment.bytes).sum())));
    let found = each(segments, async |segment| {
        let damage = segment.damage().await;
        progress(Progress::Bytes(segment.bytes));
        damage
    });
    Ok(found.await?.into_iter().flatten().collect())
}

/// The whole batches that begin at `position` and end up to `end`: a chunk of them, or a larger one. They take the memory of
/// `spent` if nothing else refers to it.
pub fn read_batches(file: &File, position: u64, end: u64, spent: Bytes) -> std::io::Result<Bytes> {
    let read = |wanted: u64, bytes: &mut BytesMut| {
        bytes.resize(usize::try_from(wanted.min(end - position)).unwrap_or(0), 0);
        file.read_exact_at(bytes, position)
    };
    let mut bytes = spent.try_into_mut().unwrap_or_default();
    read(CHUNK_BYTES.into(), &mut bytes)?;
    larger_batch(&bytes, end - position).map_or(Ok(()), |first| read(first, &mut bytes))?;
    bytes.truncate(whole_batches(&bytes));
    Ok(bytes.freeze())
}

/// The same from the content of an object.
fn next_batches(content: &Bytes, position: u64) -> Bytes {
    let rest = content.slice(usize::try_from(position).unwrap_or(content.len())..);
    let wanted = larger_batch(&rest, rest.len() as u64).unwrap_or(CHUNK_BYTES.into());
    rest.slice(
        ..whole_batches(&rest[..usize::try_from(wanted).map_or(rest.len(), |wanted| wanted.min(rest.len()))]),
    )
}

/// The size of the first batch, if it exceeds a chunk and fits into the bytes that are left.
fn larger_batch(chunk: &[u8], left: u64) -> Option<u64> {
    let first = BatchHeader::decode(chunk).ok()?.total_bytes();
    (first > u64::from(CHUNK_BYTES) && first <= left).then_some(first)
}

fn whole_batches(bytes: &[u8]) -> usize {
    parse_batches(bytes).map_while(Result::ok).map(|batch| batch.bytes().len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overlap_is_found_however_a_file_is_cut_into_pieces() {
        for (offsets, overlap) in [([3, 4, 9, 10], None), ([3, 5, 5, 6], Some(5)), ([3, 4, 9, 8], Some(8))] {
            let file: Vec<u8> = offsets.into_iter().flat_map(mirror::admin::placeholder).collect();
            for size in 1..=file.len() {
                let mut check = Check::new();
                file.chunks(size).for_each(|piece| check.update(piece));
                assert_eq!(check.overlap, overlap, "pieces of {size} bytes");
            }
        }
    }
}
