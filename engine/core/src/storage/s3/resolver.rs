//! Resolves the options of a store again from time to time, so that a changed secret applies.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::access::Access;
use super::given::{Given, Options};
use super::service::Service;
use crate::{Error, Result};

/// How long resolved secrets are used, and so how long a changed key takes to apply.
const LIFETIME: Duration = Duration::from_secs(10);

/// Replaces references such as `{{secret:NAME}}`. Secrets are themselves kept in a storage, so this
/// module cannot depend on theirs.
#[async_trait]
#[doc(hidden)]
pub trait References: Send + Sync {
    /// Returns the value of the option `key` with its references replaced.
    async fn replace(&self, key: &str, value: &str) -> Result<String>;
}

/// The options of a store for one service, with their current values.
pub(super) struct Resolver {
    pub(super) service: Service,
    options: Options,
    references: Arc<dyn References>,
    /// The resolved options, and when they expire.
    cached: Mutex<Option<(Access, Instant)>>,
}

impl Resolver {
    pub(super) fn new(
        service: Service,
        options: &Options,
        references: Arc<dyn References>,
    ) -> Self {
        let own = options.iter().filter(|(key, _)| Service::of_option(key) == Some(service));
        let options = own.map(|(key, value)| (key.clone(), value.clone())).collect();
        Self { service, options, references, cached: Mutex::default() }
    }

    /// Returns the resolved options.
    ///
    /// # Errors
    /// `Invalid` if there are no credentials or a value is malformed; `Storage`.
    pub(super) async fn access(&self) -> Result<Access> {
        let mut cached = self.cached.lock().await;
        if let Some((access, _)) = cached.as_ref().filter(|(_, until)| Instant::now() < *until) {
            return Ok(access.clone());
        }
        let mut options = Options::new();
        for (key, value) in &self.options {
            options.insert(key.clone(), self.references.replace(key, value).await?);
        }
        let given = Given { options: &options, environment: &|name| std::env::var(name).ok() };
        let access = Access::new(self.service, &given).map_err(Error::Invalid)?;
        *cached = Some((access.clone(), Instant::now() + LIFETIME));
        Ok(access)
    }

    /// Makes the next request read the secrets again.
    pub(super) async fn forget(&self) {
        *self.cached.lock().await = None;
    }
}
