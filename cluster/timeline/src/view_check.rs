//! A condition that the rows of a view must meet at each of its commits.

use std::sync::Arc;

use futures::future::BoxFuture;
use rainstorm_core::Result;
use rainstorm_relation::{Part, Snapshot};

/// Checks the changes of a view before they are committed.
pub trait ViewCheck: Send + Sync {
    /// Fails if `rows` would violate the condition after `changes`.
    fn check(self: Arc<Self>, rows: Snapshot, changes: Vec<Part>)
    -> BoxFuture<'static, Result<()>>;
}
