//! Carries out the operations of tiered storage.

use crate::error::StoreError;
use crate::objects::Store;
use futures_util::future::try_join_all;
use tier::{Operation, Response};

impl Store {
    /// Sends an operation, whose paths are below the prefix.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn apply(&self, operation: Operation) -> Result<Response, StoreError> {
        let within = |folder: &str, name: String| format!("{folder}/{name}");
        Ok(match operation {
            Operation::Put(path, parts) => self.put(&path, parts).await.map(|()| Response::Done)?,
            Operation::Get(path, None) => {
                Response::Content(self.get(&path).await?.map(|(content, _)| content))
            }
            Operation::Get(path, Some(range)) => Response::Content(self.get_range(&path, range).await?),
            Operation::Scan(scans) => {
                let scans: Vec<_> = scans.iter().map(|(path, scan)| self.scan(path, scan)).collect();
                Response::Scanned(try_join_all(scans).await?)
            }
            Operation::Sizes(paths) => Response::Sizes(self.sizes(paths).await?),
            Operation::List(folder) => {
                let listed = self.folder(&folder)?.list(|_| true).await?;
                Response::Sizes(
                    listed.into_iter().map(|(name, size)| (within(&folder, name), size)).collect(),
                )
            }
            Operation::Folders(folder, known) => {
                let names = self.folder(&folder)?.folders_trusting(&known).await?;
                Response::Sizes(names.into_iter().map(|name| (within(&folder, name), 0)).collect())
            }
            Operation::Delete(paths) => self.delete(paths).await.map(|()| Response::Done)?,
        })
    }
}
