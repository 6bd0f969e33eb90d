//! What a node has of the cluster's files.

use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStore;
use rainstorm_base::data_directory::DataDirectory;
use rainstorm_net::route::Route;
use rainstorm_proto::masters::masters_client::MastersClient;
use rainstorm_proto::masters::{DescribeRequest, RemoveRequest};
use rainstorm_raft::wire;
use rainstorm_sdfs as fs;
use rainstorm_sdfs::{Chunks, FsError, RemoteStore, RoutedStore, Sdfs, SdfsStore, StoredLog};
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::original;
use crate::context::Context;
use crate::{Config, StartError};

/// Time between two looks whether a node's former ids are still among the masters.
const RETIRE_INTERVAL: Duration = Duration::from_millis(250);

/// Reads the log of a master, or begins one and with it a cluster. Blocks on the disk.
pub(super) fn read_log(data: &mut DataDirectory, config: &Config) -> Result<StoredLog, StartError> {
    let log = read_or_renew(data, config)?;
    if original::is_copy(data.path(), log.directory()) {
        // One that neither votes with others nor runs the original's jobs a second time does no harm.
        let is_harmless = log.is_only_of(data.identity().node_id) && !config.takes_up;
        return if is_harmless {
            Ok(log)
        } else {
            Err(StartError::Copied(data.path().display().to_string()))
        };
    }
    if let Err(error) = original::mark(log.directory()).and_then(|()| original::mark(data.path())) {
        tracing::warn!(%error, "copies of the data directory may not be told from it");
    }
    Ok(log)
}

/// A master whose log is damaged or gone has forgotten what it voted for and what it acknowledged, so it must never
/// vote as itself again. It becomes a new node, which takes a snapshot from the others.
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
        "this master is a new node from now on, and votes once it has the log of the others"
    );
    StoredLog::set_aside(&files)?;
    data.renew_node()?;
    Ok(StoredLog::open_or_join(&files)?)
}

/// Opens the log of a directory that is of no cluster yet.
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

/// Makes a directory that of a new cluster's only master. The log comes first: of a cluster, a master without one has
/// lost it.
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
        // It was to join a cluster, and never did.
        log.force(files.node, 0)?;
    }
    data.found_cluster()?;
    Ok(log)
}

/// Has the ids taken out of the log that a master had before, once it is in there with its new one.
pub(super) async fn retire(former: Vec<Uuid>, files: Sdfs, context: Context) {
    let is_master = |node| {
        let lead = files.lead().borrow().clone();
        lead.voters.contains(&node) || lead.learners.contains(&node)
    };
    for node in former {
        while !is_master(files.node()) {
            context.clock.sleep(RETIRE_INTERVAL).await;
        }
        while is_master(node) {
            let mut leader = MastersClient::new(context.leader.get().1);
            // The log tells whether it was done.
            let _ = leader.remove(RemoveRequest { node: wire::bytes(node) }).await;
            context.clock.sleep(RETIRE_INTERVAL).await;
        }
    }
}

/// Has this master taken out of the log, by another one: it hears nothing of that itself.
pub(super) async fn resign(files: &Sdfs, context: &Context) {
    let node = wire::bytes(files.node());
    loop {
        let mut leader = MastersClient::new(context.leader.get().1);
        if files.lead().borrow().own_term.is_some() {
            files.replica().hand_over().await;
        } else if let Ok(reply) = leader.describe(DescribeRequest {}).await {
            if reply.get_ref().masters.iter().all(|master| master.node != node) {
                return;
            }
            // The next look tells whether it was done.
            let _ = leader.remove(RemoveRequest { node: node.clone() }).await;
        }
        context.clock.sleep(RETIRE_INTERVAL).await;
    }
}

/// Opens what a node has of the cluster's files: all records where it is a master, and chunks in any case. The
/// handle keeps these in order.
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
    let (chunks, tidying) = Chunks::start(config, leader.clone()).await?;
    Ok((None, chunks, Some(tidying)))
}

/// Returns the cluster's files, as a node with these of its own uses them.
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
