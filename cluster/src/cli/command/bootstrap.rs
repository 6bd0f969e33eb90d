//! `rainstorm init`, `masters recover` and `masters restore`: offline commands that turn a data
//! directory into that of a cluster's only master.

use std::path::Path;
use std::sync::Arc;

use rainstorm_base::data_directory::DataDirectory;
use rainstorm_base::time::SystemClock;
use rainstorm_node::found_cluster;
use rainstorm_raft::Position;
use rainstorm_sdfs::{Backup, Config, FsError, Sdfs, StoredLog};

use crate::cli::error::{CliError, Result};
use crate::cli::output::write_results;

/// Creates a cluster: its id, a Raft log with one voter, and the first ring layout.
pub(crate) async fn init(path: &Path) -> Result<()> {
    let (mut data, config) = open(path)?;
    if let Some(cluster_id) = data.identity().cluster_id {
        return Err(refused(path, &format!("already belongs to cluster {cluster_id}")));
    }
    let log = found_cluster(&mut data, &config).map_err(|error| CliError::from_error(&error))?;
    Sdfs::start(config, log).await?.initialize_layout().await?;
    let cluster_id = data.identity().cluster_id.expect("it has just been made");
    write_results(format!("cluster {cluster_id}\n").as_bytes())
}

/// Makes a master the only voter. Without `force`, only reports where its log ends.
pub(super) fn recover(path: &Path, force: bool) -> Result<()> {
    let no_log = || refused(path, "does not contain a master's log");
    if !path.is_dir() {
        return Err(no_log());
    }
    let (_data, config) = open(path)?;
    let log = StoredLog::exists(&config).then(|| StoredLog::open_or_join(&config)).transpose()?;
    let mut log = log.filter(|log| !log.is_blank()).ok_or_else(no_log)?;
    if log.is_only_of(config.node) {
        return Err(refused(path, "already belongs to its cluster's only master"));
    }
    let Position { term, index } = log.last();
    let end = format!("the log up to term {term}, index {index}");
    if !force {
        let text = "--force makes it the only master and discards any later entries of the others";
        return Err(refused(path, &format!("has {end}: {text}")));
    }
    log.force(config.node, config.clock.now_ms())?;
    write_results(format!("{} is now the only master, with {end}\n", path.display()).as_bytes())
}

/// Restores a backup into a directory that has no usable log.
pub(super) fn restore(file: &Path, path: &Path) -> Result<()> {
    let mut backup = Backup::read(file)?;
    let (mut data, config) = open(path)?;
    if data.identity().cluster_id.is_some_and(|own| own != backup.cluster_id) {
        return Err(refused(path, "belongs to a different cluster than the backup"));
    }
    let found = StoredLog::exists(&config).then(|| StoredLog::open_or_join(&config));
    if matches!(&found, Some(Ok(log)) if !log.is_blank()) {
        return Err(refused(path, "has an intact log: restore into a new directory"));
    }
    backup.store_chunks(&config)?;
    let mut log = match found {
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
