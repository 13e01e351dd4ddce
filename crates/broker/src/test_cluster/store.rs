//! The store of a test cluster's tiered topics.

use super::{Event, HOP, TestCluster};
use crate::{Input, ObjectRequest};
use base::Span;
use seglog::disk::MemDisk;
use std::collections::{BTreeMap, BTreeSet};
use tier::{MemoryStore, Operation, Response};

#[derive(Default)]
pub(crate) struct TestStore {
    pub(crate) objects: MemoryStore,
    /// The operations that fail.
    pub(crate) fails: Option<fn(&Operation) -> bool>,
    /// An object that is listed, and cannot be read.
    pub(crate) archived: Option<String>,
    /// A failed operation has taken effect.
    pub(crate) loses_responses: bool,
    /// The paths of objects that are stored with a flipped bit.
    pub(crate) corrupts: Option<fn(&str) -> bool>,
    /// The milliseconds that a request takes.
    pub(crate) delay: u64,
    /// The operations without that delay.
    pub(crate) is_prompt: Option<fn(&Operation) -> bool>,
    /// A node that is configured with another, empty store.
    pub(crate) hidden_from: Option<usize>,
    /// Listings succeed, and are empty.
    pub(crate) lists_nothing: bool,
    /// The objects and folders that listings omit.
    pub(crate) unlisted: BTreeSet<String>,
    /// The number of reads.
    pub(crate) reads: usize,
    /// The number of listings.
    pub(crate) lists: usize,
    /// The content of objects before their first corruption.
    pub(crate) originals: BTreeMap<String, bytes::Bytes>,
}

impl TestStore {
    fn reads_archived(&self, operation: &Operation) -> bool {
        let is_archived = |path| self.archived.as_ref() == Some(path);
        matches!(operation, Operation::Get(path, _) if is_archived(path))
            || matches!(operation, Operation::Scan(scans) if scans.iter().any(|(path, _)| is_archived(path)))
    }

    /// Flips a bit in the middle of an object, or flips it back.
    pub(crate) fn corrupt(&mut self, path: &str) {
        self.originals.entry(path.to_owned()).or_insert_with(|| self.objects.0[path].clone());
        let mut content = self.objects.0[path].to_vec();
        let middle = content.len() / 2;
        content[middle] ^= 1;
        self.objects.0.insert(path.to_owned(), content.into());
    }
}

impl TestCluster {
    pub(super) fn send_to_store(&mut self, at: usize, request: ObjectRequest) {
        let is_prompt = self.store.is_prompt.is_some_and(|is_prompt| is_prompt(&request.operation()));
        self.push(
            HOP + Span::from_millis(if is_prompt { 0 } else { self.store.delay }),
            at,
            Event::Store(request),
        );
    }

    pub(super) fn arrive_at_store(&mut self, at: usize, request: ObjectRequest) {
        let (store, operation) = (&mut self.store, request.operation());
        if let Operation::Put(path, parts) = &operation
            && !tier::is_mutable(path)
        {
            assert!(
                store
                    .originals
                    .get(path)
                    .or(store.objects.0.get(path))
                    .is_none_or(|old| *old == parts.concat()),
                "{path} is overwritten"
            );
        }
        store.reads += usize::from(matches!(operation, Operation::Get(..)));
        store.lists += usize::from(matches!(operation, Operation::List(_)));
        let written = if let Operation::Put(path, _) = &operation { Some(path.clone()) } else { None };
        let fails = store.fails.is_some_and(|fails| fails(&operation)) || store.reads_archived(&operation);
        let is_list = matches!(operation, Operation::List(_));
        let is_of_folders = matches!(operation, Operation::Folders(..));
        let mut response = match store.hidden_from == Some(at + 1) || (store.lists_nothing && is_list) {
            true => Some(MemoryStore::default().apply(operation)),
            false => (!fails || store.loses_responses).then(|| store.objects.apply(operation)),
        };
        if let Some(Response::Sizes(listed)) = response.as_mut().filter(|_| is_list || is_of_folders) {
            listed.retain(|path, _| !store.unlisted.contains(path));
        }
        if let Some(path) = written.filter(|path| store.corrupts.is_some_and(|corrupts| corrupts(path))) {
            store.corrupt(&path);
        }
        let (owner, mail) =
            request.finish(response.filter(|_| !fails).ok_or_else(|| "it is away. Wait for it".to_owned()));
        self.after(HOP, at, owner, Input::Mail(mail));
    }

    /// A node that is down gets another disk.
    pub(crate) fn replace_disk(&mut self, id: usize, disk: MemDisk) {
        self.members[id - 1].disk = disk;
    }
}
