//! The secrets that CREATE SECRET has stored: one JSON file for each, in SDFS. They are not
//! encrypted.

use std::sync::Arc;

use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutMode};
use rainstorm_base::format::Format;
use serde_json::json;

use crate::storage::Storage;
use crate::{Error, Result};

const DIRECTORY: &str = "sdfs:///catalog/_secrets";
const FORMAT: Format = Format::new("secret", 1);

/// Reads and writes stored secrets. Their names are not case-sensitive.
#[derive(Debug)]
pub struct SecretStore {
    store: Arc<dyn ObjectStore>,
    directory: Path,
}

impl SecretStore {
    /// Opens the secrets of a cluster.
    ///
    /// # Errors
    /// `Invalid` if the storage has no SDFS.
    pub fn open(storage: &Storage) -> Result<Self> {
        let (store, directory) = storage.resolve(DIRECTORY)?;
        Ok(Self { store, directory })
    }

    /// Returns the value of a secret, if it exists.
    ///
    /// # Errors
    /// `Storage`, and `Invalid` if its file is damaged or has a newer version.
    pub async fn get(&self, name: &str) -> Result<Option<String>> {
        let read = async { self.store.get(&self.path(name)).await?.bytes().await };
        let bytes = match read.await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            read => read.map_err(|error| Error::storage(format!("read secret '{name}'"), error))?,
        };
        let refused = |newer| Error::unreadable(format!("secret '{name}'"), newer);
        match FORMAT.parse(bytes).map_err(refused)?["value"].as_str() {
            Some(value) => Ok(Some(value.to_owned())),
            None => Err(Error::Invalid(format!(
                "secret '{name}' is damaged; set it again with CREATE OR REPLACE SECRET"
            ))),
        }
    }

    /// Stores a secret. Returns `false`, and changes nothing, if it exists and `replace` is not set.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn put(&self, name: &str, value: &str, replace: bool) -> Result<bool> {
        let file = json!({ "version": FORMAT.version(), "value": value }).to_string();
        let mode = if replace { PutMode::Overwrite } else { PutMode::Create };
        match self.store.put_opts(&self.path(name), file.into(), mode.into()).await {
            Ok(_) => Ok(true),
            Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
            Err(error) => Err(Error::storage(format!("store secret '{name}'"), error)),
        }
    }

    /// Removes a secret. Returns whether it existed.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn remove(&self, name: &str) -> Result<bool> {
        let path = self.path(name);
        // Deleting a missing file succeeds in some stores.
        let remove = async {
            self.store.head(&path).await?;
            self.store.delete(&path).await
        };
        match remove.await {
            Ok(()) => Ok(true),
            Err(object_store::Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(Error::storage(format!("remove secret '{name}'"), error)),
        }
    }

    /// Returns the names of all secrets, sorted.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn names(&self) -> Result<Vec<String>> {
        let files = self.store.list(Some(&self.directory));
        let names = files.map_ok(|file| file.location.filename().unwrap_or_default().to_owned());
        let mut names: Vec<String> =
            names.try_collect().await.map_err(|error| Error::storage("list the secrets", error))?;
        names.sort();
        Ok(names)
    }

    fn path(&self, name: &str) -> Path {
        self.directory.clone().join(name.to_ascii_lowercase())
    }
}
