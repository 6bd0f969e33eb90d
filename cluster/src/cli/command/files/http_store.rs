//! Reads SDFS through the HTTP API, on the connection of a login.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;

use bytes::Bytes;
use chrono::DateTime;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{
    Attributes, CopyOptions, Error, GetOptions, GetRange, GetResult, GetResultPayload, ListResult,
    MultipartUpload, ObjectMeta, ObjectStore, PutMultipartOptions, PutOptions, PutPayload,
    PutResult, Result,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use tonic::codegen::http::{HeaderMap, Request, StatusCode};
use tonic::codegen::{Body as _, Service as _};

use crate::cli::login::ClientConnection;

/// A store that can only be read.
#[derive(Debug, Clone)]
pub(crate) struct HttpStore(ClientConnection);

#[derive(Deserialize)]
struct Listing {
    entries: Vec<Entry>,
    has_more: bool,
}

#[derive(Deserialize)]
struct Entry {
    name: String,
    path: String,
    size: Option<u64>,
    modified_ms: Option<i64>,
    etag: Option<String>,
}

fn failed(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    Error::Generic { store: "SDFS", source: source.into() }
}

fn read_only() -> Error {
    failed("a login cannot change files")
}

fn encoded(text: &str) -> impl fmt::Display {
    utf8_percent_encode(text, NON_ALPHANUMERIC)
}

fn meta(location: Path, size: u64, modified_ms: Option<i64>, e_tag: Option<String>) -> ObjectMeta {
    let last_modified = modified_ms.and_then(DateTime::from_timestamp_millis).unwrap_or_default();
    ObjectMeta { location, last_modified, size, e_tag, version: None }
}

async fn whole(body: BoxStream<'static, Result<Bytes>>) -> Result<Vec<u8>> {
    Ok(body.try_collect::<Vec<_>>().await?.concat())
}

impl HttpStore {
    pub(super) fn new(connection: ClientConnection) -> Self {
        Self(connection)
    }

    /// Requests a route for a path. `parameters` follow that of the path.
    async fn request(
        &self,
        route: &str,
        path: &Path,
        parameters: &str,
    ) -> Result<(HeaderMap, BoxStream<'static, Result<Bytes>>)> {
        let uri = format!("/api/v1/{route}?path={}{parameters}", encoded(path.as_ref()));
        let request = Request::get(uri).body(tonic::body::Body::empty()).map_err(failed)?;
        let mut connection = self.0.clone();
        poll_fn(|context| connection.poll_ready(context)).await.map_err(failed)?;
        let (head, mut body) = connection.call(request).await.map_err(failed)?.into_parts();
        let frames = stream::poll_fn(move |context| Pin::new(&mut body).poll_frame(context));
        let body =
            frames.map_ok(|frame| frame.into_data().unwrap_or_default()).map_err(failed).boxed();
        if head.status.is_success() {
            return Ok((head.headers, body));
        }
        let reply: serde_json::Value =
            serde_json::from_slice(&whole(body).await?).unwrap_or_default();
        let texts =
            ["message", "hint"].into_iter().filter_map(|field| reply["error"][field].as_str());
        let message = Some(texts.collect::<Vec<_>>().join("; ")).filter(|text| !text.is_empty());
        let message = message.unwrap_or_else(|| format!("the master answered {}", head.status));
        Err(match head.status {
            StatusCode::NOT_FOUND => {
                Error::NotFound { path: path.to_string(), source: message.into() }
            }
            _ => failed(message),
        })
    }
}

impl fmt::Display for HttpStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SDFS")
    }
}

#[tonic::async_trait]
impl ObjectStore for HttpStore {
    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let parameters = match &options.range {
            _ if options.head => "&limit=1".to_owned(),
            None => String::new(),
            Some(GetRange::Bounded(range)) => {
                format!("&offset={}&limit={}", range.start, range.end - range.start)
            }
            Some(GetRange::Offset(offset)) => format!("&offset={offset}"),
            Some(GetRange::Suffix(_)) => {
                return Err(failed("a login cannot read the end of a file"));
            }
        };
        let (headers, body) = self.request("files/content", location, &parameters).await?;
        let header = |name: &str| headers.get(format!("rainstorm-{name}"))?.to_str().ok();
        let size = header("size").and_then(|size| size.parse().ok());
        let size = size.ok_or_else(|| failed("the master has a release before 0.5.0"))?;
        let modified_ms = header("modified-ms").and_then(|time| time.parse().ok());
        let meta = meta(location.clone(), size, modified_ms, header("etag").map(str::to_owned));
        options.check_preconditions(&meta)?;
        let range =
            options.range.map_or(Ok(0..size), |range| range.as_range(size)).map_err(failed)?;
        Ok(GetResult {
            payload: GetResultPayload::Stream(body),
            meta,
            range,
            attributes: Attributes::new(),
        })
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let start = (self.clone(), vec![prefix.cloned().unwrap_or_default()]);
        let directories = stream::try_unfold(start, |(store, mut unread)| async move {
            let Some(directory) = unread.pop() else { return Ok(None) };
            let listed = store.list_with_delimiter(Some(&directory)).await?;
            unread.extend(listed.common_prefixes.into_iter().rev());
            Ok::<_, Error>(Some((stream::iter(listed.objects).map(Ok), (store, unread))))
        });
        directories.try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let directory = prefix.cloned().unwrap_or_default();
        let mut listed = ListResult { common_prefixes: Vec::new(), objects: Vec::new() };
        let mut after = String::new();
        loop {
            let parameters = format!("&after={}", encoded(&after));
            let (_, body) = self.request("files", &directory, &parameters).await?;
            let page: Listing = serde_json::from_slice(&whole(body).await?).map_err(failed)?;
            for Entry { name, path, size, modified_ms, etag } in page.entries {
                let path = Path::parse(path)?;
                match size {
                    Some(size) => listed.objects.push(meta(path, size, modified_ms, etag)),
                    None => listed.common_prefixes.push(path),
                }
                after = name;
            }
            if !page.has_more {
                return Ok(listed);
            }
        }
    }

    async fn put_opts(&self, _: &Path, _: PutPayload, _: PutOptions) -> Result<PutResult> {
        Err(read_only())
    }

    async fn put_multipart_opts(
        &self,
        _: &Path,
        _: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        Err(read_only())
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        paths.map(|_| Err(read_only())).boxed()
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        Err(read_only())
    }
}
