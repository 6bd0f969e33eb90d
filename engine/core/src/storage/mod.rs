//! Access to object stores by URL scheme, and to the other inputs of connectors: standard input,
//! pipes and system tables.

#[doc(hidden)]
pub mod data_directory;
mod input;
mod listing;
mod local;
mod reserved;
pub mod s3;
mod special;
mod system;

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use object_store::ObjectStore;
use object_store::path::Path;

#[doc(hidden)]
pub use input::{Input, InputBlocks};
pub use local::LocalStore;
pub use reserved::{SYSTEM_DIRECTORIES, is_system_path};
#[doc(hidden)]
pub use s3::CLOUD_OPTIONS;
pub use system::{SystemRows, SystemScan, SystemTables};

use self::s3::{S3Store, Service};
use crate::{Error, Result};

/// Maps URL schemes to object stores. Cheap to clone.
#[derive(Clone, Default)]
pub struct Storage {
    stores: Arc<BTreeMap<String, Arc<dyn ObjectStore>>>,
    /// Whether queries may read the standard input of this process.
    has_input: bool,
    /// The provider of system tables.
    system: Option<Arc<dyn SystemTables>>,
    /// The checkpoint store and the directory of the state files, within a job.
    state: Option<(Arc<dyn ObjectStore>, Path)>,
    /// Cloud storage with the options of a table. Without it, the environment says how to reach it.
    s3: Option<S3Store>,
    /// Values that crates above this one pass to their connectors, the newest last.
    extensions: Vec<Arc<dyn Any + Send + Sync>>,
}

impl Storage {
    /// Creates a storage from stores by scheme, such as `sdfs` or `file`.
    #[must_use]
    pub fn new(stores: impl IntoIterator<Item = (String, Arc<dyn ObjectStore>)>) -> Self {
        Self { stores: Arc::new(stores.into_iter().collect()), ..Self::default() }
    }

    /// Creates a storage whose `file` scheme is rooted at the local directory `base`. With `/`,
    /// paths have their usual meaning.
    ///
    /// # Errors
    /// `Io` or `Storage` if the directory cannot be created or opened.
    pub fn local(base: &std::path::Path) -> Result<Self> {
        let store: Arc<dyn ObjectStore> = Arc::new(LocalStore::open(base)?);
        Ok(Self::new([("file".to_owned(), store)]))
    }

    /// Allows queries to read the standard input of this process.
    #[must_use]
    pub fn with_standard_input(self) -> Self {
        Self { has_input: true, ..self }
    }

    /// Allows queries to read system tables.
    #[must_use]
    pub fn with_system(self, tables: Arc<dyn SystemTables>) -> Self {
        Self { system: Some(tables), ..self }
    }

    /// Allows the sinks of a job to stage data beside the directory of its state files.
    #[must_use]
    pub fn with_state_directory(self, store: &Arc<dyn ObjectStore>, directory: Path) -> Self {
        Self { state: Some((Arc::clone(store), directory)), ..self }
    }

    /// Adds a value for connectors, which hides any earlier one of its type.
    #[doc(hidden)]
    #[must_use]
    pub fn with_extension<T: Any + Send + Sync>(mut self, value: T) -> Self {
        self.extensions.push(Arc::new(value));
        self
    }

    /// Returns the value of this type that was added last.
    #[doc(hidden)]
    pub fn extension<T: Any>(&self) -> Option<&T> {
        self.extensions.iter().rev().find_map(|value| value.downcast_ref())
    }

    /// Returns the storage as a table with these options sees it.
    #[must_use]
    pub fn for_table(&self, options: &BTreeMap<String, String>) -> Self {
        Self { s3: Some(self.s3(options)), ..self.clone() }
    }

    /// As [`Self::for_table`], but `references` gives the value of each option. It is asked again every
    /// few seconds and after a denial. An empty value counts as unset.
    ///
    /// It is for a table whose catalog names all files and orders the commits. So a bucket need not
    /// support listings or conditional writes, and an object that seems to be missing is asked for again.
    #[doc(hidden)]
    #[must_use]
    pub fn for_table_with(
        &self,
        options: &BTreeMap<String, String>,
        references: Arc<dyn s3::References>,
    ) -> Self {
        Self { s3: Some(S3Store::new(options, references).for_catalog()), ..self.clone() }
    }

    /// Returns S3 as the `s3.*` entries of `options` reach it. They may refer to the secrets in this
    /// storage. Once [qualified](S3Store::qualified), the store reaches the other clouds too.
    #[must_use]
    pub fn s3(&self, options: &s3::Options) -> S3Store {
        S3Store::new(
            options,
            Arc::new(Self { stores: Arc::clone(&self.stores), ..Self::default() }),
        )
    }

    /// Returns the checkpoint store and the directory of the job's state files.
    #[doc(hidden)]
    #[must_use]
    pub fn state_directory(&self) -> Option<&(Arc<dyn ObjectStore>, Path)> {
        self.state.as_ref()
    }

    /// Returns the provider of system tables.
    ///
    /// # Errors
    /// `Invalid` if there is none.
    #[doc(hidden)]
    pub fn system(&self) -> Result<&Arc<dyn SystemTables>> {
        let none = || Error::Invalid("system tables are not available here".to_owned());
        self.system.as_ref().ok_or_else(none)
    }

    /// Starts reading the standard input or a pipe.
    ///
    /// # Errors
    /// `Invalid` if it already has a reader, or if it belongs to a client in another process.
    #[doc(hidden)]
    pub fn take_input(&self, input: &Input) -> Result<InputBlocks> {
        if self.has_input || !input.is_inherited() {
            return InputBlocks::take(input);
        }
        Err(Error::Invalid(format!(
            "the {input} can be read only by a query that runs in the same process: use \
             `rainstorm run FILE.sql` or `rainstorm sql -c`, without --master"
        )))
    }

    /// Splits a URL such as `sdfs:///flights/part-0.csv` into its store and the path in that store.
    ///
    /// # Errors
    /// `Invalid` if the scheme is missing or unknown, and `Storage` if the path is malformed.
    pub fn resolve(&self, url: &str) -> Result<(Arc<dyn ObjectStore>, Path)> {
        let (scheme, path) = url
            .split_once("://")
            .ok_or_else(|| Error::Invalid(format!("path '{url}' has no scheme such as file://")))?;
        let store: Arc<dyn ObjectStore> =
            match (self.stores.get(scheme), Service::of_scheme(scheme)) {
                (Some(store), _) => Arc::clone(store),
                (None, Some(service)) => Arc::new(
                    self.s3.clone().unwrap_or_else(|| self.s3(&s3::Options::new())).on(service),
                ),
                (None, None) => {
                    let known =
                        self.stores.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
                    let text =
                        format!("path '{url}': unknown scheme '{scheme}'; use one of {known}");
                    return Err(Error::Invalid(text));
                }
            };
        let path = Path::parse(path.trim_matches('/'))
            .map_err(|error| Error::storage(format!("read the path '{url}'"), error.into()))?;
        Ok((store, path))
    }
}

impl fmt::Debug for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Storage").field(&self.stores.keys().collect::<Vec<_>>()).finish()
    }
}
