//! One object store over SDFS and the checkpoint directories in a cloud.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt as _, PutMultipartOptions, PutOptions, PutPayload, PutResult,
    RenameOptions, Result,
};
use rainstorm_core::ErrorKind;
use rainstorm_core::storage::Storage;

use super::access::{self, is_in_cloud};

/// How many objects of a bucket are deleted at once.
const DELETES_AT_ONCE: usize = 10;
/// How many deletions are passed on to one store together.
const DELETES_PER_STORE: usize = 512;

/// SDFS, except that a path of the form `s3:/bucket/key` leads to S3. Heads, manifests and
/// deployments can therefore name a file in either place by its path alone.
#[derive(Debug, Clone)]
pub struct CheckpointFiles {
    sdfs: Arc<dyn ObjectStore>,
    storage: Storage,
}

impl CheckpointFiles {
    /// Wraps SDFS. `storage` resolves the secrets that the keys for S3 refer to.
    #[must_use]
    pub fn new(sdfs: Arc<dyn ObjectStore>, storage: Storage) -> Self {
        Self { sdfs, storage }
    }

    /// Returns the store of a path. Nothing is cached, so that every node sees changed settings.
    async fn store_of(&self, path: &Path) -> Result<Arc<dyn ObjectStore>> {
        if !is_in_cloud(path) {
            return Ok(Arc::clone(&self.sdfs));
        }
        match access::read(&*self.sdfs, path).await {
            Ok(options) => Ok(Arc::new(self.storage.s3(&options).qualified())),
            Err(error) if error.kind() == ErrorKind::Invalid => {
                Err(Error::NotSupported { source: error.into() })
            }
            Err(error) => Err(Error::Generic { store: "SDFS", source: error.into() }),
        }
    }
}

impl fmt::Display for CheckpointFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.sdfs, f)
    }
}

#[async_trait]
impl ObjectStore for CheckpointFiles {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.store_of(location).await?.put_opts(location, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.store_of(location).await?.put_multipart_opts(location, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.store_of(location).await?.get_opts(location, options).await
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.store_of(location).await?.get_ranges(location, ranges).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let files = self.clone();
        let delete = move |location: Result<Path>| {
            let files = files.clone();
            async move {
                let location = location?;
                let store = files.store_of(&location).await?;
                let deleted = store.delete(&location).await;
                deleted.map(|()| location)
            }
        };
        let sdfs = Arc::clone(&self.sdfs);
        let delete_all = move |locations: Vec<Result<Path>>| {
            let is_in_sdfs = !locations.iter().flatten().any(is_in_cloud);
            let locations = stream::iter(locations);
            if is_in_sdfs {
                // SDFS deletes them with one write to its log.
                return sdfs.delete_stream(locations.boxed());
            }
            locations.map(delete.clone()).buffered(DELETES_AT_ONCE).boxed()
        };
        locations.ready_chunks(DELETES_PER_STORE).flat_map(delete_all).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let Some(prefix) = prefix.filter(|prefix| is_in_cloud(prefix)).cloned() else {
            return self.sdfs.list(prefix);
        };
        let files = self.clone();
        let list = async move { files.store_of(&prefix).await.map(|it| it.list(Some(&prefix))) };
        stream::once(list).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let directory = prefix.cloned().unwrap_or_default();
        self.store_of(&directory).await?.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.store_of(from).await?.copy_opts(from, to, options).await
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        self.store_of(from).await?.rename_opts(from, to, options).await
    }
}
