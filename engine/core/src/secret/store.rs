//! The secrets that CREATE SECRET has stored: one JSON file for each, in SDFS. They are
//! encrypted if the process has [keys](SecretKeys).

use std::sync::Arc;

use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutMode, UpdateVersion};
use rainstorm_base::format::Format;
use rainstorm_macros::boxed;
use serde_json::json;

use super::SecretKeys;
use crate::storage::Storage;
use crate::{Error, Result};

const DIRECTORY: &str = "sdfs:///catalog/_secrets";
/// Version 1 has the value as plain text, and version 2 has it encrypted.
const FORMAT: Format = Format::new("secret", 2);

/// Reads and writes stored secrets. Their names are not case-sensitive.
#[derive(Debug)]
pub struct SecretStore {
    store: Arc<dyn ObjectStore>,
    directory: Path,
    keys: SecretKeys,
}

impl SecretStore {
    /// Opens the secrets of a cluster.
    ///
    /// # Errors
    /// `Invalid` if the storage has no SDFS.
    pub fn open(storage: &Storage) -> Result<Self> {
        let (store, directory) = storage.resolve(DIRECTORY)?;
        Ok(Self { store, directory, keys: SecretKeys::installed() })
    }

    /// Returns the value of a secret, if it exists.
    ///
    /// # Errors
    /// `Storage`, and `Invalid` if its file is damaged, has a newer version or cannot be decrypted.
    #[boxed]
    pub async fn get(&self, name: &str) -> Result<Option<String>> {
        Ok(self.read(name).await?.map(|(value, _)| value))
    }

    /// Also returns the version of the file, unless the first key has encrypted it.
    async fn read(&self, name: &str) -> Result<Option<(String, Option<UpdateVersion>)>> {
        let read = async {
            let found = self.store.get(&self.path(name)).await?;
            let (e_tag, version) = (found.meta.e_tag.clone(), found.meta.version.clone());
            Ok((found.bytes().await?, UpdateVersion { e_tag, version }))
        };
        let (bytes, version) = match read.await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            read => read.map_err(|error| Error::storage(format!("read secret '{name}'"), error))?,
        };
        let refused = |newer| Error::unreadable(format!("secret '{name}'"), newer);
        let file = FORMAT.parse(bytes).map_err(refused)?;
        let problem = match (file["value"].as_str(), file["encrypted"].as_str()) {
            (Some(value), _) => return Ok(Some((value.to_owned(), Some(version)))),
            (_, Some(_)) if self.keys.is_empty() => {
                "is encrypted, but this node has no key; start every node with --secrets-key-file"
            }
            (_, Some(encrypted)) => {
                match self.keys.decrypt(&name.to_ascii_lowercase(), encrypted) {
                    Some((value, is_current)) => {
                        return Ok(Some((value, (!is_current).then_some(version))));
                    }
                    None => {
                        "was encrypted with another key, or is damaged; add that key to \
                     --secrets-key-file, or set it again with CREATE OR REPLACE SECRET"
                    }
                }
            }
            (None, None) => "is damaged; set it again with CREATE OR REPLACE SECRET",
        };
        Err(Error::Invalid(format!("secret '{name}' {problem}")))
    }

    /// Encrypts with the first key every secret that is stored in another way. Returns the errors of
    /// those that cannot be read, which stay as they are.
    ///
    /// # Errors
    /// `Storage`.
    #[doc(hidden)]
    #[boxed]
    pub async fn encrypt_all(&self) -> Result<Vec<Error>> {
        let mut unreadable = Vec::new();
        for name in self.names().await? {
            match self.read(&name).await {
                // A secret that has been replaced in the meantime is left alone.
                Ok(Some((value, Some(version)))) => {
                    self.write(&name, &value, PutMode::Update(version)).await?;
                }
                Ok(_) => {}
                Err(error @ Error::Storage { .. }) => return Err(error),
                Err(error) => unreadable.push(error),
            }
        }
        Ok(unreadable)
    }

    /// Stores a secret. Returns `false`, and changes nothing, if it exists and `replace` is not set.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn put(&self, name: &str, value: &str, replace: bool) -> Result<bool> {
        self.write(name, value, if replace { PutMode::Overwrite } else { PutMode::Create }).await
    }

    async fn write(&self, name: &str, value: &str, mode: PutMode) -> Result<bool> {
        let file = match self.keys.encrypt(&name.to_ascii_lowercase(), value)? {
            Some(encrypted) => json!({ "version": 2, "encrypted": encrypted }),
            None => json!({ "version": 1, "value": value }),
        };
        match self.store.put_opts(&self.path(name), file.to_string().into(), mode.into()).await {
            Ok(_) => Ok(true),
            Err(
                object_store::Error::AlreadyExists { .. }
                | object_store::Error::Precondition { .. },
            ) => Ok(false),
            Err(error) => Err(Error::storage(format!("store secret '{name}'"), error)),
        }
    }

    /// Removes a secret. Returns whether it existed.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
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
    #[boxed]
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
