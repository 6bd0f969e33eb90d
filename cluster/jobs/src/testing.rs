//! Test support: an in-memory object store that loses writes or their replies.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use futures::stream::{self, BoxStream};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};

/// The outcome of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteOutcome {
    /// The write is applied and acknowledged.
    Done,
    /// The write is lost.
    Lost,
    /// The write is applied, but its reply is lost.
    ReplyLost,
}

/// A store whose next writes have the injected outcomes. Later writes succeed.
#[derive(Debug, Default)]
pub struct LossyStore {
    inner: InMemory,
    outcomes: Mutex<VecDeque<WriteOutcome>>,
    /// Whether the next listing fails.
    pub fails_listing: AtomicBool,
}

impl LossyStore {
    /// Appends outcomes for the next writes.
    ///
    /// # Panics
    /// If another thread has panicked while using the store.
    pub fn inject(&self, outcomes: &[WriteOutcome]) {
        self.outcomes.lock().expect("not poisoned").extend(outcomes);
    }
}

impl fmt::Display for LossyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LossyStore")
    }
}

#[async_trait]
impl ObjectStore for LossyStore {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        let outcome =
            self.outcomes.lock().expect("not poisoned").pop_front().unwrap_or(WriteOutcome::Done);
        let timeout = || Error::Generic { store: "LossyStore", source: "timed out".into() };
        if outcome == WriteOutcome::Lost {
            return Err(timeout());
        }
        let result = self.inner.put_opts(location, payload, options).await;
        if outcome == WriteOutcome::ReplyLost { Err(timeout()) } else { result }
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.inner.put_multipart_opts(location, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.inner.get_opts(location, options).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.inner.delete_stream(locations)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        if self.fails_listing.swap(false, Ordering::Relaxed) {
            let error = Error::Generic { store: "LossyStore", source: "timed out".into() };
            return Box::pin(stream::iter([Err(error)]));
        }
        self.inner.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.inner.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.inner.copy_opts(from, to, options).await
    }
}
