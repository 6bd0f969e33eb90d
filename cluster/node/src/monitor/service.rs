//! The `Monitor` service, which returns this node's rows of a system table.

use futures::stream::{self, BoxStream, StreamExt as _};
use rainstorm_core::Error;
use rainstorm_jobs::codec::encode_streams;
use rainstorm_macros::boxed;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::monitor::monitor_server::{self, MonitorServer};
use rainstorm_proto::monitor::{TableReply, TableRequest};
use tonic::{Request, Response, Status};

use super::Monitor;
use super::rows::{self, Columns, Rows};
use super::skew::CLOCK_TABLE;

impl Monitor {
    /// Returns the gRPC service.
    pub(crate) fn service(&self) -> MonitorServer<Self> {
        MonitorServer::new(self.clone()).max_encoding_message_size(MAX_MESSAGE_BYTES)
    }

    async fn rows(&self, table: &str) -> Result<Rows, Status> {
        let leader =
            || self.leader().ok_or_else(|| Status::unavailable("this master is not the leader"));
        let unreadable = |error: Error| Status::failed_precondition(error.to_string());
        Ok(match table {
            "members" => {
                rows::members(&leader()?.members(), &self.skews.list(), &*self.node.members)
            }
            CLOCK_TABLE => {
                Columns::of(&[self.node.clock.now_ms()]).number("now_ms", &|ms| Some(*ms)).finish()
            }
            "jobs" => rows::jobs(&leader()?.jobs()),
            "tasks" => rows::tasks(&leader()?.jobs()),
            "operators" => rows::operators(&leader()?.jobs(), self.node.clock.now_ms()),
            "sources" => rows::sources(&leader()?.jobs()),
            "checkpoints" => rows::checkpoints(&leader()?.jobs()),
            "materialized_views" => {
                let views = leader()?.materialized_views().await;
                let views = views.map_err(unreadable)?;
                rows::materialized_views(&views, self.node.clock.now_ms())
            }
            "view_indexes" => {
                let indexes = Box::pin(leader()?.view_indexes()).await;
                let indexes = indexes.map_err(unreadable)?;
                rows::view_indexes(&indexes)
            }
            "pipelines" => {
                let reports = Box::pin(leader()?.pipelines()).await;
                let reports = reports.map_err(unreadable)?;
                rows::pipelines(&reports)
            }
            "dropped_tables" => {
                let tables = Box::pin(leader()?.dropped_tables()).await;
                rows::dropped_tables(&tables.map_err(unreadable)?)
            }
            "chunks" => self.chunk_rows(),
            "metrics" => self.metric_rows().await,
            _ => return Err(Status::not_found(format!("unknown system table '{table}'"))),
        })
    }

    fn chunk_rows(&self) -> Rows {
        Columns::of(&self.chunks.list())
            .text("node", |_| &self.node.name)
            .text("hash", |(id, _)| id.to_string())
            .count("size", |(_, length)| *length)
            .finish()
    }

    async fn metric_rows(&self) -> Rows {
        Columns::of(&self.samples().await)
            .text("node", |_| &self.node.name)
            .text("name", |sample| sample.family.name)
            .text("kind", |sample| sample.family.kind.to_string())
            .map("labels", |sample| sample.labels.iter().map(|(key, value)| (*key, &**value)))?
            .real("value", |sample| sample.value)
            .finish()
    }
}

#[boxed]
#[tonic::async_trait]
impl monitor_server::Monitor for Monitor {
    type TableStream = BoxStream<'static, Result<TableReply, Status>>;

    async fn table(
        &self,
        request: Request<TableRequest>,
    ) -> Result<Response<Self::TableStream>, Status> {
        let rows = self.rows(&request.get_ref().name).await?;
        let rows = rows.map_err(|error| Status::internal(error.to_string()))?;
        let pieces = encode_streams(&rows).map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(stream::iter(pieces).map(|rows| Ok(TableReply { rows })).boxed()))
    }
}
