//! The changes of a relation at one timestamp.

use arrow::datatypes::SchemaRef;
use futures::stream::BoxStream;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Timestamp;
use serde::{Deserialize, Serialize};

use super::part::Part;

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
    _parts: Vec<Part>,
    _columns: &SchemaRef,
    _context: &ConnectorContext,
) -> BoxStream<'static, Result<Batch>> {
    todo!()
}
