//! A store in memory whose writes can fail, and whose calls let other tasks run.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::Bytes;
use futures::TryStreamExt as _;
use futures::stream::BoxStream;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt as _, PutMultipartOptions, PutOptions, PutPayload, PutResult,
    Result,
};
use rainstorm_base::sync::lock;
use rainstorm_sdfs::{FsError, FsErrorKind};
use tokio::task::yield_now;

/// How the write of a record fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Lost,
    ReplyLost,
    Full,
    /// The write is applied, but SDFS reports that it is unavailable.
    QuorumLost,
}

#[derive(Debug, Default)]
pub(super) struct FaultyStore {
    files: InMemory,
    faults: Mutex<Vec<Fault>>,
}

impl FaultyStore {
    pub(super) fn as_dyn(self: &Arc<Self>) -> Arc<dyn ObjectStore> {
        Arc::<Self>::clone(self)
    }

    /// Makes the next writes of records fail.
    pub(super) fn inject(&self, faults: &[Fault]) {
        *lock(&self.faults) = faults.iter().rev().copied().collect();
    }

    /// Returns the files of the timeline.
    pub(super) async fn contents(&self) -> BTreeMap<Path, Bytes> {
        let (mut listed, mut contents) = (self.list(Some(&"catalog".into())), BTreeMap::new());
        while let Some(file) = listed.try_next().await.unwrap() {
            let bytes = self.files.get(&file.location).await.unwrap().bytes().await.unwrap();
            contents.insert(file.location, bytes);
        }
        contents
    }
}

impl fmt::Display for FaultyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FaultyStore")
    }
}

fn failure(kind: FsErrorKind) -> Error {
    let error = FsError::Remote { kind, reason: "an injected fault".to_owned() };
    Error::Generic { store: "FaultyStore", source: Box::new(error) }
}

#[async_trait]
impl ObjectStore for FaultyStore {
    async fn put_opts(&self, path: &Path, body: PutPayload, how: PutOptions) -> Result<PutResult> {
        yield_now().await;
        let fault = path.as_ref().contains("/records/").then(|| lock(&self.faults).pop()).flatten();
        match fault {
            Some(Fault::Lost) => Err(failure(FsErrorKind::Retry)),
            Some(Fault::Full) => Err(failure(FsErrorKind::Unavailable)),
            Some(Fault::ReplyLost) => {
                self.files.put_opts(path, body, how).await.and(Err(failure(FsErrorKind::Retry)))
            }
            Some(Fault::QuorumLost) => {
                let stored = self.files.put_opts(path, body, how).await;
                stored.and(Err(failure(FsErrorKind::Unavailable)))
            }
            None => self.files.put_opts(path, body, how).await,
        }
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.files.put_multipart_opts(path, options).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        yield_now().await;
        self.files.get_opts(path, options).await
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.files.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.files.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.files.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.files.copy_opts(from, to, options).await
    }
}
