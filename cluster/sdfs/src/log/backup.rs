//! Metadata backups: a snapshot plus the cluster id.
//!
//! A backup has all records, and therefore the content of small files. It has no chunks. Those stay
//! on the ring only while the live cluster references them.

use std::path::Path;
use std::sync::Arc;

use rainstorm_base::disk::{DiskRef, RealDisk};
use rainstorm_net::deadline::Connection;
use rainstorm_proto::files as proto;
use rainstorm_proto::masters::masters_client::MastersClient;
use rainstorm_raft::{Group, wire};
use uuid::Uuid;

use super::image::{Image, Replay};
use super::snapshot;
use super::transport::fetch_snapshot;
use crate::error::{FsError, Result};

/// The metadata of a cluster at one log index.
pub struct Backup {
    /// The cluster's id.
    pub cluster_id: Uuid,
    pub(super) image: Image,
}

impl Backup {
    /// Fetches a snapshot with all completed writes from a master.
    ///
    /// # Errors
    /// `Remote`.
    pub async fn take(master: MastersClient<Connection>, cluster_id: Uuid) -> Result<Self> {
        let mut image = fetch_snapshot(master).await?;
        // These entries may never be committed.
        image.saved.entries.clear();
        Ok(Self { cluster_id, image })
    }

    /// Writes the backup atomically to a local file.
    ///
    /// # Errors
    /// `Io`.
    pub fn write(self, path: &Path) -> Result<()> {
        let first =
            proto::Frame { cluster_id: wire::bytes(self.cluster_id), ..proto::Frame::default() };
        snapshot::write(&disk(), path, 0, std::iter::once(first).chain(self.image.into_frames()))
    }

    /// Reads a backup from a local file.
    ///
    /// # Errors
    /// `Corrupt`, `Version`, `Io`.
    pub fn read(path: &Path) -> Result<Self> {
        let mut replay = Replay::new(Group::default());
        snapshot::read(&disk(), path, &mut replay)?;
        let none = || FsError::corrupt(path.display().to_string(), "it is not a backup");
        Ok(Self { cluster_id: replay.cluster_id.ok_or_else(none)?, image: replay.finish() })
    }

    /// Returns a one-line summary for display.
    pub fn describe(&self) -> String {
        let Image { state, saved } = &self.image;
        let in_chunks =
            state.records.files().filter(|(_, record)| !record.chunks.chunks.is_empty());
        let (files, index, in_chunks) = (state.records.len(), saved.base.index, in_chunks.count());
        format!("{files} files at index {index}, of which {in_chunks} need chunks on the nodes")
    }
}

fn disk() -> DiskRef {
    Arc::new(RealDisk::default())
}
