//! Tells the physical columns of a connector's schema from its metadata columns.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};

use crate::graph::ScanRequest;
use crate::option::metadata_key;

/// The parts of a schema that a connector reads or writes.
///
/// Metadata columns follow the physical columns. Each has the type that the connector declared.
#[derive(Debug, Clone)]
pub struct TableLayout {
    /// The physical columns, which a format decodes or encodes.
    pub physical: SchemaRef,
    /// The key of each metadata column, with its index in the whole schema.
    pub metadata: Vec<(String, usize)>,
}

impl TableLayout {
    /// Divides the schema of a table, a source or a sink.
    #[must_use]
    pub fn of(schema: &Schema) -> Self {
        let (mut physical, mut metadata) = (Vec::new(), Vec::new());
        for (index, field) in schema.fields().iter().enumerate() {
            match metadata_key(field) {
                Some(key) => metadata.push((key.to_owned(), index)),
                None => physical.push(Arc::clone(field)),
            }
        }
        Self { physical: Arc::new(Schema::new(physical)), metadata }
    }

    /// Returns the index of a metadata column in the whole schema.
    #[must_use]
    pub fn index_of(&self, key: &str) -> Option<usize> {
        self.metadata.iter().find(|(known, _)| known == key).map(|(_, index)| *index)
    }

    /// Returns the [`ScanRequest::primary_key`] in the options of an upsert source.
    #[must_use]
    pub fn primary_key(options: &BTreeMap<String, String>) -> Vec<usize> {
        ScanRequest::of(options).primary_key
    }
}
