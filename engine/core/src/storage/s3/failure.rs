//! The errors of the store. Each names the bucket and the action.

use std::error::Error as StdError;
use std::{fmt, io};

use object_store::Error;
use object_store::client::{HttpError, HttpErrorKind};
use reqwest::StatusCode;

use super::service::Service;

/// Parts of the error codes that ask for a retry. Services send them with various statuses, and in
/// variants such as `SlowDownWrite` and `KMS.ThrottlingException`.
const TRANSIENT_CODES: [&str; 13] = [
    "BandwidthLimitExceeded",
    "InternalError",
    "OperationAborted",
    "OperationTimedOut",
    "PendingCopyOperation",
    "RequestLimitExceeded",
    "RequestTimeout",
    "ServerBusy",
    "ServiceUnavailable",
    "SlowDown",
    "Throttl",
    "ThroughputExceeded",
    "TooManyRequests",
];
/// Parts of the error codes that ask for new credentials or a new signature.
const EXPIRY_CODES: [&str; 4] =
    ["ExpiredToken", "RequestExpired", "TokenExpired", "TokenRefreshRequired"];

/// An error response of the service.
#[derive(Debug)]
pub(super) struct Refusal {
    pub(super) status: StatusCode,
    /// The error code, such as `AccessDenied`. It is empty if the response has no body.
    pub(super) code: String,
    pub(super) message: String,
}

impl Refusal {
    pub(super) fn lacks_bucket(&self) -> bool {
        ["NoSuchBucket", "ContainerNotFound"].contains(&self.code.as_str())
    }

    /// Finds the response that caused an error.
    pub(super) fn of<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a Self> {
        causes(error).find_map(<dyn StdError>::downcast_ref)
    }

    /// Returns whether another attempt may succeed.
    pub(super) fn is_transient(&self) -> bool {
        self.is_expiry() || TRANSIENT_CODES.iter().any(|part| self.code.contains(part))
    }

    /// Returns whether other credentials may help.
    pub(super) fn blames_keys(&self) -> bool {
        self.is_expiry() || matches!(self.status.as_u16(), 401 | 403)
    }

    /// Returns whether the token or the signature is too old.
    fn is_expiry(&self) -> bool {
        EXPIRY_CODES.iter().any(|part| self.code.contains(part))
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.code.as_str(), self.message.trim_end_matches('.')) {
            ("", _) => write!(f, "status {}", self.status),
            (code, "") => f.write_str(code),
            (code, message) => write!(f, "{code}: {message}"),
        }
    }
}

impl StdError for Refusal {}

fn causes<'a>(
    error: &'a (dyn StdError + 'static),
) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

/// Returns the status of the response that caused a client's error, unless the request was retried.
pub(super) fn final_status(error: &Error) -> Option<StatusCode> {
    Refusal::of(error).filter(|_| !was_retried(error)).map(|refusal| refusal.status)
}

fn was_retried(error: &Error) -> bool {
    let mut failures = causes(error).filter_map(<dyn StdError>::downcast_ref::<HttpError>);
    failures.any(|failure| failure.kind() == HttpErrorKind::Request)
}

/// Returns whether an error of a store was caused by a missing permission.
#[doc(hidden)]
pub fn is_denied(error: &(dyn StdError + 'static)) -> bool {
    let mut failures = causes(error).filter_map(<dyn StdError>::downcast_ref::<io::Error>);
    failures.any(|failure| failure.kind() == io::ErrorKind::PermissionDenied)
}

/// Returns an error after which the request is sent again.
pub(super) fn retryable(error: impl StdError + Send + Sync + 'static) -> HttpError {
    HttpError::new(HttpErrorKind::Request, error)
}

/// Returns an error after which the request is not sent again.
pub(super) fn fatal(message: String) -> HttpError {
    HttpError::new(HttpErrorKind::Unknown, io::Error::other(message))
}

impl Service {
    fn denied(self, message: String) -> Error {
        let source = Box::new(io::Error::new(io::ErrorKind::PermissionDenied, message));
        Error::Generic { store: self.name(), source }
    }

    /// Returns an error that no retry resolves, so that a job fails instead of restarting.
    pub(super) fn permanent(self, message: String) -> Error {
        let source = Box::new(io::Error::new(io::ErrorKind::InvalidInput, message));
        Error::Generic { store: self.name(), source }
    }

    /// Returns an error after which a job restarts.
    pub(super) fn transient(self, message: String) -> Error {
        Error::Generic { store: self.name(), source: message.into() }
    }

    /// Words a client's error. `action` is a verb phrase such as `read 'a/b'`. The errors that callers
    /// match, such as `NotFound`, keep their variants.
    pub(super) fn describe(self, bucket: &str, action: &str, error: Error) -> Error {
        let (noun, scheme) = (self.noun(), self.scheme());
        let what = format!("the request to {action} in {noun} '{bucket}'");
        if let Some(refusal) = Refusal::of(&error) {
            return match refusal.status.as_u16() {
                _ if was_retried(&error) => {
                    self.transient(format!("{what} keeps failing ({refusal})"))
                }
                _ if refusal.lacks_bucket() => {
                    self.permanent(format!("{what} failed: the {noun} does not exist"))
                }
                301 if self == Self::S3 => self.permanent(format!(
                    "{what} failed: the bucket is in another region; set 's3.region' or AWS_REGION"
                )),
                401 | 403 => self.denied(format!(
                    "{what} was denied ({refusal}); check the keys and the {noun}'s policy"
                )),
                _ => self.permanent(format!("{what} was refused ({refusal})")),
            };
        }
        match error {
            Error::Generic { source, .. } => {
                self.transient(format!("{what} failed: {}", reason(&*source)))
            }
            Error::NotFound { path, .. } => Error::NotFound {
                path: format!("{scheme}://{bucket}/{path}"),
                source: "no such key".into(),
            },
            Error::AlreadyExists { path, .. } => {
                let source = format!("file {scheme}://{bucket}/{path} already exists").into();
                Error::AlreadyExists { path, source }
            }
            other => other,
        }
    }

    /// Returns the error for a bucket whose name or options are invalid.
    pub(super) fn unusable(self, bucket: &str, reason: &str) -> Error {
        self.permanent(format!("cannot use {} '{bucket}': {reason}", self.noun()))
    }
}

/// Returns an error's message with its root cause, which HTTP libraries leave out.
fn reason(error: &(dyn StdError + 'static)) -> String {
    let root = causes(error).last();
    let (text, root) = (error.to_string(), root.unwrap_or(error).to_string());
    let text = text.replace("HTTP error: ", "");
    if text.ends_with(&root) { text } else { format!("{text}: {root}") }
}
