//! Sends the HTTP requests of all S3 clients, and decides which failures are retried.
//!
//! `object_store` repeats a request only if it knows that this is safe. [`super::bucket`] makes
//! every request safe to repeat, so here all failures but a [`Refusal`] become retryable.

use std::io;
use std::sync::{LazyLock, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use reqwest::{Client, Method, StatusCode};
use tokio::runtime::{Builder, Runtime};
use tokio_util::task::AbortOnDropHandle;

use super::failure::Refusal;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the service may be silent, before its response or within it.
const TIMEOUT: Duration = Duration::from_secs(15);
/// The same for a large upload or a copy, whose response comes only after the transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_mins(2);
/// The size from which an upload is large.
const LARGE_BYTES: usize = 1 << 20;
/// The error codes that S3 may send with any status, and that ask for a retry.
const TRANSIENT_CODES: [&str; 5] =
    ["InternalError", "OperationAborted", "RequestTimeout", "ServiceUnavailable", "SlowDown"];

/// Owns the connections. A batch query's runtime ends with the query, and would take down pooled
/// connections that others are using.
static RUNTIME: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
    let threads = std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(4));
    Builder::new_multi_thread().worker_threads(threads).thread_name("s3").enable_all().build()
});

/// Creates the HTTP clients of a bucket.
#[derive(Debug)]
pub(super) struct Connector {
    /// Whether `object_store` also fetches credentials.
    pub(super) uses_role: bool,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let role = self.uses_role.then(|| ReqwestConnector::default().connect(options));
        Ok(HttpClient::new(Transport { for_credentials: role.transpose()? }))
    }
}

#[derive(Debug)]
struct Transport {
    /// Sends the requests for credentials, which are unsigned, with `object_store`'s own timeouts.
    for_credentials: Option<HttpClient>,
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let runtime = RUNTIME.as_ref().map_err(|error| fatal(error.to_string()))?;
        let is_signed = request.headers().contains_key("x-amz-date");
        let task = match self.for_credentials.clone().filter(|_| !is_signed) {
            Some(client) => runtime.spawn(async move { client.execute(request).await }),
            None => runtime.spawn(exchange(request)),
        };
        AbortOnDropHandle::new(task).await.map_err(retryable)?
    }
}

/// Sends a request. The content of an object is streamed. Any other body is read here, so that its
/// loss is retried too.
async fn exchange(request: HttpRequest) -> Result<HttpResponse, HttpError> {
    let is_listing = request.uri().query().is_some_and(|query| query.contains("list-type="));
    let reads_object = [Method::GET, Method::HEAD].contains(request.method()) && !is_listing;
    let is_transfer = request.body().content_length() >= LARGE_BYTES
        || request.headers().contains_key("x-amz-copy-source");
    let response = HttpService::call(client(is_transfer)?, request).await.map_err(retryable)?;
    if reads_object && response.status().is_success() {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let body = body.bytes().await.map_err(retryable)?;
    let text = String::from_utf8_lossy(&body);
    check(head.status, &text)?;
    let cleaned = (is_listing && text.contains("/</Key>")).then(|| without_markers(&text));
    let body = cleaned.map_or_else(|| body.clone(), Bytes::from);
    Ok(HttpResponse::from_parts(head, body.into()))
}

fn client(is_transfer: bool) -> Result<&'static Client, HttpError> {
    static CLIENTS: [OnceLock<reqwest::Result<Client>>; 2] = [OnceLock::new(), OnceLock::new()];
    let build = || {
        let timeout = if is_transfer { TRANSFER_TIMEOUT } else { TIMEOUT };
        let builder = Client::builder().connect_timeout(CONNECT_TIMEOUT).read_timeout(timeout);
        // Decompression would change the sizes of objects.
        builder.http1_only().no_gzip().no_brotli().no_zstd().no_deflate().build()
    };
    let client = CLIENTS[usize::from(is_transfer)].get_or_init(build);
    client.as_ref().map_err(|error| fatal(error.to_string()))
}

/// Fails for the responses that `object_store` would misjudge. A copy, a deletion or the completion
/// of an upload can fail with status 200.
fn check(status: StatusCode, body: &str) -> Result<(), HttpError> {
    let error = body.split_once("<Error").map_or("", |(_, error)| error);
    let code = element(error, "Code");
    let refusal =
        || Refusal { status, code: code.to_owned(), message: element(error, "Message").to_owned() };
    if TRANSIENT_CODES.contains(&code) {
        return Err(retryable(refusal()));
    }
    let is_refused = match status.as_u16() {
        200 => !["", "NoSuchKey"].contains(&code),
        404 => code == Refusal::NO_BUCKET,
        301 | 400..=403 | 405 | 501 => true,
        _ => false,
    };
    if is_refused { Err(HttpError::new(HttpErrorKind::Unknown, refusal())) } else { Ok(()) }
}

/// Returns the text of the first XML element with this name, or an empty string.
fn element<'a>(xml: &'a str, name: &str) -> &'a str {
    let start = xml.split_once(&format!("<{name}>")).map_or("", |(_, rest)| rest);
    start.split_once('<').map_or("", |(text, _)| text)
}

/// Removes from a listing the empty objects named `directory/`, which consoles and Hadoop create.
/// `object_store` drops the slash, after which they would look like files.
fn without_markers(listing: &str) -> String {
    let mut kept = String::with_capacity(listing.len());
    for part in listing.split_inclusive("</Contents>") {
        match part.split_once("<Contents>") {
            Some((before, object)) if element(object, "Key").ends_with('/') => kept += before,
            _ => kept += part,
        }
    }
    kept
}

fn retryable(error: impl std::error::Error + Send + Sync + 'static) -> HttpError {
    HttpError::new(HttpErrorKind::Request, error)
}

fn fatal(message: String) -> HttpError {
    HttpError::new(HttpErrorKind::Unknown, io::Error::other(message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_in_a_successful_response_is_not_missed() {
        let kind = |status: u16, code: &str| {
            let body = format!("<Error><Code>{code}</Code></Error>");
            check(StatusCode::from_u16(status).unwrap(), &body).err().map(|error| error.kind())
        };
        assert_eq!(kind(200, "AccessDenied"), Some(HttpErrorKind::Unknown));
        assert_eq!(kind(200, "SlowDown"), Some(HttpErrorKind::Request));
        assert_eq!(kind(400, "RequestTimeout"), Some(HttpErrorKind::Request));
        assert_eq!(kind(404, "NoSuchBucket"), Some(HttpErrorKind::Unknown));
        assert_eq!(kind(404, "NoSuchKey"), None);
    }

    #[test]
    fn directory_markers_are_not_listed() {
        let object = |key: &str| format!("<Contents><Key>{key}</Key><Size>0</Size></Contents>");
        let listing = format!("<L>{}{}{}</L>", object("t/"), object("t/a"), object("t/b/"));
        assert_eq!(without_markers(&listing), format!("<L>{}</L>", object("t/a")));
    }
}
