//! The requests to one bucket.
//!
//! Any request may be sent again after its response was lost. A conditional put or the completion
//! of an upload then fails because of its own first attempt. So these writes store a random id in
//! the object's metadata, and look for it after such a failure.

use std::num::NonZeroUsize;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures::{FutureExt as _, TryFutureExt as _};
use lru::LruCache;
use object_store::aws::AmazonS3;
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use object_store::path::Path;
use object_store::{
    Attribute, Attributes, BackoffConfig, Error, GetOptions, GetResult, MultipartUpload,
    ObjectStore as _, ObjectStoreExt as _, PutMode, PutMultipartOptions, PutOptions, PutPayload,
    PutResult, Result, RetryConfig, UpdateVersion, UploadPart,
};
use rainstorm_base::ids::unique_id;
use reqwest::StatusCode;
use tokio::sync::OnceCell;

use super::access::Access;
use super::failure::{Refusal, describe, permanent, transient};
use super::transport::Connector;
use crate::sync::lock;

/// Begins the name of the object on which conditional writes are tested.
const PROBE: &str = "_probe-";
/// How many clients a process keeps.
const CLIENTS_MAX: NonZeroUsize = NonZeroUsize::new(256).expect("it is not zero");
/// How often an object is created if the service reports a concurrent write that leaves nothing.
const CONFLICTS_MAX: usize = 8;
/// About half a minute of retries, or two minutes if the requests time out.
const RETRIES: RetryConfig = RetryConfig {
    backoff: BackoffConfig {
        init_backoff: Duration::from_millis(50),
        max_backoff: Duration::from_secs(3),
        base: 3.0,
    },
    max_retries: 20,
    retry_timeout: Duration::from_mins(2),
};

type Clients = LruCache<(Access, String), Arc<Bucket>>;

/// A bucket, as one set of credentials reaches it.
#[derive(Debug)]
pub(super) struct Bucket {
    pub(super) client: AmazonS3,
    name: String,
    exists: OnceCell<()>,
    has_conditions: OnceCell<()>,
}

impl Bucket {
    /// Returns the process's client for a bucket. It makes no request.
    pub(super) fn open(access: Access, name: &str) -> Result<Arc<Self>> {
        static CLIENTS: LazyLock<Mutex<Clients>> =
            LazyLock::new(|| Mutex::new(LruCache::new(CLIENTS_MAX)));
        let key = (access, name.to_owned());
        let mut clients = lock(&CLIENTS);
        if let Some(bucket) = clients.get(&key) {
            return Ok(Arc::clone(bucket));
        }
        let invalid = |reason| permanent(format!("cannot use bucket '{name}': {reason}"));
        let connector = Connector { uses_role: key.0.uses_role() };
        let builder = key.0.builder(name).map_err(invalid)?;
        let bucket = Arc::new(Self {
            client: builder.with_retry(RETRIES).with_http_connector(connector).build()?,
            name: name.to_owned(),
            exists: OnceCell::new(),
            has_conditions: OnceCell::new(),
        });
        clients.put(key, Arc::clone(&bucket));
        Ok(bucket)
    }

    /// Words the error of an action on a key.
    pub(super) fn failed(&self, verb: &str, key: &Path, error: Error) -> Error {
        describe(&self.name, &format!("{verb} '{key}'"), error)
    }

    pub(super) async fn get(&self, key: &Path, options: GetOptions) -> Result<GetResult> {
        let error = match self.client.get_opts(key, options).await {
            Ok(found) => return Ok(found),
            Err(error) => error,
        };
        // The response to HEAD has no body that would tell a missing bucket from a missing key.
        if matches!(error, Error::NotFound { .. }) {
            self.check_exists("read", key).await?;
        }
        Err(self.failed("read", key, error))
    }

    pub(super) async fn put(
        &self,
        key: &Path,
        payload: PutPayload,
        mut options: PutOptions,
    ) -> Result<PutResult> {
        self.check_writable(key).await?;
        let id = mark(&mut options.attributes);
        for _ in 0..CONFLICTS_MAX {
            let error = match self.client.put_opts(key, payload.clone(), options.clone()).await {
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
        Err(transient(format!("writes of '{key}' in bucket '{}' keep conflicting", self.name)))
    }

    pub(super) async fn upload(
        self: Arc<Self>,
        key: Path,
        mut options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.check_writable(&key).await?;
        let id = mark(&mut options.attributes);
        let parts = self.client.put_multipart_opts(&key, options).await;
        let parts = parts.map_err(|error| self.failed("write", &key, error))?;
        Ok(Box::new(Upload { bucket: self, key, id, parts }))
    }

    pub(super) async fn copy(&self, from: &Path, to: &Path) -> Result<()> {
        self.check_writable(to).await?;
        let Err(error) = self.client.copy(from, to).await else { return Ok(()) };
        // Services differ in how they report a missing source.
        self.get(from, GetOptions::new().with_head(true)).await?;
        Err(self.failed(&format!("copy '{from}' to"), to, error))
    }

    /// Finds out whether an object is the result of the write with this id.
    async fn written(&self, key: &Path, id: &str) -> Result<Written> {
        match self.get(key, GetOptions::new().with_head(true)).await {
            Ok(GetResult { attributes, meta, .. }) => {
                let is_ours = attributes.get(&write_id()).is_some_and(|it| it.as_ref() == id);
                let result = PutResult { e_tag: meta.e_tag, version: meta.version };
                Ok(if is_ours { Written::ByUs(result) } else { Written::ByAnother })
            }
            Err(Error::NotFound { .. }) => Ok(Written::Never),
            Err(error) => Err(error),
        }
    }

    /// Fails if the bucket does not exist. It lists at `key`, because a policy may allow no more.
    async fn check_exists(&self, verb: &str, key: &Path) -> Result<()> {
        let check = || async {
            let one = PaginatedListOptions { max_keys: Some(1), ..Default::default() };
            match self.client.list_paginated(Some(key.as_ref()), one).await {
                Err(error) if !has_status(&error, StatusCode::FORBIDDEN) => {
                    Err(self.failed(verb, key, error))
                }
                _ => Ok(()),
            }
        };
        self.exists.get_or_try_init(check).await.copied()
    }

    /// Fails unless the service honours conditional writes, which it tests once, beside `key`.
    pub(super) async fn check_writable(&self, key: &Path) -> Result<()> {
        let check = || async {
            // Some services would create the bucket.
            self.check_exists("write", key).await?;
            let name = format!("{PROBE}{}", unique_id().simple());
            let probe = key.parent().unwrap_or_default().join(name);
            let outcome = self.honours_conditions(&probe).await;
            if !outcome.as_ref().is_err_and(|error| Refusal::of(error).is_none()) {
                // A probe that stays is harmless: listings leave it out.
                let _ = self.client.delete(&probe).await;
            }
            match outcome {
                Ok(true) => Ok(()),
                Err(error) if !has_status(&error, StatusCode::NOT_IMPLEMENTED) => {
                    Err(self.failed("write", key, error))
                }
                _ => Err(permanent(format!(
                    "bucket '{}' does not support conditional writes (If-None-Match and \
                     If-Match), without which concurrent commits would overwrite each other; \
                     nothing was written",
                    self.name
                ))),
            }
        };
        self.has_conditions.get_or_try_init(check).await.copied()
    }

    /// Creates an object, and returns whether two writes whose conditions are false then fail.
    async fn honours_conditions(&self, probe: &Path) -> Result<bool> {
        let is_rejected = |mode: PutMode| async move {
            match self.client.put_opts(probe, "probe".into(), mode.into()).await {
                Ok(_) => Ok(false),
                Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => Ok(true),
                Err(error) => Err(error),
            }
        };
        let other = UpdateVersion { e_tag: Some(format!("\"{:032}\"", 0)), version: None };
        is_rejected(PutMode::Create).await?;
        Ok(is_rejected(PutMode::Create).await? && is_rejected(PutMode::Update(other)).await?)
    }
}

/// Returns whether an object is a probe, which may be in any directory that a process writes to.
pub(super) fn is_probe(object: &Path) -> bool {
    let id = object.filename().and_then(|name| name.strip_prefix(PROBE));
    id.is_some_and(|id| uuid::Uuid::try_parse(id).is_ok())
}

fn has_status(error: &Error, status: StatusCode) -> bool {
    Refusal::of(error).is_some_and(|refusal| refusal.status == status)
}

/// Who wrote an object.
enum Written {
    ByUs(PutResult),
    ByAnother,
    Never,
}

fn write_id() -> Attribute {
    Attribute::Metadata("rainstorm-write".into())
}

/// Adds a new write id to an object's metadata, and returns it.
fn mark(attributes: &mut Attributes) -> String {
    let id = unique_id().simple().to_string();
    attributes.insert(write_id(), id.clone().into());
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
