//! The name of a stored run: `FILE-LAYOUT.run`, or `FILE-LAYOUT-OMITTED.run` if it lacks some columns.

use std::fmt;
use std::sync::Arc;

use object_store::path::Path;

use super::cache::CacheKey;
use super::layout::{ColumnSet, Layout, Name};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StoredName {
    pub(super) file: Name,
    /// The layout with all columns.
    pub(super) layout: Name,
    pub(super) columns: ColumnSet,
}

impl StoredName {
    pub(super) fn new(file: Name, layout: &Arc<Layout>) -> Self {
        Self { file, layout: layout.whole().name, columns: layout.columns() }
    }

    pub(super) fn parse(path: &Path) -> Option<Self> {
        let parts = path.filename()?.strip_suffix(".run")?.split('-');
        let mut parts = parts.map(|part| Name::from_str_radix(part, 16).ok());
        let file = parts.next()??;
        let layout = parts.next()??;
        Some(Self { file, layout, columns: ColumnSet(!parts.next().unwrap_or(Some(0))?) })
    }

    /// Returns the key under which a reader of exactly these columns caches the run.
    pub(super) const fn cache_key(self) -> CacheKey {
        CacheKey::File(self.layout ^ !self.columns.0, self.file)
    }
}

impl fmt::Display for StoredName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}-{:032x}", self.file, self.layout)?;
        if self.columns != ColumnSet::ALL {
            write!(f, "-{:x}", !self.columns.0)?;
        }
        f.write_str(".run")
    }
}
