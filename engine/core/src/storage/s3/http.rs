//! Sends one HTTP request, and gives up once it makes no progress.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, TryStreamExt as _, stream};
use hyper::body::Body as _;
use object_store::client::{HttpError, HttpRequest, HttpRequestBody, HttpResponse, HttpService};
use reqwest::{Body, Client, Method};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::failure::{fatal, retryable};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the service may be silent, before its response or within it.
const TIMEOUT: Duration = Duration::from_secs(15);
/// The same for a copy, whose response comes only after the transfer.
const COPY_TIMEOUT: Duration = Duration::from_mins(2);
/// How long the service may accept no byte of a request. The kernel enforces it.
#[cfg(target_os = "linux")]
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The size of the pieces by which the progress of an upload is observed.
const PIECE_BYTES: usize = 64 << 10;
/// The lowest rate at which the bytes in the kernel's buffers are expected to leave.
const DRAIN_BYTES_PER_SECOND: u64 = 8 << 10;
/// The longest time that they are given.
const DRAIN_TIMEOUT_MAX: Duration = Duration::from_mins(4);

/// Owns the connections. A batch query's runtime ends with the query, and would take down pooled
/// connections that others are using.
pub(super) static RUNTIME: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
    let threads = std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(4));
    Builder::new_multi_thread().worker_threads(threads).thread_name("s3").enable_all().build()
});

/// Sends a request. The body of the response may still be arriving.
pub(super) async fn send(request: HttpRequest) -> Result<HttpResponse, HttpError> {
    static PLAIN: SharedClient = SharedClient::new(Some(TIMEOUT));
    static COPYING: SharedClient = SharedClient::new(Some(COPY_TIMEOUT));
    if request.method() == Method::PUT && request.body().content_length() > 0 {
        return upload(request).await;
    }
    let is_copy = request.headers().keys().any(|name| name.as_str().ends_with("-copy-source"));
    let client = if is_copy { &COPYING } else { &PLAIN };
    HttpService::call(client.get()?, request).await.map_err(retryable)
}

/// Sends an object or a part, for as long as the connection keeps taking its pieces. reqwest's read
/// timeout is of no use here, because it also runs while the request is being sent.
async fn upload(request: HttpRequest) -> Result<HttpResponse, HttpError> {
    static UPLOADING: SharedClient = SharedClient::new(None);
    let (head, body) = request.into_parts();
    let limit = upload_timeout(body.content_length());
    let progress = Arc::new(Notify::new());
    let notifier = Arc::clone(&progress);
    let body = Body::wrap_stream(pieces(body).inspect_ok(move |_| notifier.notify_one()));
    let request = UPLOADING.get()?.put(head.uri.to_string()).headers(head.headers).body(body);
    let exchange = async {
        let answer = request.send().await?;
        let (status, headers) = (answer.status(), answer.headers().clone());
        let mut response = HttpResponse::new(answer.bytes().await?.into());
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        Ok::<_, reqwest::Error>(response)
    };
    tokio::select! {
        response = exchange => response.map_err(|error| retryable(error.without_url())),
        () = silence(&progress, limit) => {
            let message = format!("the upload has made no progress for {} s", limit.as_secs());
            Err(retryable(io::Error::new(io::ErrorKind::TimedOut, message)))
        }
    }
}

/// Returns how long an upload may show no progress. The kernel takes megabytes at once, and their
/// departure cannot be observed, so the limit grows with the size.
fn upload_timeout(bytes: usize) -> Duration {
    TIMEOUT + Duration::from_secs(bytes as u64 / DRAIN_BYTES_PER_SECOND).min(DRAIN_TIMEOUT_MAX)
}

/// Returns once `progress` has not been notified for `limit`.
async fn silence(progress: &Notify, limit: Duration) {
    while timeout(limit, progress.notified()).await.is_ok() {}
}

fn pieces(mut body: HttpRequestBody) -> impl Stream<Item = Result<Bytes, HttpError>> {
    let frames = stream::poll_fn(move |context| Pin::new(&mut body).poll_frame(context));
    let split = |data: Bytes| {
        let starts = (0..data.len()).step_by(PIECE_BYTES);
        let piece = move |at: usize| data.slice(at..data.len().min(at + PIECE_BYTES));
        stream::iter(starts.map(piece).map(Ok::<_, HttpError>))
    };
    frames.map_ok(move |frame| split(frame.into_data().unwrap_or_default())).try_flatten()
}

/// A pool of connections for the whole process, which is created at its first use.
struct SharedClient {
    read_timeout: Option<Duration>,
    client: OnceLock<reqwest::Result<Client>>,
}

impl SharedClient {
    const fn new(read_timeout: Option<Duration>) -> Self {
        Self { read_timeout, client: OnceLock::new() }
    }

    fn get(&self) -> Result<&Client, HttpError> {
        let build = || {
            let mut builder = Client::builder().connect_timeout(CONNECT_TIMEOUT);
            if let Some(limit) = self.read_timeout {
                builder = builder.read_timeout(limit);
            }
            #[cfg(target_os = "linux")]
            let builder = builder.tcp_user_timeout(STALL_TIMEOUT);
            // Decompression would change the sizes of objects.
            builder.http1_only().no_gzip().no_brotli().no_zstd().no_deflate().build()
        };
        self.client.get_or_init(build).as_ref().map_err(|error| fatal(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_body_is_sent_in_pieces() {
        let content: Vec<u8> = (0..=2 * PIECE_BYTES).map(|at| (at % 251) as u8).collect();
        let sent: Vec<Bytes> = pieces(content.clone().into()).try_collect().await.unwrap();
        assert_eq!((sent.len(), sent.concat()), (3, content));
    }
}
