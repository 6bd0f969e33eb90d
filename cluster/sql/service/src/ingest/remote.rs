//! The leader's side of a request whose rows another master decodes and writes.
//!
//! The rows have the time at which they are stored, and that must rise with their offsets. So the leader gives the
//! sender its time only when it is its turn, and the log's next commit waits until the file is written.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use prost::Message as _;
use rainstorm_builtin::http::{IdempotencyKey, LogSettings, RequestSize};
use rainstorm_core::connector::TableOptions;
use rainstorm_proto::current::replicas::post_reply::Step as Reply;
use rainstorm_proto::current::replicas::post_request::Step;
use rainstorm_proto::current::replicas::{PostReply, PostRequest, PostSize, PostTarget};
use rainstorm_proto::session::AppendRequest;
use rainstorm_relation::ChangeFile;
use rainstorm_timeline::Definition;
use tokio::sync::mpsc;
use tonic::Status;

use super::{Ingest, Refused};

/// How long a log waits for the file of a request. The sender then passes the body to the leader.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The streams to the master that has received a request.
pub(crate) struct Sender {
    pub(crate) requests: BoxStream<'static, Result<PostRequest, Status>>,
    /// At most four replies are sent.
    pub(crate) replies: mpsc::UnboundedSender<Result<PostReply, Status>>,
}

impl Sender {
    async fn next(&mut self) -> Option<Step> {
        self.requests.next().await?.ok()?.step
    }

    fn send(&self, step: Reply) -> Option<()> {
        self.replies.send(Ok(PostReply { step: Some(step) })).ok()
    }
}

impl Ingest {
    /// Serves one request. It must not be cancelled. Returns `None` if it has stored nothing, and the sender
    /// must pass the body on.
    pub(crate) async fn append_remote(&self, mut sender: Sender, own_version: &str) -> Option<()> {
        let Step::Target(PostTarget { version, table, user }) = sender.next().await? else {
            return None;
        };
        (version == own_version).then_some(())?;
        let catalog = &self.planner.catalog.snapshot().await.ok()?.catalog;
        let request = AppendRequest { table, user, ..AppendRequest::default() };
        let table = self.writable_table(catalog, &request).await.ok()?;
        let settings = LogSettings::of(&table.connector, &table.options)?;
        let described = serde_json::to_vec(&described(table.connector_options())).ok()?;
        sender.send(Reply::Table(described.into()))?;
        let Step::Size(PostSize { rows, bytes, key, body }) = sender.next().await? else {
            return None;
        };
        let key = <[u8; 16]>::try_from(&*key).ok().map(u128::from_be_bytes);
        let key = key.map(|key| IdempotencyKey { key, body });
        let clock = &self.shared.context.clock;
        let link = &mut sender;
        let write = |time_ms| async move {
            link.send(Reply::TimeMs(time_ms))?;
            let step = tokio::select! {
                biased;
                step = link.next() => step?,
                () = clock.sleep(WRITE_TIMEOUT) => return None,
            };
            let Step::File(url) = step else { return None };
            Some(ChangeFile { url, rows, bytes, has_retractions: false })
        };
        let log = self.queue(&table.name, &settings.url).log;
        let stored = log.append_remote(&settings, RequestSize { rows, bytes }, key, write).await;
        let reply = stored.transpose()?.map_err(Refused::from).and_then(|(outcome, at)| {
            Self::confirmation(&table.name, settings.size_limit, outcome, at)
        });
        let reply = reply.unwrap_or_else(|Refused(reply)| reply);
        sender.send(Reply::Outcome(reply.encode_to_vec().into()))
    }
}

/// Gives the options of a table a form that can be sent.
fn described(table: TableOptions) -> Definition {
    Definition {
        name: table.table,
        options: table.options,
        schema: table.table_schema,
        key: table.primary_key,
        partition_by: table.partition_by,
        kind_column: None,
        is_log: true,
    }
}
