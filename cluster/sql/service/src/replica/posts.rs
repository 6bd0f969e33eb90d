//! Decodes and writes the rows of a large POST to an `http` table. The leader only admits and commits them.

use prost::Message as _;
use rainstorm_builtin::http::{Body, RequestSize, read_body, write_request};
use rainstorm_core::connector::TableOptions;
use rainstorm_net::deadline::Connection;
use rainstorm_proto::current::replicas::post_reply::Step as Reply;
use rainstorm_proto::current::replicas::post_request::Step;
use rainstorm_proto::current::replicas::replicas_client::ReplicasClient;
use rainstorm_proto::current::replicas::{PostReply, PostRequest, PostSize, PostTarget};
use rainstorm_proto::session::append_reply::Refusal;
use rainstorm_proto::session::{AppendReply, AppendRequest};
use rainstorm_timeline::Definition;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

use super::Replicas;
use crate::ingest::decode;
use crate::own_thread::on_own_thread;

/// A smaller body goes to the leader, where it shares a commit with others.
const BODY_BYTES_MIN: usize = 512 << 10;

impl Replicas {
    /// Stores the rows of a request. Returns `None` if nothing is stored, and the body must go to the leader, which
    /// then also reports any fault of it.
    pub(crate) async fn post(
        &self,
        leader: Connection,
        request: &AppendRequest,
    ) -> Option<Result<AppendReply, Status>> {
        (request.body.len() >= BODY_BYTES_MIN && self.is_following()).then_some(())?;
        let node = &self.starter.node;
        // It gets at most three steps.
        let (steps, requests) = mpsc::unbounded_channel();
        let send = |step| steps.send(PostRequest { step: Some(step) }).ok();
        let AppendRequest { table, user, .. } = request.clone();
        send(Step::Target(PostTarget { version: node.caller.version().to_owned(), table, user }))?;
        let mut client = ReplicasClient::new(leader);
        let replies = client.post(UnboundedReceiverStream::new(requests)).await;
        let mut replies = replies.ok()?.into_inner();
        let Reply::Table(table) = replies.message().await.ok()??.step? else { return None };
        let table: Definition = serde_json::from_slice(&table).ok()?;
        let url = table.url().to_owned();
        let options = options_of(table);
        let read = move |format, bytes| async move { read_body(&options, format, bytes).await };
        let (Body { rows, ignored_keys, warnings, .. }, key) = {
            let _permit = self.starter.decodings.acquire().await;
            decode(request.clone(), read).await.ok()?.ok()?
        };
        let size = RequestSize::of(&rows);
        send(Step::Size(PostSize {
            rows: size.rows,
            bytes: size.bytes,
            key: key.iter().flat_map(|key| key.key.to_be_bytes()).collect(),
            body: key.map_or(0, |key| key.body),
        }))?;
        let mut step = replies.message().await.ok()??.step?;
        if let Reply::TimeMs(time_ms) = step {
            let context = node.connectors.clone();
            let write = async move { write_request(&url, &rows, time_ms, &context).await };
            send(Step::File(on_own_thread(write).await.ok()?.url))?;
            step = match replies.message().await {
                Ok(Some(PostReply { step })) => step?,
                Ok(None) => return Some(Err(Status::unavailable("the leader has not replied"))),
                Err(status) => return Some(Err(status)),
            };
        }
        let reply = match step {
            Reply::Outcome(reply) => AppendReply::decode(reply).ok(),
            _ => None,
        };
        Some(match reply {
            Some(reply) if reply.refusal() == Refusal::Unspecified => {
                Ok(AppendReply { ignored_keys, warnings, ..reply })
            }
            reply => reply.ok_or_else(|| Status::internal("the leader's reply is malformed")),
        })
    }
}

fn options_of(table: Definition) -> TableOptions {
    TableOptions {
        table: table.name,
        options: table.options,
        table_schema: table.schema,
        partition_by: table.partition_by,
        primary_key: table.key,
    }
}
