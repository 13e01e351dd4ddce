//! Reads, writes, lists and deletes objects.

use crate::checksums::Checksums;
use crate::deadlines::{self, RESPONSE_TIME};
use crate::error::{ErrorKind, StoreError};
use crate::location::{Location, Provider};
use crate::providers::{PAUSE_MAX, RETRY_FOR, Settings, client};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{
    GetOptions, GetResult, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutMode, PutPayload, UpdateVersion,
};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tier::Scan;
use tokio::time::Instant;

/// How often a request without a response is sent.
const ATTEMPTS: usize = 2;
const FIRST_PAUSE: Duration = Duration::from_millis(20);
/// How many deletions share a deadline. Without bulk requests, the library sends up to 20 at a time.
const DELETED_AT_ONCE: usize = 40;
const LOOKUPS_AT_ONCE: usize = 8;

type Outcome<T = ()> = Result<T, StoreError>;

/// The objects below a prefix, by their names after it. Clones share their connections.
#[derive(Clone)]
pub struct Store(Arc<Shared>);

#[derive(Clone)]
struct Shared {
    client: Arc<dyn ObjectStore>,
    checksums: Option<Arc<Checksums>>,
    /// The server has refused its own ETag in quotes, as some releases of Ceph do.
    needs_bare_etags: Arc<AtomicBool>,
    location: Location,
    secrets: Vec<String>,
}

/// The state of an object, as the condition of a write. Equal contents can have equal versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version(UpdateVersion);

/// What [`Store::get_sized`] has found.
#[derive(Debug, PartialEq, Eq)]
pub enum Download {
    /// The content of the object.
    Whole(Bytes),
    /// The size that it has instead.
    OtherSize(u64),
    /// No object.
    Missing,
}

impl Store {
    /// Sends no request yet.
    ///
    /// # Errors
    /// If the settings are invalid, or have no credentials.
    pub fn new(location: Location, settings: &Settings) -> Outcome<Self> {
        Ok(Self(Arc::new(Shared {
            client: client(&location, settings)?,
            checksums: Checksums::new(&location, settings).map(Arc::new),
            needs_bare_etags: Arc::default(),
            location,
            secrets: settings.secrets(),
        })))
    }

    /// An empty one in memory.
    #[must_use]
    pub fn in_memory(location: Location) -> Self {
        let client = Arc::new(object_store::memory::InMemory::new());
        Self(Arc::new(Shared {
            client,
            checksums: None,
            needs_bare_etags: Arc::default(),
            location,
            secrets: Vec::new(),
        }))
    }

    /// A whole object. `None` if it does not exist.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn get(&self, name: &str) -> Outcome<Option<(Bytes, Version)>> {
        let (path, subject) = (self.path(name)?, format!("cannot read {self}/{name}"));
        let read = || async {
            let found = self.attempt(&subject, 0, self.0.client.get(&path)).await?;
            let version =
                UpdateVersion { e_tag: found.meta.e_tag.clone(), version: found.meta.version.clone() };
            Ok((self.receive(&subject, found, GetResult::bytes).await?, Version(version)))
        };
        existing(repeated(read).await)
    }

    /// The size of an object. `None` if it does not exist.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn size(&self, name: &str) -> Outcome<Option<u64>> {
        Ok(self.head(name).await?.map(|found| found.size))
    }

    /// When an object was written, in milliseconds since 1970 by the store's clock.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn modified_ms(&self, name: &str) -> Outcome<Option<i64>> {
        Ok(self.head(name).await?.map(|found| found.last_modified.timestamp_millis()))
    }

    async fn head(&self, name: &str) -> Outcome<Option<ObjectMeta>> {
        let (path, subject) = (self.path(name)?, format!("cannot read {self}/{name}"));
        existing(self.request(&subject, 0, || self.0.client.head(&path)).await)
    }

    /// A whole object, provided that it has the expected size.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn get_sized(&self, name: &str, size: u64) -> Outcome<Download> {
        let (path, subject) = (self.path(name)?, format!("cannot read {self}/{name}"));
        let read = || async {
            let found = self.attempt(&subject, 0, self.0.client.get(&path)).await?;
            Ok(if found.meta.size == size {
                Download::Whole(self.receive(&subject, found, GetResult::bytes).await?)
            } else {
                Download::OtherSize(found.meta.size)
            })
        };
        Ok(existing(repeated(read).await)?.unwrap_or(Download::Missing))
    }

    /// The scan after the content of an object. `None` if it does not exist.
    pub(crate) async fn scan(&self, name: &str, scan: &Scan) -> Outcome<Option<Scan>> {
        let (path, subject) = (self.path(name)?, format!("cannot read {self}/{name}"));
        let read = || async {
            let found = self.attempt(&subject, 0, self.0.client.get(&path)).await?;
            self.receive(&subject, found, |found| crate::scan::feed(found, scan.clone())).await
        };
        existing(repeated(read).await)
    }

    /// A range of an object, which is shorter if the object is. `None` if it does not exist.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn get_range(&self, name: &str, range: Range<u64>) -> Outcome<Option<Bytes>> {
        let (path, subject) = (self.path(name)?, format!("cannot read {self}/{name}"));
        let read = || async {
            let options = GetOptions::new().with_range(Some(range.clone()));
            let found = self.attempt(&subject, 0, self.0.client.get_opts(&path, options)).await?;
            self.receive(&subject, found, GetResult::bytes).await
        };
        match existing(repeated(read).await) {
            // The library has no error of its own for a range that begins after the end.
            Err(error) if error.kind == ErrorKind::Refused => match self.size(name).await {
                Ok(Some(size)) if size <= range.start => Ok(Some(Bytes::new())),
                Ok(_) | Err(_) => Err(error),
            },
            read => read,
        }
    }

    /// The sizes of those objects that exist.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn sizes(&self, names: Vec<String>) -> Outcome<BTreeMap<String, u64>> {
        let sized = |name: String| async move { Ok(self.size(&name).await?.map(|size| (name, size))) };
        let found: Vec<_> =
            stream::iter(names).map(sized).buffer_unordered(LOOKUPS_AT_ONCE).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    /// The objects in a folder, as a store of their own.
    ///
    /// # Errors
    /// If that is no valid name.
    pub fn folder(&self, name: &str) -> Outcome<Self> {
        Ok(self.at(self.path(name)?))
    }

    /// The folder above it, and its name there. `None` at the root of a bucket.
    #[must_use]
    pub fn parent(&self) -> Option<(Self, String)> {
        let mut parts: Vec<_> = self.0.location.prefix.parts().collect();
        let name = parts.pop()?.as_ref().to_owned();
        Some((self.at(parts.into_iter().collect()), name))
    }

    fn at(&self, prefix: object_store::path::Path) -> Self {
        let location = Location { prefix, ..self.0.location.clone() };
        Self(Arc::new(Shared { location, ..Shared::clone(&self.0) }))
    }

    /// The names of the folders directly below the prefix. Those of a bucket may be listed as empty, which an import has to notice.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn folders(&self) -> Outcome<Vec<String>> {
        self.folders_checking(|_| self.0.location.provider == Provider::Directory).await
    }

    /// The folders that have objects, and the `known` ones. Directories, versioned buckets and hierarchical namespaces all list
    /// folders whose objects are deleted.
    pub(crate) async fn folders_trusting(&self, known: &BTreeSet<String>) -> Outcome<Vec<String>> {
        self.folders_checking(|name| !known.contains(name)).await
    }

    async fn folders_checking(&self, is_checked: impl Fn(&str) -> bool + Copy) -> Outcome<Vec<String>> {
        let list = || self.0.client.list_with_delimiter(Some(&self.0.location.prefix));
        let listed = self.request(&format!("cannot list {self}"), 0, list).await?.common_prefixes;
        let names = Vec::from_iter(listed.iter().filter_map(Path::filename).map(str::to_owned));
        let unless_empty = |name: String| async move {
            let has_objects = !is_checked(&name) || !self.folder(&name)?.list(|_| false).await?.is_empty();
            Ok(has_objects.then_some(name))
        };
        let found: Vec<_> =
            stream::iter(names).map(unless_empty).buffered(LOOKUPS_AT_ONCE).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    /// Removes what interrupted writes have left in a directory.
    pub async fn sweep(&self) {
        if self.0.location.provider == Provider::Directory {
            let folder = std::path::PathBuf::from(format!("/{}", self.0.location.prefix));
            let _in_time = tokio::time::timeout(
                RESPONSE_TIME,
                tokio::task::spawn_blocking(move || crate::directory::sweep(&folder)),
            )
            .await;
        }
    }

    /// Writes an object with one request, and reads it back unless the store is known to check its checksum.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn put(&self, name: &str, parts: Vec<Bytes>) -> Outcome {
        let payload: PutPayload = parts.into_iter().collect();
        let write = |client| self.write(client, name, payload.clone(), PutMode::Overwrite);
        if let Some(client) = self.checked_client(name).await? {
            return write(client).await.map(drop);
        }
        for _ in 0..ATTEMPTS {
            write(&self.0.client).await?;
            let stored = self.get_sized(name, payload.content_length() as u64).await?;
            if matches!(stored, Download::Whole(content) if is_content_of(&payload, &content)) {
                return Ok(());
            }
        }
        Err(self.corrupted(name))
    }

    /// Writes an object if it has a version, or without one if it does not exist. `None` if it has other content now, which may also
    /// have replaced this write. No other write may have the same content.
    ///
    /// # Errors
    /// If the store fails. The write may then be applied, also later.
    pub async fn replace(
        &self,
        name: &str,
        expected: Option<&Version>,
        content: Bytes,
    ) -> Outcome<Option<Version>> {
        if let Some(client) = self.checked_client(name).await? {
            return self.replace_once(client, name, expected, content).await;
        }
        let mut version = self.replace_once(&self.0.client, name, expected, content.clone()).await?;
        for _ in 0..=ATTEMPTS {
            // Other content under the version of this write was corrupted on its way.
            let stored = if version.is_some() { self.get(name).await? } else { None };
            if !stored.is_some_and(|(found, own)| Some(own) == version && found != content) {
                return Ok(version);
            }
            version = self.replace_once(&self.0.client, name, version.as_ref(), content.clone()).await?;
        }
        Err(self.corrupted(name))
    }

    /// A client whose writes the store checks. Without one, they have to be read back.
    async fn checked_client(&self, name: &str) -> Outcome<Option<&Arc<dyn ObjectStore>>> {
        Ok(match (self.0.location.provider, &self.0.checksums) {
            // The library sends them no checksum.
            (Provider::Google | Provider::Azure, _) => None,
            (Provider::Amazon, Some(checksums)) => checksums.client(&self.path(name)?).await,
            (Provider::Amazon, None) | (Provider::Directory, _) => Some(&self.0.client),
        })
    }

    fn corrupted(&self, name: &str) -> StoreError {
        StoreError::new(
            ErrorKind::Unavailable,
            format!(
                "cannot write {self}/{name}: the store returns other bytes than were sent. Check it, and the network to it"
            ),
        )
    }

    async fn replace_once(
        &self,
        client: &Arc<dyn ObjectStore>,
        name: &str,
        expected: Option<&Version>,
        content: Bytes,
    ) -> Outcome<Option<Version>> {
        loop {
            let error = match self.write(client, name, content.clone().into(), self.mode(expected)).await {
                Err(error) if matches!(error.kind, ErrorKind::Conflict | ErrorKind::Unavailable) => error,
                written => return written.map(Some),
            };
            // A retry of a write whose response is lost fails its own condition.
            match self.get(name).await? {
                Some((found, version)) if found == content => return Ok(Some(version)),
                found if found.as_ref().map(|(_, version)| version) != expected => return Ok(None),
                Some(_) if error.kind == ErrorKind::Conflict => self.switch_to_bare_etags(name)?,
                Some(_) | None => return Err(error),
            }
        }
    }

    /// The store has refused a write although its condition holds. Fails unless another form of the condition is left to try.
    fn switch_to_bare_etags(&self, name: &str) -> Outcome {
        if self.0.location.is_s3() && !self.0.needs_bare_etags.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        Err(StoreError::refused(format!(
            "cannot write {self}/{name}: the store refuses a conditional write with the object's current ETag. Upgrade the store, or use another"
        )))
    }

    fn mode(&self, expected: Option<&Version>) -> PutMode {
        let Some(Version(mut version)) = expected.cloned() else { return PutMode::Create };
        if self.0.needs_bare_etags.load(Ordering::Relaxed) {
            version.e_tag = version.e_tag.map(|etag| etag.trim_matches('"').to_owned());
        }
        PutMode::Update(version)
    }

    /// Fails unless the store enforces the conditions of [`Store::replace`]. It uses a new object, which it deletes if it may.
    ///
    /// # Errors
    /// If it does not, or fails.
    pub async fn require_conditions(&self, name: &str) -> Outcome {
        let is_refused = async |expected| match self
            .write(&self.0.client, name, "stale".into(), self.mode(expected))
            .await
        {
            Err(error) if error.kind == ErrorKind::Conflict => Ok(true),
            written => written.map(|_| false),
        };
        let first = self.replace(name, None, "first".into()).await?;
        let second = self.replace(name, first.as_ref(), "second".into()).await?;
        let are_enforced = second.is_some() && is_refused(first.as_ref()).await? && is_refused(None).await?;
        let _left = self.delete(vec![name.to_owned()]).await;
        are_enforced.then_some(()).ok_or_else(|| {
            StoreError::refused(format!(
                "{self} does not enforce conditional writes, so two writers could destroy each other's data: upgrade the store, or use another"
            ))
        })
    }

    /// The sizes of all objects, or of some up to the first whose name `goes_on` rejects. Markers of folders are left out.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn list(&self, goes_on: impl Fn(&str) -> bool) -> Outcome<BTreeMap<String, u64>> {
        let (prefix, subject) = (&self.0.location.prefix, format!("cannot list {self}"));
        let list = || async {
            let (mut objects, mut sizes) = (self.0.client.list(Some(prefix)), BTreeMap::new());
            while let Some(object) = self.attempt(&subject, 0, objects.try_next()).await? {
                let name = object
                    .location
                    .as_ref()
                    .strip_prefix(prefix.as_ref())
                    .unwrap_or_default()
                    .trim_start_matches('/');
                if name.is_empty() || (object.size == 0 && !goes_on(name)) {
                    continue;
                }
                sizes.insert(name.to_owned(), object.size);
                if !goes_on(name) {
                    break;
                }
            }
            Ok(sizes)
        };
        repeated(list).await
    }

    /// Deletes objects. A missing one is no error.
    ///
    /// # Errors
    /// If the store fails. Some may be deleted then.
    pub async fn delete(&self, names: Vec<String>) -> Outcome {
        for some in names.chunks(DELETED_AT_ONCE) {
            // Without bulk requests, a retry of all would rarely succeed if single ones fail often.
            let left = Mutex::new(some.iter().map(|name| self.path(name)).collect::<Outcome<Vec<_>>>()?);
            let left = || left.lock().unwrap_or_else(PoisonError::into_inner);
            let request = || async {
                let (paths, mut result) = (left().clone(), Ok(()));
                let mut outcomes = self.0.client.delete_stream(stream::iter(paths).map(Ok).boxed());
                while let Some(outcome) = outcomes.next().await {
                    match outcome {
                        Ok(deleted) => left().retain(|path| *path != deleted),
                        Err(object_store::Error::NotFound { .. }) => {}
                        Err(error) => result = result.and(Err(error)),
                    }
                }
                result
            };
            self.request(&format!("cannot delete objects of {self}"), 0, request).await?;
        }
        Ok(())
    }

    async fn write(
        &self,
        client: &Arc<dyn ObjectStore>,
        name: &str,
        payload: PutPayload,
        mode: PutMode,
    ) -> Outcome<Version> {
        let (path, subject) = (self.path(name)?, format!("cannot write {self}/{name}"));
        let request = || client.put_opts(&path, payload.clone(), mode.clone().into());
        Ok(Version(self.request(&subject, payload.content_length() as u64, request).await?.into()))
    }

    fn path(&self, name: &str) -> Outcome<Path> {
        Path::parse(format!("{}/{name}", self.0.location.prefix))
            .map_err(|error| StoreError::refused(format!("{self}: {error}")))
    }

    async fn request<T, F>(&self, subject: &str, bytes: u64, send: impl Fn() -> F) -> Outcome<T>
    where
        F: Future<Output = object_store::Result<T>>,
    {
        repeated(|| self.attempt(subject, bytes, send())).await
    }

    /// Waits as long as a request may take for its bytes.
    async fn attempt<T>(
        &self,
        subject: &str,
        bytes: u64,
        work: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, Failure> {
        self.judge(subject, deadlines::for_size(bytes, work).await)
    }

    /// Waits for the body of a response as long as it keeps arriving.
    async fn receive<T, F: Future<Output = object_store::Result<T>>>(
        &self,
        subject: &str,
        found: GetResult,
        read: impl FnOnce(GetResult) -> F,
    ) -> Result<T, Failure> {
        let found = crate::resumption::resuming(self.0.client.clone(), found);
        self.judge(subject, deadlines::while_arriving(found, read).await)
    }

    /// `None` stands for a timeout.
    fn judge<T>(&self, subject: &str, outcome: Option<object_store::Result<T>>) -> Result<T, Failure> {
        match outcome {
            Some(outcome) => {
                outcome.map_err(|error| Failure::Error(StoreError::of(&error, subject, &self.0.secrets)))
            }
            None => Err(Failure::Silence(StoreError::new(
                ErrorKind::Unavailable,
                format!(
                    "{subject}: the store has not responded in time. Check it and the network, and try again"
                ),
            ))),
        }
    }
}

/// How one attempt has failed.
enum Failure {
    /// It has got no response, as over a connection that a gateway has forgotten.
    Silence(StoreError),
    Error(StoreError),
}

/// Also repeats what the library does not: a conditional write or a deletion whose connection is reset, and an upload that the store
/// has not received whole.
async fn repeated<T, F: Future<Output = Result<T, Failure>>>(attempt: impl Fn() -> F) -> Outcome<T> {
    let (mut silences, mut pause, mut until) = (0, FIRST_PAUSE, None);
    loop {
        let began = Instant::now();
        match attempt().await {
            Ok(value) => return Ok(value),
            Err(Failure::Silence(_)) if silences + 1 < ATTEMPTS => silences += 1,
            Err(Failure::Error(error))
                if error.kind == ErrorKind::Unavailable
                    && Instant::now() < *until.get_or_insert(began + RETRY_FOR) =>
            {
                tokio::time::sleep(pause).await;
                pause = PAUSE_MAX.min(2 * pause);
            }
            Err(Failure::Silence(error) | Failure::Error(error)) => return Err(error),
        }
    }
}

/// Its URL.
impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.location.fmt(f)
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Store({self})")
    }
}

/// Random text, which makes a name or a content differ from those of all other writers.
///
/// # Errors
/// If the system has no random numbers.
pub fn unique_token() -> Outcome<String> {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| StoreError::refused("the system has no random numbers"))?;
    Ok(hex::encode(bytes))
}

fn is_content_of(payload: &PutPayload, content: &[u8]) -> bool {
    payload.iter().try_fold(content, |rest, part| rest.strip_prefix(&part[..])).is_some_and(<[u8]>::is_empty)
}

fn existing<T>(outcome: Outcome<T>) -> Outcome<Option<T>> {
    match outcome {
        Err(error) if error.kind == ErrorKind::NoObject => Ok(None),
        outcome => outcome.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_conditional_write_succeeds_once_and_again_for_its_own_content() {
        let store = Store::in_memory("s3://b/x".parse().unwrap());
        store.require_conditions("probe").await.unwrap();
        let first = store.replace("k", None, "1".into()).await.unwrap();
        assert_eq!(store.replace("k", None, "rival".into()).await, Ok(None));
        let second = store.replace("k", first.as_ref(), "2".into()).await.unwrap();
        assert!(first.is_some() && second.is_some());
        assert_eq!(store.replace("k", first.as_ref(), "2".into()).await, Ok(second));
        assert_eq!(store.replace("k", first.as_ref(), "rival".into()).await, Ok(None));
        assert_eq!(store.list(|_| true).await, Ok([("k".to_owned(), 1)].into()));
    }

    #[tokio::test]
    async fn an_object_of_another_size_is_not_downloaded() {
        let store = Store::in_memory("s3://b".parse().unwrap());
        store.put("a/k", vec!["12".into(), "34".into()]).await.unwrap();
        assert_eq!(store.get_sized("a/k", 4).await, Ok(Download::Whole("1234".into())));
        assert_eq!(store.get_sized("a/k", 3).await, Ok(Download::OtherSize(4)));
        store.delete(vec!["a/k".to_owned(), "missing".to_owned()]).await.unwrap();
        assert_eq!(store.get_sized("a/k", 4).await, Ok(Download::Missing));
    }
}
