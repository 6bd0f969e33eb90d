//! The names that a table's file has during its life.
//!
//! ```text
//! dir/.NAME.new       a rewritten file, until just after its commit
//! dir/NAME            in the table
//! dir/.NAME.retired   replaced or removed, until the grace period ends
//! ```
//!
//! Only the second matches a glob such as `*.parquet`. The log and the splits always use it, and
//! readers fall back to the others.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use rainstorm_macros::boxed;

use crate::table_root::TableRoot;

/// Returns the name under which a rewritten file is written.
pub(crate) fn unplaced(name: &str) -> String {
    hidden(name, "new")
}

/// Returns the name of a file that has left the table.
pub(crate) fn retired(name: &str) -> String {
    hidden(name, "retired")
}

/// Returns the name that a file from [`unplaced`] is going to have.
pub(super) fn of_unplaced(name: &str) -> Option<String> {
    let (folder, file) = split(name);
    Some(format!("{folder}{}", file.strip_prefix('.')?.strip_suffix(".new")?))
}

fn hidden(name: &str, suffix: &str) -> String {
    let (folder, file) = split(name);
    format!("{folder}.{file}.{suffix}")
}

/// Splits a name after its last slash.
fn split(name: &str) -> (&str, &str) {
    name.split_at(name.rfind('/').map_or(0, |slash| slash + 1))
}

/// Returns where to look for a file that was not found at `path`. The order is that of the
/// renames, so a file that is renamed during the search is still found.
fn fallbacks(path: &Path) -> impl Iterator<Item = Path> {
    let names = [unplaced(path.as_ref()), path.to_string(), retired(path.as_ref())];
    names.into_iter().filter_map(|name| Path::parse(name).ok())
}

/// Finds a file under any of its names. Returns its metadata, with `path` as the location, and a
/// root through which it can be read there even after it is renamed. The metadata has no etag if
/// the file is under a hidden name, because some stores change the etag when they rename.
#[boxed]
pub async fn open(
    root: &TableRoot,
    path: &Path,
) -> rainstorm_core::Result<Option<(TableRoot, ObjectMeta)>> {
    if let Some(file) = root.head(path).await? {
        return Ok(Some((following(root, &file), file)));
    }
    for other in fallbacks(path) {
        // A name at the file system's limit has no hidden form.
        if let Some(file) = root.head(&other).await.or_else(|it| too_long(&other, it))? {
            let file = ObjectMeta { location: path.clone(), e_tag: None, ..file };
            return Ok(Some((following(root, &file), file)));
        }
    }
    Ok(None)
}

/// The maximum length of a file name in common file systems.
const NAME_BYTES_MAX: usize = 255;

/// Returns whether the last segment of a name is too long to exist.
pub(super) fn is_too_long(name: &str) -> bool {
    split(name).1.len() > NAME_BYTES_MAX
}

fn too_long(
    path: &Path,
    error: rainstorm_core::Error,
) -> rainstorm_core::Result<Option<ObjectMeta>> {
    if is_too_long(path.as_ref()) { Ok(None) } else { Err(error) }
}

/// Returns a root whose store follows the renames of one file.
fn following(root: &TableRoot, file: &ObjectMeta) -> TableRoot {
    let mut root = root.clone();
    root.store = Arc::new(Following { store: Arc::clone(&root.store), file: file.clone() });
    root
}

/// A store in which one file stays readable, with the same metadata, after it is renamed.
#[derive(Debug)]
struct Following {
    store: Arc<dyn ObjectStore>,
    file: ObjectMeta,
}

impl Following {
    /// Reads from the first place that has the file.
    async fn anywhere<T, F>(&self, location: &Path, read: impl Fn(Path) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let first = read(location.clone()).await;
        if !matches!(first, Err(Error::NotFound { .. })) || *location != self.file.location {
            return first;
        }
        for other in fallbacks(location) {
            match read(other).await {
                Err(Error::NotFound { .. }) => {}
                found => return found,
            }
        }
        first
    }
}

impl fmt::Display for Following {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.store, f)
    }
}

#[async_trait]
impl ObjectStore for Following {
    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let options = &options;
        let read = |path: Path| async move {
            // Renaming a file may have changed its etag.
            let if_match = options.if_match.clone().filter(|_| path == *location);
            self.store.get_opts(&path, GetOptions { if_match, ..options.clone() }).await
        };
        let mut found = self.anywhere(location, read).await?;
        let was_renamed = found.meta.location != *location || self.file.e_tag.is_none();
        if was_renamed && *location == self.file.location && found.meta.size == self.file.size {
            found.meta = self.file.clone();
        }
        Ok(found)
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        let read = |path: Path| async move { self.store.get_ranges(&path, ranges).await };
        self.anywhere(location, read).await
    }

    async fn put_opts(
        &self,
        at: &Path,
        data: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.store.put_opts(at, data, options).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.store.put_multipart_opts(location, options).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.store.delete_stream(locations)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.store.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.store.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.store.copy_opts(from, to, options).await
    }
}

#[cfg(test)]
mod tests {
    use object_store::ObjectStoreExt as _;
    use object_store::memory::InMemory;

    use super::*;

    #[tokio::test]
    async fn a_conditional_read_follows_a_rename_but_not_a_replacement() {
        let (store, path) = (Arc::new(InMemory::new()), Path::from("part"));
        store.put(&path, "rows".into()).await.unwrap();
        let file = store.head(&path).await.unwrap();
        let options = GetOptions::new().with_if_match(file.e_tag.clone());
        let following = Following { store: Arc::clone(&store) as _, file: file.clone() };

        store.rename(&path, &retired("part").into()).await.unwrap();
        assert_eq!(following.get_opts(&path, options.clone()).await.unwrap().meta, file);
        store.put(&path, "more".into()).await.unwrap();
        let replaced = following.get_opts(&path, options).await;
        assert!(matches!(replaced, Err(Error::Precondition { .. })));
    }
}
