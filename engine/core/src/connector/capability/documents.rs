//! Tables that hold a JSON document for each row, such as a search index.
//!
//! Anybody can store any document there, so VERIFY does not read them back as rows. It turns the rows of
//! the relation into documents, and compares those.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use async_trait::async_trait;
use futures::stream::BoxStream;

use crate::Result;
use crate::connector::{ConnectorContext, SinkWriter};
use crate::graph::SinkSpec;
use crate::option::OptionResult;

/// Returns the columns in which documents are compared. The id is empty if the table has no key, and equal
/// documents have the same text.
pub fn document_schema() -> SchemaRef {
    let fields = ["id", "document"].map(|name| Field::new(name, DataType::Utf8View, true));
    Arc::new(Schema::new(fields.to_vec()))
}

/// A connector whose tables hold documents.
pub trait DocumentStore: Sync {
    /// Returns the documents of a sink's table.
    fn documents(
        &self,
        spec: &SinkSpec,
        context: &ConnectorContext,
    ) -> OptionResult<Arc<dyn Documents>>;
}

/// The documents of one table, in batches of the [`document_schema`].
#[async_trait]
pub trait Documents: Send + Sync {
    /// Returns the documents that the sink writes for rows.
    async fn of_rows(&self, rows: RecordBatch) -> Result<RecordBatch>;

    /// Returns whether a stored document has anything but the sink's columns, so that others may need it.
    fn has_other_fields(&self, document: &str) -> bool;

    /// Returns the number of stored documents.
    async fn count(&self) -> Result<i64>;

    /// Reads each stored document once.
    async fn scan(&self) -> Result<BoxStream<'static, Result<RecordBatch>>>;

    /// Returns a writer that replaces and deletes documents at once, whoever has written them.
    async fn repairer(&self) -> Result<Box<dyn SinkWriter>>;
}
