//! The ledger of a target without transactions, in the checkpoint store.
//!
//! ```text
//! outbox/SINK/ledger/job       the entries that the master writes
//! outbox/SINK/ledger/lane-N    the entries of one writer, and how far it has come
//! ```
//!
//! Each write is conditional, so rewriting a file fences its earlier writer.

use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode, UpdateVersion};
use rainstorm_base::format::Format;
use rainstorm_base::ids::unique_id;
use rainstorm_macros::boxed;
use serde::{Deserialize, Serialize};

use super::staging::Staging;
use super::target::{Entries, Lane};
use crate::time::TimestampMs;
use crate::{Error, Result};

const FORMAT: Format = Format::new("webhook ledger", 1);
const FOLDER: &str = "ledger";

/// The content of a file.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Content {
    version: u32,
    /// Differs for each write, because a store may derive a version from the content.
    nonce: String,
    pub entries: Entries,
    /// The id of the last message that has been delivered or refused.
    pub last: String,
    /// Present if the next message has failed.
    pub pause: Option<Pause>,
}

/// The time for which a receiver is left alone.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Pause {
    pub until_ms: TimestampMs,
    pub failures: u32,
    pub cause: String,
}

/// One file, as it was read or last written.
pub struct LedgerFile {
    store: Arc<dyn ObjectStore>,
    path: Path,
    version: Option<UpdateVersion>,
    pub content: Content,
}

impl LedgerFile {
    /// Opens the file of a lane, and fences its earlier writer.
    #[boxed]
    pub async fn fence(staging: &Staging, lane: Lane) -> Result<Self> {
        let mut file = Self::open(staging, &format!("lane-{}", lane.writer)).await?;
        file.write().await?;
        Ok(file)
    }

    /// Opens the file that the master writes.
    #[boxed]
    pub async fn of_job(staging: &Staging) -> Result<Self> {
        Self::open(staging, "job").await
    }

    async fn open(staging: &Staging, name: &str) -> Result<Self> {
        let (store, folder) = staging.folder(FOLDER);
        Self::read(store, folder.join(name)).await
    }

    /// Returns the entries of all files.
    #[boxed]
    pub async fn entries(staging: &Staging) -> Result<Entries> {
        let ((store, folder), mut entries) = (staging.folder(FOLDER), Entries::new());
        let listed: Result<Vec<_>, _> = store.list(Some(&folder)).try_collect().await;
        for file in listed.map_err(|error| Error::storage(format!("list {folder}"), error))? {
            entries.extend(Self::read(Arc::clone(&store), file.location).await?.content.entries);
        }
        Ok(entries)
    }

    async fn read(store: Arc<dyn ObjectStore>, path: Path) -> Result<Self> {
        let read = async {
            let file = store.get(&path).await?;
            let (e_tag, version) = (file.meta.e_tag.clone(), file.meta.version.clone());
            Ok((file.bytes().await?, UpdateVersion { e_tag, version }))
        };
        let (content, version) = match read.await {
            Ok((bytes, version)) => {
                (FORMAT.decode(&bytes).map_err(|it| Error::restore(&path, it))?, Some(version))
            }
            Err(object_store::Error::NotFound { .. }) => (Content::default(), None),
            Err(error) => return Err(Error::storage(format!("read {path}"), error)),
        };
        Ok(Self { store, path, version, content })
    }

    /// Sets an entry, and [writes](Self::write) the file.
    #[boxed]
    pub async fn set(&mut self, key: &str, value: &str) -> Result<()> {
        self.content.entries.insert(key.to_owned(), value.to_owned());
        self.write().await
    }

    /// Stores the content, unless another process has written the file since.
    #[boxed]
    pub async fn write(&mut self) -> Result<()> {
        use object_store::Error::{AlreadyExists, Precondition};
        (self.content.version, self.content.nonce) = (FORMAT.version(), unique_id().to_string());
        let mode = self.version.clone().map_or(PutMode::Create, PutMode::Update);
        let body = serde_json::json!(self.content).to_string();
        match self.store.put_opts(&self.path, body.into(), mode.into()).await {
            Ok(written) => self.version = Some(written.into()),
            Err(AlreadyExists { .. } | Precondition { .. }) => {
                let message = "another process is publishing its messages".to_owned();
                return Err(Error::External { message, is_transient: true });
            }
            Err(error) => return Err(Error::storage(format!("write {}", self.path), error)),
        }
        Ok(())
    }
}
