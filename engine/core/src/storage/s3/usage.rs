//! What a store needs of its buckets, and the reads of objects that a catalog names.

use std::time::Duration;

use object_store::path::Path;
use object_store::{Error, GetOptions, GetResult, ObjectStore, Result};

/// The pauses before a missing object that a catalog names is asked for again.
const MISSING_PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(600)];

/// What a store needs of its buckets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    /// Listings and conditional writes.
    General,
    /// Neither of them, because a catalog names the objects and orders the commits.
    Catalog,
}

/// Reads an object that should exist. Caches in front of a service may briefly deny that.
#[expect(
    clippy::disallowed_methods,
    reason = "like all retries of requests, it waits in real time"
)]
pub(super) async fn get_named(
    client: &(impl ObjectStore + ?Sized),
    key: &Path,
    options: GetOptions,
) -> Result<GetResult> {
    for pause in MISSING_PAUSES {
        match client.get_opts(key, options.clone()).await {
            Err(Error::NotFound { .. }) => tokio::time::sleep(pause).await,
            result => return result,
        }
    }
    client.get_opts(key, options).await
}
