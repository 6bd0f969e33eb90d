//! The error type of commands, and the exit status of each error.

use std::error::Error;
use std::io;
use std::process::ExitCode;

use rainstorm_base::data_directory::IdentityError;
use rainstorm_net::failure::{describe_failure, key_mismatch};
use rainstorm_sdfs::FsError;
use tonic::Status;

use super::stderr::write_stderr;

pub(crate) type Result<T, E = CliError> = std::result::Result<T, E>;

/// The reason why a command did not succeed.
#[derive(Debug)]
pub(crate) enum CliError {
    /// An error that has not been printed yet. Exit status 1.
    Failed { message: String, causes: Vec<String> },
    /// An error that has already been printed. Exit status 1.
    Reported,
    /// The output may be incomplete, and a warning has been printed. Exit status 2.
    Incomplete,
    /// A plan has changes, and has been printed. Exit status 3.
    HasChanges,
    /// The user pressed Ctrl-C. Exit status 130.
    Interrupted,
    /// The reader closed standard output. Nothing is printed. Exit status 141.
    OutputClosed,
}

impl CliError {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self::Failed { message: message.into(), causes: Vec::new() }
    }

    /// Wraps `error` in a message that says which operation failed.
    pub(crate) fn failed(context: impl Into<String>, error: &dyn Error) -> Self {
        Self::Failed { message: context.into(), causes: chain(error) }
    }

    /// Converts an error whose own message says which operation failed.
    pub(crate) fn from_error(error: &dyn Error) -> Self {
        let mut causes = chain(error);
        Self::Failed { message: causes.remove(0), causes }
    }

    #[expect(clippy::needless_pass_by_value, reason = "for map_err")]
    pub(crate) fn io(context: impl Into<String>, error: io::Error) -> Self {
        Self::failed(context, &error)
    }

    /// Converts the error status of a call to a master.
    pub(crate) fn status(status: &Status) -> Self {
        if let Some(trouble) = key_mismatch(status) {
            return Self::new(format!("cannot connect to the master: {trouble}"));
        }
        match status.code() {
            tonic::Code::Unavailable | tonic::Code::Unknown => {
                Self::new(format!("lost the master: {}", describe_failure(status)))
            }
            _ => Self::new(status.message()),
        }
    }

    /// Prints the error, if necessary, and returns the exit status.
    pub(crate) fn report(&self) -> ExitCode {
        match self {
            Self::Failed { message, causes } => {
                let causes = causes.iter().flat_map(|cause| ["  caused by: ", cause, "\n"]);
                write_stderr(&format!("error: {message}\n{}", causes.collect::<String>()));
                ExitCode::FAILURE
            }
            Self::Reported => ExitCode::FAILURE,
            Self::Incomplete => ExitCode::from(2),
            Self::HasChanges => ExitCode::from(3),
            // What a shell reports of SIGINT and SIGPIPE.
            Self::Interrupted => ExitCode::from(130),
            Self::OutputClosed => ExitCode::from(141),
        }
    }
}

impl From<FsError> for CliError {
    fn from(error: FsError) -> Self {
        Self::from_error(&error)
    }
}

impl From<rainstorm_core::Error> for CliError {
    fn from(error: rainstorm_core::Error) -> Self {
        Self::from_error(&error)
    }
}

impl From<IdentityError> for CliError {
    fn from(error: IdentityError) -> Self {
        Self::from_error(&error)
    }
}

impl From<object_store::Error> for CliError {
    /// Drops the wrapper that `object_store` puts around the store's own message.
    fn from(error: object_store::Error) -> Self {
        Self::from_error(error.source().unwrap_or(&error))
    }
}

/// Messages of the transport layer that add nothing to their causes.
const TRANSPORT_MESSAGES: [&str; 2] = ["transport error", "tcp connect error"];

/// Returns the messages of an error and its causes, without duplicates.
fn chain(error: &dyn Error) -> Vec<String> {
    let mut chain: Vec<String> = Vec::new();
    let mut next = Some(error);
    while let Some(error) = next {
        let text = error.to_string();
        let is_noise = error.source().is_some() && TRANSPORT_MESSAGES.contains(&text.as_str());
        if !is_noise && chain.last().is_none_or(|before| !before.ends_with(&text)) {
            chain.push(text);
        }
        next = error.source();
    }
    chain
}
