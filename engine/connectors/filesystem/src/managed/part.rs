//! Weighted rows, inline or in a file.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use futures::stream::BoxStream;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Definition;
use serde::{Deserialize, Serialize};

/// Whole rows of a relation, each with the weight 1 or -1. A part has its own schema, and readers
/// match its columns by name.
#[derive(Debug, Clone)]
pub enum Part {
    /// Rows that are stored in the timeline's log.
    Rows(Batch),
    /// Rows in a file of their own.
    File(ChangeFile),
}

/// A file of weighted rows, below `_changes` in the relation's directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeFile {
    /// Its URL, which no other file ever has.
    pub url: String,
    /// The number of rows, whatever their weights.
    pub rows: u64,
    /// Its size.
    pub bytes: u64,
    /// Whether any weight is negative.
    pub has_retractions: bool,
}

impl Part {
    /// Returns the number of rows, whatever their weights.
    pub fn rows(&self) -> u64 {
        match self {
            Self::Rows(batch) => batch.num_rows() as u64,
            Self::File(file) => file.rows,
        }
    }

    /// Returns its size in memory or in its file.
    pub fn bytes(&self) -> u64 {
        match self {
            Self::Rows(batch) => batch.memory_bytes() as u64,
            Self::File(file) => file.bytes,
        }
    }

    /// Returns whether any weight is negative.
    pub fn has_retractions(&self) -> bool {
        match self {
            Self::Rows(batch) => batch.weights().is_some_and(|it| it.values().contains(&-1)),
            Self::File(file) => file.has_retractions,
        }
    }

    /// Joins neighboring inline parts that have the same schema. The rows keep their order.
    pub fn coalesce(_parts: Vec<Self>) -> Vec<Self> {
        todo!()
    }

    /// Reads the rows in their order, with these columns.
    pub fn read(
        &self,
        _columns: &SchemaRef,
        _context: &ConnectorContext,
    ) -> BoxStream<'static, Result<Batch>> {
        todo!()
    }
}

impl Serialize for Part {
    fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
        todo!()
    }
}

impl<'de> Deserialize<'de> for Part {
    fn deserialize<D: serde::Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        todo!()
    }
}

/// Collects rows into parts, in bounded memory. Up to 256 KiB stay inline.
#[derive(Debug)]
pub struct PartWriter {}

impl PartWriter {
    /// Creates a writer of rows with the relation's schema.
    pub fn new(_relation: &Arc<Definition>, _context: &ConnectorContext) -> Self {
        todo!()
    }

    /// Adds rows. Insertions keep their order if there is no retraction. A retraction and an equal
    /// insertion cancel each other if both are still in memory.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn push(&mut self, _batch: Batch) -> Result<()> {
        todo!()
    }

    /// Returns the rows since the last call. No part is empty.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn finish(&mut self) -> Result<Vec<Part>> {
        todo!()
    }

    /// Returns the bytes that it holds.
    pub fn memory_bytes(&self) -> usize {
        todo!()
    }
}
