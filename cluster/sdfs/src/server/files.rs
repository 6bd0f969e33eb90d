//! The gRPC service for file operations.

use std::pin::Pin;
use std::time::Duration;

use futures::stream::{self, Stream, StreamExt, TryStreamExt};
use object_store::ObjectStore;
use object_store::path::Path;
use rainstorm_macros::boxed;
use rainstorm_proto::files::files_server::Files;
use rainstorm_proto::{chunks, files as proto};
use tonic::{Request, Response, Status, Streaming};
use uuid::Uuid;

use super::{chunk_id, fs_status};
use crate::chunks::list::ChunkList;
use crate::chunks::wire::layout_to_wire;
use crate::client::attributes;
use crate::client::puts::PUTS_PAUSE_MAX;
use crate::client::store::{SdfsStore, check_path};
use crate::client::wire::{
    change_to_proto, get_from_proto, info_to_proto, list_pages, parse_path, pieces, status,
};
use crate::config::FileInfo;
use crate::fs::Sdfs;
use crate::fs::read::Lent;
use crate::fs::upload::{PutTarget, Upload};
use crate::metadata::command::{Condition, RequestId};
use crate::metadata::map::DirectoryListing;
use crate::metadata::record::{attributes_from_proto, attributes_to_proto, etag_text};

/// Files per message of a listing.
const PAGE_FILES: usize = 256;
/// How long a put of known size may stall. It pins its chunks until then.
const PUT_STALL_MAX: Duration = Duration::from_mins(1);
/// How long a streaming put may stall, for example that of a sink that gets few rows.
const UPLOAD_STALL_MAX: Duration = Duration::from_hours(24);

type Replies<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Serves a master's file operations to other processes.
#[derive(Debug, Clone)]
pub struct FilesServer {
    fs: Sdfs,
    store: SdfsStore,
}

impl FilesServer {
    /// Creates the service. Wrap it in [`proto::files_server::FilesServer`] to serve it.
    #[must_use]
    pub fn new(fs: Sdfs) -> Self {
        Self { store: SdfsStore::new(fs.clone()), fs }
    }
}

#[boxed]
#[tonic::async_trait]
impl Files for FilesServer {
    type PutStream = Replies<proto::PutReply>;

    async fn put(
        &self,
        request: Request<Streaming<proto::PutRequest>>,
    ) -> Result<Response<Self::PutStream>, Status> {
        let mut parts = request.into_inner();
        let first = self.next_part(&mut parts, PUT_STALL_MAX).await?;
        let next = |(server, mut parts, first): (Self, _, Option<_>)| async move {
            // A write that races with this timeout finds the stream closed, and is sent again.
            let header = match first {
                None => server.next_part(&mut parts, PUTS_PAUSE_MAX).await.unwrap_or_default(),
                first => first,
            };
            let Some(header) = header else { return Ok(None) };
            Ok(Some((server.put_one(header, &mut parts).await?, (server, parts, None))))
        };
        let replies = stream::try_unfold((self.clone(), parts, first), next);
        Ok(Response::new(replies.boxed()))
    }

    type GetStream = Replies<proto::GetReply>;

    async fn get(
        &self,
        request: Request<proto::GetRequest>,
    ) -> Result<Response<Self::GetStream>, Status> {
        let request = request.into_inner();
        let fetches = request.fetches;
        let (path, options) = get_from_proto(request)?;
        let result = self.store.get_opts(&path, options).await.map_err(|error| status(&error))?;
        let info = proto::FileInfo {
            path: path.to_string(),
            size: result.meta.size,
            last_modified_ms: result.meta.last_modified.timestamp_millis(),
            etag: result.meta.e_tag.clone().unwrap_or_default(),
            attributes: attributes::to_pairs(&result.attributes)
                .map(|pairs| attributes_to_proto(&pairs))
                .map_err(|error| status(&error))?,
            chunks: 0,
        };
        let range = proto::Bounds { start: result.range.start, end: result.range.end };
        let header = proto::GetHeader { info: Some(info), range: Some(range) };
        let header = proto::GetReply { part: Some(proto::get_reply::Part::Header(header)) };
        if let Some(etag) = result.meta.e_tag.as_deref().filter(|_| fetches)
            && let Some(Lent { start, chunks, tail, pins }) =
                self.fs.lend(path.as_ref(), etag, &result.range).await
        {
            let chunks = ChunkList { chunks: chunks.into(), is_indexed: false }.to_proto();
            let lent = proto::Lent { start, chunks, tail, epoch: self.fs.current_layout().number };
            let lent = proto::GetReply { part: Some(proto::get_reply::Part::Chunks(lent)) };
            let pinning = stream::once(async move {
                let _pins = pins;
                std::future::pending().await
            });
            return Ok(Response::new(stream::iter([Ok(header), Ok(lent)]).chain(pinning).boxed()));
        }
        let data = result.into_stream().map_err(|error| status(&error));
        let data = data.map_ok(|bytes| stream::iter(pieces(bytes).map(Ok))).try_flatten();
        let data = data
            .map_ok(|bytes| proto::GetReply { part: Some(proto::get_reply::Part::Data(bytes)) });
        Ok(Response::new(stream::iter([Ok(header)]).chain(data).boxed()))
    }

    async fn ring(
        &self,
        _: Request<proto::RingRequest>,
    ) -> Result<Response<proto::RingReply>, Status> {
        let addresses = self.fs.addresses().into_iter();
        let addresses = addresses.map(|(node, at)| (node.to_string(), at.to_string())).collect();
        Ok(Response::new(proto::RingReply {
            epoch: Some(layout_to_wire(&self.fs.current_layout())),
            addresses,
        }))
    }

    async fn stage(
        &self,
        request: Request<proto::StageRequest>,
    ) -> Result<Response<proto::StageReply>, Status> {
        let request = request.into_inner();
        let write = request_id(&request.request_id, None)?.uuid;
        if request.abandoned {
            self.fs.drafts().remove(write);
            return Ok(Response::new(proto::StageReply::default()));
        }
        if request.pins_all {
            self.fs.pin_all(write).map_err(fs_status)?;
        }
        let Some(chunk) = request.chunk else {
            let stored = request.stored.iter().map(chunk_id).collect::<Result<_, _>>()?;
            self.fs.renew(write, stored).map_err(fs_status)?;
            return Ok(Response::new(proto::StageReply::default()));
        };
        self.fs.check_space(0).map_err(fs_status)?;
        let id = chunk_id(&chunk.hash)?;
        let known = self.fs.stage(write, id).map_err(fs_status)?;
        if !chunk.content.is_empty() {
            let content =
                self.fs.chunks().replicas().verified(id, chunk.content).await.map_err(fs_status)?;
            self.fs.put_chunk(id, content).await.map_err(fs_status)?;
        }
        Ok(Response::new(proto::StageReply { epoch: self.fs.current_layout().number, known }))
    }

    async fn fetch(
        &self,
        request: Request<chunks::GetRequest>,
    ) -> Result<Response<chunks::Chunk>, Status> {
        let hash = request.into_inner().hash;
        // Bypass the shared reads: the caller may be this node's own read of the chunk.
        let content = self.fs.chunks().fetch(chunk_id(&hash)?).await.map_err(fs_status)?;
        Ok(Response::new(chunks::Chunk { hash, content }))
    }

    async fn head(
        &self,
        request: Request<proto::HeadRequest>,
    ) -> Result<Response<proto::FileInfo>, Status> {
        let path = parse_path(&request.into_inner().path)?;
        self.fs.catch_up().await.map_err(fs_status)?;
        let info = self.fs.info(path.as_ref()).map_err(fs_status)?;
        Ok(Response::new(info_to_proto(&info)))
    }

    type ListStream = Replies<proto::ListReply>;

    async fn list(
        &self,
        request: Request<proto::ListRequest>,
    ) -> Result<Response<Self::ListStream>, Status> {
        let request = request.into_inner();
        let prefix = parse_path(&request.prefix)?.to_string();
        let (records, index) = self.fs.records().await.map_err(fs_status)?;
        let pages = if request.delimiter {
            let DirectoryListing { files, directories } = records.directory(&prefix);
            let files: Vec<_> = files.into_iter().map(FileInfo::from).collect();
            stream::iter(list_pages(&files, directories)).boxed()
        } else {
            let files = stream::iter(records.below(&prefix, &request.offset)).map(FileInfo::from);
            // An empty listing needs a page too, to carry its index.
            let files = files.chunks(PAGE_FILES).chain(stream::iter([Vec::new()]));
            files.flat_map(|files| stream::iter(list_pages(&files, Vec::new()))).boxed()
        };
        Ok(Response::new(pages.map(move |page| Ok(proto::ListReply { index, ..page })).boxed()))
    }

    async fn last_index(
        &self,
        _: Request<proto::LastIndexRequest>,
    ) -> Result<Response<proto::LastIndexReply>, Status> {
        let (_, index) = self.fs.records().await.map_err(fs_status)?;
        Ok(Response::new(proto::LastIndexReply { index }))
    }

    type WatchStream = Replies<proto::WatchReply>;

    async fn watch(
        &self,
        request: Request<proto::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let proto::WatchRequest { path, after } = request.into_inner();
        self.fs.catch_up().await.map_err(fs_status)?;
        let pages = self.fs.watch(parse_path(&path)?.as_ref().into(), after);
        let replies = pages.map_ok(|(changes, index)| proto::WatchReply {
            index,
            changes: changes.into_iter().map(change_to_proto).collect(),
        });
        Ok(Response::new(replies.map_err(fs_status).boxed()))
    }

    async fn append(
        &self,
        request: Request<proto::AppendRequest>,
    ) -> Result<Response<proto::AppendReply>, Status> {
        let request = request.into_inner();
        let path = parse_path(&request.path)?;
        check_path(&path).map_err(fs_status)?;
        let id = request_id(&request.request_id, request.issued_after)?;
        self.fs.append(path.as_ref(), request.data, id).await.map_err(fs_status)?;
        Ok(Response::new(proto::AppendReply {}))
    }

    async fn delete(
        &self,
        request: Request<proto::DeleteRequest>,
    ) -> Result<Response<proto::DeleteReply>, Status> {
        let request = request.into_inner();
        let path = parse_path(&request.path)?;
        let id = request_id(&request.request_id, request.issued_after)?;
        self.fs.delete(path.as_ref(), id).await.map_err(fs_status)?;
        Ok(Response::new(proto::DeleteReply {}))
    }

    async fn copy(
        &self,
        request: Request<proto::CopyRequest>,
    ) -> Result<Response<proto::CopyReply>, Status> {
        self.copy_or_move(request.into_inner(), false).await
    }

    async fn rename(
        &self,
        request: Request<proto::CopyRequest>,
    ) -> Result<Response<proto::CopyReply>, Status> {
        self.copy_or_move(request.into_inner(), true).await
    }
}

impl FilesServer {
    async fn put_one(
        &self,
        first: proto::put_request::Part,
        parts: &mut Streaming<proto::PutRequest>,
    ) -> Result<proto::PutReply, Status> {
        let proto::put_request::Part::Header(header) = first else {
            return Err(Status::invalid_argument("a write must start with a header"));
        };
        if let Some(size) = header.size {
            self.fs.check_space(size).map_err(fs_status)?;
        }
        let stall_max = if header.size.is_some() { PUT_STALL_MAX } else { UPLOAD_STALL_MAX };
        let target = put_target(header)?;
        let mut upload = self.fs.upload(target.clone());
        let staged = loop {
            match self.next_part(parts, stall_max).await? {
                Some(proto::put_request::Part::Data(bytes)) => store(&mut upload, bytes).await?,
                Some(proto::put_request::Part::Commit(commit)) => break commit.chunks,
                Some(proto::put_request::Part::Header(_)) => {
                    return Err(Status::invalid_argument("a write must have only one header"));
                }
                None => return Err(Status::cancelled("the write ended before its commit")),
            }
        };
        let staged = ChunkList::from_proto(&staged, false).map_err(fs_status)?.chunks;
        let etag = if staged.is_empty() {
            upload.complete().await
        } else {
            Box::pin(self.fs.put_staged(target, staged.into())).await
        };
        let etag = etag.map_err(fs_status)?;
        Ok(proto::PutReply { etag: etag_text(etag) })
    }

    async fn copy_or_move(
        &self,
        request: proto::CopyRequest,
        remove: bool,
    ) -> Result<Response<proto::CopyReply>, Status> {
        let (from, to) = (parse_path(&request.from)?, parse_path(&request.to)?);
        check_path(&to).map_err(fs_status)?;
        let id = request_id(&request.request_id, request.issued_after)?;
        let (from, to) = (from.as_ref(), to.as_ref());
        let copied = self.fs.copy(from, to, request.create, remove, id).await;
        copied.map_err(fs_status)?;
        Ok(Response::new(proto::CopyReply {}))
    }

    async fn next_part(
        &self,
        parts: &mut Streaming<proto::PutRequest>,
        stall_max: Duration,
    ) -> Result<Option<proto::put_request::Part>, Status> {
        tokio::select! {
            biased;
            request = parts.message() => Ok(request?.and_then(|request| request.part)),
            () = self.fs.clock().sleep(stall_max) => {
                let text = format!("the write has expired: no data arrived for {stall_max:?}");
                Err(Status::deadline_exceeded(text))
            }
        }
    }
}

async fn store(upload: &mut Upload, bytes: bytes::Bytes) -> Result<(), Status> {
    for pending in upload.push(bytes) {
        pending.await.map_err(fs_status)?;
    }
    Ok(())
}

fn request_id(bytes: &[u8], issued_after: Option<u64>) -> Result<RequestId, Status> {
    let uuid = Uuid::from_slice(bytes)
        .map_err(|_| Status::invalid_argument("a request id must have 16 bytes"))?;
    Ok(RequestId { uuid, issued_after })
}

fn put_target(header: proto::PutHeader) -> Result<PutTarget, Status> {
    use proto::put_header::Condition as Asked;
    let path: Path = parse_path(&header.path)?;
    check_path(&path).map_err(fs_status)?;
    let request_id = request_id(&header.request_id, header.issued_after)?;
    let condition = match header.condition {
        Some(Asked::Create(true)) => Condition::Absent,
        Some(Asked::IfMatch(etag)) => Condition::Etag(etag),
        Some(Asked::Create(false)) | None => Condition::Always,
    };
    let attributes = attributes_from_proto(header.attributes);
    Ok(PutTarget { path: path.as_ref().into(), request_id, condition, attributes })
}
