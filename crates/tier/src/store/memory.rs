//! A store in memory, for tests and the simulator.

use crate::format::scan::Scan;
use crate::store::request::{Operation, Response};
use bytes::Bytes;
use std::collections::BTreeMap;

/// Objects by path.
#[derive(Clone, Debug, Default)]
pub struct MemoryStore(pub BTreeMap<String, Bytes>);

impl MemoryStore {
    /// Carries out an operation.
    pub fn apply(&mut self, operation: Operation) -> Response {
        match operation {
            Operation::Put(path, parts) => {
                self.0.insert(path, parts.concat().into());
                Response::Done
            }
            Operation::Get(path, range) => Response::Content(self.0.get(&path).map(|content| {
                let within = |at: u64| usize::try_from(at).unwrap_or(usize::MAX).min(content.len());
                range.map_or_else(
                    || content.clone(),
                    |range| content.slice(within(range.start)..within(range.end)),
                )
            })),
            Operation::Scan(scans) => {
                let scanned = |(path, mut scan): (String, Scan)| {
                    scan.update(self.0.get(&path)?);
                    Some(scan)
                };
                Response::Scanned(scans.into_iter().map(scanned).collect())
            }
            Operation::Sizes(paths) => {
                let sized = |path: String| self.0.get(&path).map(|content| (path, content.len() as u64));
                Response::Sizes(paths.into_iter().filter_map(sized).collect())
            }
            Operation::List(folder) => Response::Sizes(
                self.below(&folder).map(|(path, content)| (path.clone(), content.len() as u64)).collect(),
            ),
            Operation::Folders(folder, _) => {
                let name = |path: &String| {
                    Some((format!("{folder}/{}", path[folder.len() + 1..].split_once('/')?.0), 0))
                };
                Response::Sizes(self.below(&folder).filter_map(|(path, _)| name(path)).collect())
            }
            Operation::Delete(paths) => {
                paths.iter().for_each(|path| drop(self.0.remove(path)));
                Response::Done
            }
        }
    }

    fn below(&self, folder: &str) -> impl Iterator<Item = (&String, &Bytes)> {
        self.0.range(format!("{folder}/")..format!("{folder}0"))
    }
}
