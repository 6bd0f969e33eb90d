//! What a reader reports beside its rows: their weights, their origins, and the rejected rows.

use std::fmt::Debug;
use std::sync::Arc;

use arrow::array::Int8Array;

use crate::format::notes::InputNotes;
use crate::option::{OptionSpec, OptionType};

/// The option of every source that decides what happens to a rejected row.
pub const ON_ERROR: OptionSpec = OptionSpec::new(
    "on-error",
    OptionType::Choice(&["fail", "skip", "null"]),
    "What happens to a row that is malformed or fails in a computed column: the job fails, the \
     row is skipped, or its invalid fields become NULL.",
)
.or("fail");

/// The option of every source that names the table for its rejected rows.
pub const DEAD_LETTER_TABLE: OptionSpec = OptionSpec::new(
    "dead-letter.table",
    OptionType::String,
    "The table that receives the rows that are malformed or fail in a computed column.",
);

/// The option of a sink that names the table for the rows that its target rejects.
pub const SINK_DEAD_LETTER_TABLE: OptionSpec = OptionSpec::new(
    "sink.dead-letter.table",
    OptionType::String,
    "The table that receives the rows that cannot be written, such as messages that are too large.",
);

/// Where a row came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    /// The position for people, such as `data/flights.csv:17` or
    /// `topic orders, partition 3, offset 42`.
    pub position: String,
    /// The line or message as it was read, if the source has it.
    pub bytes: Option<Vec<u8>>,
}

/// Describes the input that the rows of one batch came from.
pub trait Origins: Debug + Send + Sync {
    /// Returns the origin of the row with this index. Changes have the same position only if they
    /// come from the same message.
    fn origin(&self, row: usize) -> Origin;

    /// Describes the key of a row's message, to explain why a column of that key is NULL.
    #[doc(hidden)]
    fn describe_key(&self, _row: usize) -> Option<String> {
        None
    }

    /// Returns the warnings about this input.
    #[doc(hidden)]
    fn notes(&self) -> InputNotes {
        InputNotes::default()
    }
}

/// A line or message that did not become a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedRow {
    /// Where it came from.
    pub origin: Origin,
    /// Which field, what was found and what was expected.
    pub reason: String,
}

/// What a reader knows about one read, beside the rows.
#[derive(Debug, Default)]
pub struct RowDetails {
    /// The weight of each row, if the source emits changes: 1 or -1.
    pub weights: Option<Int8Array>,
    /// The malformed input of this read, in order. The task fails, skips it or sends it to the
    /// dead-letter table, as the table's options say.
    pub rejected: Vec<RejectedRow>,
    /// The origins of the rows.
    pub origins: Option<Arc<dyn Origins>>,
}

impl RowDetails {
    /// Returns the warnings about the input of this read.
    #[doc(hidden)]
    #[must_use]
    pub fn notes(&self) -> InputNotes {
        self.origins.as_ref().map_or_default(|origins| origins.notes())
    }
}
