//! Receives the rows that any master has been sent for a table.

use std::sync::Arc;

use rainstorm_macros::boxed;
use rainstorm_proto::session::ingest_server::Ingest as IngestService;
use rainstorm_proto::session::{AppendReply, AppendRequest};
use tonic::{Request, Response, Status};

use super::{Current, leader};

/// Implements the `Ingest` service on the leader.
pub struct IngestApi(pub(crate) Current);

#[boxed]
#[tonic::async_trait]
impl IngestService for IngestApi {
    async fn append(
        &self,
        request: Request<AppendRequest>,
    ) -> Result<Response<AppendReply>, Status> {
        let master = leader(&self.0)?;
        let ingest = Arc::clone(&master.ingest);
        let scripts = Arc::clone(&master.scripts);
        // A body is not SQL. It gets the checks that the clients of the PostgreSQL port rely on.
        let dialect = master.dialects.of_postgres_port().unwrap_or_default();
        drop(master);
        Ok(Response::new(ingest.append(request.into_inner(), scripts, dialect).await))
    }
}
