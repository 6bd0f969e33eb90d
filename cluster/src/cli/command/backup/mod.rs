//! `rainstorm backup`: adds, lists, verifies and prunes backups.

mod restore;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringArray, TimestampSecondArray, UInt64Array};
use rainstorm_base::data_directory::FILES_DIRECTORY;
use rainstorm_base::time::{ClockRef, SystemClock};
use rainstorm_core::escape;
use rainstorm_core::storage::s3::path_of;
use rainstorm_core::storage::{LocalStore, Storage, is_system_path};
use rainstorm_membership::find_cluster;
use rainstorm_net::dial::Caller;
use rainstorm_proto::membership::MemberStatus;
use rainstorm_sdfs::FsError;
use rainstorm_sdfs::backup::{Event, Manifest, Repository, Source};
use rainstorm_sql_service::backup::Outside;
use uuid::Uuid;

pub(crate) use self::restore::restore;
use super::files::{self, Files};
use crate::cli::args::{Backup, BackupCommand, FsTarget, Target};
use crate::cli::connect::connect_leader;
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::{Format, format_batch, write_pages, write_text};
use crate::cli::progress::{TransferProgress, short};
use crate::cli::stderr::write_stderr;

/// Runs `rainstorm backup` or one of its subcommands.
pub(crate) async fn backup(backup: &Backup, context: &Context) -> Result<()> {
    let work = Box::pin(async {
        match &backup.command {
            None => {
                let directory = backup.directory.as_deref().unwrap_or_default();
                Box::pin(save(directory, &backup.target, context)).await
            }
            Some(BackupCommand::List { backups, format }) => {
                list(&open(&backups.directory)?, *format).await
            }
            Some(BackupCommand::Verify { backups, backup }) => {
                verify(&backups.directory, *backup).await
            }
            Some(BackupCommand::Prune { backups, keep }) => prune(&backups.directory, *keep).await,
        }
    });
    context.interrupt.begin().or_interrupted(work).await
}

/// Runs `rainstorm masters backup`: saves all metadata, and the content of the system files.
pub(super) async fn save_system_files(
    file: &Path,
    target: &Target,
    context: &Context,
) -> Result<()> {
    let cluster_id = running_cluster_id(target, context).await?;
    let source = source_of(&open_files(target, context).await?)?;
    // The timeline names files of changes, which are deleted soon after they are written.
    let is_system = |path: &str| {
        is_system_path(&path.into()) || path.starts_with("tables/") && path.contains("/_changes/")
    };
    let report = reporter(file.display().to_string());
    let summary = source.save_to_file(cluster_id, is_system, file, &report).await?;
    drop(report);
    write_text(&format!("saved {summary}\n"))
}

async fn save(directory: &str, target: &Target, context: &Context) -> Result<()> {
    let local = local_path(directory)?;
    if target.master.is_none() && !target.data.join(FILES_DIRECTORY).is_dir() {
        return Err(CliError::new(format!(
            "{} is not a data directory; specify --data DIR or --master HOST:PORT",
            target.data.display()
        )));
    }
    let files = open_files(target, context).await?;
    let cluster_id = match &files {
        Files::Offline(_, data) => data.identity().cluster_id.unwrap_or_default(),
        _ => running_cluster_id(target, context).await?,
    };
    if let Some(path) = local {
        // A backup has the cluster's secrets.
        let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
        created.map_err(|error| CliError::io(format!("cannot create {directory}"), error))?;
    }
    let (repository, report) = (open(directory)?, reporter(directory.to_owned()));
    let saved = Box::pin(repository.save(&source_of(&files)?, cluster_id, &report)).await;
    drop(report);
    let saved = saved.map_err(|error| match (&files, &error) {
        (Files::Offline(..), FsError::Remote { .. }) => CliError::failed(
            "no backup was added; if other nodes have the data, start the cluster first",
            &error,
        ),
        _ => CliError::failed("no backup was added", &error),
    })?;
    let (content, copied) = (describe(&saved.manifest), short(saved.copied_bytes));
    write_text(&format!("saved backup {}: {content}; copied {copied}B\n", saved.number))?;
    if let Ok(previous) = repository.manifest(saved.number - 1).await
        && previous.cluster != saved.manifest.cluster
    {
        let text = format!(
            "the previous backup in {directory} is of another cluster, {}; `restore` and `backup \
             prune` choose backups by their numbers, whatever their cluster",
            previous.cluster
        );
        note("warning", &text);
    }
    match Box::pin(Outside::of(files.store())).await {
        Ok(outside) => note_missing(&outside),
        Err(error) => note("warning", &format!("cannot tell what is outside SDFS: {error}")),
    }
    Ok(())
}

async fn list(repository: &Repository, format: Format) -> Result<()> {
    let (mut backups, mut result) = (Vec::new(), Ok(()));
    for number in repository.numbers().await? {
        match repository.manifest(number).await {
            Ok(manifest) => backups.push((number, manifest)),
            Err(error) => result = Err(report_damage(number, &error)),
        }
    }
    let numbers = |value: fn(&(u64, Manifest)) -> u64| {
        Arc::new(UInt64Array::from_iter_values(backups.iter().map(value))) as ArrayRef
    };
    let taken = backups.iter().map(|(_, manifest)| manifest.taken_ms / 1000);
    let clusters = backups.iter().map(|(_, manifest)| &manifest.cluster);
    let rows = RecordBatch::try_from_iter([
        ("backup", numbers(|(number, _)| *number)),
        ("taken", Arc::new(TimestampSecondArray::from_iter_values(taken))),
        ("files", numbers(|(_, manifest)| manifest.files)),
        ("bytes", numbers(|(_, manifest)| manifest.bytes)),
        ("cluster", Arc::new(StringArray::from_iter_values(clusters))),
    ]);
    let rows = rows.map_err(|error| CliError::failed("cannot show backups", &error))?;
    write_pages(&format_batch(&rows, format)?).and(result)
}

async fn verify(directory: &str, only: Option<u64>) -> Result<()> {
    let (repository, mut intact, mut result) = (open(directory)?, BTreeMap::new(), Ok(()));
    let all = existing(&repository, directory).await?;
    for number in only.map_or(all, |number| vec![number]) {
        let report = reporter(format!("backup {number}"));
        let verified = repository.verify(number, &mut intact, &report).await;
        drop(report);
        match verified {
            Ok(()) => write_text(&format!("backup {number} is intact\n"))?,
            Err(error) => result = Err(report_damage(number, &error)),
        }
    }
    result
}

async fn prune(directory: &str, keep: u32) -> Result<()> {
    let repository = open(directory)?;
    // A directory without a backup may have other files with the names of chunks.
    existing(&repository, directory).await?;
    let pruned = repository.prune(keep as usize, &reporter(directory.to_owned())).await;
    let pruned = pruned.map_err(|error| CliError::failed("cannot prune", &error))?;
    let plural = if pruned.backups == 1 { "" } else { "s" };
    write_text(&format!("deleted {} backup{plural} and {}B\n", pruned.backups, short(pruned.bytes)))
}

/// Prints why a backup cannot be read.
fn report_damage(number: u64, error: &FsError) -> CliError {
    let _ = CliError::failed(format!("backup {number} cannot be restored"), error).report();
    CliError::Reported
}

/// Returns the numbers of the backups, of which there must be one.
async fn existing(repository: &Repository, directory: &str) -> Result<Vec<u64>> {
    let numbers = repository.numbers().await?;
    if numbers.is_empty() {
        return Err(CliError::new(format!("{directory} has no complete backup")));
    }
    Ok(numbers)
}

/// Returns the path of a local directory, or `None` for one in a cloud.
fn local_path(directory: &str) -> Result<Option<&Path>> {
    let path = directory.strip_prefix("file://").unwrap_or(directory);
    match path_of(directory) {
        Some(key) if !key.is_empty() => Ok(None),
        None if !path.is_empty() && !path.contains("://") => Ok(Some(Path::new(path))),
        _ => Err(CliError::new(format!(
            "cannot keep backups in '{directory}': expected a local directory or s3://BUCKET/PATH, \
             az://CONTAINER/PATH or gs://BUCKET/PATH"
        ))),
    }
}

fn open(directory: &str) -> Result<Repository> {
    let failed = |error: rainstorm_core::Error| CliError::from_error(&error);
    let Some(path) = local_path(directory)? else {
        let (store, root) = Storage::default().resolve(directory).map_err(failed)?;
        return Ok(Repository::new(store, root, directory));
    };
    if path.is_file() {
        return Err(CliError::new(format!(
            "{directory} is a file, not a directory of backups; for a file of `rainstorm masters \
             backup`, use `rainstorm masters restore`"
        )));
    }
    if !path.is_dir() {
        return Err(CliError::new(format!("directory {directory} does not exist")));
    }
    let store = Arc::new(LocalStore::open(path).map_err(failed)?);
    Ok(Repository::new(store, object_store::path::Path::default(), directory))
}

async fn open_files(target: &Target, context: &Context) -> Result<Files> {
    let Target { master, data } = target.clone();
    files::open(&FsTarget { master, data }, false, context).await
}

fn source_of(files: &Files) -> Result<Source> {
    Ok(match files {
        Files::Offline(store, _) => Source::Stopped(store.clone()),
        _ => Source::Running(files.online()?.clone()),
    })
}

async fn running_cluster_id(target: &Target, context: &Context) -> Result<Uuid> {
    let (_, members) = connect_leader(target, context).await?;
    let alive = members.into_iter().filter(MemberStatus::is_alive);
    let addresses: Vec<_> = alive.map(|member| member.address).collect();
    let (caller, clock) =
        (Caller::for_client(context.key.clone()), Arc::new(SystemClock) as ClockRef);
    let cluster = find_cluster(&addresses, None, &caller, &clock).await;
    cluster.map(|cluster| cluster.cluster_id).map_err(|(node, reason)| {
        CliError::new(format!("cannot get the cluster id from {node}: {reason}"))
    })
}

/// Returns a function that shows the events of an operation. Dropping it erases the progress line.
fn reporter(what: String) -> impl Fn(Event) {
    let progress = RefCell::new(None);
    move |event| match event {
        Event::Started(bytes) => {
            progress.replace(Some(TransferProgress::new(what.clone(), Some(bytes))));
        }
        Event::Transferred(bytes) => {
            if let Some(progress) = progress.borrow_mut().as_mut() {
                progress.add(bytes);
            }
        }
        Event::Retrying(error) => {
            progress.replace(None);
            note("warning", &format!("{error}; starting again from a new snapshot"));
        }
        Event::Waiting => {
            note("note", &format!("{what} is locked; checking if the lock is in use"));
        }
        _ => {}
    }
}

fn describe(manifest: &Manifest) -> String {
    format!("{} files, {}B", manifest.files, short(manifest.bytes))
}

fn note_missing(outside: &Outside) {
    for missing in outside.missing() {
        note("not in the backup", &missing);
    }
    for error in outside.errors() {
        note("warning", error);
    }
}

fn note(label: &str, text: &str) {
    write_stderr(&format!("{label}: {}\n", escape::line(text)));
}
