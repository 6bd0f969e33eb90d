//! The changes of a relation at one timestamp.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};

use super::part::Part;
use super::rows::input::Input;
use super::rows::{Limits, cancel};

/// The changes of a relation at one timestamp, or the merged ones of several.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Change {
    /// The timestamp of the first of the merged changes, and otherwise `at`.
    pub first_at: Timestamp,
    /// The timestamp from which the relation has these changes.
    pub at: Timestamp,
    /// The rows. Only their sum counts: a retraction may precede the insertion that it cancels.
    pub parts: Vec<Part>,
    /// Whether a job or a maintenance statement made the change in the files, which thus have it.
    pub is_stored: bool,
    /// Whether it comes from an UPDATE or a DELETE, after which no job may roll the table back.
    pub is_update: bool,
    /// For an `http` table, the offset of the first row.
    pub first_row: u64,
    /// For an `http` table, what its connector has committed with the rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// Reads the sum of parts with these columns, in bounded memory.
///
/// If no part has a retraction, the rows keep their order. Otherwise no row is both retracted and
/// inserted, and the retractions come first.
pub fn net(
    parts: Vec<Part>,
    columns: &SchemaRef,
    context: &ConnectorContext,
) -> BoxStream<'static, Result<Batch>> {
    let inputs: Vec<Input> =
        Part::coalesce(parts).iter().map(|part| part.input(None, context)).collect();
    let (columns, limits) = (Arc::clone(columns), Limits::of(context));
    let batches = async move {
        let inputs = cancel(inputs, &columns, limits).await?;
        Ok::<_, Error>(Input::read_all(retractions_first(&inputs), &columns))
    };
    stream::once(batches).try_flatten().boxed()
}

/// Returns the retractions of all inputs, followed by their insertions.
pub(super) fn retractions_first(inputs: &[Input]) -> Vec<Input> {
    inputs.iter().map(Input::retractions).chain(inputs.iter().map(Input::insertions)).collect()
}
