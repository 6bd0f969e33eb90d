//! What a node has of the cluster's files.

use std::sync::Arc;

use object_store::ObjectStore;
use tokio_util::task::AbortOnDropHandle;

use crate::dial::Route;
use crate::fs::{self, Chunks, RemoteStore, RoutedStore, Sdfs, SdfsStore};

/// Opens what a node has of the cluster's files: all records where it is a master, and chunks in any case. The
/// handle keeps these in order.
pub(super) async fn open_files(
    is_master: bool,
    config: fs::Config,
    leader: &Route,
) -> Result<(Option<Sdfs>, Chunks, Option<AbortOnDropHandle<()>>), fs::FsError> {
    if is_master {
        let files = Sdfs::open(config).await?;
        let chunks = files.chunks().clone();
        return Ok((Some(files), chunks, None));
    }
    let (chunks, tidying) = Chunks::start(config, leader.clone()).await?;
    Ok((None, chunks, Some(tidying)))
}

/// Returns the cluster's files, as a node with these of its own uses them.
pub(super) fn store(own: Option<&Sdfs>, leader: &Route, chunks: &Chunks) -> Arc<dyn ObjectStore> {
    let remote = RemoteStore::new(leader.clone()).fetching(chunks.clone());
    match own {
        Some(files) => {
            let own = SdfsStore::new(files.clone());
            Arc::new(RoutedStore::new(own, remote, files.lead()))
        }
        None => Arc::new(remote),
    }
}
