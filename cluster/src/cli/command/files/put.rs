//! `rainstorm fs put`: uploads.

use std::path::{Path as LocalPath, PathBuf};

use futures::TryFutureExt as _;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt, PutMode, PutOptions};
use rainstorm_base::ids::unique_id;
use rainstorm_core::storage::s3::{Service, shown};
use rainstorm_sdfs::UPLOADS;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeekExt as _};

use super::each;
use super::guard::check_writes;
use super::identical::{are_identical, has_content, size_of};
use super::paths::{check_places, child, is_directory, parse};
use super::transfer::{Transfer, distinct, needs_recursion};
use crate::cli::error::{CliError, Result};
use crate::cli::progress::TransferProgress;

/// The name that stands for standard input.
const STDIN: &str = "-";
/// The size of one part of an upload.
const PART_BYTES: usize = 4 << 20;
/// The same on S3, which needs at least 5 MiB, and takes at most 10,000 parts.
const S3_PART_BYTES: u64 = 8 << 20;
const S3_PARTS_MAX: u64 = 10_000;
/// The size from which `--create` is refused on S3, where only a single request can be conditional.
const S3_CREATE_BYTES: usize = 256 << 20;
/// The maximum number of parts in flight.
const PARTS_AHEAD: usize = 4;

/// The flags of `fs put`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Options {
    /// Whether directories are copied.
    pub(super) recursive: bool,
    /// Whether a file that exists is an error.
    pub(super) create: bool,
    /// Whether system data may be written.
    pub(super) force: bool,
}

/// Uploads local files to a path, or into it if it is a directory or there are several files. All
/// checks precede the first upload.
pub(super) async fn put(
    store: &dyn ObjectStore,
    locals: &[PathBuf],
    text: &str,
    options: Options,
) -> Result<()> {
    let path = parse(text)?;
    let into = locals.len() > 1 || text.ends_with('/') || is_directory(store, &path).await?;
    let mut transfers = Vec::new();
    for local in locals {
        let stdin = local == LocalPath::new(STDIN);
        // For `.`, use the directory's real name.
        let whole = local.canonicalize().unwrap_or_default();
        let target = match local.file_name().or(whole.file_name()) {
            _ if !into => path.clone(),
            Some(name) if !stdin => child(&path, &name.to_string_lossy())?,
            _ => {
                let what = if stdin { "standard input" } else { "the source" };
                let text = format!(
                    "'{text}' is a directory: specify a file name, because {what} has none"
                );
                return Err(CliError::new(text));
            }
        };
        transfers.extend(plan(local, target, options)?);
    }
    let transfers = distinct(transfers)?;
    let targets: Vec<&Path> = transfers.iter().map(|transfer| &transfer.target).collect();
    if !options.force {
        check_writes(store, &targets).await?;
    }
    check_places(store, &targets).await?;
    each(&transfers, async |Transfer { source, target }| {
        if source == LocalPath::new(STDIN) {
            return upload(store, target, tokio::io::stdin(), None, options.create).await;
        }
        put_file(store, source, target, options).await
    })
    .await
}

/// Returns the transfers that bring one local file or directory to `target`.
fn plan(local: &LocalPath, target: Path, options: Options) -> Result<Vec<Transfer<PathBuf, Path>>> {
    let read = |error| CliError::io(format!("cannot read {}", local.display()), error);
    if local == LocalPath::new(STDIN) || !local.metadata().map_err(read)?.is_dir() {
        return Ok(vec![Transfer { source: local.to_owned(), target }]);
    }
    if !options.recursive {
        return Err(needs_recursion(local));
    }
    let transfer = |below: PathBuf| {
        let mut parts = below.iter().map(|part| part.to_string_lossy());
        let target = parts.try_fold(target.clone(), |path, part| child(&path, &part))?;
        Ok(Transfer { source: local.join(&below), target })
    };
    files_under(local)?.into_iter().map(transfer).collect()
}

async fn put_file(
    store: &dyn ObjectStore,
    local: &LocalPath,
    path: &Path,
    options: Options,
) -> Result<()> {
    let read = |error| CliError::io(format!("cannot read {}", local.display()), error);
    let mut file = tokio::fs::File::open(local).await.map_err(read)?;
    let metadata = file.metadata().await.map_err(read)?;
    if !metadata.is_file() {
        return upload(store, path, file, None, options.create).await;
    }
    let may_skip = !options.create && Service::of_path(path).is_none();
    if may_skip && has_content(store, path, metadata.len(), &mut file).await? {
        return Ok(());
    }
    file.rewind().await.map_err(read)?;
    upload(store, path, file, Some(metadata.len()), options.create).await
}

/// Returns the files in a local directory and below, relative to it, in the order of their names.
pub(super) fn files_under(directory: &LocalPath) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut directories = vec![PathBuf::new()];
    while let Some(below) = directories.pop() {
        let here = directory.join(&below);
        let read = |error| CliError::io(format!("cannot read {}", here.display()), error);
        for item in std::fs::read_dir(&here).map_err(read)? {
            let item = item.map_err(read)?;
            let path = below.join(item.file_name());
            // Links to directories are not followed, because they may form a cycle.
            if item.file_type().map_err(read)?.is_dir() {
                directories.push(path);
            } else if item.path().is_file() {
                files.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
}

async fn upload(
    store: &dyn ObjectStore,
    path: &Path,
    mut input: impl AsyncRead + Unpin,
    size: Option<u64>,
    create: bool,
) -> Result<()> {
    let is_in_cloud = Service::of_path(path).is_some();
    let part_bytes = match (is_in_cloud, create) {
        (false, _) => PART_BYTES,
        (true, false) => S3_PART_BYTES.max(size.unwrap_or(0).div_ceil(S3_PARTS_MAX)) as usize,
        (true, true) => S3_CREATE_BYTES,
    };
    let first = read_part(&mut input, part_bytes).await?;
    // An input without a size can be compared only after it has been read.
    let may_repeat =
        size.is_none() && !create && !is_in_cloud && size_of(store, path).await?.is_some();
    if first.len() < part_bytes {
        if may_repeat && has_content(store, path, first.len() as u64, &first[..]).await? {
            return Ok(());
        }
        let mode = if create { PutMode::Create } else { PutMode::Overwrite };
        store.put_opts(path, first.into(), PutOptions::from(mode)).await?;
        return Ok(());
    }
    if is_in_cloud && create {
        return Err(CliError::new(
            "in cloud storage, --create needs a file below 256 MiB".to_owned(),
        ));
    }
    // A multipart upload cannot be conditional, but a rename can.
    let aside =
        (create || may_repeat).then(|| Path::from_iter([UPLOADS, &unique_id().to_string()]));
    let mut target = store.put_multipart(aside.as_ref().unwrap_or(path)).await?;
    let meter = TransferProgress::new(shown(path), size);
    if let Err(error) = upload_parts(&mut *target, first, input, meter).await {
        // If the abort fails, garbage collection removes the uploaded parts.
        let _ = target.abort().await;
        return Err(error);
    }
    target.complete().await?;
    let Some(aside) = aside else { return Ok(()) };
    let renamed = if create {
        store.rename_if_not_exists(&aside, path).await
    } else if are_identical(store, &aside, path).await? {
        return Ok(store.delete(&aside).await?);
    } else {
        store.rename(&aside, path).await
    };
    if renamed.is_err() {
        store.delete(&aside).await?;
    }
    Ok(renamed?)
}

async fn upload_parts(
    target: &mut dyn MultipartUpload,
    first: Vec<u8>,
    input: impl AsyncRead + Unpin,
    mut meter: TransferProgress,
) -> Result<()> {
    let part_bytes = first.len();
    let rest = stream::try_unfold(input, |mut input| async move {
        let part = read_part(&mut input, part_bytes).await?;
        Ok::<_, CliError>((!part.is_empty()).then_some((part, input)))
    });
    let puts = stream::iter([Ok(first)]).chain(rest).map_ok(|part| {
        let bytes = part.len() as u64;
        target.put_part(part.into()).map_ok(move |()| bytes).err_into()
    });
    puts.try_buffer_unordered(PARTS_AHEAD).map_ok(|bytes| meter.add(bytes)).try_collect().await
}

/// Reads a full part, or the rest of the input.
async fn read_part(input: &mut (impl AsyncRead + Unpin), part_bytes: usize) -> Result<Vec<u8>> {
    let mut part = Vec::with_capacity(part_bytes);
    let read = input.take(part_bytes as u64).read_to_end(&mut part).await;
    read.map_err(|error| CliError::io("cannot read the local file", error))?;
    Ok(part)
}
