//! Writes that may use the reserve of a full disk, because they are needed to free it.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use rainstorm_base::disk::Space;
use rainstorm_macros::boxed;
use rainstorm_proto::chunks::DescribeRequest;
use rainstorm_proto::chunks::chunks_client::ChunksClient;
use uuid::Uuid;

use super::Sdfs;
use super::upload::PutTarget;
use crate::error::Result;
use crate::metadata::record::{INLINE_BYTES, Record};
use crate::space::is_full;

/// The largest such write.
const WRITE_BYTES_MAX: usize = 16 << 20;
/// How long a node may take to report its space.
const SPACE_TIMEOUT: Duration = Duration::from_secs(2);

tokio::task_local! {
    static MAY_USE_RESERVE: ();
}

/// Runs work that frees space. What it puts through the leader's own store, in the same task, may use
/// the reserve.
#[doc(hidden)]
pub async fn using_reserve<T>(work: impl Future<Output = T>) -> T {
    MAY_USE_RESERVE.scope((), work).await
}

/// Returns whether the caller runs within [`using_reserve`].
#[doc(hidden)]
pub fn is_using_reserve() -> bool {
    MAY_USE_RESERVE.try_with(|()| ()).is_ok()
}

impl Sdfs {
    /// Returns whether a write of this size may use the reserve. It must leave half of the free space
    /// for deletes, unless it is so small that the log's own reserve takes it.
    pub(super) fn may_use_reserve(&self, size: usize) -> bool {
        let has_room = |space: Space| size as u64 <= space.available_bytes / 2;
        is_using_reserve()
            && size <= WRITE_BYTES_MAX
            && (size <= INLINE_BYTES || self.space().is_some_and(has_room))
    }

    /// Writes a file into its record whatever its size, because full nodes take no chunks.
    pub(super) async fn put_in_reserve(&self, tail: Bytes, target: PutTarget) -> Result<Uuid> {
        let (etag, size) = (target.request_id.uuid, tail.len() as u64);
        let request = target.request(Record { size, tail, ..Record::default() });
        self.submit(request, Vec::new()).await.map(|()| etag)
    }

    /// Returns whether the disk of any node that answers is full.
    #[doc(hidden)]
    #[boxed]
    pub async fn has_full_disk(&self) -> bool {
        self.lacks_room_for(0).await
    }

    /// Returns whether the disk of any node that answers would be full with this many more bytes.
    #[doc(hidden)]
    #[boxed]
    pub async fn lacks_room_for(&self, bytes: u64) -> bool {
        let would_be_full = |space: Space| {
            is_full(Space { available_bytes: space.available_bytes.saturating_sub(bytes), ..space })
        };
        let others = self.addresses().into_keys().filter(|node| *node != self.node());
        let spaces = join_all(others.map(|node| self.space_of(node))).await;
        spaces.into_iter().chain([self.space()]).flatten().any(would_be_full)
    }

    fn space(&self) -> Option<Space> {
        self.config().disk.space(&self.config().directory).ok()
    }

    async fn space_of(&self, node: Uuid) -> Option<Space> {
        let mut client = ChunksClient::new(self.network()?.peers().channel(node).ok()?);
        let mut request = tonic::Request::new(DescribeRequest {});
        request.set_timeout(SPACE_TIMEOUT);
        let reply = client.describe(request).await.ok()?.into_inner();
        Some(Space { available_bytes: reply.available_bytes, total_bytes: reply.total_bytes })
    }
}
