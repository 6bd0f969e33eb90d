//! An object store in memory, whose calls take time and can fail before or after their effect.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt as _, PutMode, PutMultipartOptions, PutOptions, PutPayload,
    PutResult, RenameOptions, Result,
};
use rainstorm_base::sync::lock;

use super::World;
use crate::settings::Mistake;

/// The number of files that [`Mistake::StoreLosesWrites`] loses at a time.
const LOST_FILES: usize = 20;

/// Stands in for SDFS. Clones share their files.
#[derive(Debug, Clone)]
pub(crate) struct Store {
    world: &'static World,
    files: Arc<InMemory>,
    /// The files that were written on the condition that they did not exist, in order.
    created: Arc<Mutex<Vec<Path>>>,
    /// The number of bytes that have been written.
    pub(crate) written_bytes: Arc<AtomicUsize>,
}

impl Store {
    pub(crate) fn new(world: &'static World) -> Self {
        Self {
            world,
            files: Arc::default(),
            created: Arc::default(),
            written_bytes: Arc::default(),
        }
    }

    /// Returns a store with a copy of the present files.
    pub(crate) fn backup(&self) -> Self {
        Self { files: Arc::new(self.files.fork()), ..Self::new(self.world) }
    }

    /// Makes [`Mistake::StoreLosesWrites`].
    pub(crate) fn lose_last_files(&self) {
        let lost: Vec<_> = lock(&self.created).iter().rev().take(LOST_FILES).cloned().collect();
        let files = Arc::clone(&self.files);
        self.world.background.spawn(async move {
            for path in lost {
                files.delete(&path).await.expect("memory does not fail");
            }
        });
    }

    /// Makes a call. It takes effect also if the caller stops waiting, as it would in a real store.
    async fn call<T: Send + 'static>(
        &self,
        effect: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        let world = self.world;
        let timeout = || Error::Generic { store: "simulation", source: "timed out".into() };
        let call = world.background.spawn(async move {
            world.pause(if world.call_fails() { 0..500 } else { 0..4 }).await;
            if world.call_fails() {
                return Err(timeout());
            }
            let result = effect.await;
            world.pause(if world.call_fails() { 0..500 } else { 0..2 }).await;
            if world.call_fails() { Err(timeout()) } else { result }
        });
        call.await.expect("the store outlives its callers")
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the simulated store")
    }
}

#[async_trait]
impl ObjectStore for Store {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        mut options: PutOptions,
    ) -> Result<PutResult> {
        let Self { world, files, created, .. } = self.clone();
        self.written_bytes.fetch_add(payload.content_length(), Relaxed);
        let path = location.clone();
        if world.has_mistake(Mistake::StoreIgnoresConditions) {
            options.mode = PutMode::Overwrite;
        }
        self.call(async move {
            let creates = options.mode == PutMode::Create;
            let result = files.put_opts(&path, payload, options).await;
            let outcome = if result.is_ok() { "wrote" } else { "refused" };
            world.trace("store", format_args!("{outcome} {path}"));
            lock(&created).extend((creates && result.is_ok()).then_some(path));
            result
        })
        .await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let files = Arc::clone(&self.files);
        let path = location.clone();
        self.call(async move { files.put_multipart_opts(&path, options).await }).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let files = Arc::clone(&self.files);
        let path = location.clone();
        self.call(async move { files.get_opts(&path, options).await }).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let store = self.clone();
        let delete = move |path: Path| {
            let store = store.clone();
            let Self { world, files, .. } = store.clone();
            let effect = async move {
                world.trace("store", format_args!("deleted {path}"));
                files.delete(&path).await.map(|()| path)
            };
            async move { store.call(effect).await }
        };
        locations.and_then(delete).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let store = self.clone();
        let files = Arc::clone(&self.files);
        let prefix = prefix.cloned();
        let effect = async move { files.list(prefix.as_ref()).try_collect::<Vec<_>>().await };
        stream::once(async move { store.call(effect).await })
            .map_ok(|listed| stream::iter(listed).map(Ok))
            .try_flatten()
            .boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let files = Arc::clone(&self.files);
        let prefix = prefix.cloned();
        self.call(async move { files.list_with_delimiter(prefix.as_ref()).await }).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        let files = Arc::clone(&self.files);
        let [from, to] = [from, to].map(Path::clone);
        self.call(async move { files.copy_opts(&from, &to, options).await }).await
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        let files = Arc::clone(&self.files);
        let [from, to] = [from, to].map(Path::clone);
        self.call(async move { files.rename_opts(&from, &to, options).await }).await
    }
}
