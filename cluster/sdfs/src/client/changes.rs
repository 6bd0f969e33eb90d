//! Appends and watches, which the `object_store` interface does not have.

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_proto::files as proto;
use tonic::Streaming;

use super::remote::{RemoteStore, request_id};
use super::wire::{change_from_proto, error, is_transient};
use crate::metadata::history::Change;

impl RemoteStore {
    /// Appends up to 1 MiB atomically and exactly once, creating the file if necessary.
    ///
    /// The data follows that of all appends that have already returned, so a writer that awaits
    /// each append keeps its order.
    ///
    /// # Errors
    /// `Generic` if the data is too long, the disk is full or no master answers. In the last case
    /// the append may have been applied, or may still be.
    #[boxed]
    pub async fn append(&self, path: &Path, data: Bytes) -> Result<()> {
        let (request_id, issued_after) = (request_id(), self.issued_after().await?);
        let request =
            proto::AppendRequest { path: path.to_string(), data, request_id, issued_after };
        let appended = self.ask(|mut client| {
            let request = request.clone();
            async move { client.append(request).await }
        });
        appended.await.map(drop).map_err(|(status, node)| error(&status, &node, path, path))
    }

    /// Returns an index of the Raft log that includes all completed writes.
    ///
    /// # Errors
    /// `Generic` if no master answers.
    #[boxed]
    pub async fn last_index(&self) -> Result<u64> {
        let reply = self
            .ask(|mut client| async move { client.last_index(proto::LastIndexRequest {}).await });
        let root = Path::default();
        Ok(reply.await.map_err(|(status, node)| error(&status, &node, &root, &root))?.index)
    }

    /// Streams the changes of a file, or of all files below a directory, after the log index
    /// `after`.
    ///
    /// Each change arrives once and in order, also across leader changes. The stream ends only with
    /// an error, for example if the masters no longer have the missed changes.
    pub fn watch(&self, path: &Path, after: u64) -> BoxStream<'static, Result<Change>> {
        let watch = Watch { store: self.clone(), path: path.clone(), after, call: None };
        let pages = stream::try_unfold(watch, |mut watch| async move {
            let changes = stream::iter(watch.next_page().await?).map(change_from_proto).map(Ok);
            Ok::<_, Error>(Some((changes, watch)))
        });
        pages.try_flatten().boxed()
    }
}

/// An open Watch call, and the address of its master.
type Call = (Streaming<proto::WatchReply>, Arc<str>);

struct Watch {
    store: RemoteStore,
    path: Path,
    /// The index up to which all changes have been returned.
    after: u64,
    call: Option<Call>,
}

impl Watch {
    async fn next_page(&mut self) -> Result<Vec<proto::Change>> {
        loop {
            let (mut replies, node) = match self.call.take() {
                Some(call) => call,
                None => self.connect().await?,
            };
            let reply = tokio::select! {
                reply = replies.message() => reply,
                () = self.store.route.moved(&node) => Ok(None),
            };
            match reply {
                Ok(Some(page)) => {
                    (self.after, self.call) = (page.index, Some((replies, node)));
                    return Ok(page.changes);
                }
                Err(status) if !is_transient(&status) => {
                    return Err(error(&status, &node, &self.path, &self.path));
                }
                _ => self.store.wait_and_refresh_route().await,
            }
        }
    }

    async fn connect(&self) -> Result<Call> {
        let Self { store, path, after, .. } = self;
        let replies = store.ask(|mut client| {
            let request = proto::WatchRequest { path: path.to_string(), after: *after };
            async move { client.watch(request).await }
        });
        let replies = replies.await.map_err(|(status, node)| error(&status, &node, path, path))?;
        Ok((replies, store.route.get().0))
    }
}
