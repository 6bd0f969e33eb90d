//! The records that a target has refused permanently. Their tasks may have ended, so they wait in the store
//! until the master has written them to the dead-letter table.
//!
//! ```text
//! outbox/SINK/refused/NAME    one record, as JSON
//! ```

use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_macros::boxed;
use serde_json::json;

use super::chunk::FORMAT;
use super::ledger::parse;
use super::staging::Staging;
use crate::connector::{Origin, RejectedRow};
use crate::{Error, Result};

/// The refused records of one sink.
#[derive(Debug, Clone)]
pub struct Refusals {
    store: Arc<dyn ObjectStore>,
    directory: Path,
}

impl Refusals {
    /// Returns those beside the chunks of a sink.
    #[must_use]
    pub fn of(staging: &Staging) -> Self {
        let (store, directory) = staging.folder("refused");
        Self { store, directory }
    }

    /// Stores a record under a name that begins with a letter. Adding it again has no effect.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn add(&self, name: &str, reason: &str, payload: &str) -> Result<()> {
        let file = json!({ "version": FORMAT.version(), "reason": reason, "payload": payload });
        let path = self.directory.clone().join(name);
        self.store.put(&path, file.to_string().into()).await.map(drop).map_err(|it| self.failed(it))
    }

    /// Returns the names of the records, in their order.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn list(&self) -> Result<Vec<Path>> {
        let listed = self.store.list(Some(&self.directory)).map_ok(|file| file.location);
        let mut paths: Vec<_> = listed.try_collect().await.map_err(|it| self.failed(it))?;
        paths.sort();
        Ok(paths)
    }

    /// Reads a record.
    ///
    /// # Errors
    /// `Storage`, or `Restore` if it is malformed.
    #[boxed]
    pub async fn read(&self, path: &Path) -> Result<RejectedRow> {
        let file = async { self.store.get(path).await?.bytes().await };
        let file = file.await.map_err(|it| self.failed(it))?;
        parse(path, &String::from_utf8_lossy(&file), |value| {
            let (position, bytes) =
                (path.filename()?.to_owned(), Some(value["payload"].as_str()?.into()));
            Some(RejectedRow {
                origin: Origin { position, bytes },
                reason: value["reason"].as_str()?.to_owned(),
            })
        })
    }

    /// Removes records that are in the dead-letter table.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn remove(&self, paths: &[Path]) -> Result<()> {
        for path in paths {
            match self.store.delete(path).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(self.failed(error)),
            }
        }
        Ok(())
    }

    fn failed(&self, error: object_store::Error) -> Error {
        Error::storage(format!("keep the refused records in {}", self.directory), error)
    }
}
