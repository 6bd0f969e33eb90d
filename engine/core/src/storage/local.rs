//! An object store in a local directory.

use std::fmt;
use std::fs::{self, File, Metadata};
use std::io::{ErrorKind, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path as FilePath, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use bytes::Bytes;
use chrono::DateTime;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, RenameOptions,
    Result, UploadPart,
};

use super::listing::plain_files;
use super::special;
use crate::sync::lock;

/// The store's name in errors.
const NAME: &str = "local";

/// `object_store`'s local file system, plus conditional updates by etag and durability: an
/// acknowledged write is synced to disk, including its directory.
///
/// Conditional updates are atomic only among the users of one `LocalStore`. Several processes that
/// share a directory need their own lock.
#[derive(Debug, Clone)]
pub struct LocalStore {
    files: Arc<LocalFileSystem>,
    /// The directory, as an absolute path.
    base: PathBuf,
    order: Arc<Mutex<Order>>,
}

/// Serializes the steps at which puts take effect.
#[derive(Debug)]
struct Order {
    /// The modification time given to the last file. Etags are made of inode, size and this, so
    /// it must differ between any two files that may get the same inode.
    last_modified: SystemTime,
}

impl LocalStore {
    /// Opens a directory, and creates it if it is missing.
    ///
    /// # Errors
    /// `Io` or `Storage` if it cannot be created or opened.
    pub fn open(base: &FilePath) -> crate::Result<Self> {
        let context = || format!("open the directory '{}'", base.display());
        fs::create_dir_all(base).map_err(|error| crate::Error::io(context(), error))?;
        let files = LocalFileSystem::new_with_prefix(base)
            .map_err(|error| crate::Error::storage(context(), error))?;
        let base = fs::canonicalize(base).map_err(|error| crate::Error::io(context(), error))?;
        let order = Order { last_modified: SystemTime::UNIX_EPOCH };
        Ok(Self { files: Arc::new(files), base, order: Arc::new(Mutex::new(order)) })
    }

    /// Lists the regular and special files below a directory.
    async fn list_below(
        self,
        directory: PathBuf,
        prefix: Option<Path>,
    ) -> Result<BoxStream<'static, Result<ObjectMeta>>> {
        let (below, path) = (directory.clone(), prefix.clone().unwrap_or_default());
        let plain = blocking(move || plain_files(&below, &path, etag_of)).await?;
        if let Some(plain) = plain {
            return Ok(futures::stream::iter(plain.into_iter().map(Ok)).boxed());
        }
        let special = special_below(directory, self.base.clone()).await?;
        let special = futures::stream::iter(special.into_iter().map(Ok));
        Ok(self.files.list(prefix.as_ref()).chain(special).boxed())
    }

    /// Creates the parent directory of a file.
    async fn make_directory_of(&self, path: &Path) -> Result<()> {
        let path = self.files.path_to_filesystem(path)?;
        blocking(move || make_directory_of(&path)).await
    }

    /// Syncs the files at these paths and their directory entries.
    async fn sync(&self, paths: &[&Path]) -> Result<()> {
        let paths = paths.iter().map(|path| self.files.path_to_filesystem(path));
        let paths = paths.collect::<Result<Vec<_>>>()?;
        blocking(move || {
            for path in paths {
                match File::open(&path).and_then(|file| file.sync_all()) {
                    Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                    _ => sync_directory_of(&path)?,
                }
            }
            Ok(())
        })
        .await
    }
}

impl fmt::Display for LocalStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.files.fmt(f)
    }
}

/// Reads a file's bytes through [our blocking pool](crate::spawn_blocking).
fn read_by_us(mut found: GetResult) -> GetResult {
    let Range { start, end } = found.range;
    if let GetResultPayload::File(file, _) = found.payload {
        let read = blocking(move || {
            let mut bytes = vec![0; (end - start) as usize];
            file.read_exact_at(&mut bytes, start).map(|()| bytes.into())
        });
        found.payload = GetResultPayload::Stream(futures::stream::once(read).boxed());
    }
    found
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T> {
    match crate::spawn_blocking(&tokio::runtime::Handle::current(), work).await {
        Ok(result) => result.map_err(generic),
        Err(error) => Err(generic(error)),
    }
}

fn generic(error: impl std::error::Error + Send + Sync + 'static) -> object_store::Error {
    object_store::Error::Generic { store: NAME, source: Box::new(error) }
}

/// Lists the special files below a directory, named as objects of the store.
async fn special_below(directory: PathBuf, base: PathBuf) -> Result<Vec<ObjectMeta>> {
    let found = blocking(move || Ok(special::below(&directory))).await?;
    let base = Path::from_absolute_path(base)?;
    let meta = |path: &PathBuf| {
        let path = Path::from_absolute_path(path).ok()?;
        let location = path.prefix_match(&base)?.collect();
        let last_modified = DateTime::UNIX_EPOCH;
        Some(ObjectMeta { location, last_modified, size: 0, e_tag: None, version: None })
    };
    Ok(found.iter().filter_map(meta).collect())
}

/// The outcome of a put.
enum Outcome {
    Done(String),
    AlreadyExists,
    Changed,
}

/// Writes a temporary file and then moves it to `path`.
fn put(
    path: &FilePath,
    payload: &PutPayload,
    mode: &PutMode,
    order: &Mutex<Order>,
) -> std::io::Result<Outcome> {
    let (temporary, mut file) = create_beside(path)?;
    let result = (|| {
        payload.iter().try_for_each(|part| file.write_all(part))?;
        let etag = stamp(&file, order)?;
        file.sync_all()?;
        let order = lock(order);
        let outcome = match mode {
            PutMode::Overwrite => fs::rename(&temporary, path).map(|()| Outcome::Done(etag))?,
            PutMode::Create => match fs::hard_link(&temporary, path) {
                Ok(()) => Outcome::Done(etag),
                Err(error) if error.kind() == ErrorKind::AlreadyExists => Outcome::AlreadyExists,
                Err(error) => return Err(error),
            },
            PutMode::Update(version) => match fs::metadata(path) {
                Ok(found) if version.e_tag.as_ref() == Some(&etag_of(&found)?) => {
                    fs::rename(&temporary, path).map(|()| Outcome::Done(etag))?
                }
                Ok(_) => Outcome::Changed,
                Err(error) if error.kind() == ErrorKind::NotFound => Outcome::Changed,
                Err(error) => return Err(error),
            },
        };
        drop(order);
        if matches!(outcome, Outcome::Done(_)) {
            sync_directory_of(path)?;
        }
        Ok(outcome)
    })();
    // The temporary file no longer exists if it was renamed.
    let _ = fs::remove_file(&temporary);
    result
}

/// Creates a temporary file. Its name ends with `#` and digits, which hides it from listings.
fn create_beside(path: &FilePath) -> std::io::Result<(PathBuf, File)> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let mut name = path.as_os_str().to_owned();
    name.push(format!("#{}{number:09}", std::process::id()));
    let temporary = PathBuf::from(name);
    let file = match File::create(&temporary) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            make_directory_of(path)?;
            File::create(&temporary)?
        }
        other => other?,
    };
    Ok((temporary, file))
}

/// Gives a file a unique modification time and returns its etag.
fn stamp(file: &File, order: &Mutex<Order>) -> std::io::Result<String> {
    const STEP: Duration = Duration::from_micros(1);
    let written = file.metadata()?.modified()?;
    let mut order = lock(order);
    order.last_modified = written.max(order.last_modified + STEP);
    file.set_modified(order.last_modified)?;
    drop(order);
    etag_of(&file.metadata()?)
}

/// Returns the etag that `object_store` computes for a file.
fn etag_of(metadata: &Metadata) -> std::io::Result<String> {
    let since = metadata.modified()?.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Ok(format!("{:x}-{:x}-{:x}", inode(metadata), since.as_micros(), metadata.len()))
}

#[cfg(unix)]
fn inode(metadata: &Metadata) -> u64 {
    std::os::unix::fs::MetadataExt::ino(metadata)
}

#[cfg(not(unix))]
fn inode(_metadata: &Metadata) -> u64 {
    0
}

/// Durably creates the parent directory of a file if it is missing.
fn make_directory_of(path: &FilePath) -> std::io::Result<()> {
    let Some(directory) = path.parent() else { return Ok(()) };
    if directory.is_dir() {
        return Ok(());
    }
    make_directory_of(directory)?;
    match fs::create_dir(directory) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        _ => sync_directory_of(directory),
    }
}

/// Syncs a file's directory, so that its entry survives a crash.
fn sync_directory_of(path: &FilePath) -> std::io::Result<()> {
    match path.parent() {
        Some(directory) => File::open(directory)?.sync_all(),
        None => Ok(()),
    }
}

#[async_trait]
impl ObjectStore for LocalStore {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        if !options.attributes.is_empty() {
            return Err(object_store::Error::NotImplemented {
                operation: "put with attributes".to_owned(),
                implementer: self.to_string(),
            });
        }
        let path = self.files.path_to_filesystem(location)?;
        let order = Arc::clone(&self.order);
        let location = location.to_string();
        match blocking(move || put(&path, &payload, &options.mode, &order)).await? {
            Outcome::Done(etag) => Ok(PutResult { e_tag: Some(etag), version: None }),
            Outcome::AlreadyExists => Err(object_store::Error::AlreadyExists {
                path: location,
                source: "the file already exists".into(),
            }),
            Outcome::Changed => Err(object_store::Error::Precondition {
                path: location,
                source: "the file's etag does not match".into(),
            }),
        }
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.make_directory_of(location).await?;
        let upload = self.files.put_multipart_opts(location, options).await?;
        Ok(Box::new(DurableUpload { upload, store: self.clone(), location: location.clone() }))
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        // Readers call `head` first, so special files are rejected here.
        if options.head {
            let path = self.files.path_to_filesystem(location)?;
            if let Some(what) = blocking(move || special::described(&path)).await? {
                return Err(object_store::Error::NotSupported { source: what.into() });
            }
        }
        let is_part = options.range.is_some();
        let found = self.files.get_opts(location, options).await?;
        Ok(if is_part { read_by_us(found) } else { found })
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.files.get_ranges(location, ranges).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.files.delete_stream(locations)
    }

    /// Also lists pipes and other special files, so that reading them fails instead of silently
    /// skipping data.
    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let directory = match prefix.filter(|prefix| !prefix.is_root()) {
            None => self.base.clone(),
            Some(prefix) => match self.files.path_to_filesystem(prefix) {
                Ok(directory) => directory,
                Err(error) => return futures::stream::once(async { Err(error) }).boxed(),
            },
        };
        let all = self.clone().list_below(directory, prefix.cloned());
        futures::stream::once(all).try_flatten().boxed()
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.files.list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.files.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.make_directory_of(to).await?;
        self.files.copy_opts(from, to, options).await?;
        self.sync(&[to]).await
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        self.make_directory_of(to).await?;
        self.files.rename_opts(from, to, options).await?;
        self.sync(&[to, from]).await
    }
}

/// A multipart upload that is synced to disk when it completes.
#[derive(Debug)]
struct DurableUpload {
    upload: Box<dyn MultipartUpload>,
    store: LocalStore,
    location: Path,
}

#[async_trait]
impl MultipartUpload for DurableUpload {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        self.upload.put_part(data)
    }

    async fn complete(&mut self) -> Result<PutResult> {
        let result = self.upload.complete().await?;
        self.store.sync(&[&self.location]).await?;
        Ok(result)
    }

    async fn abort(&mut self) -> Result<()> {
        self.upload.abort().await
    }
}

#[cfg(test)]
mod tests {
    use object_store::{ObjectStoreExt, UpdateVersion};

    use super::*;

    fn store() -> (tempfile::TempDir, LocalStore) {
        let directory = tempfile::tempdir().unwrap();
        let store = LocalStore::open(&directory.path().join("base")).unwrap();
        (directory, store)
    }

    async fn update(store: &LocalStore, path: &Path, etag: &str, text: &str) -> Result<PutResult> {
        let version = UpdateVersion { e_tag: Some(etag.to_owned()), version: None };
        let mode = PutMode::Update(version);
        store.put_opts(path, text.to_owned().into(), mode.into()).await
    }

    async fn text(store: &LocalStore, path: &Path) -> String {
        let bytes = store.get(path).await.unwrap().bytes().await.unwrap();
        String::from_utf8(bytes.to_vec()).unwrap()
    }

    #[tokio::test]
    async fn plain_files_are_listed_as_others_are() {
        let (_directory, store) = store();
        for name in ["a.csv", "day=1/b-1.csv", "day=1/x_y/c"] {
            store.put(&Path::from(name), "text".into()).await.unwrap();
        }
        let below = async |prefix: Option<&str>| {
            let prefix = prefix.map(Path::from);
            let mut plain: Vec<_> = store.list(prefix.as_ref()).try_collect().await.unwrap();
            let others = store.files.list(prefix.as_ref());
            let mut others: Vec<ObjectMeta> = others.try_collect().await.unwrap();
            plain.sort_by(|one, other| one.location.cmp(&other.location));
            others.sort_by(|one, other| one.location.cmp(&other.location));
            assert_eq!(plain, others, "{prefix:?}");
            plain.len()
        };
        assert_eq!((below(None).await, below(Some("day=1")).await), (3, 2));
        assert_eq!((below(Some("day=1/x_y")).await, below(Some("nothing")).await), (1, 0));
        store.put(&Path::from("odd name#x"), "text".into()).await.unwrap();
        assert_eq!(below(None).await, 4);
    }

    #[tokio::test]
    async fn an_update_needs_the_etag_of_what_is_there() {
        let (_directory, store) = store();
        let path = Path::from("jobs/head");
        let missing = update(&store, &path, "x", "0").await.unwrap_err();
        assert!(matches!(missing, object_store::Error::Precondition { .. }), "{missing}");

        let first = store.put(&path, "1".into()).await.unwrap().e_tag.unwrap();
        assert_eq!(store.head(&path).await.unwrap().e_tag.as_deref(), Some(first.as_str()));
        let second = update(&store, &path, &first, "2").await.unwrap().e_tag.unwrap();
        assert_eq!(store.head(&path).await.unwrap().e_tag.as_deref(), Some(second.as_str()));
        let stale = update(&store, &path, &first, "3").await.unwrap_err();
        assert!(matches!(stale, object_store::Error::Precondition { .. }), "{stale}");
        assert_eq!(text(&store, &path).await, "2");
    }

    #[tokio::test]
    async fn etags_never_repeat() {
        let (_directory, store) = store();
        let path = Path::from("head");
        let mut seen = std::collections::BTreeSet::new();
        for _ in 0..200 {
            let etag = store.put(&path, "same".into()).await.unwrap().e_tag.unwrap();
            assert!(seen.insert(etag), "an etag came back");
        }
    }

    #[tokio::test]
    async fn one_of_many_updates_wins() {
        let (_directory, store) = store();
        let path = Path::from("head");
        let etag = store.put(&path, "0".into()).await.unwrap().e_tag.unwrap();
        let contenders = (0..16).map(|number| {
            let (store, path, etag) = (store.clone(), path.clone(), etag.clone());
            async move { update(&store, &path, &etag, &number.to_string()).await.is_ok() }
        });
        let won = futures::future::join_all(contenders).await;
        assert_eq!(won.iter().filter(|won| **won).count(), 1);
    }

    #[tokio::test]
    async fn a_create_does_not_replace() {
        let (_directory, store) = store();
        let path = Path::from("a/b/c");
        store.put_opts(&path, "1".into(), PutMode::Create.into()).await.unwrap();
        let error = store.put_opts(&path, "2".into(), PutMode::Create.into()).await.unwrap_err();
        assert!(matches!(error, object_store::Error::AlreadyExists { .. }), "{error}");
        assert_eq!(text(&store, &path).await, "1");
        let listed = store.list(None).try_collect::<Vec<_>>().await.unwrap();
        assert_eq!(listed.len(), 1, "nothing but the file remains: {listed:?}");
    }

    #[tokio::test]
    async fn uploads_in_parts_and_renames_arrive() {
        let (_directory, store) = store();
        let path = Path::from("parts/a=1%202/file");
        let mut upload = store.put_multipart(&path).await.unwrap();
        upload.put_part("one ".into()).await.unwrap();
        upload.put_part("two".into()).await.unwrap();
        upload.complete().await.unwrap();
        let to = Path::parse("moved/a=1%202/file").unwrap();
        store.rename(&path, &to).await.unwrap();
        assert_eq!(text(&store, &to).await, "one two");
        let listed = store.list(None).try_collect::<Vec<_>>().await.unwrap();
        assert_eq!(listed.iter().map(|meta| &meta.location).collect::<Vec<_>>(), [&to]);
    }
}
