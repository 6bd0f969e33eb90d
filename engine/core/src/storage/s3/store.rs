//! An object store over all buckets that one set of options reaches.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use chrono::SubsecRound as _;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{
    CopyMode, CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use rainstorm_macros::boxed;

use super::bucket::{Bucket, is_probe};
use super::given::Options;
use super::keys::{UNREADABLE, unreadable_path};
use super::resolver::{References, Resolver};
use super::service::Service;
use super::usage::Usage;
use crate::ErrorKind;

/// The first segment of a qualified path on S3. `Path::from("s3://bucket/key")` has it.
pub const QUALIFIER: &str = "s3:";
/// How many objects are deleted at once.
const DELETES_AT_ONCE: usize = 16;

/// An object store whose paths are `bucket/key`. Cheap to create and to clone: options are resolved
/// at the first request, and the process shares its connections.
///
/// A rename is a copy and a deletion. There are no conditional copies.
#[derive(Clone)]
pub struct S3Store {
    /// One for each service.
    resolvers: [Arc<Resolver>; 3],
    /// The service of the paths that are not qualified.
    service: Service,
    is_qualified: bool,
    usage: Usage,
}

/// A path, split at its bucket.
struct Place {
    bucket: Arc<Bucket>,
    /// The path of the bucket itself.
    root: Path,
    key: Path,
}

impl S3Store {
    pub(in crate::storage) fn new(options: &Options, references: Arc<dyn References>) -> Self {
        let resolvers = Service::ALL
            .map(move |service| Arc::new(Resolver::new(service, options, Arc::clone(&references))));
        Self { resolvers, service: Service::S3, is_qualified: false, usage: Usage::General }
    }

    pub(in crate::storage) fn for_catalog(self) -> Self {
        Self { usage: Usage::Catalog, ..self }
    }

    pub(in crate::storage) fn on(self, service: Service) -> Self {
        Self { service, ..self }
    }

    pub(super) fn resolver(&self, service: Service) -> &Arc<Resolver> {
        &self.resolvers[service as usize]
    }

    /// Returns the store with paths of the form `s3:/bucket/key` or `gs:/bucket/key`, which can be
    /// told from the paths of other stores.
    #[must_use]
    pub fn qualified(self) -> Self {
        Self { is_qualified: true, ..self }
    }

    /// Checks that an object could be written at `path`.
    ///
    /// # Errors
    /// If the bucket is missing, denies writes or does not support conditional writes.
    #[boxed]
    pub async fn check_writable(&self, path: &Path) -> Result<()> {
        let place = self.object(path).await?;
        place.bucket.writer(&place.key).await.map(drop)
    }

    fn service_of(&self, path: &Path) -> Service {
        Service::of_path(path).filter(|_| self.is_qualified).unwrap_or(self.service)
    }

    async fn bucket(&self, service: Service, name: &str) -> Result<Arc<Bucket>> {
        service.check_bucket(name).map_err(|message| service.permanent(message))?;
        let resolver = self.resolver(service);
        let access = resolver.access().await.map_err(|error| match error.kind() {
            ErrorKind::Invalid => service.unusable(name, &error.to_string()),
            _ => service.transient(format!("cannot use {} '{name}': {error}", service.noun())),
        })?;
        Bucket::open(&access, resolver, name, self.usage)
    }

    /// Returns the number of segments before a path's key.
    fn depth(&self) -> usize {
        1 + usize::from(self.is_qualified)
    }

    /// Splits a path. Returns `None` if it has no bucket.
    async fn place(&self, path: &Path) -> Result<Option<Place>> {
        let Some(name) = path.as_ref().split('/').nth(self.depth() - 1).filter(|it| !it.is_empty())
        else {
            return Ok(None);
        };
        let bucket = self.bucket(self.service_of(path), name).await?;
        let root = path.parts().take(self.depth()).collect();
        Ok(Some(Place { bucket, root, key: path.parts().skip(self.depth()).collect() }))
    }

    /// Splits the path of an object.
    async fn object(&self, path: &Path) -> Result<Place> {
        let place = self.place(path).await?.filter(|place| !place.key.is_root());
        let service = self.service_of(path);
        place.ok_or_else(|| service.permanent(service.form().to_owned()))
    }

    fn list_after(
        &self,
        prefix: Option<&Path>,
        offset: Option<Path>,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        let (store, prefix) = (self.clone(), prefix.cloned().unwrap_or_default());
        let list = async move {
            let Some(Place { bucket, root, key }) = store.place(&prefix).await? else {
                return Ok::<_, Error>(stream::empty().boxed());
            };
            let start: Option<Path> =
                offset.as_ref().and_then(|it| Some(it.prefix_match(&root)?.collect()));
            // Not every version of Azure's service can start at a key.
            let objects = match start.filter(|_| bucket.service != Service::Azure) {
                Some(start) => bucket.client.list_with_offset(Some(&key), &start),
                None => bucket.client.list(Some(&key)),
            };
            let objects = objects
                .map_ok(move |meta| below(&root, meta))
                .try_filter(move |meta| {
                    let is_after = offset.as_ref().is_none_or(|it| meta.location > *it);
                    std::future::ready(is_after && !is_probe(&meta.location))
                })
                .map_err(move |error| bucket.failed("list", &key, error));
            Ok(objects.boxed())
        };
        stream::once(list).try_flatten().boxed()
    }
}

/// Converts an object's metadata from its bucket to the store. Some services list a time or an etag
/// in another form than they give for the object alone, which would look like a change.
fn below(root: &Path, meta: ObjectMeta) -> ObjectMeta {
    ObjectMeta {
        location: root.parts().chain(meta.location.parts()).collect(),
        last_modified: meta.last_modified.trunc_subsecs(0),
        e_tag: meta.e_tag.map(|tag| if tag.ends_with('"') { tag } else { format!("\"{tag}\"") }),
        // A listing has no versions.
        version: None,
        size: meta.size,
    }
}

impl fmt::Debug for S3Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("S3Store")
    }
}

impl fmt::Display for S3Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.service.name())
    }
}

#[async_trait]
impl ObjectStore for S3Store {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        let Place { bucket, key, .. } = self.object(location).await?;
        Ok(PutResult { version: None, ..bucket.put(&key, payload, options).await? })
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let Place { bucket, key, .. } = self.object(location).await?;
        bucket.upload(key, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        if location.parts().count() <= self.depth() {
            let source = "a bucket is a directory".into();
            return Err(Error::NotFound { path: location.to_string(), source });
        }
        let Place { bucket, root, key } = self.object(location).await?;
        if let Some(real) = unreadable_path(key.as_ref()) {
            let action = format!("read '{}' in {bucket}", real.escape_debug());
            return Err(bucket.service.permanent(format!("cannot {action}: {UNREADABLE}")));
        }
        let found = bucket.get(&key, options).await?;
        Ok(GetResult { meta: below(&root, found.meta), ..found })
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let store = self.clone();
        let delete = move |location: Result<Path>| {
            let store = store.clone();
            async move {
                let location = location?;
                let Place { bucket, key, .. } = store.object(&location).await?;
                bucket.delete(&key).await.map(|()| location)
            }
        };
        locations.map(delete).buffered(DELETES_AT_ONCE).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.list_after(prefix, None)
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.list_after(prefix, Some(offset.clone()))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let prefix = prefix.cloned().unwrap_or_default();
        let Some(Place { bucket, root, key }) = self.place(&prefix).await? else {
            return Ok(ListResult { common_prefixes: Vec::new(), objects: Vec::new() });
        };
        let listed = bucket.client.list_with_delimiter(Some(&key)).await;
        let listed = listed.map_err(|error| bucket.failed("list", &key, error))?;
        let prefixes = listed.common_prefixes.iter();
        let objects = listed.objects.into_iter().filter(|meta| !is_probe(&meta.location));
        Ok(ListResult {
            common_prefixes: prefixes.map(|it| root.parts().chain(it.parts()).collect()).collect(),
            objects: objects.map(|meta| below(&root, meta)).collect(),
        })
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        let (from, to) = (self.object(from).await?, self.object(to).await?);
        if from.root != to.root || matches!(options.mode, CopyMode::Create) {
            let source = "objects cannot be copied conditionally or between buckets".into();
            return Err(Error::NotSupported { source });
        }
        to.bucket.copy(&from.key, &to.key).await
    }
}
