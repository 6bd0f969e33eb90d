//! Readers that keep replaced files beyond their grace period.

use std::collections::BTreeSet;
use std::sync::Arc;

type LeasedFiles = dyn Fn() -> BTreeSet<String> + Send + Sync;

/// An extension of the storage with which one table is maintained. It returns the names of the files that
/// readers still need.
#[derive(Clone)]
pub struct FileLeases(pub Arc<LeasedFiles>);
