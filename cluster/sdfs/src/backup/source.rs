//! The cluster that is backed up.
//!
//! The leader collects no chunk from before the snapshot until the chunks of the snapshot are
//! leased. A new leader learns of the lease within its grace period. If a chunk is collected all
//! the same, reading it fails, and the backup starts again from a new snapshot.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::masters::masters_client::MastersClient;
use uuid::Uuid;

use super::transfer::{Event, Needed, Report};
use crate::chunks::id::ChunkId;
use crate::client::lease::Lease;
use crate::client::remote::RemoteStore;
use crate::client::store::SdfsStore;
use crate::error::{FsError, Result};
use crate::log::backup::Backup;
use crate::log::image::Image;
use crate::log::transport::fetch_snapshot;

/// The pauses before the further attempts of a backup, in seconds.
const PAUSES: [u64; 5] = [0, 1, 2, 4, 8];

/// The files of a cluster.
#[derive(Debug)]
#[non_exhaustive]
pub enum Source {
    /// A running cluster.
    Running(RemoteStore),
    /// The data directory of a stopped cluster, to which nothing writes.
    Stopped(SdfsStore),
}

/// The records of a cluster at one moment, and the chunks that are to be copied.
pub(super) struct Snapshot {
    pub(super) image: Image,
    pub(super) needed: Needed,
    /// Keeps those chunks, if the cluster runs.
    lease: Option<Lease>,
}

impl Source {
    /// Writes all records, and the chunks of the selected files, atomically to a local file.
    /// Returns a summary.
    ///
    /// # Errors
    /// `Remote` if the cluster or a selected file cannot be read, `Io`.
    pub async fn save_to_file(
        &self,
        cluster_id: Uuid,
        is_selected: fn(&str) -> bool,
        path: &Path,
        report: Report<'_>,
    ) -> Result<String> {
        let attempt = async || {
            let snapshot = self.snapshot(is_selected, &BTreeMap::new()).await?;
            let held = snapshot.needed.ids().into_iter().collect();
            let backup = Backup::new(cluster_id, snapshot.image.clone(), held);
            let summary = backup.describe();
            let writer = RefCell::new(backup.start_writing(path)?);
            let write = async |_, content: Bytes| writer.borrow_mut().push(&content);
            self.copy(snapshot, write, report).await?;
            writer.into_inner().finish().map(|()| summary)
        };
        self.retrying(attempt, report).await
    }

    /// Repeats an attempt that has failed to read from a running cluster.
    pub(super) async fn retrying<T>(
        &self,
        attempt: impl AsyncFn() -> Result<T>,
        report: Report<'_>,
    ) -> Result<T> {
        let mut pauses = PAUSES.into_iter().filter(|_| matches!(self, Self::Running(_)));
        loop {
            match (Box::pin(attempt()).await, pauses.next()) {
                (Err(error @ FsError::Remote { .. }), Some(seconds)) => {
                    report(Event::Retrying(error));
                    SystemClock.sleep(Duration::from_secs(seconds)).await;
                }
                (result, _) => return result,
            }
        }
    }

    /// Takes a snapshot, and leases the chunks of the selected files that are not `stored` yet.
    pub(super) async fn snapshot(
        &self,
        is_selected: fn(&str) -> bool,
        stored: &BTreeMap<ChunkId, u64>,
    ) -> Result<Snapshot> {
        let unleased = async |image: Image| {
            let files = image.state.records.files().filter(|(path, _)| is_selected(path));
            let needed = Needed::by(files, async |id| self.read(id, &image).await).await?;
            Ok::<_, FsError>(Snapshot { image, needed: needed.without(stored), lease: None })
        };
        let store = match self {
            Self::Running(store) => store,
            Self::Stopped(store) => {
                store.fs().catch_up().await?;
                return unleased(store.fs().replica().image().await?).await;
            }
        };
        let all = Lease::of_all(store).await?;
        let leased = async {
            let leader = MastersClient::new(store.connection());
            let image = fetch_snapshot(leader.max_decoding_message_size(MAX_MESSAGE_BYTES)).await?;
            let snapshot = unleased(image).await?;
            let lease = Some(Lease::of(store, &snapshot.needed.ids()).await?);
            Ok(Snapshot { lease, ..snapshot })
        };
        let leased = Box::pin(leased).await;
        all.release().await;
        leased
    }

    /// Passes the chunks of a snapshot to `write`, and releases them. Returns its records.
    pub(super) async fn copy(
        &self,
        Snapshot { image, needed, lease }: Snapshot,
        write: impl AsyncFn(ChunkId, Bytes) -> Result<()>,
        report: Report<'_>,
    ) -> Result<Image> {
        let copied = needed.transfer(async |id| self.read(id, &image).await, write, report).await;
        if let Some(lease) = lease {
            lease.release().await;
        }
        copied.map(|()| image)
    }

    /// Reads a chunk of a snapshot, and checks it against its hash.
    async fn read(&self, id: ChunkId, image: &Image) -> Result<Bytes> {
        match self {
            Self::Running(store) => Box::pin(store.fetch(id, image.state.layout.number)).await,
            Self::Stopped(store) => Box::pin(store.fs().chunks().fetch(id)).await,
        }
    }
}
