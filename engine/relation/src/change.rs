//! The changes of a relation at one timestamp.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use serde::{Deserialize, Serialize};

use super::part::Part;
use super::rows::columns::concat;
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
    /// If the merged changes can still be read apart, the timestamp and the number of rows of each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<(Timestamp, u64)>,
}

impl Change {
    /// Returns the timestamp and the number of rows of each change that can be read apart.
    pub fn each_step(&self) -> impl DoubleEndedIterator<Item = (Timestamp, u64)> {
        let whole = || (self.at, self.parts.iter().map(Part::rows).sum());
        self.steps.iter().copied().chain(self.steps.is_empty().then(whole))
    }

    /// Returns its parts for each timestamp after `after`. They have at least these columns.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn split(
        &self,
        after: Timestamp,
        columns: &SchemaRef,
        context: &ConnectorContext,
    ) -> Result<Vec<(Timestamp, Vec<Part>)>> {
        if self.steps.is_empty() || self.at <= after {
            return Ok(Vec::from_iter((self.at > after).then(|| (self.at, self.parts.clone()))));
        }
        // Such changes were merged in memory, so they fit there.
        let mut batches = Vec::new();
        for part in &self.parts {
            batches.extend(part.read(columns, context).try_collect::<Vec<_>>().await?);
        }
        let (rows, mut offset, mut steps) = (concat(columns, &batches)?, 0, Vec::new());
        for (at, count) in self.steps.iter().map(|(at, count)| (*at, *count as usize)) {
            if offset + count > rows.num_rows() {
                return Err(Error::unreadable("the history of a table", "it lacks rows"));
            }
            steps.extend((at > after).then(|| (at, vec![Part::Rows(rows.slice(offset, count))])));
            offset += count;
        }
        Ok(steps)
    }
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
    let inputs = Part::coalesce(parts).iter().map(|part| part.input(None, context)).collect();
    net_of(inputs, columns, context)
}

/// Like [`net`], for any inputs.
pub(super) fn net_of(
    inputs: Vec<Input>,
    columns: &SchemaRef,
    context: &ConnectorContext,
) -> BoxStream<'static, Result<Batch>> {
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
