//! What the sink needs from a server.

use std::fmt::{Debug, Display};
use std::time::Duration;

use async_trait::async_trait;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::option::{OptionSpec, OptionType, Options};
use rainstorm_core::secret::resolve;
use rainstorm_core::{Error, Result};

pub(crate) const USERNAME: OptionSpec =
    OptionSpec::new("username", OptionType::String, "The user who logs in.");
pub(crate) const PASSWORD: OptionSpec =
    OptionSpec::new("password", OptionType::String, "The password.").secret();
pub(crate) const FORMAT: OptionSpec = OptionSpec::new(
    "format",
    OptionType::Choice(&["json"]),
    "The format of values. Its options apply.",
)
.or("json");

/// A document, or its deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Document {
    pub(crate) id: String,
    /// A JSON object on one line, or `None` for a deletion.
    pub(crate) body: Option<String>,
}

/// How rows become documents, and how those are sent.
#[derive(Debug)]
pub(crate) struct Settings {
    /// Separates the columns of a key in an id.
    pub(crate) delimiter: String,
    /// Whether all members of a document are strings, as the fields of a hash are.
    pub(crate) is_flat: bool,
    pub(crate) batch_documents: usize,
    pub(crate) batch_bytes: usize,
    /// The first and the longest pause before a request is repeated.
    pub(crate) pauses: (Duration, Duration),
    /// How often a request is repeated without progress before the failure is reported.
    pub(crate) retries: u32,
}

/// Who writes a batch.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Author {
    /// A writer of the sink. Each of its batches has a higher version than all earlier batches.
    Sink { writer: usize, version: i64 },
    /// VERIFY … REPAIR, at this time in microseconds.
    Repair { now: i64 },
}

/// What has become of a document. Each text says why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    Written,
    /// The server has a higher version.
    Superseded,
    /// It must be sent again at once. The connection has learned how.
    Resend,
    /// It must be sent again after a pause.
    Retry(String),
    /// The server will never accept it.
    Refused(String),
}

/// An index, or the keys under a prefix.
#[async_trait]
pub(crate) trait Store: Debug + Send + Sync {
    fn settings(&self) -> &Settings;

    /// Logs in, and checks that the server responds.
    async fn connect(&self, context: &ConnectorContext) -> Result<Box<dyn Connection>>;
}

/// A connection to a [`Store`]. It is dropped after an error.
#[async_trait]
pub(crate) trait Connection: Send {
    /// Checks the store before a chunk is sent, and returns a warning. `has_published` is true if the sink has
    /// written to it before.
    async fn inspect(&mut self, has_published: bool) -> Result<Option<String>>;

    /// Sends documents with distinct ids in at most one request, and returns the outcome of each.
    async fn write(&mut self, documents: &[&Document], author: Author) -> Result<Vec<Outcome>>;

    /// Identifies the store by whichever address it was reached, unless the server does not tell this user.
    async fn id(&mut self) -> Option<String>;

    /// Returns a text that changes if the store loses all its documents but keeps its id.
    async fn history(&mut self) -> Result<Option<String>> {
        Ok(None)
    }

    /// Returns the number of stored documents.
    async fn count(&mut self) -> Result<i64>;

    /// Returns the next stored documents, or `None` after the last. Their bodies may be any text.
    async fn next_page(&mut self) -> Result<Option<Vec<Document>>>;
}

/// Returns the value of an option with its references resolved.
pub(crate) async fn resolved(
    options: &Options,
    option: &OptionSpec,
    context: &ConnectorContext,
) -> Result<Option<String>> {
    let Some(value) = options.string(option) else { return Ok(None) };
    Ok(Some(resolve(option.key, value, &context.storage).await?.expose().to_owned()))
}

pub(crate) fn failure(message: impl Display, is_transient: bool) -> Error {
    Error::External { message: message.to_string(), is_transient }
}
