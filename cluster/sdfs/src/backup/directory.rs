//! The files of a backup directory.
//!
//! ```text
//! chunks/ab/ab…     content, named by its BLAKE3 hash and shared by all backups
//! backups/N.json    the manifest of backup N; it is written last, and only then is N a backup
//! locks/…           one file for each process that is adding or deleting chunks
//! ```
//!
//! The records of a backup are the frames of a snapshot, each stored as a chunk.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::TryStreamExt as _;
use object_store::path::Path;
use object_store::{Error, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutMode, PutPayload};
use rainstorm_base::format::{Format, Unreadable};
use serde::{Deserialize, Serialize};

use crate::chunks::id::ChunkId;
use crate::error::{FsError, Result};
use crate::threads::Threads;

/// The format of a manifest, which also covers the layout of the directory.
pub(super) const FORMAT: Format = Format::new("backup", 1);

/// The description of a complete backup.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Manifest {
    pub(super) version: u32,
    /// The id of the cluster.
    pub cluster: String,
    /// When the snapshot was taken, in milliseconds since 1970.
    pub taken_ms: i64,
    /// The number of files.
    pub files: u64,
    /// Their total size.
    pub bytes: u64,
    /// The hashes of the chunks that hold the records, in order.
    pub(super) records: Vec<String>,
}

/// A directory of an object store that holds backups.
#[derive(Debug)]
pub(super) struct Directory {
    pub(super) store: Arc<dyn ObjectStore>,
    pub(super) root: Path,
    /// Its name in messages.
    pub(super) name: String,
}

impl Directory {
    /// Returns the path of a file in the store, given its path in the directory.
    pub(super) fn path(&self, file: &str) -> Path {
        file.split('/').fold(self.root.clone(), Path::join)
    }

    pub(super) fn shown(&self, file: &str) -> String {
        format!("{}/{file}", self.name)
    }

    pub(super) fn failed(&self, verb: &str, file: &str) -> impl FnOnce(Error) -> FsError + use<> {
        let failed = FsError::io(format!("{verb} {}", self.shown(file)));
        |error| match error {
            Error::Generic { source, .. } => failed(io::Error::other(source)),
            error => failed(io::Error::other(error)),
        }
    }

    pub(super) async fn list(&self, folder: &str) -> Result<Vec<ObjectMeta>> {
        let listed = self.store.list(Some(&self.path(folder))).try_collect().await;
        listed.map_err(self.failed("list", folder))
    }

    /// Deletes a file. A missing file is not an error.
    pub(super) async fn delete(&self, file: &str) -> Result<()> {
        match self.store.delete(&self.path(file)).await {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.failed("delete", file)(error)),
        }
    }

    async fn read(&self, file: &str) -> Result<Option<Bytes>> {
        match async { self.store.get(&self.path(file)).await?.bytes().await }.await {
            Err(Error::NotFound { .. }) => Ok(None),
            read => read.map(Some).map_err(self.failed("read", file)),
        }
    }

    /// Lists the chunks with their lengths.
    pub(super) async fn chunks(&self) -> Result<BTreeMap<ChunkId, u64>> {
        let chunk = |file: &ObjectMeta| {
            let id = ChunkId::from_hex(file.location.filename()?)?;
            (file.location == self.path(&chunk_file(id))).then_some((id, file.size))
        };
        Ok(self.list("chunks").await?.iter().filter_map(chunk).collect())
    }

    /// Reads a chunk, and checks it against its hash.
    pub(super) async fn read_chunk(&self, id: ChunkId) -> Result<Bytes> {
        let file = chunk_file(id);
        let missing = || FsError::corrupt(self.shown(&file), "it is missing");
        let content = self.read(&file).await?.ok_or_else(missing)?;
        let pieces = [content.clone()];
        if Threads::current().blocking(move || Ok(ChunkId::of(&pieces))).await? != id {
            let reason = "it does not match its hash; delete it, so that no later backup reuses it";
            return Err(FsError::corrupt(self.shown(&file), reason));
        }
        Ok(content)
    }

    pub(super) async fn write_chunk(&self, id: ChunkId, content: Bytes) -> Result<()> {
        let file = chunk_file(id);
        let written = self.store.put(&self.path(&file), content.into()).await;
        written.map(drop).map_err(self.failed("write", &file))
    }

    /// Returns the numbers of the backups, oldest first.
    pub(super) async fn numbers(&self) -> Result<Vec<u64>> {
        let number = |file: &ObjectMeta| {
            let number = file.location.filename()?.strip_suffix(".json")?.parse().ok()?;
            (file.location == self.path(&manifest_file(number))).then_some(number)
        };
        let mut numbers: Vec<u64> = self.list("backups").await?.iter().filter_map(number).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    pub(super) async fn read_manifest(&self, number: u64) -> Result<Manifest> {
        let file = manifest_file(number);
        let missing = || FsError::Invalid(format!("{} has no backup {number}", self.name));
        let bytes = self.read(&file).await?.ok_or_else(missing)?;
        let name = self.shown(&file);
        FORMAT.decode(&bytes).map_err(|error| match error {
            Unreadable::Malformed(error) => FsError::corrupt(&name, error.to_string()),
            newer => FsError::unsupported(&name, newer),
        })
    }

    /// Writes a manifest under the next free number, and returns that number.
    pub(super) async fn add_manifest(&self, manifest: &Manifest) -> Result<u64> {
        let text = PutPayload::from(format!("{:#}\n", serde_json::json!(manifest)));
        let mut number = self.numbers().await?.last().map_or(1, |last| last + 1);
        loop {
            let (file, create) = (manifest_file(number), PutMode::Create.into());
            match self.store.put_opts(&self.path(&file), text.clone(), create).await {
                Err(Error::AlreadyExists { .. }) => number += 1,
                written => return written.map(|_| number).map_err(self.failed("write", &file)),
            }
        }
    }
}

pub(super) fn chunk_file(id: ChunkId) -> String {
    format!("chunks/{:02x}/{id}", id.as_bytes()[0])
}

pub(super) fn manifest_file(number: u64) -> String {
    format!("backups/{number}.json")
}
