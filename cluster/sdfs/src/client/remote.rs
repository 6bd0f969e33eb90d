//! SDFS as an `object_store`, over gRPC.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyMode, CopyOptions, Error, GetOptions, GetResult, GetResultPayload, ListResult,
    MultipartUpload, ObjectMeta, ObjectStore, PutMode, PutMultipartOptions, PutOptions, PutPayload,
    PutResult, RenameOptions, RenameTargetMode, Result,
};
use rainstorm_base::disk::VerifiedByReader;
use rainstorm_base::sync::lock;
use rainstorm_base::time::{Clock as _, Instant, SystemClock};
use rainstorm_macros::boxed;
use rainstorm_net::deadline::Connection;
use rainstorm_net::dial::Caller;
use rainstorm_net::key::ClusterKey;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_net::route::Route;
use rainstorm_proto::files as proto;
use rainstorm_proto::files::files_client::FilesClient;
use tonic::{Response, Status};

use super::attributes;
use super::direct::Ring;
use super::known_chunks::KnownChunks;
use super::multipart::RemoteUpload;
use super::puts::PutCalls;
use super::store::meta;
use super::wire::{error, get_to_proto, info_from_proto, is_transient, outcome_unknown};
use crate::chunks::node::Chunks;
use crate::config::FileInfo;
use crate::error::{FsError, FsErrorKind};
use crate::metadata::record::{attributes_to_proto, etag_text};

type GetPart = proto::get_reply::Part;

/// The pause between two attempts to reach the leader.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How long to retry after the first failure. An election takes a few seconds.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a log index is reused for `issued_after`. Requests expire up to that much sooner.
const INDEX_LIFETIME: Duration = Duration::from_secs(1);

/// A gRPC client of SDFS, with the semantics of [`SdfsStore`](crate::SdfsStore). If the reply to a
/// write is lost, it reads the file to learn the outcome. Cheap to clone.
#[derive(Debug, Clone)]
pub struct RemoteStore {
    pub(super) route: Route,
    pub(super) ring: Arc<Ring>,
    pub(super) puts: Arc<PutCalls>,
    /// Only a node of the cluster has them.
    known_chunks: Option<Arc<KnownChunks>>,
    /// An index that the log has reached, and when it was fetched.
    known_index: Arc<Mutex<(u64, Instant)>>,
}

impl RemoteStore {
    /// Creates a client of the node at `HOST:PORT`, which connects on first use. The current tokio
    /// runtime drives the connection.
    ///
    /// # Errors
    /// `Invalid` if the address is invalid.
    pub fn connect(address: &str, caller: &Caller) -> Result<Self, FsError> {
        let route = Route::to(address, caller);
        let route =
            route.map_err(|error| FsError::Invalid(format!("address {address}: {error}")))?;
        Ok(Self::new(route))
    }

    /// Creates a client that follows the leader among the masters at `addresses`.
    ///
    /// # Errors
    /// `Invalid` if the first address is missing or invalid.
    pub fn of_masters(addresses: Vec<String>, key: Option<ClusterKey>) -> Result<Self, FsError> {
        let first = addresses.first().cloned().unwrap_or_default();
        let route = Route::to_masters(addresses, Caller::for_client(key), &first);
        route.map(Self::new).map_err(|error| FsError::Invalid(format!("address {first}: {error}")))
    }

    /// Creates a client that follows a route.
    #[must_use]
    pub fn new(route: Route) -> Self {
        let ring = Arc::new(Ring::of_client(route.caller().clone()));
        Self {
            route,
            ring,
            puts: Arc::default(),
            known_chunks: None,
            known_index: Arc::new(Mutex::new((0, Instant::MIN))),
        }
    }

    /// Makes the client use a node's local chunks, cache and connections.
    #[must_use]
    pub fn fetching(self, chunks: &Chunks) -> Self {
        let ring = Arc::new(Ring::of_member(Arc::clone(chunks.replicas())));
        Self { ring, known_chunks: Some(Arc::new(KnownChunks::new(chunks))), ..self }
    }

    /// Performs a call, and retries it at the new leader after a leader change, so the call must be
    /// idempotent. An error includes the last address tried.
    pub(super) async fn ask<T, F>(
        &self,
        call: impl Fn(FilesClient<Connection>) -> F,
    ) -> Result<T, (Status, Arc<str>)>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut deadline = if self.route.follows_leader() { Instant::MAX } else { Instant::MIN };
        loop {
            let (node, channel) = self.route.get();
            let client = FilesClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
            let answer = tokio::select! {
                answer = call(client) => answer,
                () = self.route.moved(&node) => Err(Status::unavailable("the leader has changed")),
            };
            match answer {
                Ok(reply) => return Ok(reply.into_inner()),
                Err(status) if is_transient(&status) && SystemClock.instant() < deadline => {
                    deadline = deadline.min(SystemClock.instant() + RETRY_TIMEOUT);
                    self.wait_and_refresh_route().await;
                }
                Err(status) => return Err((status, node)),
            }
        }
    }

    /// Pauses, and then looks up the leader again.
    pub(super) async fn wait_and_refresh_route(&self) {
        SystemClock.sleep(RETRY_INTERVAL).await;
        self.route.refresh().await;
    }

    /// Returns the `issued_after` of a new request, or `None` if requests are never retried.
    pub(super) async fn issued_after(&self) -> Result<Option<u64>> {
        if !self.route.follows_leader() {
            return Ok(None);
        }
        let known = || lock(&self.known_index);
        let (mut index, asked) = *known();
        let now = SystemClock.instant();
        if now.since(asked) > INDEX_LIFETIME {
            index = self.last_index().await?;
            *known() = (index, now);
        }
        Ok(Some(index))
    }

    /// Returns the metadata of a file, in more detail than `object_store` offers.
    ///
    /// # Errors
    /// `NotFound`, or `Generic` if the node cannot be reached.
    #[boxed]
    pub async fn info(&self, path: &Path) -> Result<FileInfo> {
        let request = proto::HeadRequest { path: path.to_string() };
        let info = self.ask(|mut client| {
            let request = request.clone();
            async move { client.head(request).await }
        });
        let info = info.await.map_err(|(status, node)| error(&status, &node, path, path))?;
        Ok(info_from_proto(info))
    }

    /// Returns a connection to the node that was last known to lead.
    pub(crate) fn connection(&self) -> Connection {
        self.route.get().1
    }

    #[cfg(test)]
    pub(crate) fn client(&self) -> FilesClient<Connection> {
        FilesClient::new(self.connection())
    }

    async fn copy_or_move(&self, request: proto::CopyRequest, remove: bool) -> Result<()> {
        let (from, to) = (Path::parse(&request.from)?, Path::parse(&request.to)?);
        let request = proto::CopyRequest { issued_after: self.issued_after().await?, ..request };
        let copied =
            self.ask(|mut client| {
                let request = request.clone();
                async move {
                    if remove { client.rename(request).await } else { client.copy(request).await }
                }
            });
        copied.await.map_err(|(status, node)| error(&status, &node, &from, &to))?;
        Ok(())
    }

    /// Checks by the etag whether a write whose reply was lost has been applied.
    pub(super) async fn settle(
        &self,
        path: &Path,
        etag: &str,
        (status, node): &(Status, Arc<str>),
    ) -> Result<PutResult> {
        if outcome_unknown(status)
            && let Ok(info) = self.info(path).await
            && info.etag == etag
        {
            return Ok(PutResult { e_tag: Some(info.etag), version: None });
        }
        Err(error(status, node, path, path))
    }
}

impl fmt::Display for RemoteStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SDFS at {}", self.route.get().0)
    }
}

#[async_trait]
impl ObjectStore for RemoteStore {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        use proto::put_header::Condition;
        let condition = match options.mode {
            PutMode::Overwrite => None,
            PutMode::Create => Some(Condition::Create(true)),
            PutMode::Update(version) => {
                let missing = || FsError::Invalid("an update needs the etag of a file".into());
                Some(Condition::IfMatch(version.e_tag.ok_or_else(missing)?))
            }
        };
        let mut header = put_header(location, &options.attributes)?;
        header.condition = condition;
        let put = async || {
            let mut upload = RemoteUpload::new(self.clone(), location.clone(), header.clone());
            if let Err(error) = upload.put_part(payload.clone()).await {
                upload.abort().await?;
                return Err(error);
            }
            upload.complete().await
        };
        match put().await {
            // The chunks were garbage collected after a leader change, so write them again.
            Err(Error::Generic { source, .. })
                if source.downcast_ref().map(FsError::kind) == Some(FsErrorKind::Data) =>
            {
                put().await
            }
            done => done,
        }
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let header = put_header(location, &options.attributes)?;
        Ok(Box::new(RemoteUpload::new(self.clone(), location.clone(), header)))
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        if let Some(version) = &options.version {
            let source =
                format!("cannot read version {version}: SDFS does not keep versions").into();
            return Err(Error::NotSupported { source });
        }
        if options.head {
            let info = self.info(location).await?;
            let meta = meta(&info)?;
            options.check_preconditions(&meta)?;
            let attributes = attributes::from_pairs(&info.attributes);
            let payload = GetResultPayload::Stream(stream::empty().boxed());
            return Ok(GetResult { payload, range: 0..info.size, meta, attributes });
        }
        let is_verified = options.extensions.get::<VerifiedByReader>().is_some();
        let known = self.known_chunks.clone().filter(|_| is_verified || options.if_match.is_some());
        if let Some(known) = &known
            && let Some(found) = known.read(location, &options).await
        {
            return Ok(found);
        }
        let request = get_to_proto(location, &options);
        let replies = self.ask(|mut client| {
            let request = request.clone();
            async move { client.get(request).await }
        });
        let mut replies =
            replies.await.map_err(|(status, node)| error(&status, &node, location, location))?;
        let failed = {
            let (path, node) = (location.clone(), self.route.get().0);
            move |status: Status| error(&status, &node, &path, &path)
        };
        let first = replies.message().await.map_err(&failed)?.and_then(|reply| reply.part);
        let Some(GetPart::Header(header)) = first else {
            return Err(bad_answer("a read has no header"));
        };
        let (Some(info), Some(range)) = (header.info, header.range) else {
            return Err(bad_answer("a read's header is incomplete"));
        };
        let info = info_from_proto(info);
        let range = range.start..range.end;
        let (meta, attributes) = (meta(&info)?, attributes::from_pairs(&info.attributes));
        let known = known.map(|known| Arc::new((known, meta.clone(), attributes.clone())));
        let (store, read) = (self.clone(), range.clone());
        let data = stream::try_unfold((replies, false), move |(mut replies, is_lent)| {
            let (store, read, failed) = (store.clone(), read.clone(), failed.clone());
            let known = known.clone();
            async move {
                // The open call pins the chunks, and is dropped once they are read.
                let reply = if is_lent { None } else { replies.message().await.map_err(failed)? };
                let (bytes, is_lent) = match reply.and_then(|reply| reply.part) {
                    None => return Ok(None),
                    Some(GetPart::Data(bytes)) => (stream::iter([Ok(bytes)]).boxed(), false),
                    Some(GetPart::Chunks(lent)) => {
                        if let Some((known, meta, attributes)) = known.as_deref() {
                            known.add(meta, attributes, &lent);
                        }
                        (store.read_lent(lent, &read)?.boxed(), true)
                    }
                    Some(GetPart::Header(_)) => return Err(bad_answer("a read has two headers")),
                };
                Ok(Some((bytes.map_err(Error::from), (replies, is_lent))))
            }
        });
        let payload = GetResultPayload::Stream(data.try_flatten().boxed());
        Ok(GetResult { payload, meta, range, attributes })
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let store = self.clone();
        let delete = move |location: Result<Path>| {
            let store = store.clone();
            async move {
                let location = location?;
                let (request_id, issued_after) = (request_id(), store.issued_after().await?);
                let request =
                    proto::DeleteRequest { path: location.to_string(), request_id, issued_after };
                let deleted = store.ask(|mut client| {
                    let request = request.clone();
                    async move { client.delete(request).await }
                });
                let failed = |(status, node): (Status, Arc<str>)| {
                    error(&status, &node, &location, &location)
                };
                deleted.await.map_err(failed)?;
                Ok(location)
            }
        };
        locations.map(delete).buffered(16).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.list_with_offset(prefix, &Path::default())
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.files_after(prefix.map_or("", Path::as_ref), offset.as_ref())
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.directory(prefix.map_or("", Path::as_ref)).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        let create = matches!(options.mode, CopyMode::Create);
        self.copy_or_move(copy_request(from, to, create), false).await
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        let create = matches!(options.target_mode, RenameTargetMode::Create);
        self.copy_or_move(copy_request(from, to, create), true).await
    }
}

fn copy_request(from: &Path, to: &Path, create: bool) -> proto::CopyRequest {
    let (from, to) = (from.to_string(), to.to_string());
    proto::CopyRequest { from, to, create, request_id: request_id(), issued_after: None }
}

pub(super) fn request_id() -> Bytes {
    Bytes::copy_from_slice(rainstorm_base::ids::unique_id().as_bytes())
}

fn put_header(location: &Path, attributes: &object_store::Attributes) -> Result<proto::PutHeader> {
    Ok(proto::PutHeader {
        path: location.to_string(),
        request_id: request_id(),
        condition: None,
        attributes: attributes_to_proto(&attributes::to_pairs(attributes)?),
        size: None,
        issued_after: None,
    })
}

pub(super) fn etag_of(header: &proto::PutHeader) -> String {
    let id = uuid::Uuid::from_slice(&header.request_id).expect("a request id has 16 bytes");
    etag_text(id)
}

pub(super) fn bad_answer(reason: &str) -> Error {
    FsError::Remote { kind: FsErrorKind::Retry, reason: reason.to_owned() }.into()
}
