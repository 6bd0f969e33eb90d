//! Resolves a table's path and lists its files.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt};
use rainstorm_core::connector::timeline::is_managed_directory;
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::results::{Announcement, Announcements};
use rainstorm_core::storage::{Storage, s3};
use rainstorm_core::{Error, Result};
use rainstorm_formats::ParquetBytes;
use rainstorm_macros::boxed;

use super::commit::locations;
use super::commit::log::{CommitLog, Since};
use super::commit::packs::CommitRange;
use super::commit::snapshot::missing_file;
use super::partition::unescape;
use super::pattern::Pattern;
use super::stand_in;
use super::system_data::{SystemData, is_system_data, is_system_directory};
use crate::write::writer::join;

/// The URL scheme of local files.
pub const FILE: &str = "file";
/// The URL scheme of the cluster's file system.
pub(super) const SDFS: &str = "sdfs";
/// How many files are deleted at once.
const DELETES_AT_ONCE: usize = 8;

/// The resolved path of a table (a file, a directory or a pattern), with its store.
#[derive(Clone)]
pub struct TableRoot {
    pub store: Arc<dyn ObjectStore>,
    /// The file or directory, or the directory that the pattern is relative to.
    pub path: Path,
    pattern: Option<Pattern>,
    scheme: String,
    /// The URL as the user wrote it.
    url: String,
    /// Set if a running job writes this directory.
    pub announcement: Option<Arc<Announcement>>,
}

/// What a table's path holds.
#[derive(Debug, Default)]
pub struct Listing {
    pub files: Vec<ObjectMeta>,
    /// Stand-ins for the objects that look like data but are not read; see [`stand_in`].
    pub skipped: Vec<ObjectMeta>,
}

impl fmt::Debug for TableRoot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TableRoot").field(&self.url).finish()
    }
}

impl TableRoot {
    /// Resolves a URL. Percent escapes such as `%20` are decoded in `file` URLs.
    ///
    /// # Errors
    /// `Invalid` if the URL is malformed or leads into system data.
    pub fn resolve(url: &str, storage: &Storage) -> Result<Self> {
        let (scheme, literal, pattern) = parts(url);
        let (store, path) = storage.resolve(&format!("{scheme}://{literal}"))?;
        if is_system_data(scheme, &path) {
            return Err(Error::Invalid(format!(
                "path '{url}' is reserved for system data, which no table can read or write: \
                 choose another path"
            )));
        }
        let announcement = storage.extension::<Announcements>().and_then(|all| all.find(url));
        Ok(Self {
            store,
            path,
            pattern,
            scheme: scheme.to_owned(),
            url: url.to_owned(),
            announcement,
        })
    }

    /// Returns whether the cluster stores its own data in this directory.
    pub fn is_system_directory(&self) -> bool {
        is_system_directory(&self.scheme, &self.path)
    }

    /// Returns the bytes of a Parquet file. Its columns are read by their ids only in the directory of a managed relation.
    #[doc(hidden)]
    pub fn parquet_bytes(&self, file: ObjectMeta) -> ParquetBytes {
        let directory: Path = file.location.parts().take(2).collect();
        let is_copy = !is_managed_directory(&self.display(&directory));
        ParquetBytes::new(Arc::clone(&self.store), file).keeping_names(is_copy)
    }

    /// Returns whether this is the directory of a table without a connector, or of a view.
    pub(super) fn is_managed(&self) -> bool {
        self.scheme == SDFS && is_managed_directory(&self.display(&self.path))
    }

    /// Returns the directories above this one, the root first. In a cloud, the root is the bucket.
    pub fn ancestors(&self) -> Vec<Self> {
        let ancestor = |depth: usize| {
            let path: Path = self.path.parts().take(depth).collect();
            Self {
                url: self.display(&path),
                path,
                pattern: None,
                announcement: None,
                ..self.clone()
            }
        };
        (usize::from(self.is_in_cloud())..self.path.parts().count()).map(ancestor).collect()
    }

    /// Returns the directories of the tables that this path may select from, the nearest first: the
    /// directory of a pattern, and those above the directories of partitions.
    pub(super) fn enclosing(&self) -> Vec<Self> {
        let own = Self { url: self.display(&self.path), pattern: None, ..self.clone() };
        let partitions = self.path.as_ref().rsplit('/').take_while(|it| it.contains('=')).count();
        let above = self.ancestors().into_iter().rev().take(partitions);
        self.is_pattern().then_some(own).into_iter().chain(above).collect()
    }

    /// Formats a path for messages.
    pub fn display(&self, path: &impl fmt::Display) -> String {
        match self.scheme.as_str() {
            FILE => format!("/{path}"),
            scheme if self.is_in_cloud() => format!("{scheme}://{path}"),
            scheme => format!("{scheme}:///{path}"),
        }
    }

    /// Returns the URL as it was written.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns whether the files may be on other machines. Local files need no prefetching, because
    /// the operating system reads ahead.
    pub fn is_remote(&self) -> bool {
        self.scheme != FILE
    }

    pub(super) fn is_in_cloud(&self) -> bool {
        s3::Service::of_scheme(&self.scheme).is_some()
    }

    /// Returns whether the path has wildcards.
    pub fn is_pattern(&self) -> bool {
        self.pattern.is_some()
    }

    /// Returns a path relative to the root, or the file's name if the root is that file.
    pub fn relative<'a>(&self, path: &'a Path) -> &'a str {
        let below = path.as_ref().strip_prefix(self.path.as_ref()).unwrap_or(path.as_ref());
        match below.trim_start_matches('/') {
            "" => path.filename().unwrap_or_default(),
            below => below,
        }
    }

    /// Lists the table's files: in commit order, or by name if there is no commit log. Names that
    /// begin with `_` or `.` are ignored.
    ///
    /// # Errors
    /// `Invalid` if there are neither files nor commits.
    #[boxed]
    pub async fn files(&self) -> Result<Vec<ObjectMeta>> {
        let mut log = CommitLog::default();
        let mut files = self.files_so_far(&mut log).await?;
        if files.is_empty() && log.is_empty() {
            return Err(self.nothing());
        }
        if log.is_empty() {
            files.sort_unstable_by(|one, other| one.location.cmp(&other.location));
        }
        Ok(files)
    }

    /// Lists the table's files, which may be none. They are ordered only if there is a commit log.
    /// `log` caches the commits between calls.
    pub async fn files_so_far(&self, log: &mut CommitLog) -> Result<Vec<ObjectMeta>> {
        Ok(self.listing(log).await?.files)
    }

    /// Returns the same files as [`Self::files_so_far`], and the objects that are skipped.
    #[boxed]
    pub async fn listing(&self, log: &mut CommitLog) -> Result<Listing> {
        // A concurrent overwrite may delete files between two listings.
        const ATTEMPTS: usize = 4;
        let mut gone = String::new();
        for _ in 0..ATTEMPTS {
            match self.try_files(log).await? {
                Ok(listing) => return Ok(listing),
                Err(missing) => gone = missing,
            }
        }
        Err(missing_file(self, &gone))
    }

    async fn try_files(&self, log: &mut CommitLog) -> Result<Result<Listing, String>> {
        let object = self.object_at_path().await?;
        if object.is_some() && !self.hides_directory().await? {
            return Ok(Ok(Listing { files: Vec::from_iter(object), skipped: Vec::new() }));
        }
        let (mut all, system) = self.list_user_files(&self.path).await?;
        let unreadable = all.iter().filter(|file| stand_in::is_unreadable_data(self, file));
        let namesake = object.filter(|object| object.size > 0).map(stand_in::namesake);
        let skipped = unreadable.cloned().chain(namesake).collect();
        let is_commit =
            |file: &ObjectMeta| CommitRange::of_name(self.relative(&file.location)).is_some();
        if self.pattern.is_none() && all.iter().any(is_commit) {
            let all = self.by_name(all);
            if let Some(gone) = log.read_on(self, all.keys(), Since::LastOverwrite).await? {
                return Ok(Err(gone));
            }
            let files = self.committed_files(log, &all, &system).await?;
            return Ok(files.map(|files| Listing { files, skipped }));
        }
        *log = CommitLog::default();
        all.retain(|file| self.holds(self.relative(&file.location)));
        Ok(Ok(Listing { files: all, skipped }))
    }

    /// Returns the file that the path names, unless the path is a directory or a pattern.
    pub(super) async fn single_file(&self) -> Result<Option<ObjectMeta>> {
        let object = self.object_at_path().await?;
        Ok(if object.is_some() && self.hides_directory().await? { None } else { object })
    }

    /// Returns whether a file keeps the path from being a directory. An empty object in a cloud does not,
    /// because some tools mark a directory with one.
    #[boxed]
    pub async fn is_taken_by_file(&self) -> Result<bool> {
        Ok(self.single_file().await?.is_some_and(|file| file.size > 0 || !self.is_in_cloud()))
    }

    async fn object_at_path(&self) -> Result<Option<ObjectMeta>> {
        if self.is_pattern() || (self.is_in_cloud() && self.url.ends_with('/')) {
            return Ok(None);
        }
        self.head(&self.path).await
    }

    /// Returns whether there are objects below the object at the path, which only a cloud is asked. The
    /// reader of a single object may have no right to list.
    async fn hides_directory(&self) -> Result<bool> {
        if !self.is_in_cloud() {
            return Ok(false);
        }
        match self.store.list(Some(&self.path)).try_next().await {
            Ok(first) => Ok(first.is_some()),
            Err(error) if s3::is_denied(&error) => Ok(false),
            Err(error) => Err(Error::storage(format!("list '{}'", self.url), error)),
        }
    }

    /// Finds the files of the commits, or one that is missing. The first commit of a table that
    /// release 0.1.0 created may name system data, which is left out.
    async fn committed_files(
        &self,
        log: &CommitLog,
        all: &BTreeMap<String, ObjectMeta>,
        system: &SystemData,
    ) -> Result<Result<Vec<ObjectMeta>, String>> {
        let mut files = Vec::new();
        for name in log.visible() {
            if let Some(file) = all.get(name) {
                files.push(file.clone());
                continue;
            }
            let Ok(path) = join(&self.path, name) else { return Ok(Err(name.to_owned())) };
            if system.contains(&path) {
                continue;
            }
            // A compaction may be renaming the file.
            match locations::open(self, &path).await? {
                Some((_, file)) => files.push(file),
                None => return Ok(Err(name.to_owned())),
            }
        }
        Ok(Ok(files))
    }

    /// Returns whether the path matches a relative name.
    pub fn holds(&self, name: &str) -> bool {
        !is_hidden(name) && self.pattern.as_ref().is_none_or(|pattern| pattern.matches(name))
    }

    /// Returns whether the path may match a file in a relative folder.
    pub fn reaches(&self, folder: &str) -> bool {
        let folder: Vec<_> = folder.split_terminator('/').collect();
        self.pattern.as_ref().is_none_or(|pattern| pattern.reaches(&folder))
    }

    /// Returns a file's metadata, or `None` if it does not exist.
    #[boxed]
    pub async fn head(&self, path: &Path) -> Result<Option<ObjectMeta>> {
        if path.is_root() {
            return Ok(None);
        }
        match self.store.head(path).await {
            Ok(meta) => Ok(Some(meta)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(object_store::Error::NotSupported { source }) => {
                Err(Error::Invalid(format!("'{}' {source}", self.display(path))))
            }
            Err(error) => Err(Error::storage(format!("stat '{}'", self.display(path)), error)),
        }
    }

    /// Reads a small file whole; `None` if there is none.
    #[boxed]
    pub async fn get(&self, path: &Path) -> Result<Option<Bytes>> {
        let found = match self.store.get(path).await {
            Ok(found) => found.bytes().await,
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            Err(error) => Err(error),
        };
        let failed = |error| Error::storage(format!("read '{}'", self.display(path)), error);
        found.map(Some).map_err(failed)
    }

    /// Deletes files, some of which may be gone.
    #[boxed]
    pub async fn delete(&self, paths: Vec<Path>) -> Result<()> {
        let delete = |path: Path| async move {
            match self.store.delete(&path).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
                Err(error) => {
                    Err(Error::storage(format!("delete '{}'", self.display(&path)), error))
                }
            }
        };
        let deletes = futures::stream::iter(paths).map(delete).buffer_unordered(DELETES_AT_ONCE);
        deletes.try_collect::<()>().await
    }

    /// Returns an identifier that survives renaming and growth (the inode), or the path if the
    /// store has none.
    pub fn identity_of(&self, file: &ObjectMeta) -> String {
        let inode = file.e_tag.as_deref().filter(|_| self.scheme == FILE);
        let inode = inode.and_then(|etag| etag.split_once('-')).map(|(inode, _)| inode);
        inode.filter(|inode| *inode != "0").unwrap_or(file.location.as_ref()).to_owned()
    }

    /// Finds a file by its identity: under its name, or another one in the same directory.
    #[boxed]
    pub async fn find(&self, path: &Path, identity: &str) -> Result<Option<ObjectMeta>> {
        let is_it = |file: &ObjectMeta| self.identity_of(file) == identity;
        if let Some(file) = self.head(path).await?.filter(is_it) {
            return Ok(Some(file));
        }
        Ok(self.beside(path).await?.into_iter().find(is_it))
    }

    /// Lists the directory that contains `path`.
    #[boxed]
    pub async fn beside(&self, path: &Path) -> Result<Vec<ObjectMeta>> {
        let mut names: Vec<_> = path.parts().collect();
        names.pop();
        let directory = Path::from_iter(names);
        let beside = self.store.list_with_delimiter(Some(&directory)).await;
        let beside = beside.map_err(|error| {
            Error::storage(format!("list '{}'", self.display(&directory)), error)
        })?;
        Ok(beside.objects)
    }

    /// Reads a range of the file with this identity, even if it has been renamed, and updates the
    /// name and etag in `file`. Returns `None` if the file is gone.
    #[boxed]
    pub async fn read(
        &self,
        file: &mut ObjectMeta,
        identity: &str,
        range: Range<u64>,
    ) -> Result<Option<Bytes>> {
        loop {
            let options = GetOptions::new().with_range(Some(range.clone()));
            let found = self.store.get_opts(&file.location, options).await;
            let failed =
                |error| Error::storage(format!("read '{}'", self.display(&file.location)), error);
            match found {
                Ok(found) if self.identity_of(&found.meta) == identity => {
                    file.e_tag.clone_from(&found.meta.e_tag);
                    return found.bytes().await.map(Some).map_err(failed);
                }
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(failed(error)),
            }
            let Some(elsewhere) = self.find(&file.location, identity).await? else {
                return Ok(None);
            };
            file.location = elsewhere.location;
        }
    }

    /// Lists the files below a directory by their names relative to the table, without system data.
    #[boxed]
    pub async fn list(&self, path: &Path) -> Result<BTreeMap<String, ObjectMeta>> {
        Ok(self.by_name(self.list_user_files(path).await?.0))
    }

    /// Lists all files below the table's directory, and identifies the system data among them.
    pub(super) async fn list_with_system_data(
        &self,
    ) -> Result<(BTreeMap<String, ObjectMeta>, SystemData)> {
        let files = self.list_all(&self.path).await?;
        let system = SystemData::among(&self.scheme, &files);
        Ok((self.by_name(files), system))
    }

    async fn list_user_files(&self, path: &Path) -> Result<(Vec<ObjectMeta>, SystemData)> {
        let mut files = self.list_all(path).await?;
        let system = SystemData::among(&self.scheme, &files);
        files.retain(|file| !system.contains(&file.location));
        Ok((files, system))
    }

    fn by_name(&self, files: Vec<ObjectMeta>) -> BTreeMap<String, ObjectMeta> {
        let files = files.into_iter();
        files.map(|file| (self.relative(&file.location).to_owned(), file)).collect()
    }

    async fn list_all(&self, path: &Path) -> Result<Vec<ObjectMeta>> {
        let files = self.store.list(Some(path)).try_collect::<Vec<_>>().await;
        let failed = |error| Error::storage(format!("list '{}'", self.display(path)), error);
        files
            .map(|files| if self.is_in_cloud() { without_markers(files) } else { files })
            .map_err(failed)
    }
}

/// Removes the empty objects that mark directories: those that are named like the directory of other
/// objects, and visible ones that have no extension or are named like a partition.
fn without_markers(mut files: Vec<ObjectMeta>) -> Vec<ObjectMeta> {
    if files.iter().any(|file| file.size > 0) {
        let is_file_name =
            |name: &str| is_hidden(name) || (name.contains('.') && !name.contains('='));
        files.retain(|file| file.size > 0 || file.location.filename().is_some_and(is_file_name));
    }
    let empty = files.iter().filter(|file| file.size == 0);
    let empty: HashSet<&str> = empty.map(|file| file.location.as_ref()).collect();
    let paths = files.iter().map(|file| -> &str { file.location.as_ref() });
    let directories =
        paths.flat_map(|path| path.match_indices('/').map(move |(end, _)| &path[..end]));
    let markers: HashSet<String> =
        directories.filter(|directory| empty.contains(directory)).map(str::to_owned).collect();
    files.retain(|file| !markers.contains::<str>(file.location.as_ref()));
    files
}

/// Splits a URL into its scheme, the path before the first wildcard, and the remaining pattern.
pub fn parts(url: &str) -> (&str, String, Option<Pattern>) {
    let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
    match Pattern::split(rest) {
        (literal, pattern) if scheme == FILE => {
            (scheme, unescape(&literal), pattern.map(Pattern::unescaped))
        }
        (literal, pattern) => (scheme, literal, pattern),
    }
}

/// Returns a hash that changes with a file's content. A local file keeps it when it is renamed.
pub fn version_hash(file: &ObjectMeta) -> u64 {
    match &file.e_tag {
        Some(etag) => hash_bytes(etag.as_bytes()),
        None => hash_bytes(format!("{} {}", file.size, file.last_modified).as_bytes()),
    }
}

/// Returns whether any segment of a name begins with `_` or `.`, which excludes the file from the
/// table.
pub fn is_hidden(name: &str) -> bool {
    name.split('/').any(|segment| segment.starts_with(['_', '.']))
}
