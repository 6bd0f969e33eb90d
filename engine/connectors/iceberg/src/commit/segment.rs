//! The committable of a writer.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::spec::manifest::ContentFile;
use crate::spec::schema::FieldId;

/// Files that a writer has staged. With a key, they have each key at most once, and replace the rows
/// of their keys in the table and in all earlier segments.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Segment {
    pub(crate) table_uuid: String,
    /// The writer's generation and attempt.
    pub(crate) attempt: (u64, u64),
    /// The number of the writer's earlier segments.
    pub(crate) number: u64,
    pub(crate) key: Vec<FieldId>,
    pub(crate) files: Vec<Arc<ContentFile>>,
    /// A Parquet file with the keys to delete. It does not become a part of the table.
    pub(crate) deleted_keys: Option<ContentFile>,
}

impl Segment {
    /// Returns the URLs of all its files.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &String> {
        self.files.iter().map(Arc::as_ref).chain(&self.deleted_keys).map(|file| &file.path)
    }
}
