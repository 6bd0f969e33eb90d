//! The gRPC service for a node's chunks.

use rainstorm_macros::boxed;
use rainstorm_proto::chunks as proto;
use rainstorm_proto::chunks::chunks_server;
use tonic::{Request, Response, Status};

use super::{chunk_id, fs_status};
use crate::chunks::endpoint::{ChunkEndpoint as _, Verification};
use crate::chunks::id::ChunkId;
use crate::chunks::node::Chunks;
use crate::chunks::wire::{host_to_wire, message_from_wire};

/// Serves a node's chunks and Chord messages to other nodes and to clients.
#[derive(Debug, Clone)]
pub struct ChunksServer(pub Chunks);

#[boxed]
#[tonic::async_trait]
impl chunks_server::Chunks for ChunksServer {
    async fn put(
        &self,
        request: Request<proto::Chunk>,
    ) -> Result<Response<proto::PutReply>, Status> {
        let proto::Chunk { hash, content } = request.into_inner();
        let id = chunk_id(&hash)?;
        let content = self.0.replicas().verified(id, content).await.map_err(fs_status)?;
        self.0.local().put(id, content).await.map_err(fs_status)?;
        Ok(Response::new(proto::PutReply {}))
    }

    async fn get(
        &self,
        request: Request<proto::GetRequest>,
    ) -> Result<Response<proto::Chunk>, Status> {
        let hash = request.into_inner().hash;
        let content = self.0.get_here(chunk_id(&hash)?).await.map_err(fs_status)?;
        Ok(Response::new(proto::Chunk { hash, content }))
    }

    async fn confirm(
        &self,
        request: Request<proto::ConfirmRequest>,
    ) -> Result<Response<proto::ConfirmReply>, Status> {
        let proto::ConfirmRequest { hashes, listed } = request.into_inner();
        let ids = hashes.iter().map(chunk_id).collect::<Result<Vec<_>, _>>()?;
        let verification = if listed { Verification::Listed } else { Verification::Read };
        let had = self.0.local().filter_stored(ids, verification).await.map_err(fs_status)?;
        let hashes = had.into_iter().map(ChunkId::to_wire).collect();
        Ok(Response::new(proto::ConfirmReply { hashes }))
    }

    async fn tell(
        &self,
        request: Request<proto::RingMessage>,
    ) -> Result<Response<proto::TellReply>, Status> {
        let (from, message) = message_from_wire(request.into_inner())
            .ok_or_else(|| Status::invalid_argument("malformed message"))?;
        self.0.router().map_err(fs_status)?.handle_message(&from, message);
        Ok(Response::new(proto::TellReply {}))
    }

    async fn find(
        &self,
        request: Request<proto::FindRequest>,
    ) -> Result<Response<proto::FindReply>, Status> {
        let found = self.0.router().map_err(fs_status)?.find(request.into_inner().key).await;
        let found = found.map_err(fs_status)?;
        let hosts = found.following().into_iter().map(host_to_wire).collect();
        Ok(Response::new(proto::FindReply { hosts, hops: found.hops() }))
    }

    async fn dismiss(
        &self,
        _: Request<proto::DismissRequest>,
    ) -> Result<Response<proto::DismissReply>, Status> {
        Ok(Response::new(proto::DismissReply { ends: self.0.dismiss() }))
    }

    async fn describe(
        &self,
        _: Request<proto::DescribeRequest>,
    ) -> Result<Response<proto::DescribeReply>, Status> {
        let (chunks, bytes, space) = self.0.usage().await.map_err(fs_status)?;
        let cache = self.0.replicas().cache_stats();
        Ok(Response::new(proto::DescribeReply {
            chunks: chunks as u64,
            bytes,
            available_bytes: space.available_bytes,
            total_bytes: space.total_bytes,
            cache_hits: cache.hits,
            cache_misses: cache.misses,
            cache_bytes: cache.held_bytes,
        }))
    }
}
