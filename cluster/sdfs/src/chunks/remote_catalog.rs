//! The gRPC client of the masters' chunk catalog.

use async_trait::async_trait;
use bytes::Bytes;
use rainstorm_net::deadline::Connection;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::masters as proto;
use rainstorm_proto::masters::masters_client::MastersClient;

use super::id::ChunkId;
use super::repair::Catalog;
use super::wire;
use crate::error::{FsError, Result};
use crate::peers::remote;
use crate::ring::inventory::comparison::{Answer, Summary};
use crate::ring::layout::RingLayout;

/// The catalog of a master in another process.
#[derive(Debug)]
pub(crate) struct RemoteCatalog(MastersClient<Connection>);

impl RemoteCatalog {
    pub(crate) fn new(channel: Connection) -> Self {
        Self(MastersClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES))
    }
}

#[async_trait]
impl Catalog for RemoteCatalog {
    async fn layout(&self) -> Result<RingLayout> {
        let reply = self.0.clone().epoch(proto::EpochRequest {}).await;
        let layout = wire::layout_from_wire(reply.map_err(|status| remote(&status))?.into_inner());
        layout.ok_or_else(malformed)
    }

    async fn compare(&self, question: Vec<Summary>) -> Result<Vec<Answer>> {
        let question = question.iter().map(wire::summary_to_wire).collect();
        let reply = self.0.clone().compare(proto::CompareRequest { question }).await;
        let answers = reply.map_err(|status| remote(&status))?.into_inner().answers;
        answers.into_iter().map(|answer| wire::answer(answer).ok_or_else(malformed)).collect()
    }

    async fn unneeded(&self, chunks: Vec<ChunkId>) -> Result<Vec<ChunkId>> {
        let hashes = chunks.iter().map(|id| Bytes::copy_from_slice(id.as_bytes())).collect();
        let reply = self.0.clone().unneeded(proto::UnneededRequest { hashes }).await;
        let hashes = reply.map_err(|status| remote(&status))?.into_inner().hashes;
        hashes.iter().map(|hash| ChunkId::from_slice(hash).ok_or_else(malformed)).collect()
    }
}

fn malformed() -> FsError {
    FsError::Invalid("a master sent a malformed reply".to_owned())
}
