//! The gRPC service of the masters: Raft, the chunk catalog and administration.

use std::pin::Pin;

use bytes::Bytes;
use futures::stream::{self, Stream, StreamExt as _};
use rainstorm_macros::boxed;
use rainstorm_proto::masters::masters_server::Masters;
use rainstorm_proto::{chunks, files, masters as proto};
use rainstorm_raft::wire;
use tonic::{Request, Response, Status, Streaming};
use uuid::Uuid;

use super::{chunk_id, fs_status};
use crate::chunks::repair::Catalog;
use crate::chunks::wire::{answer_to_wire, held_chunk, layout_to_wire, summary};
use crate::error::FsError;
use crate::fs::Sdfs;

/// Serves Raft to the other masters, the chunk catalog to all nodes, and administrative calls.
#[derive(Debug, Clone)]
pub struct MastersServer(pub Sdfs);

#[boxed]
#[tonic::async_trait]
impl Masters for MastersServer {
    async fn follow(
        &self,
        request: Request<Streaming<proto::LogMessage>>,
    ) -> Result<Response<proto::FollowReply>, Status> {
        let mut messages = request.into_inner();
        while let Some(message) = messages.message().await? {
            if let Some(proto::log_message::Kind::Append(append)) = &message.kind
                && let Err(newer) = wire::check_entries(&append.entries)
            {
                let error = FsError::unsupported("an entry from the leader", newer);
                self.0.replica().fail(error.clone()).await;
                return Err(fs_status(error));
            }
            let space = message.space;
            let (from, message) = wire::message_from_wire(message)
                .ok_or_else(|| Status::invalid_argument("malformed message"))?;
            if let Some((network, space)) = self.0.network().zip(space) {
                network.note_space(from, space);
            }
            self.0.replica().handle_message(from, message).await;
        }
        Ok(Response::new(proto::FollowReply {}))
    }

    type SnapshotStream = Pin<Box<dyn Stream<Item = Result<files::Frame, Status>> + Send>>;

    async fn snapshot(
        &self,
        _: Request<proto::SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        self.0.catch_up().await.map_err(fs_status)?;
        let image = self.0.replica().image().await.map_err(fs_status)?;
        Ok(Response::new(stream::iter(image.into_frames()).map(Ok).boxed()))
    }

    async fn epoch(
        &self,
        _: Request<proto::EpochRequest>,
    ) -> Result<Response<chunks::Epoch>, Status> {
        Ok(Response::new(layout_to_wire(&Catalog::layout(&self.0).await.map_err(fs_status)?)))
    }

    async fn compare(
        &self,
        request: Request<proto::CompareRequest>,
    ) -> Result<Response<proto::CompareReply>, Status> {
        let question = request.into_inner().question.into_iter().map(summary);
        let question = question.collect::<Option<_>>().ok_or_else(nonsense)?;
        let answers = self.0.compare(question).await.map_err(fs_status)?;
        let answers = answers.into_iter().map(answer_to_wire).collect();
        Ok(Response::new(proto::CompareReply { answers }))
    }

    async fn unneeded(
        &self,
        request: Request<proto::UnneededRequest>,
    ) -> Result<Response<proto::UnneededReply>, Status> {
        if self.0.lead().borrow().own_term.is_none() {
            return Err(fs_status(FsError::NotLeading));
        }
        let chunks = request.into_inner().hashes.iter().map(chunk_id).collect::<Result<_, _>>()?;
        let unneeded = self.0.unneeded(chunks).await.map_err(fs_status)?;
        let hashes = unneeded.iter().map(|id| Bytes::copy_from_slice(id.as_bytes())).collect();
        Ok(Response::new(proto::UnneededReply { hashes }))
    }

    async fn decommission(
        &self,
        request: Request<proto::DecommissionRequest>,
    ) -> Result<Response<proto::DecommissionReply>, Status> {
        let node = node(&request.into_inner().node)?;
        self.0.decommission(node).await.map_err(fs_status)?;
        Ok(Response::new(proto::DecommissionReply {}))
    }

    async fn locate(
        &self,
        request: Request<proto::LocateRequest>,
    ) -> Result<Response<proto::LocateReply>, Status> {
        self.0.catch_up().await.map_err(fs_status)?;
        let located = self.0.chunks_of(&request.into_inner().path).await.map_err(fs_status)?;
        Ok(Response::new(proto::LocateReply { chunks: located.iter().map(held_chunk).collect() }))
    }

    async fn describe(
        &self,
        _: Request<proto::DescribeRequest>,
    ) -> Result<Response<proto::DescribeReply>, Status> {
        let replica = self.0.replica();
        let progress = replica.progress().await.map_err(fs_status)?;
        let lead = replica.lead().borrow().clone();
        let own = self.0.node();
        let status = |node: &Uuid, votes| proto::MasterStatus {
            node: wire::bytes(*node),
            votes,
            index: if *node == own {
                Some(progress.last)
            } else {
                progress.reached.iter().find(|(it, _)| it == node).map(|(_, index)| *index)
            },
        };
        let voters = lead.voters.iter().map(|node| status(node, true));
        let learners = lead.learners.iter().map(|node| status(node, false));
        Ok(Response::new(proto::DescribeReply {
            term: progress.term,
            leader: lead.leader.map_or_default(wire::bytes),
            last: progress.last,
            trouble: self.0.describe_lost_quorum().unwrap_or_default(),
            masters: voters.chain(learners).collect(),
        }))
    }

    async fn add(
        &self,
        request: Request<proto::AddRequest>,
    ) -> Result<Response<proto::AddReply>, Status> {
        let node = node(&request.into_inner().node)?;
        self.0
            .replica()
            .add(node, self.0.chunks().replicas().reachable())
            .await
            .map_err(fs_status)?;
        Ok(Response::new(proto::AddReply {}))
    }

    async fn remove(
        &self,
        request: Request<proto::RemoveRequest>,
    ) -> Result<Response<proto::RemoveReply>, Status> {
        let node = node(&request.into_inner().node)?;
        self.0.check_removable(node).map_err(fs_status)?;
        self.0.replica().remove(node).await.map_err(fs_status)?;
        Ok(Response::new(proto::RemoveReply {}))
    }

    async fn hand_over(
        &self,
        _: Request<proto::HandOverRequest>,
    ) -> Result<Response<proto::HandOverReply>, Status> {
        let replica = self.0.replica();
        let (leads, voters) = {
            let lead = replica.lead();
            let lead = lead.borrow();
            (lead.own_term.is_some(), lead.voters.len())
        };
        if !leads {
            return Err(fs_status(FsError::NotLeading));
        }
        if voters < 2 {
            return Err(Status::failed_precondition("there is no other voting master"));
        }
        replica.hand_over().await;
        Ok(Response::new(proto::HandOverReply {}))
    }
}

fn node(uuid: &[u8]) -> Result<Uuid, Status> {
    Uuid::from_slice(uuid).map_err(|_| Status::invalid_argument("a node id must have 16 bytes"))
}

fn nonsense() -> Status {
    Status::invalid_argument("malformed inventory comparison")
}
