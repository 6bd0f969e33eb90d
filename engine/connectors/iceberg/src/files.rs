//! Access to the files of one table, by the URLs that its metadata has.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_core::storage::s3::EMPTY_SEGMENT;
use rainstorm_core::storage::{Storage, is_system_path};
use rainstorm_core::{Error, Result};

/// How many files are read, written or deleted at a time.
pub(crate) const CONCURRENCY: usize = 8;

#[derive(Debug, Clone)]
pub(crate) struct Files {
    /// The storage for each prefix of URLs. The longest prefix applies, and one is empty.
    storages: Arc<BTreeMap<String, Storage>>,
    /// Whether `//` is a part of an object's key. In a directory catalog it equals `/`, as in Hadoop.
    keeps_slashes: bool,
    /// Where the table is.
    location: String,
    /// The location in its metadata, if the table has been moved or copied from there.
    pub(crate) moved_from: Option<String>,
}

/// Reports a malformed file.
pub(crate) fn damaged(url: &str, reason: impl Display) -> Error {
    Error::unreadable(format_args!("'{url}'"), reason)
}

/// Gives one spelling to the URLs that engines write differently.
pub(crate) fn normalized(url: &str) -> String {
    let url = url.trim_end_matches('/');
    match url.split_once(':') {
        _ if url.starts_with('/') => single_slashes(&format!("file://{url}")),
        Some((scheme @ ("file" | "sdfs"), path)) => single_slashes(&format!("{scheme}:///{path}")),
        Some(("s3a" | "s3n", path)) => format!("s3:{path}"),
        _ => url.to_owned(),
    }
}

/// Replaces each empty segment in the path of a URL, with the slash that follows it.
fn replace_empty_segments(url: &str, replacement: &str) -> String {
    let Some((scheme, path)) = url.split_once("://") else { return url.to_owned() };
    let mut path = path.to_owned();
    while path.contains("//") {
        path = path.replace("//", &format!("/{replacement}"));
    }
    format!("{scheme}://{path}")
}

fn single_slashes(url: &str) -> String {
    replace_empty_segments(url, "")
}

/// Returns the rest of a URL that is in a directory, with its leading slash.
fn below<'a>(url: &'a str, directory: &str) -> Option<&'a str> {
    url.strip_prefix(directory).filter(|rest| rest.starts_with('/'))
}

impl Files {
    /// Returns the files of a table in a directory. `recorded` is the location that its metadata names.
    pub(crate) fn new(storage: &Storage, location: &str, recorded: &str) -> Self {
        let [location, recorded] = [location, recorded].map(|url| single_slashes(&normalized(url)));
        let moved_from = Some(recorded).filter(|recorded| *recorded != location);
        let storages = Arc::new([(String::new(), storage.clone())].into());
        Self { storages, keeps_slashes: false, location, moved_from }
    }

    /// Returns the files of a table in a REST catalog.
    pub(crate) fn in_catalog(storages: BTreeMap<String, Storage>, location: &str) -> Self {
        let location = normalized(location);
        Self { storages: Arc::new(storages), keeps_slashes: true, location, moved_from: None }
    }

    /// Returns whether a file is in a directory.
    pub(crate) fn is_within(url: &str, directory: &str) -> bool {
        below(&normalized(url), &normalized(directory)).is_some()
    }

    pub(crate) fn resolve(&self, url: &str) -> Result<(Arc<dyn ObjectStore>, Path)> {
        let mut url = normalized(url);
        if !self.keeps_slashes {
            url = single_slashes(&url);
        }
        if let Some(rest) = self.moved_from.as_ref().and_then(|old| below(&url, old)) {
            url = format!("{}{rest}", self.location);
        }
        // The URL may be that of a directory, and a prefix may end with a slash.
        let directory = format!("{url}/");
        let storage = self.storages.iter().rfind(|(prefix, _)| directory.starts_with(*prefix));
        let (_, storage) =
            storage.ok_or_else(|| Error::Internal(format!("'{url}' has no storage")))?;
        let (store, path) =
            storage.resolve(&replace_empty_segments(&url, &format!("{EMPTY_SEGMENT}/")))?;
        // Whoever can write a remote table must not get at the files of the nodes.
        let is_foreign =
            |scheme: &&str| url.starts_with(scheme) && !self.location.starts_with(scheme);
        let is_system = url.starts_with("sdfs:") && is_system_path(&path);
        if is_system || ["file:", "sdfs:"].iter().any(is_foreign) {
            let location = &self.location;
            return Err(Error::Invalid(format!(
                "a table at '{location}' cannot have the file '{url}'"
            )));
        }
        Ok((store, path))
    }

    /// Returns the content of a file, or `None` if it does not exist.
    pub(crate) async fn find(&self, url: &str) -> Result<Option<Bytes>> {
        let (store, path) = self.resolve(url)?;
        match async { store.get(&path).await?.bytes().await }.await {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            read => read.map(Some).map_err(|error| Error::storage(format!("read '{url}'"), error)),
        }
    }

    pub(crate) async fn exists(&self, url: &str) -> Result<bool> {
        let (store, path) = self.resolve(url)?;
        match store.head(&path).await {
            Ok(_) => Ok(true),
            Err(object_store::Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(Error::storage(format!("look for '{url}'"), error)),
        }
    }

    pub(crate) async fn read(&self, url: &str) -> Result<Bytes> {
        self.find(url).await?.ok_or_else(|| damaged(url, "the file does not exist"))
    }

    pub(crate) async fn read_range(&self, url: &str, range: Range<u64>) -> Result<Bytes> {
        let (store, path) = self.resolve(url)?;
        let read = store.get_range(&path, range).await;
        read.map_err(|error| Error::storage(format!("read '{url}'"), error))
    }

    pub(crate) async fn write(&self, url: &str, content: Vec<u8>) -> Result<()> {
        let (store, path) = self.resolve(url)?;
        let written = store.put(&path, content.into()).await;
        written.map(drop).map_err(|error| Error::storage(format!("write '{url}'"), error))
    }

    /// Deletes the files that still exist.
    pub(crate) async fn delete(&self, urls: Vec<String>) -> Result<()> {
        let delete = |url: String| async move {
            let (store, path) = self.resolve(&url)?;
            match store.delete(&path).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(Error::storage(format!("delete '{url}'"), error)),
            }
        };
        stream::iter(urls).map(delete).buffer_unordered(CONCURRENCY).try_collect().await
    }

    /// Lists the names of a directory's files that begin with a prefix.
    pub(crate) async fn list(&self, directory: &str, prefix: &str) -> Result<Vec<String>> {
        let (store, path) = self.resolve(directory)?;
        let listed = store.list_with_offset(Some(&path), &path.clone().join(prefix));
        let listed: Result<Vec<_>, _> = listed.map_ok(|file| file.location).try_collect().await;
        let listed =
            listed.map_err(|error| Error::storage(format!("list '{directory}'"), error))?;
        let own = listed.iter().filter(|file| file.parent().as_ref() == Some(&path));
        let names = own.filter_map(Path::filename).filter(|name| name.starts_with(prefix));
        Ok(names.map(str::to_owned).collect())
    }

    /// Lists the names of the directories in a directory.
    pub(crate) async fn list_directories(&self, directory: &str) -> Result<Vec<String>> {
        let (store, path) = self.resolve(directory)?;
        let listed = store.list_with_delimiter(Some(&path)).await;
        let listed =
            listed.map_err(|error| Error::storage(format!("list '{directory}'"), error))?;
        Ok(listed.common_prefixes.iter().filter_map(Path::filename).map(str::to_owned).collect())
    }
}
