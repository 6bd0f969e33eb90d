//! The requests to Azure that `object_store` does not make as we need them.
//!
//! It deletes in batches, which a signature for one directory does not allow. It also returns from a
//! copy that is still pending, which would fail once a rename deletes the source.

use std::time::Duration;

use object_store::client::{
    HttpError, HttpErrorKind, HttpRequestBody, HttpResponse, HttpService as _,
};
use object_store::path::Path;
use object_store::{Error, Result};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rainstorm_base::backoff::Backoff;
use rainstorm_base::time::{Clock as _, SystemClock};
use reqwest::header::CONTENT_LENGTH;
use reqwest::{Method, StatusCode};
use tokio::time::Instant;

use super::azure::{COPY_SOURCE, Container};
use super::failure::{Refusal, fatal, retryable};
use super::service::Service;
use super::transport::{RETRIES, Transport};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.');
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The blobs of one container.
pub(super) struct Blobs {
    pub(super) container: Container,
    pub(super) transport: Transport,
}

impl Blobs {
    pub(super) async fn delete(&self, key: &Path) -> Result<()> {
        self.send(Method::DELETE, key, None).await.map(drop)
    }

    pub(super) async fn copy(&self, from: &Path, to: &Path) -> Result<()> {
        let mut response = self.send(Method::PUT, to, Some(from)).await?;
        let deadline = Instant::now() + RETRIES.retry_timeout;
        loop {
            let status = response.headers().get("x-ms-copy-status");
            match status.and_then(|status| status.to_str().ok()).unwrap_or("unknown") {
                "success" => return Ok(()),
                "pending" if Instant::now() < deadline => SystemClock.sleep(POLL_INTERVAL).await,
                status => return Err(Service::Azure.transient(format!("its status is '{status}'"))),
            }
            response = self.send(Method::HEAD, to, None).await?;
        }
    }

    /// Sends a request without a body. `object_store` does not export its retry loop.
    async fn send(
        &self,
        method: Method,
        key: &Path,
        source: Option<&Path>,
    ) -> Result<HttpResponse> {
        let deadline = Instant::now() + RETRIES.retry_timeout;
        let mut backoff = Backoff::new(RETRIES.backoff.init_backoff, RETRIES.backoff.max_backoff);
        loop {
            match self.attempt(&method, key, source).await {
                Ok(response) if response.status().is_success() => return Ok(response),
                Ok(_) => return Err(Error::NotFound { path: key.to_string(), source: "".into() }),
                Err(error)
                    if error.kind() == HttpErrorKind::Request && Instant::now() < deadline => {}
                Err(error) => {
                    return Err(Error::Generic {
                        store: Service::Azure.name(),
                        source: error.into(),
                    });
                }
            }
            SystemClock.sleep(backoff.next_delay()).await;
        }
    }

    /// Returns a response that is successful, or says that the blob is missing.
    async fn attempt(
        &self,
        method: &Method,
        key: &Path,
        source: Option<&Path>,
    ) -> Result<HttpResponse, HttpError> {
        let mut request =
            hyper::Request::builder().method(method).uri(self.url(key)).header(CONTENT_LENGTH, 0);
        if let Some(source) = source {
            request = request.header(COPY_SOURCE, self.url(source));
        }
        let request =
            request.body(HttpRequestBody::empty()).map_err(|error| fatal(error.to_string()))?;
        let response = self.transport.call(request).await?;
        match response.status() {
            status if status.is_success() || status == StatusCode::NOT_FOUND => Ok(response),
            status => {
                Err(retryable(Refusal { status, code: String::new(), message: String::new() }))
            }
        }
    }

    fn url(&self, key: &Path) -> String {
        let Container { endpoint, name, .. } = &self.container;
        format!("{endpoint}/{name}/{}", utf8_percent_encode(key.as_ref(), ESCAPED))
    }
}
