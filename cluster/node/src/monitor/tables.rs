//! Gathers the tables of the schema `rainstorm` from the nodes. A query fails if rows may be
//! missing, because a wrong count is worse than an error.

use std::io::Cursor;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::ipc::reader::StreamReader;
use futures::TryFutureExt as _;
use futures::future::try_join_all;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::ObjectMeta;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::storage::{SystemRows, SystemScan, SystemTables};
use rainstorm_core::{Error, Result};
use rainstorm_net::deadline::Connection;
use rainstorm_net::dial::connection;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::membership::MemberStatus;
use rainstorm_proto::monitor::TableRequest;
use rainstorm_proto::monitor::monitor_client::MonitorClient;
use tonic::{Request, Status};

use super::log_table;
use super::rows::Columns;
use crate::context::Context;

/// How long a node may take to start sending its rows.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a query waits for a silent node to answer or to be declared dead.
pub(super) const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval between retries during that wait.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Reads system tables through this node's connections to the others.
#[derive(Debug)]
pub(crate) struct ClusterTables(pub(crate) Context);

impl SystemTables for ClusterTables {
    fn read(&self, scan: SystemScan) -> BoxStream<'static, Result<SystemRows>> {
        let rows = match &*scan.table {
            "logs" => return log_table::read(self.0.clone(), &scan),
            // The leader gives a batch query the sessions that its user may see.
            "sessions" => {
                let message = "rainstorm.sessions can be read only by a query in batch mode, and not by a job";
                stream::iter([Err(Error::Invalid(message.to_owned()))]).boxed()
            }
            "files" => self.0.files.list(None).chunks(TARGET_BATCH_ROWS).map(file_rows).boxed(),
            _ => {
                let all = gather(self.0.clone(), scan.table);
                all.map_ok(|all| stream::iter(all).map(Ok)).try_flatten_stream().boxed()
            }
        };
        rows.map_ok(|rows| SystemRows { rows, position: None, watermark: None, skipped: 0 }).boxed()
    }
}

fn file_rows(files: Vec<object_store::Result<ObjectMeta>>) -> Result<RecordBatch> {
    let files: object_store::Result<Vec<_>> = files.into_iter().collect();
    Columns::of(&files.map_err(|error| Error::storage("list all files", error))?)
        .text("path", |file| format!("/{}", file.location))
        .count("size", |file| file.size)
        .number("modified", &|file| Some(file.last_modified.timestamp_millis()))
        .optional_text("etag", |file| file.e_tag.as_ref())
        .finish()
        .map_err(|error| Error::compute("list all files", error))
}

/// Reads per-node tables from every member, and all other tables from the leader.
async fn gather(node: Context, table: String) -> Result<Vec<RecordBatch>> {
    if !["metrics", "chunks"].contains(&&*table) {
        return ask("the leading master", node.leader.get().1, &table).await;
    }
    let mut members = node.members.list();
    members.retain(|member| !member.is_gone());
    let asked = members.into_iter().map(|member| ask_member(&node, member, &table));
    Ok(try_join_all(asked).await?.concat())
}

/// Returns a member's rows, or no rows once the failure detector declares it dead.
async fn ask_member(node: &Context, member: MemberStatus, table: &str) -> Result<Vec<RecordBatch>> {
    let connection = connection(&member.address, &node.caller);
    let connection =
        connection.map_err(|error| missing(table, &member.name, &error.to_string()))?;
    let deadline = node.clock.instant() + UNREACHABLE_TIMEOUT;
    let is_member =
        |it: &MemberStatus| it.uuid == member.uuid && it.address == member.address && !it.is_gone();
    loop {
        match ask(&member.name, connection.clone(), table).await {
            Err(_) if !node.members.list().iter().any(is_member) => return Ok(Vec::new()),
            Err(_) if node.clock.instant() < deadline => node.clock.sleep(RETRY_INTERVAL).await,
            answer => return answer,
        }
    }
}

pub(super) async fn ask(
    who: &str,
    connection: Connection,
    table: &str,
) -> Result<Vec<RecordBatch>> {
    let failed = |status: Status| missing(table, who, status.message());
    let mut client = MonitorClient::new(connection).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let mut request = Request::new(TableRequest { name: table.to_owned() });
    request.set_timeout(ANSWER_TIMEOUT);
    let mut replies = client.table(request).await.map_err(failed)?.into_inner();
    let mut all = Vec::new();
    while let Some(reply) = replies.message().await.map_err(failed)? {
        let rows = StreamReader::try_new(Cursor::new(reply.rows), None);
        let rows = rows.and_then(Iterator::collect::<Result<Vec<_>, _>>);
        all.extend(rows.map_err(|error| Error::compute(format!("read rainstorm.{table}"), error))?);
    }
    Ok(all)
}

/// Returns the error for a node whose rows cannot be read.
pub(super) fn missing(table: &str, node: &str, why: &str) -> Error {
    Error::io(format!("read rainstorm.{table} of {node}"), std::io::Error::other(why))
}
