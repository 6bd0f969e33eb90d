//! The gRPC services: `files` for clients, `chunks` on every node, and `masters` on masters.

pub(crate) mod chunks;
pub(crate) mod files;
pub(crate) mod masters;

use bytes::Bytes;
use tonic::Status;

use crate::chunks::id::ChunkId;
use crate::client::wire::status;
use crate::error::FsError;

fn fs_status(error: FsError) -> Status {
    status(&error.into())
}

fn chunk_id(hash: &Bytes) -> Result<ChunkId, Status> {
    ChunkId::from_slice(hash)
        .ok_or_else(|| Status::invalid_argument("a chunk hash must have 32 bytes"))
}
