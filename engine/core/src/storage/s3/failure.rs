//! The errors of the S3 store. Each names the bucket and the action.

use std::error::Error as StdError;
use std::{fmt, io};

use object_store::Error;
use reqwest::StatusCode;

/// The store's name in errors.
const NAME: &str = "S3";

/// An error response of the service.
#[derive(Debug)]
pub(super) struct Refusal {
    pub(super) status: StatusCode,
    /// S3's error code, such as `AccessDenied`. It is empty if the response has no body.
    pub(super) code: String,
    pub(super) message: String,
}

impl Refusal {
    pub(super) const NO_BUCKET: &str = "NoSuchBucket";

    /// Finds the response that caused an error.
    pub(super) fn of(error: &Error) -> Option<&Self> {
        causes(error).find_map(<dyn StdError>::downcast_ref)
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

fn causes(error: &Error) -> impl Iterator<Item = &(dyn StdError + 'static)> {
    std::iter::successors(Some(error as &(dyn StdError + 'static)), |&error| error.source())
}

/// Returns an error that no retry resolves, so that a job fails instead of restarting.
pub(super) fn permanent(message: String) -> Error {
    let source = Box::new(io::Error::new(io::ErrorKind::InvalidInput, message));
    Error::Generic { store: NAME, source }
}

/// Returns an error after which a job restarts.
pub(super) fn transient(message: String) -> Error {
    Error::Generic { store: NAME, source: message.into() }
}

/// Words a client's error. `action` is a verb phrase such as `read 'a/b'`. The errors that callers
/// match, such as `NotFound`, keep their variants.
pub(super) fn describe(bucket: &str, action: &str, error: Error) -> Error {
    let what = format!("the request to {action} in bucket '{bucket}'");
    if let Some(refusal) = Refusal::of(&error) {
        let is_retried = causes(&error)
            .filter_map(<dyn StdError>::downcast_ref::<object_store::client::HttpError>)
            .any(|it| it.kind() == object_store::client::HttpErrorKind::Request);
        return match refusal.status.as_u16() {
            _ if is_retried => transient(format!("{what} keeps failing ({refusal})")),
            _ if refusal.code == Refusal::NO_BUCKET => {
                permanent(format!("{what} failed: the bucket does not exist"))
            }
            301 => permanent(format!(
                "{what} failed: the bucket is in another region; set 's3.region' or AWS_REGION"
            )),
            401 | 403 => permanent(format!(
                "{what} was denied ({refusal}); check the keys and the bucket's policy"
            )),
            _ => permanent(format!("{what} was refused ({refusal})")),
        };
    }
    match error {
        Error::Generic { source, .. } => transient(format!("{what} failed: {}", reason(&*source))),
        Error::NotFound { path, .. } => {
            Error::NotFound { path: format!("s3://{bucket}/{path}"), source: "no such key".into() }
        }
        Error::AlreadyExists { path, .. } => {
            let source = format!("file s3://{bucket}/{path} already exists").into();
            Error::AlreadyExists { path, source }
        }
        other => other,
    }
}

/// Returns an error's message with its root cause, which HTTP libraries leave out.
fn reason(error: &(dyn StdError + 'static)) -> String {
    let root = std::iter::successors(Some(error), |&error| error.source()).last();
    let (text, root) = (error.to_string(), root.unwrap_or(error).to_string());
    let text = text.replace("HTTP error: ", "");
    if text.ends_with(&root) { text } else { format!("{text}: {root}") }
}
