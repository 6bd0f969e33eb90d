//! The requests to one bucket.
//!
//! Any request may be sent again after its response was lost. A conditional put or the completion
//! of an upload then fails because of its own first attempt. So these writes store a random id in
//! the object's metadata, and look for it after such a failure.

use std::fmt;
use std::num::NonZeroUsize;
use std::sync::{Arc, LazyLock, Mutex};

use async_trait::async_trait;
use futures::{FutureExt as _, TryFutureExt as _};
use lru::LruCache;
use object_store::aws::{AmazonS3Builder, AwsCredential, Checksum};
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{
    Attribute, Attributes, Error, GetOptions, GetRange, GetResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt as _, PutMode, PutMultipartOptions, PutOptions, PutPayload,
    PutResult, Result, UpdateVersion, UploadPart,
};
use rainstorm_base::ids::unique_id;
use reqwest::StatusCode;
use tokio::sync::OnceCell;

use super::access::{Access, Role, current};
use super::blobs::Blobs;
use super::failure::final_status;
use super::resolver::Resolver;
use super::service::Service;
use super::transport::{RETRIES, Transport};
use super::usage::{Usage, get_named};
use crate::sync::lock;

/// Begins the name of the object on which conditional writes are tested.
const PROBE: &str = "_probe-";
/// How many buckets a process remembers.
const BUCKETS_MAX: NonZeroUsize = NonZeroUsize::new(256).expect("it is not zero");
/// How often an object is created if the service reports a concurrent write that leaves nothing.
const CONFLICTS_MAX: usize = 8;
/// How often a read is tried if it is denied although the object is listed.
const DENIALS_MAX: usize = 3;

type Buckets = LruCache<(Access, String), Arc<Known>>;

/// What the process knows about a bucket, as one set of credentials reaches it.
struct Known {
    role: Role,
    exists: OnceCell<()>,
    /// Whether writes need checksums. It is set once the probe has passed.
    needs_checksums: OnceCell<bool>,
    /// The same for [`Usage::Catalog`], which has no probe. It is set by the first write.
    catalog_needs_checksums: OnceCell<bool>,
}

impl Known {
    /// Returns the process's entry for a bucket.
    fn of(access: &Access, name: &str) -> Result<Arc<Self>, String> {
        static BUCKETS: LazyLock<Mutex<Buckets>> =
            LazyLock::new(|| Mutex::new(LruCache::new(BUCKETS_MAX)));
        let create = || {
            let role = access.role()?;
            Ok(Arc::new(Self {
                role,
                exists: OnceCell::new(),
                needs_checksums: OnceCell::new(),
                catalog_needs_checksums: OnceCell::new(),
            }))
        };
        lock(&BUCKETS).try_get_or_insert((access.clone(), name.to_owned()), create).cloned()
    }
}

/// Returns the keys and the region that the `s3.*` options of a resolver give.
pub(super) async fn signing_keys(
    resolver: &Resolver,
) -> crate::Result<(Arc<AwsCredential>, String)> {
    let access = resolver.access().await?;
    let none = || crate::Error::Invalid("anonymous access has no keys to sign with".to_owned());
    let Access::S3(amazon) = &access else { return Err(none()) };
    // An entry without a bucket caches the role's keys.
    let known = Known::of(&access, "").map_err(crate::Error::Invalid)?;
    let keys = current(amazon.keys(), known.role.amazon.as_deref()).await.map_err(|error| {
        crate::Error::storage(
            "fetch the keys of the node's role",
            Service::S3.transient(error.to_string()),
        )
    })?;
    Ok((keys.ok_or_else(none)?, amazon.region().to_owned()))
}

/// A client of `object_store` for one bucket.
pub(super) trait Client: ObjectStore + PaginatedListStore {}

impl<T: ObjectStore + PaginatedListStore> Client for T {}

/// A bucket or a container, as one store reaches it.
pub(super) struct Bucket {
    /// The client for all requests but writes, which use [`Self::writer`].
    pub(super) client: Arc<dyn Client>,
    pub(super) service: Service,
    pub(super) name: String,
    /// On S3, the configuration of the client.
    builder: Option<AmazonS3Builder>,
    /// On Azure, the client for copies and deletions.
    blobs: Option<Blobs>,
    known: Arc<Known>,
    usage: Usage,
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Bucket").field(&self.name).finish()
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} '{}'", self.service.noun(), self.name)
    }
}

impl Bucket {
    /// Creates a client for a bucket. It makes no request and opens no connection.
    pub(super) fn open(
        access: &Access,
        resolver: &Arc<Resolver>,
        name: &str,
        usage: Usage,
    ) -> Result<Arc<Self>> {
        let service = resolver.service;
        let invalid = |reason: String| service.unusable(name, &reason);
        let known = Known::of(access, name).map_err(invalid)?;
        let transport = Transport {
            resolver: Arc::clone(resolver),
            access: access.clone(),
            bucket: name.to_owned(),
            role: known.role.clone(),
        };
        let (client, builder, blobs): (Arc<dyn Client>, _, _) = match access {
            Access::S3(amazon) => {
                let mut builder = amazon.builder(name).map_err(invalid)?.with_retry(RETRIES);
                if let Some(role) = &known.role.amazon {
                    builder = builder.with_credentials(Arc::clone(role));
                }
                let builder = builder.with_http_connector(transport);
                (Arc::new(builder.clone().build()?), Some(builder), None)
            }
            Access::Azure(azure) => {
                let container = azure.container(name).map_err(invalid)?;
                let builder = container.builder().with_retry(RETRIES);
                let client = builder.with_http_connector(transport.clone()).build()?;
                (Arc::new(client), None, Some(Blobs { container, transport }))
            }
            Access::Google(google) => {
                let builder = google.builder(name).with_retry(RETRIES);
                (Arc::new(builder.with_http_connector(transport).build()?), None, None)
            }
        };
        Ok(Arc::new(Self { client, service, name: name.to_owned(), builder, blobs, known, usage }))
    }

    /// Words the error of an action on a key.
    pub(super) fn failed(&self, verb: &str, key: &Path, error: Error) -> Error {
        self.service.describe(&self.name, &format!("{verb} '{key}'"), error)
    }

    /// Reads an object. If a policy limits listing to a prefix, S3 may deny the request for a
    /// missing key, so a listing tells whether the key exists.
    pub(super) async fn get(&self, key: &Path, mut options: GetOptions) -> Result<GetResult> {
        // Azure has no ranges that count from the end.
        if let (Service::Azure, Some(GetRange::Suffix(length))) = (self.service, &options.range) {
            let meta =
                self.client.head(key).await.map_err(|error| self.failed("read", key, error))?;
            options.range = (meta.size > *length).then(|| GetRange::Offset(meta.size - length));
        }
        if self.usage == Usage::Catalog {
            let found = get_named(&*self.client, key, options).await;
            return found.map_err(|error| self.failed("read", key, error));
        }
        let mut denials = 0;
        let error = loop {
            let error = match self.client.get_opts(key, options.clone()).await {
                Ok(found) => return Ok(found),
                Err(error) => error,
            };
            if self.service != Service::S3 || final_status(&error) != Some(StatusCode::FORBIDDEN) {
                break error;
            }
            denials += 1;
            match self.is_listed(key).await? {
                Some(false) => break Error::NotFound { path: key.to_string(), source: "".into() },
                // The object may have been created since the request.
                Some(true) if denials < DENIALS_MAX => {}
                _ => break error,
            }
        };
        // The response to HEAD has no body that would tell a missing bucket from a missing key.
        if matches!(error, Error::NotFound { .. }) {
            self.check_exists("read", key).await?;
        }
        Err(self.failed("read", key, error))
    }

    /// Returns whether a listing has `key`, or `None` if listing is denied. If only the keys below
    /// it may be listed, it is the directory to which the policy is limited, and so not an object.
    async fn is_listed(&self, key: &Path) -> Result<Option<bool>> {
        for prefix in [key.to_string(), format!("{key}/")] {
            if let Some(first) = self.list_first(&prefix, "read", key).await? {
                return Ok(Some(first.iter().any(|object| object.location == *key)));
            }
        }
        Ok(None)
    }

    /// Lists at most one object with a prefix, or returns `None` if that is denied. `verb` and `key`
    /// name the action in an error.
    async fn list_first(
        &self,
        prefix: &str,
        verb: &str,
        key: &Path,
    ) -> Result<Option<Vec<ObjectMeta>>> {
        let one = PaginatedListOptions { max_keys: Some(1), ..Default::default() };
        match self.client.list_paginated(Some(prefix), one).await {
            Ok(page) => Ok(Some(page.result.objects)),
            Err(error) if final_status(&error) == Some(StatusCode::FORBIDDEN) => Ok(None),
            Err(error) => Err(self.failed(verb, key, error)),
        }
    }

    pub(super) async fn put(
        &self,
        key: &Path,
        payload: PutPayload,
        mut options: PutOptions,
    ) -> Result<PutResult> {
        if self.usage == Usage::Catalog {
            return self.put_named(key, payload, options).await;
        }
        let writer = self.writer(key).await?;
        if let (Service::Google, PutMode::Update(expected)) = (self.service, &mut options.mode) {
            expected.version = self.generation(key, expected.e_tag.as_deref()).await?;
        }
        let id = mark(self.service, &mut options.attributes);
        for _ in 0..CONFLICTS_MAX {
            let error = match writer.put_opts(key, payload.clone(), options.clone()).await {
                Ok(result) => return Ok(result),
                Err(error @ (Error::AlreadyExists { .. } | Error::Precondition { .. })) => error,
                Err(error) => return Err(self.failed("write", key, error)),
            };
            match (self.written(key, &id).await?, &options.mode) {
                (Written::ByUs(result), _) => return Ok(result),
                (Written::Never, PutMode::Create) | (_, PutMode::Overwrite) => {}
                _ => return Err(self.failed("write", key, error)),
            }
        }
        Err(self.service.transient(format!("writes of '{key}' in {self} keep conflicting")))
    }

    /// Returns the generation of an object that still has this etag. Google's conditions take a
    /// generation, which listings lack, so callers know only etags.
    async fn generation(&self, key: &Path, e_tag: Option<&str>) -> Result<Option<String>> {
        match self.get(key, GetOptions::new().with_head(true)).await {
            Ok(found) if found.meta.e_tag.as_deref() == e_tag => Ok(found.meta.version),
            Ok(_) | Err(Error::NotFound { .. }) => Err(Error::Precondition {
                path: key.to_string(),
                source: "the object has changed".into(),
            }),
            Err(error) => Err(error),
        }
    }

    /// Deletes an object. As on S3, it need not exist.
    pub(super) async fn delete(&self, key: &Path) -> Result<()> {
        let deleted = match &self.blobs {
            Some(blobs) => blobs.delete(key).await,
            None => self.client.delete(key).await,
        };
        match deleted {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.failed("delete", key, error)),
        }
    }

    pub(super) async fn upload(
        self: Arc<Self>,
        key: Path,
        mut options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let writer = self.writer(&key).await?;
        let id = mark(self.service, &mut options.attributes);
        let parts = writer.put_multipart_opts(&key, options).await;
        let parts = parts.map_err(|error| self.failed("write", &key, error))?;
        Ok(Box::new(Upload { bucket: self, key, id, parts }))
    }

    pub(super) async fn copy(&self, from: &Path, to: &Path) -> Result<()> {
        let writer = self.writer(to).await?;
        let copied = match &self.blobs {
            Some(blobs) => blobs.copy(from, to).await,
            None => writer.copy(from, to).await,
        };
        let Err(error) = copied else { return Ok(()) };
        // Services differ in how they report a missing source.
        self.get(from, GetOptions::new().with_head(true)).await?;
        Err(self.failed(&format!("copy '{from}' to"), to, error))
    }

    /// Finds out whether an object is the result of the write with this id.
    async fn written(&self, key: &Path, id: &str) -> Result<Written> {
        match self.get(key, GetOptions::new().with_head(true)).await {
            Ok(GetResult { attributes, meta, .. }) => {
                let is_ours =
                    attributes.get(&write_id(self.service)).is_some_and(|it| it.as_ref() == id);
                let result = PutResult { e_tag: meta.e_tag, version: meta.version };
                Ok(if is_ours { Written::ByUs(result) } else { Written::ByAnother })
            }
            Err(Error::NotFound { .. }) => Ok(Written::Never),
            Err(error) => Err(error),
        }
    }

    /// Fails if the bucket does not exist. It lists at `key`, because a policy may allow no more.
    async fn check_exists(&self, verb: &str, key: &Path) -> Result<()> {
        let check = || self.list_first(key.as_ref(), verb, key).map_ok(drop);
        self.known.exists.get_or_try_init(check).await.copied()
    }

    /// Returns the client with which to write `key`. For [`Usage::General`] it fails unless the service
    /// honours conditional writes, which is tested once, beside `key`.
    pub(super) async fn writer(&self, key: &Path) -> Result<Arc<dyn Client>> {
        let learned = &self.known.catalog_needs_checksums;
        if self.usage == Usage::Catalog && !learned.initialized() {
            // The caller replaces this empty object.
            self.put_named(key, PutPayload::new(), PutOptions::default()).await?;
        }
        let needs_checksums = match learned.get().filter(|_| self.usage == Usage::Catalog) {
            Some(needs_checksums) => needs_checksums,
            None => self.known.needs_checksums.get_or_try_init(|| self.probe(key)).await?,
        };
        if *needs_checksums { self.with_checksums() } else { Ok(Arc::clone(&self.client)) }
    }

    fn with_checksums(&self) -> Result<Arc<dyn Client>> {
        let Some(builder) = self.builder.clone() else { return Ok(Arc::clone(&self.client)) };
        Ok(Arc::new(builder.with_checksum_algorithm(Checksum::SHA256).build()?))
    }

    /// Writes an object without a probe. A bucket with Object Lock refuses a write without a checksum
    /// as a bad request, and then gets checksums from now on.
    async fn put_named(
        &self,
        key: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        let learned = &self.known.catalog_needs_checksums;
        let mut needs_checksums = learned.get() == Some(&true);
        loop {
            let client =
                if needs_checksums { self.with_checksums()? } else { Arc::clone(&self.client) };
            match client.put_opts(key, payload.clone(), options.clone()).await {
                Ok(result) => {
                    let _ = learned.set(needs_checksums);
                    return Ok(result);
                }
                Err(error)
                    if !needs_checksums
                        && final_status(&error) == Some(StatusCode::BAD_REQUEST) =>
                {
                    needs_checksums = true;
                }
                Err(error) => return Err(self.failed("write", key, error)),
            }
        }
    }

    /// Tests conditional writes, and returns whether writes need checksums.
    async fn probe(&self, key: &Path) -> Result<bool> {
        // Some services would create the bucket.
        self.check_exists("write", key).await?;
        let name = format!("{PROBE}{}", unique_id().simple());
        let probe = key.parent().unwrap_or_default().join(name);
        let mut outcome = honours_conditions(self.service, &*self.client, &probe).await;
        // A bucket with Object Lock refuses a write without a checksum as a bad request.
        let needs_checksums =
            outcome.as_ref().is_err_and(|it| final_status(it) == Some(StatusCode::BAD_REQUEST));
        if needs_checksums {
            outcome = honours_conditions(self.service, &*self.with_checksums()?, &probe).await;
        }
        if !outcome.as_ref().is_err_and(|error| final_status(error).is_none()) {
            // A probe that stays is harmless: listings leave it out.
            let _ = self.delete(&probe).await;
        }
        match outcome {
            Ok(true) => Ok(needs_checksums),
            Err(error) if final_status(&error) != Some(StatusCode::NOT_IMPLEMENTED) => {
                Err(self.failed("write", key, error))
            }
            _ => Err(self.service.permanent(format!(
                "{self} does not support conditional writes (If-None-Match and If-Match), \
                 without which concurrent commits would overwrite each other; nothing was written"
            ))),
        }
    }
}

/// Creates an object, and returns whether two writes whose conditions are false then fail.
async fn honours_conditions(service: Service, client: &dyn Client, probe: &Path) -> Result<bool> {
    let is_rejected = |mode: PutMode| async move {
        match client.put_opts(probe, "probe".into(), mode.into()).await {
            Ok(_) => Ok(false),
            Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => Ok(true),
            Err(error) => Err(error),
        }
    };
    let e_tag =
        if service == Service::Azure { "0x8D0000000000000".to_owned() } else { "0".repeat(32) };
    let other =
        UpdateVersion { e_tag: Some(format!("\"{e_tag}\"")), version: Some("1".to_owned()) };
    is_rejected(PutMode::Create).await?;
    Ok(is_rejected(PutMode::Create).await? && is_rejected(PutMode::Update(other)).await?)
}

/// Returns whether an object is a probe, which may be in any directory that a process writes to.
pub(super) fn is_probe(object: &Path) -> bool {
    let id = object.filename().and_then(|name| name.strip_prefix(PROBE));
    id.is_some_and(|id| uuid::Uuid::try_parse(id).is_ok())
}

/// Who wrote an object.
enum Written {
    ByUs(PutResult),
    ByAnother,
    Never,
}

fn write_id(service: Service) -> Attribute {
    // Azure allows no hyphen in the name, and proxies before S3 drop headers with an underscore.
    let name = if service == Service::Azure { "rainstormwrite" } else { "rainstorm-write" };
    Attribute::Metadata(name.into())
}

/// Adds a new write id to an object's metadata, and returns it.
fn mark(service: Service, attributes: &mut Attributes) -> String {
    let id = unique_id().simple().to_string();
    attributes.insert(write_id(service), id.clone().into());
    id
}

/// A multipart upload.
#[derive(Debug)]
struct Upload {
    bucket: Arc<Bucket>,
    key: Path,
    id: String,
    parts: Box<dyn MultipartUpload>,
}

#[async_trait]
impl MultipartUpload for Upload {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        let (bucket, key) = (Arc::clone(&self.bucket), self.key.clone());
        self.parts.put_part(data).map_err(move |error| bucket.failed("write", &key, error)).boxed()
    }

    async fn complete(&mut self) -> Result<PutResult> {
        let error = match self.parts.complete().await {
            Ok(result) => return Ok(result),
            Err(error) => error,
        };
        match self.bucket.written(&self.key, &self.id).await? {
            Written::ByUs(result) => Ok(result),
            _ => Err(self.bucket.failed("write", &self.key, error)),
        }
    }

    async fn abort(&mut self) -> Result<()> {
        match self.parts.abort().await {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.bucket.failed("abort the upload of", &self.key, error)),
        }
    }
}
