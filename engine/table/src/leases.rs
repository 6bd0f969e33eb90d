//! Readers that keep replaced files beyond their grace period.

use std::collections::BTreeSet;
use std::sync::Arc;

/// The files that readers still need.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Leased {
    /// The files with these names.
    Files(BTreeSet<String>),
    /// A reader's files are not known, so none may be deleted.
    All,
}

impl Default for Leased {
    fn default() -> Self {
        Self::Files(BTreeSet::new())
    }
}

/// An extension of the storage with which one table is maintained.
#[derive(Clone)]
pub struct FileLeases(pub Arc<dyn Fn() -> Leased + Send + Sync>);
