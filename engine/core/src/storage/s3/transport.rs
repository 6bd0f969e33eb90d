//! Signs each attempt of a request, and decides which failures are retried.
//!
//! `object_store` repeats a request only if it knows that this is safe. [`super::bucket`] makes
//! every request safe to repeat, so here all failures but a [`Refusal`] become retryable.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{BackoffConfig, ClientOptions, RetryConfig};
use reqwest::header::{HeaderValue, RANGE};
use reqwest::{Method, StatusCode};
use tokio_util::task::AbortOnDropHandle;

use super::access::{Access, Role};
use super::failure::{Refusal, fatal, retryable};
use super::http::{self, RUNTIME};
use super::keys::{EMPTY_SEGMENT, clean_listing, element};
use super::resolver::Resolver;
use super::service::Service;

/// About half a minute of retries, or two minutes if the requests time out.
pub(super) const RETRIES: RetryConfig = RetryConfig {
    backoff: BackoffConfig {
        init_backoff: Duration::from_millis(50),
        max_backoff: Duration::from_secs(3),
        base: 3.0,
    },
    max_retries: 20,
    retry_timeout: Duration::from_mins(2),
};

/// Sends the requests of one store to one bucket.
#[derive(Clone)]
pub(super) struct Transport {
    pub(super) resolver: Arc<Resolver>,
    /// The access with which the bucket was opened. It is used while the secrets cannot be read.
    pub(super) access: Access,
    pub(super) bucket: String,
    pub(super) role: Role,
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Transport")
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if !request.uri().path().contains(EMPTY_SEGMENT) {
            return self.answer(request).await;
        }
        let response = self.answer(without(request.clone(), EMPTY_SEGMENT)?).await?;
        if response.status() != StatusCode::NOT_FOUND || !request.method().is_safe() {
            return Ok(response);
        }
        // Hadoop's file systems store such an object under the key with single slashes.
        self.answer(without(request, &format!("{EMPTY_SEGMENT}/"))?).await
    }
}

/// Removes a text from the URL of a request.
fn without(mut request: HttpRequest, text: &str) -> Result<HttpRequest, HttpError> {
    let url = request.uri().to_string().replace(text, "");
    *request.uri_mut() =
        url.parse().map_err(|_| fatal("the object's URL is invalid".to_owned()))?;
    Ok(request)
}

impl Transport {
    async fn answer(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let head = (request.method() == Method::HEAD).then(|| request.clone());
        let error = match self.attempt(request).await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let status = Refusal::of(&error).map(|refusal| refusal.status);
        match (head, status) {
            (Some(head), Some(status)) if status.is_client_error() => {
                self.explain(head, error).await
            }
            _ => Err(error),
        }
    }

    /// Sends a request. After a denial it reads the secrets again, and tries them if they have changed.
    async fn attempt(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let access = self.resolver.access().await.unwrap_or_else(|_| self.access.clone());
        let outcome = self.send(request.clone(), &access).await;
        if outcome.as_ref().is_err_and(|error| Refusal::of(error).is_some_and(Refusal::blames_keys))
        {
            self.resolver.forget().await;
            if let Ok(renewed) = self.resolver.access().await
                && renewed != access
            {
                return self.send(request, &renewed).await;
            }
        }
        outcome
    }

    async fn send(
        &self,
        mut request: HttpRequest,
        access: &Access,
    ) -> Result<HttpResponse, HttpError> {
        let runtime = RUNTIME.as_ref().map_err(|error| fatal(error.to_string()))?;
        access.sign(&mut request, &self.bucket, &self.role).await?;
        let task = AbortOnDropHandle::new(runtime.spawn(exchange(self.resolver.service, request)));
        task.await.map_err(retryable)?
    }

    /// Finds out why a HEAD request was refused, by asking for the object's first byte. The response
    /// to HEAD has no body, so throttling and an expired token look like a denial.
    async fn explain(
        &self,
        mut request: HttpRequest,
        refusal: HttpError,
    ) -> Result<HttpResponse, HttpError> {
        *request.method_mut() = Method::GET;
        request.headers_mut().insert(RANGE, HeaderValue::from_static("bytes=0-0"));
        let response = self.attempt(request).await?;
        if response.status() == StatusCode::NOT_FOUND {
            Ok(response)
        } else {
            Err(retryable(refusal))
        }
    }
}

/// Sends a request. The content of an object is streamed. Any other body is read here, so that its
/// loss is retried too.
async fn exchange(service: Service, request: HttpRequest) -> Result<HttpResponse, HttpError> {
    let query = request.uri().query().unwrap_or("");
    let is_listing = query.split('&').any(|pair| ["list-type=2", "comp=list"].contains(&pair));
    let reads_object = [Method::GET, Method::HEAD].contains(request.method()) && !is_listing;
    let response = http::send(request).await?;
    if reads_object && response.status().is_success() {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let body = body.bytes().await.map_err(retryable)?;
    let text = String::from_utf8_lossy(&body);
    check(service, head.status, &text)?;
    let body = if is_listing { Bytes::from(clean_listing(&text)) } else { body.clone() };
    Ok(HttpResponse::from_parts(head, body.into()))
}

/// Fails for the responses that `object_store` would misjudge. A copy, a deletion or the completion
/// of an upload can fail with status 200.
fn check(service: Service, status: StatusCode, body: &str) -> Result<(), HttpError> {
    let error = body.split_once("<Error").map_or("", |(_, error)| error);
    let code = element(error, "Code");
    // Azure adds lines with the id and the time of the request.
    let message = element(error, "Message").lines().next().unwrap_or("").to_owned();
    let refusal = Refusal { status, code: code.to_owned(), message };
    if refusal.is_transient() {
        return Err(retryable(refusal));
    }
    let is_refused = match status.as_u16() {
        200 => !["", "NoSuchKey"].contains(&code),
        // Azure answers so to an anonymous request for a private container.
        404 if code == "ResourceNotFound" => true,
        404 => refusal.lacks_bucket(),
        // Azure uses these statuses for leases, archived blobs and policies too.
        409 | 412 if service == Service::Azure => {
            !["", "BlobAlreadyExists", "ConditionNotMet"].contains(&code)
        }
        301 | 400..=403 | 405 | 501 => true,
        _ => false,
    };
    if is_refused { Err(HttpError::new(HttpErrorKind::Unknown, refusal)) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(status: u16, code: &str) -> Option<HttpErrorKind> {
        let body = format!("<Error><Code>{code}</Code></Error>");
        check(Service::S3, StatusCode::from_u16(status).unwrap(), &body)
            .err()
            .map(|error| error.kind())
    }

    #[test]
    fn an_error_in_a_successful_response_is_not_missed() {
        assert_eq!(kind(200, "AccessDenied"), Some(HttpErrorKind::Unknown));
        assert_eq!(kind(404, "NoSuchBucket"), Some(HttpErrorKind::Unknown));
        assert_eq!(kind(404, "NoSuchKey"), None);
    }

    #[test]
    fn throttling_and_expired_tokens_are_retried_whatever_their_status() {
        let throttling =
            ["SlowDown", "SlowDownWrite", "KMS.ThrottlingException", "RequestThrottled"];
        let others = ["RequestLimitExceeded", "RequestTimeout", "ExpiredToken", "RequestExpired"];
        for code in throttling.into_iter().chain(others) {
            for status in [200, 400, 403, 409, 503] {
                assert_eq!(kind(status, code), Some(HttpErrorKind::Request), "{status} {code}");
            }
        }
    }
}
