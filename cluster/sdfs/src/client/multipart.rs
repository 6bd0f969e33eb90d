//! Multipart uploads over gRPC.

use async_trait::async_trait;
use bytes::Bytes;
use futures::TryFutureExt as _;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use object_store::multipart::{MultipartStore, PartId};
use object_store::path::Path;
use object_store::{
    MultipartId, MultipartUpload, ObjectStore as _, ObjectStoreExt as _, PutPayload, PutResult,
    Result, UploadPart,
};
use rainstorm_proto::files as proto;
use rainstorm_proto::files::put_request::Part;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use tonic::Response;

use super::remote::{RemoteStore, bad_answer, etag_of};
use crate::chunks::list::{ChunkList, ChunkRef};
use crate::chunks::replicas::CONCURRENT_CHUNKS;
use crate::fs::upload::{Chunker, Cut};

/// The directory that holds the parts of multipart uploads, by upload id.
pub const UPLOADS: &str = "_uploads";

/// Uploads by id, whose parts may come from any process and survive a leader change. Each part is a
/// file until the upload is aborted or completed. Completing it copies the parts.
#[async_trait]
impl MultipartStore for RemoteStore {
    async fn create_multipart(&self, _: &Path) -> Result<MultipartId> {
        Ok(rainstorm_base::ids::unique_id().to_string())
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

/// A write in progress. Each full chunk goes to its owners, and the master gets the chunk list at
/// the end.
#[derive(Debug)]
pub(super) struct RemoteUpload {
    store: RemoteStore,
    path: Path,
    header: proto::PutHeader,
    chunker: Chunker<ChunkRef>,
    /// The hashes of the chunks stored so far.
    stored: watch::Sender<Vec<Bytes>>,
    /// The task that renews the lease. It starts with the first chunk.
    renewing: Option<AbortOnDropHandle<()>>,
    has_ended: bool,
}

impl RemoteUpload {
    pub(super) fn new(store: RemoteStore, path: Path, header: proto::PutHeader) -> Self {
        let (chunker, stored) = (Chunker::new(), watch::Sender::default());
        Self { store, path, header, chunker, stored, renewing: None, has_ended: false }
    }

    fn store_chunk(&mut self, (pieces, slot): Cut<ChunkRef>) -> UploadPart {
        if self.renewing.is_none() {
            let renew =
                self.store.clone().renew(self.header.request_id.clone(), self.stored.subscribe());
            self.renewing = Some(AbortOnDropHandle::new(rainstorm_base::spawn(renew)));
        }
        let threads = self.store.ring.replicas.threads.clone();
        let store = self.store.clone().store_chunk(self.header.request_id.clone(), pieces);
        let hashes = self.stored.clone();
        let store =
            store.inspect_ok(move |chunk| hashes.send_modify(|all| all.push(chunk.id.to_wire())));
        let stored = threads.in_background(Box::pin(store));
        Box::pin(async move {
            slot.set(stored.await?).expect("a chunk is stored once");
            Ok(())
        })
    }

    /// Returns the messages after the header: a small file's bytes, or the chunk list.
    async fn content(&mut self) -> Result<Vec<Part>> {
        if let Some(all) = self.chunker.small() {
            return Ok(vec![Part::Data(all), Part::Commit(proto::PutCommit::default())]);
        }
        if let Some(last) = self.chunker.cut() {
            self.store_chunk(last).await?;
        }
        let chunks =
            ChunkList { chunks: self.chunker.finish()?.into(), is_indexed: false }.to_proto();
        Ok(vec![Part::Commit(proto::PutCommit { chunks })])
    }
}

#[async_trait]
impl MultipartUpload for RemoteUpload {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        let full: Vec<_> = data.into_iter().flat_map(|piece| self.chunker.push(piece)).collect();
        let pending: Vec<_> = full.into_iter().map(|cut| self.store_chunk(cut)).collect();
        Box::pin(stream::iter(pending).buffer_unordered(CONCURRENT_CHUNKS).try_collect())
    }

    async fn complete(&mut self) -> Result<PutResult> {
        if std::mem::replace(&mut self.has_ended, true) {
            return Err(bad_answer("the upload has ended"));
        }
        let mut parts = match self.content().await {
            Ok(parts) => parts,
            Err(error) => return self.abort().await.and(Err(error)),
        };
        self.renewing = None;
        self.header.issued_after = self.store.issued_after().await?;
        parts.insert(0, Part::Header(self.header.clone()));
        let parts: Vec<_> =
            parts.into_iter().map(|part| proto::PutRequest { part: Some(part) }).collect();
        let RemoteStore { route, puts, .. } = &self.store;
        let put =
            self.store.ask(|client| puts.put(route.get().0, client, &parts).map_ok(Response::new));
        match put.await {
            Ok(reply) => Ok(PutResult { e_tag: Some(reply.etag), version: None }),
            Err(failed) => self.store.settle(&self.path, &etag_of(&self.header), &failed).await,
        }
    }

    async fn abort(&mut self) -> Result<()> {
        self.has_ended = true;
        if self.renewing.take().is_some() {
            self.store.abandon(self.header.request_id.clone()).await;
        }
        Ok(())
    }
}
