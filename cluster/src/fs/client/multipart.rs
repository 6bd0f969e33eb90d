//! Files that are written to another process's node in parts.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use object_store::multipart::{MultipartStore, PartId};
use object_store::path::Path;
use object_store::{
    MultipartId, MultipartUpload, ObjectStore as _, ObjectStoreExt as _, PutPayload, PutResult,
    Result, UploadPart,
};
use rainstorm_proto::files as proto;
use rainstorm_proto::files::files_client::FilesClient;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

use super::remote::{PutPart, RemoteStore, bad_answer, etag_of};
use super::wire::pieces;

/// Where the parts of uploads by id lie.
const UPLOADS: &str = "_uploads";

/// Uploads by id, whose parts may come from any process and outlive a leader. Each part is a file until its upload is
/// completed, which copies it, or aborted.
#[async_trait]
impl MultipartStore for RemoteStore {
    async fn create_multipart(&self, _: &Path) -> Result<MultipartId> {
        Ok(crate::identity::unique_id().to_string())
    }

    async fn put_part(
        &self,
        _: &Path,
        id: &MultipartId,
        number: usize,
        data: PutPayload,
    ) -> Result<PartId> {
        let content_id = number.to_string();
        self.put(&Path::from_iter([UPLOADS, id, &content_id]), data).await?;
        Ok(PartId { content_id })
    }

    async fn complete_multipart(
        &self,
        path: &Path,
        id: &MultipartId,
        parts: Vec<PartId>,
    ) -> Result<PutResult> {
        let mut upload = self.put_multipart(path).await?;
        for PartId { content_id } in parts {
            let part = self.get(&Path::from_iter([UPLOADS, id, &content_id])).await?;
            upload.put_part(part.bytes().await?.into()).await?;
        }
        let result = upload.complete().await?;
        self.abort_multipart(path, id).await?;
        Ok(result)
    }

    async fn abort_multipart(&self, _: &Path, id: &MultipartId) -> Result<()> {
        let parts = self.list(Some(&Path::from_iter([UPLOADS, id]))).map_ok(|part| part.location);
        self.delete_stream(parts.boxed()).map_ok(drop).try_collect().await
    }
}

/// A write in progress: one call of Put, fed by the parts in the order in which they were made.
/// Its queue is bounded by the parts that the caller lets wait.
pub(super) struct RemoteUpload {
    store: RemoteStore,
    node: Arc<str>,
    path: Path,
    etag: String,
    parts: Option<mpsc::UnboundedSender<(PutPart, oneshot::Sender<()>)>>,
    answer: Option<tokio::task::JoinHandle<Result<proto::PutReply, Status>>>,
}

impl fmt::Debug for RemoteUpload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteUpload").field("path", &self.path).finish_non_exhaustive()
    }
}

impl RemoteUpload {
    pub(super) fn start(store: RemoteStore, path: Path, header: proto::PutHeader) -> Self {
        let etag = etag_of(&header);
        let (parts, queue) = mpsc::unbounded_channel::<(PutPart, oneshot::Sender<()>)>();
        let header = stream::iter([proto::PutRequest { part: Some(PutPart::Header(header)) }]);
        let rest = UnboundedReceiverStream::new(queue).map(|(part, taken)| {
            // The connection takes a part only when it has room for it.
            let _ = taken.send(());
            proto::PutRequest { part: Some(part) }
        });
        let (node, channel) = store.route.get();
        let mut client = FilesClient::new(channel);
        let answer = tokio::spawn(async move {
            client.put(header.chain(rest)).await.map(tonic::Response::into_inner)
        });
        Self { store, node, path, etag, parts: Some(parts), answer: Some(answer) }
    }

    fn send(&mut self, part: PutPart) -> oneshot::Receiver<()> {
        let (taken, wait) = oneshot::channel();
        if let Some(parts) = &self.parts {
            // Where the call has ended, the waiting fails and complete tells why.
            let _ = parts.send((part, taken));
        }
        wait
    }
}

#[async_trait]
impl MultipartUpload for RemoteUpload {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        let data = data.into_iter().flat_map(pieces).collect::<Vec<_>>();
        let waits = data.into_iter().map(|piece| self.send(PutPart::Data(piece)));
        let waits = waits.collect::<Vec<_>>();
        Box::pin(async move {
            for wait in waits {
                // A call that ended early tells why at the end.
                let _ = wait.await;
            }
            Ok(())
        })
    }

    async fn complete(&mut self) -> Result<PutResult> {
        let commit = self.send(PutPart::Commit(proto::PutCommit {}));
        drop((commit, self.parts.take()));
        let answer = self.answer.take().ok_or_else(|| bad_answer("the upload has ended"))?;
        match answer.await? {
            Ok(reply) => Ok(PutResult { e_tag: Some(reply.etag), version: None }),
            Err(status) => {
                let failed = (status, Arc::clone(&self.node));
                self.store.settle(&self.path, &self.etag, &failed).await
            }
        }
    }

    async fn abort(&mut self) -> Result<()> {
        // Without its commit the call ends and leaves nothing.
        self.parts = None;
        if let Some(answer) = self.answer.take() {
            let _ = answer.await;
        }
        Ok(())
    }
}
