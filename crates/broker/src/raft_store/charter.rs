//! The file in a directory that belongs to no cluster yet: its own id, and the charter that it has accepted or the
//! recovered quorum that it is to join.

use super::StoreError;
use base::{BrokerId, Rng, Uuid};
use bytes::{BufMut, BytesMut};
use quorum::forming::{Charter, Founder};
use seglog::disk::Disk;
use seglog::durable::{read_small, seal, unseal, write_small};

const FILE: &str = "quorum-charter";
const MAGIC: [u8; 4] = *b"OTQC";
const VERSION: u32 = 1;
/// Bytes of a founder: its node and its directory.
const FOUNDER_BYTES: usize = 4 + 16;

/// The content of the file.
#[derive(Clone, Debug)]
pub(crate) struct CharterFile {
    pub(crate) directory: Uuid,
    pub(crate) charter: Option<Charter>,
    /// The only quorum that the directory may join; it has replicas from that one's predecessor. It is stored like a charter
    /// without founders.
    pub(crate) successor: Option<Uuid>,
}

impl CharterFile {
    /// Gives the directory an id. It is durable before other nodes receive it.
    pub(crate) fn new(disk: &dyn Disk, rng: &mut Rng) -> Result<Self, StoreError> {
        let promise = Self { directory: rng.uuid(), charter: None, successor: None };
        promise.write(disk)?;
        Ok(promise)
    }

    fn write(&self, disk: &dyn Disk) -> Result<(), StoreError> {
        let mut body = BytesMut::new();
        body.put_slice(&self.directory.0);
        self.successor.iter().for_each(|quorum| body.put_slice(&quorum.0));
        if let Some(charter) = &self.charter {
            body.put_slice(&charter.cluster_id.0);
            for founder in &charter.founders {
                body.put_i32(founder.node.0);
                body.put_slice(&founder.directory.0);
            }
        }
        Ok(write_small(disk, FILE, &seal(MAGIC, VERSION, &body))?)
    }
}

/// Accepts a charter. This cannot be undone.
pub(crate) fn promise(disk: &dyn Disk, directory: Uuid, charter: &Charter) -> Result<(), StoreError> {
    CharterFile { directory, charter: Some(charter.clone()), successor: None }.write(disk)
}

/// Binds the directory to a recovered quorum.
pub(crate) fn promise_to_join(disk: &dyn Disk, directory: Uuid, quorum: Uuid) -> Result<(), StoreError> {
    CharterFile { directory, charter: None, successor: Some(quorum) }.write(disk)
}

pub(crate) fn read(disk: &dyn Disk) -> Result<Option<CharterFile>, StoreError> {
    let Some(sealed) = read_small(disk, FILE)? else { return Ok(None) };
    let body = unseal(MAGIC, &sealed).filter(|(version, _)| *version == VERSION).map(|(_, body)| body);
    body.and_then(parse).map(Some).ok_or(StoreError::Damaged(FILE))
}

fn parse(body: &[u8]) -> Option<CharterFile> {
    let (directory, rest) = body.split_first_chunk::<16>()?;
    let directory = Uuid(*directory);
    if rest.len() <= 16 {
        let successor = rest.try_into().ok().map(Uuid);
        return (rest.is_empty() || successor.is_some()).then_some(CharterFile {
            directory,
            charter: None,
            successor,
        });
    }
    let (cluster_id, rest) = rest.split_first_chunk::<16>()?;
    let (founders, left) = rest.as_chunks::<FOUNDER_BYTES>();
    let founder = |bytes: &[u8; FOUNDER_BYTES]| {
        let (node, directory) = bytes.split_first_chunk::<4>()?;
        let node = BrokerId(i32::from_be_bytes(*node));
        Some(Founder { node, directory: Uuid(directory.try_into().ok()?) })
    };
    let founders = founders.iter().map(founder).collect::<Option<Vec<_>>>()?;
    let charter = Charter { cluster_id: Uuid(*cluster_id), founders };
    left.is_empty().then_some(CharterFile { directory, charter: Some(charter), successor: None })
}
