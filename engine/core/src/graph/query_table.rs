//! The tables in the plan of a batch query.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::internal_err;
use datafusion::datasource::{DefaultTableSource, provider_as_source};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, TableSource, TableType};
use datafusion::physical_plan::ExecutionPlan;

use super::SourceSpec;

/// The serializable placeholder for a table in the plan of a [`BatchQuery`](super::BatchQuery). A
/// readable table replaces it when the query runs.
#[derive(Debug)]
pub struct QueryTable(SourceSpec);

impl QueryTable {
    /// Creates the table source for a scan of `spec`.
    #[must_use]
    pub fn source(spec: SourceSpec) -> Arc<dyn TableSource> {
        provider_as_source(Arc::new(Self::new(spec)))
    }

    /// Creates the placeholder for a source.
    #[must_use]
    pub fn new(spec: SourceSpec) -> Self {
        Self(spec)
    }

    /// Returns the source that is read.
    #[must_use]
    pub fn spec(&self) -> &SourceSpec {
        &self.0
    }

    /// Returns the source that a scan reads, if it is such a placeholder.
    #[doc(hidden)]
    #[must_use]
    pub fn spec_of(source: &Arc<dyn TableSource>) -> Option<&SourceSpec> {
        let source: &dyn std::any::Any = source.as_ref();
        let table = &source.downcast_ref::<DefaultTableSource>()?.table_provider;
        table.downcast_ref::<Self>().map(Self::spec)
    }
}

#[async_trait]
impl TableProvider for QueryTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.0.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    async fn scan(
        &self,
        _: &dyn Session,
        _: Option<&Vec<usize>>,
        _: &[Expr],
        _: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        internal_err!("table '{}' was scanned before its placeholder was replaced", self.0.table)
    }
}
