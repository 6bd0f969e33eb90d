//! Lists the chunks that files consist of, and copies them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use crate::chunks::id::ChunkId;
use crate::chunks::index;
use crate::chunks::list::ChunkRef;
use crate::error::{FsError, Result};
use crate::metadata::map::File;

/// The number of chunks that are transferred concurrently.
pub(super) const CONCURRENT: usize = 8;

/// A step of a long operation.
#[derive(Debug)]
#[non_exhaustive]
pub enum Event {
    /// A transfer of this many bytes begins.
    Started(u64),
    /// This many more bytes have been transferred.
    Transferred(u64),
    /// The backup starts again from a new snapshot, because of this error.
    Retrying(FsError),
    /// The operation waits for another process that uses the directory, or was killed while it did.
    Waiting,
}

/// Receives the events of an operation.
pub type Report<'a> = &'a dyn Fn(Event);

/// Chunks, each with its length and the path of a file that contains it.
#[derive(Debug, Default)]
pub(super) struct Needed(pub(super) BTreeMap<ChunkId, (u32, Arc<str>)>);

impl Needed {
    /// Lists the data chunks and the index chunks of files. `read` is called for the index chunks.
    pub(super) async fn by(
        files: impl Iterator<Item = File>,
        read: impl AsyncFn(ChunkId) -> Result<Bytes>,
    ) -> Result<Self> {
        let read = &read;
        let lists = stream::iter(files).map(|(path, record)| async move {
            let mut chunks = record.chunks.chunks.to_vec();
            for id in record.chunks.ids().into_iter().filter(|_| record.chunks.is_indexed) {
                let content = read(id).await.map_err(|error| unreadable(&path, &error))?;
                chunks.extend(index::decode(id, &content)?);
            }
            Ok::<_, FsError>((path, chunks))
        });
        let (mut lists, mut needed) = (lists.buffered(CONCURRENT), BTreeMap::new());
        while let Some((path, chunks)) = lists.try_next().await? {
            for ChunkRef { id, length } in chunks {
                needed.insert(id, (length, Arc::clone(&path)));
            }
        }
        Ok(Self(needed))
    }

    /// Removes the chunks that `stored` lists with the right length.
    pub(super) fn without(mut self, stored: &BTreeMap<ChunkId, u64>) -> Self {
        self.0.retain(|id, (length, _)| stored.get(id) != Some(&u64::from(*length)));
        self
    }

    pub(super) fn ids(&self) -> Vec<ChunkId> {
        self.0.keys().copied().collect()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.values().map(|(length, _)| u64::from(*length)).sum()
    }

    /// Passes each chunk from `read` to `write`.
    ///
    /// # Errors
    /// `Remote`, naming the file, if `read` fails. Otherwise the errors of `write`.
    pub(super) async fn transfer(
        &self,
        read: impl AsyncFn(ChunkId) -> Result<Bytes>,
        write: impl AsyncFn(ChunkId, Bytes) -> Result<()>,
        report: Report<'_>,
    ) -> Result<()> {
        report(Event::Started(self.bytes()));
        let (read, write) = (&read, &write);
        let copies = stream::iter(&self.0).map(|(id, (length, path))| async move {
            let content = read(*id).await.map_err(|error| unreadable(path, &error))?;
            write(*id, content).await.map(|()| report(Event::Transferred((*length).into())))
        });
        copies.buffer_unordered(CONCURRENT).try_collect().await
    }
}

fn unreadable(path: &str, error: &FsError) -> FsError {
    let reason = format!("cannot read /{path}: {}", error.with_cause());
    FsError::Remote { kind: error.kind(), reason }
}
