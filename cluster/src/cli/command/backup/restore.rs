//! `rainstorm restore`: makes the data directory of a new cluster from a backup.
//!
//! The files are assembled under a temporary name, in a directory that already belongs to the new
//! cluster. A master refuses to start on an unfinished restore, because it finds no log.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use object_store::ObjectStoreExt as _;
use rainstorm_base::data_directory::{DataDirectory, FILES_DIRECTORY};
use rainstorm_base::time::SystemClock;
use rainstorm_sdfs::backup::Repository;
use rainstorm_sdfs::{Config, Sdfs, SdfsStore};
use rainstorm_sql_service::backup::Outside;

use super::{describe, existing, note, note_missing, open, reporter};
use crate::cli::args::RestoreBackup;
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::write_text;

/// The name of the directory of SDFS until it is complete.
const UNFINISHED: &str = "restoring";
/// Lists the drained nodes of the original cluster, whose names the new nodes may have.
const ADMIN_STATES: &str = "members/admin-states";

/// Restores a backup into an empty data directory.
pub(crate) async fn restore(arguments: &RestoreBackup, context: &Context) -> Result<()> {
    let (directory, path) = (&arguments.backups.directory, &arguments.data);
    let work = Box::pin(async {
        check_empty(path)?;
        let repository = open(directory)?;
        let newest = existing(&repository, directory).await?.pop();
        let number = arguments.backup.or(newest).unwrap_or_default();
        let content = describe(&repository.manifest(number).await?);
        let is_new = !path.exists();
        let mut data = DataDirectory::open(path)?;
        let restored = Box::pin(assemble(&repository, number, &mut data, arguments)).await;
        if restored.is_err() && is_new {
            // What remains is recognized as an unfinished restore.
            let _ = fs::remove_dir_all(path);
        }
        restored?;
        write_text(&format!("restored backup {number} into {}: {content}\n", path.display()))
    });
    context.interrupt.begin().or_interrupted(work).await
}

/// Refuses a directory that has anything but an unfinished restore.
fn check_empty(path: &Path) -> Result<()> {
    let mut entries = match fs::read_dir(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        listed => listed.map_err(failed("read", path))?,
    };
    let is_unfinished = path.join(UNFINISHED).is_dir() && !path.join(FILES_DIRECTORY).exists();
    // The root of a new file system has this directory.
    if is_unfinished || entries.all(|entry| entry.is_ok_and(|it| it.file_name() == "lost+found")) {
        return Ok(());
    }
    Err(CliError::new(format!(
        "data directory {} is not empty: name a new one with --data DIR",
        path.display()
    )))
}

async fn assemble(
    repository: &Repository,
    number: u64,
    data: &mut DataDirectory,
    arguments: &RestoreBackup,
) -> Result<()> {
    let (directory, disk) = (data.path().join(UNFINISHED), data.disk());
    if directory.exists() {
        fs::remove_dir_all(&directory).map_err(failed("remove", &directory))?;
    }
    disk.create_directories(&directory).map_err(failed("create", &directory))?;
    data.found_cluster()?;
    let config = Config { directory: directory.clone(), ..Config::of(data, Arc::new(SystemClock)) };
    let log = repository.restore(number, &config, &reporter(format!("backup {number}"))).await;
    let log = log.map_err(|it| CliError::failed(format!("cannot restore backup {number}"), &it))?;

    let files = Sdfs::start(config, log).await?;
    let store = Arc::new(SdfsStore::new(files.clone()));
    store.delete(&ADMIN_STATES.into()).await?;
    let detach = Box::pin(async {
        let outside = Outside::of(store).await?;
        outside.detach(arguments.resume_external).await.map(|notes| (outside, notes))
    });
    let (outside, notes) = detach.await.map_err(|error| CliError::from_error(&error))?;
    files.chunks().close();
    files.replica().stop().await;

    disk.rename(&directory, &data.files_path())
        .and_then(|()| disk.sync_directory(data.path()))
        .map_err(failed("rename", &directory))?;
    note_missing(&outside);
    for text in notes {
        note("note", &text);
    }
    Ok(())
}

fn failed(verb: &str, path: &Path) -> impl FnOnce(std::io::Error) -> CliError {
    let context = format!("cannot {verb} {}", path.display());
    move |error| CliError::io(context, error)
}
