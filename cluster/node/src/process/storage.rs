//! Opens a node's part of SDFS, and manages a master's place in the Raft group.

use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStore;
use rainstorm_base::data_directory::{DataDirectory, IdentityError};
use rainstorm_net::route::Route;
use rainstorm_proto::masters::masters_client::MastersClient;
use rainstorm_proto::masters::{DescribeRequest, RemoveRequest};
use rainstorm_raft::wire;
use rainstorm_sdfs as fs;
use rainstorm_sdfs::{Chunks, FsError, RemoteStore, RoutedStore, Sdfs, SdfsStore, StoredLog};
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::copy_detection;
use crate::config::Config;
use crate::context::Context;
use crate::error::StartError;

/// The interval between checks whether a node is still in the Raft group.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Opens a master's Raft log, or creates it and founds a cluster. Blocks on the disk.
pub(super) fn open_raft_log(
    data: &mut DataDirectory,
    config: &Config,
) -> Result<StoredLog, StartError> {
    let log = read_or_renew(data, config)?;
    if copy_detection::is_copy(data.path(), log.directory()) {
        // A copy is harmless if it neither votes with other masters nor runs the original's jobs
        // again.
        let is_harmless = log.is_only_of(data.identity().node_id) && !config.takes_up;
        return if is_harmless {
            Ok(log)
        } else {
            Err(StartError::Copied(data.path().display().to_string()))
        };
    }
    if let Err(error) =
        copy_detection::mark(log.directory()).and_then(|()| copy_detection::mark(data.path()))
    {
        tracing::warn!(%error, "cannot mark the data directory; copies of it may go undetected");
    }
    Ok(log)
}

/// A master whose log is damaged or missing has forgotten its votes and acknowledgements, so it
/// must never vote under its old id again. It becomes a new node, which gets a snapshot from the
/// others.
fn read_or_renew(data: &mut DataDirectory, config: &Config) -> Result<StoredLog, StartError> {
    let files = fs::Config::of(data, Arc::clone(&config.clock));
    if data.identity().cluster_id.is_none() {
        return first_log(data, &files, config);
    }
    let damage = match StoredLog::exists(&files).then(|| StoredLog::open_or_join(&files)) {
        None => FsError::corrupt(files.directory.display().to_string(), "it has no master's log"),
        Some(Err(damage @ FsError::Corrupt { .. })) => damage,
        Some(opened) => return Ok(opened?),
    };
    if config.join.is_empty() && data.contacts().read().is_empty() {
        return Err(StartError::LogLost(damage));
    }
    tracing::warn!(
        error = %damage,
        "this master is a new node from now on, and will vote once it has copied the Raft log"
    );
    StoredLog::set_aside(&files)?;
    data.renew_node()?;
    Ok(StoredLog::open_or_join(&files)?)
}

/// Opens the log of a data directory that belongs to no cluster yet.
fn first_log(
    data: &mut DataDirectory,
    files: &fs::Config,
    config: &Config,
) -> Result<StoredLog, StartError> {
    if config.join.is_empty() {
        return found_cluster(data, files);
    }
    let log = StoredLog::open_or_join(files)?;
    if log.is_only_of(files.node) {
        let text =
            "has files of its own and cannot join a cluster; name another one with --data DIR";
        return Err(FsError::Invalid(format!("{} {text}", data.path().display())).into());
    }
    Ok(log)
}

/// Founds a cluster whose only master is the owner of this data directory.
///
/// The log is created first, because a master that belongs to a cluster but has no log is assumed
/// to have lost it.
///
/// # Errors
/// If the directory cannot be written, or contains the log of another master.
pub fn found_cluster(
    data: &mut DataDirectory,
    files: &fs::Config,
) -> Result<StoredLog, StartError> {
    let mut log = StoredLog::open_or_found(files)?;
    if !log.is_only_of(files.node) {
        if !log.is_blank() {
            let text = "has the log of another master; see `rainstorm masters recover`";
            return Err(FsError::Invalid(format!("{} {text}", data.path().display())).into());
        }
        // The log was created for a join that never completed.
        log.force(files.node, 0)?;
    }
    data.found_cluster()?;
    Ok(log)
}

/// Removes a master's former ids from the Raft group, once its new id has been added.
pub(super) async fn remove_former_ids(former: Vec<Uuid>, files: Sdfs, context: Context) {
    let is_master = |node| {
        let lead = files.lead().borrow().clone();
        lead.voters.contains(&node) || lead.learners.contains(&node)
    };
    for node in former {
        while !is_master(files.node()) {
            context.clock.sleep(POLL_INTERVAL).await;
        }
        while is_master(node) {
            let mut leader = MastersClient::new(context.leader.get().1);
            // The loop condition shows whether this succeeded.
            let _ = leader.remove(RemoveRequest { node: wire::bytes(node) }).await;
            context.clock.sleep(POLL_INTERVAL).await;
        }
    }
}

/// Has another master remove this one from the Raft group. It polls the leader, because a removed
/// master receives no more entries.
pub(super) async fn leave_raft_group(files: &Sdfs, context: &Context) {
    let node = wire::bytes(files.node());
    loop {
        let mut leader = MastersClient::new(context.leader.get().1);
        if files.lead().borrow().own_term.is_some() {
            files.replica().hand_over().await;
        } else if let Ok(reply) = leader.describe(DescribeRequest {}).await {
            if reply.get_ref().masters.iter().all(|master| master.node != node) {
                return;
            }
            // The next poll shows whether this succeeded.
            let _ = leader.remove(RemoveRequest { node: node.clone() }).await;
        }
        context.clock.sleep(POLL_INTERVAL).await;
    }
}

/// Opens the chunk store and, on a master, the file metadata. On other nodes, the returned task
/// repairs and collects chunks.
pub(super) async fn open_files(
    log: Option<StoredLog>,
    config: fs::Config,
    leader: &Route,
) -> Result<(Option<Sdfs>, Chunks, Option<AbortOnDropHandle<()>>), FsError> {
    if let Some(log) = log {
        let files = Sdfs::start(config, log).await?;
        let chunks = files.chunks().clone();
        return Ok((Some(files), chunks, None));
    }
    let (chunks, repair_task) = Chunks::start(config, leader.clone()).await?;
    Ok((None, chunks, Some(repair_task)))
}

/// Returns SDFS as an object store. A master uses its own metadata while it is the leader.
pub(super) fn store(own: Option<&Sdfs>, leader: &Route, chunks: &Chunks) -> Arc<dyn ObjectStore> {
    let remote = RemoteStore::new(leader.clone()).fetching(chunks);
    match own {
        Some(files) => {
            let own = SdfsStore::new(files.clone());
            Arc::new(RoutedStore::new(own, remote, files.lead()))
        }
        None => Arc::new(remote),
    }
}

/// Opens the node's data directory. A process that has just been killed holds its lock for a moment, so this waits
/// for the lock.
pub(super) async fn open_directory(config: &Config) -> Result<DataDirectory, IdentityError> {
    const PATIENCE: Duration = Duration::from_secs(2);
    const PAUSE: Duration = Duration::from_millis(50);
    let deadline = config.clock.instant() + PATIENCE;
    loop {
        match DataDirectory::open(&config.data) {
            Err(IdentityError::InUse { .. }) if config.clock.instant() < deadline => {
                config.clock.sleep(PAUSE).await;
            }
            opened => return opened,
        }
    }
}
