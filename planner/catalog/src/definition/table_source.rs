//! Catalog tables as DataFusion table sources.

use std::any::Any;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::logical_expr::TableSource;

use super::TableDefinition;

/// The source of a `TableScan`: the physical columns of a catalog table.
///
/// Lowering and batch planning get the table's definition from it.
#[derive(Debug)]
pub struct CatalogTable {
    definition: Arc<TableDefinition>,
    schema: SchemaRef,
}

impl CatalogTable {
    pub fn new(definition: Arc<TableDefinition>) -> Self {
        let schema = definition.physical_schema();
        Self { definition, schema }
    }

    /// Returns the table's definition.
    #[must_use]
    pub fn definition(&self) -> &Arc<TableDefinition> {
        &self.definition
    }

    /// Returns the definition behind a scan's source, if that is a catalog table.
    #[must_use]
    pub fn definition_of(source: &Arc<dyn TableSource>) -> Option<&Arc<TableDefinition>> {
        let source: &dyn Any = source.as_ref();
        source.downcast_ref::<Self>().map(Self::definition)
    }
}

impl TableSource for CatalogTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }
}
