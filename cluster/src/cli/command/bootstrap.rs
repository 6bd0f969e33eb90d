//! Commands that make a stopped directory that of a cluster's only master: `rainstorm init`, `masters recover` and
//! `masters restore`.

use std::path::Path;
use std::sync::Arc;

use rainstorm_base::data_directory::DataDirectory;
use rainstorm_base::time::SystemClock;
use rainstorm_node::found_cluster;
use rainstorm_raft::Position;
use rainstorm_sdfs::{Backup, Config, FsError, Sdfs, StoredLog};

use crate::cli::error::{CliError, Result};
use crate::cli::output::write_results;

/// Makes a cluster's id, its log with one voter, and its first epoch.
pub(crate) async fn init(path: &Path) -> Result<()> {
    let (mut data, config) = open(path)?;
    if let Some(cluster_id) = data.identity().cluster_id {
        return Err(refused(path, &format!("belongs to cluster {cluster_id} already")));
    }
    let log = found_cluster(&mut data, &config).map_err(|error| CliError::from_error(&error))?;
    Sdfs::start(config, log).await?.begin_first_epoch().await?;
    let cluster_id = data.identity().cluster_id.expect("it has just been made");
    write_results(format!("cluster {cluster_id}\n").as_bytes())
}

/// Has a master go on without the others; without `force` only tells where its log ends.
pub(super) fn recover(path: &Path, force: bool) -> Result<()> {
    let no_log = || refused(path, "has no master's log");
    if !path.is_dir() {
        return Err(no_log());
    }
    let (_data, config) = open(path)?;
    let log = StoredLog::exists(&config).then(|| StoredLog::open_or_join(&config)).transpose()?;
    let mut log = log.filter(|log| !log.is_blank()).ok_or_else(no_log)?;
    if log.is_only_of(config.node) {
        return Err(refused(path, "is that of its cluster's only master already"));
    }
    let Position { term, index } = log.last();
    let end = format!("the log up to term {term}, index {index}");
    if !force {
        let text = "--force makes it the only master, and loses what others have beyond that";
        return Err(refused(path, &format!("has {end}: {text}")));
    }
    log.force(config.node, config.clock.now_ms())?;
    write_results(format!("{} is the only master now, with {end}\n", path.display()).as_bytes())
}

/// Gives a directory the log of a backup, unless it has one of any use.
pub(super) fn restore(file: &Path, path: &Path) -> Result<()> {
    let backup = Backup::read(file)?;
    let (mut data, config) = open(path)?;
    if data.identity().cluster_id.is_some_and(|own| own != backup.cluster_id) {
        return Err(refused(path, "belongs to another cluster than the backup"));
    }
    let mut log = match StoredLog::exists(&config).then(|| StoredLog::open_or_join(&config)) {
        Some(Ok(log)) if !log.is_blank() => {
            return Err(refused(path, "has a log that is whole: restore into a new directory"));
        }
        None | Some(Err(FsError::Corrupt { .. })) => {
            StoredLog::set_aside(&config)?;
            data.renew_node()?;
            StoredLog::open_or_join(&config)?
        }
        Some(opened) => opened?,
    };
    let text = format!("restored {}\n", backup.describe());
    data.join_cluster(backup.cluster_id)?;
    log.restore(backup, data.identity().node_id, config.clock.now_ms())?;
    write_results(text.as_bytes())
}

fn open(path: &Path) -> Result<(DataDirectory, Config)> {
    let data = DataDirectory::open_files(path)?;
    let config = Config::of(&data, Arc::new(SystemClock));
    Ok((data, config))
}

fn refused(path: &Path, why: &str) -> CliError {
    CliError::new(format!("data directory {} {why}", path.display()))
}
