//! Receives the rows that any master has been sent for an `http` table.

use std::sync::Arc;

use rainstorm_proto::session::ingest_server::Ingest as IngestService;
use rainstorm_proto::session::{AppendReply, AppendRequest};
use tonic::{Request, Response, Status};

use super::{Current, leader};

/// Implements the `Ingest` service on the leader.
pub struct IngestApi(pub(crate) Current);

#[tonic::async_trait]
impl IngestService for IngestApi {
    async fn append(
        &self,
        request: Request<AppendRequest>,
    ) -> Result<Response<AppendReply>, Status> {
        let ingest = Arc::clone(&leader(&self.0)?.ingest);
        Ok(Response::new(ingest.append(request.into_inner()).await))
    }
}
