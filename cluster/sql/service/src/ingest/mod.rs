//! Stores the rows that are posted to tables. It runs on the leader.
//!
//! - `table`: inserts into a table without a connector; the others serve the logs of `http` tables
//! - `remote`: commits the rows that another master writes
//! - `maintenance`: visits the logs in the background, and deletes those of dropped tables
//! - `queue`: combines the requests for one log into commits
//! - `log`: commits to the timeline, copies the commits to the files, and removes old rows
//! - `readers`: finds the jobs and views for which a log keeps rows

pub(crate) mod log;
mod maintenance;
mod queue;
mod readers;
pub(crate) mod remote;
mod table;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use rainstorm_base::sync::lock;
use rainstorm_builtin::http::{
    Append, Body, BodyError, BodyFormat, IdempotencyKey, LogSettings, Outcome,
};
use rainstorm_catalog::{Catalog, Privilege, Relation, TableDefinition};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::semantics::Dialect;
use rainstorm_core::{Error, ErrorKind};
use rainstorm_jobs::Failure;
use rainstorm_master::registry::jobs::Jobs;
use rainstorm_planner::Needs;
use rainstorm_planner::users::name_of;
use rainstorm_proto::session::append_reply::Refusal;
use rainstorm_proto::session::{AppendReply, AppendRequest, BodyFormat as WireFormat};
use rainstorm_timeline::{Opener, Timestamp};
use ring::digest::{SHA256, digest};
use tokio::sync::{Notify, Semaphore};

use self::log::{Log, Shared};
use self::queue::LogQueue;
use self::readers::Readers;
pub(crate) use self::table::PostedLoad;
use crate::own_thread::on_own_thread;
use crate::planning::ScriptPlanner;
use crate::script::Scripts;
use crate::script::write::KeyLocks;

/// Each core decodes one body at a time, but at least this many are decoded at once.
const DECODINGS_MIN: usize = 4;

/// The logs of the `http` tables.
pub(crate) struct Ingest {
    planner: Arc<ScriptPlanner>,
    shared: Arc<Shared>,
    /// By the URL of each log.
    queues: Mutex<BTreeMap<String, LogQueue>>,
    decodings: Semaphore,
    /// The idempotency keys of the running requests for tables without a connector.
    running_keys: KeyLocks,
}

/// Why the rows of a request were not stored.
struct Refused(AppendReply);

fn refused(refusal: Refusal, message: String) -> Refused {
    Refused(AppendReply { refusal: refusal.into(), message, ..AppendReply::default() })
}

impl From<Error> for Refused {
    fn from(error: Error) -> Self {
        let is_transient = matches!(error.kind(), ErrorKind::Retry | ErrorKind::Unavailable);
        let refusal = if is_transient { Refusal::Unavailable } else { Refusal::Failed };
        refused(refusal, Failure::from(error).text())
    }
}

impl From<BodyError> for Refused {
    fn from(error: BodyError) -> Self {
        match error {
            BodyError::Malformed { line, reason } => {
                let message = format!("line {line}: {reason}");
                Self(AppendReply { line, ..refused(Refusal::Malformed, message).0 })
            }
            BodyError::TooLarge(bytes) => {
                let message = format!("the rows take more than {bytes} bytes; send fewer at once");
                refused(Refusal::TooLarge, message)
            }
            BodyError::Failed(error) => refused(Refusal::Malformed, Failure::from(error).text()),
        }
    }
}

impl Ingest {
    pub(crate) fn new(
        planner: &Arc<ScriptPlanner>,
        timeline: &Arc<Opener>,
        jobs: &Arc<Jobs>,
        context: &ConnectorContext,
    ) -> Self {
        let shared = Arc::new(Shared {
            context: context.clone(),
            timeline: Arc::clone(timeline),
            readers: Readers { context: context.clone(), jobs: Arc::clone(jobs) },
            flushes: Notify::new(),
        });
        let planner = Arc::clone(planner);
        Self {
            planner,
            shared,
            queues: Mutex::default(),
            decodings: decodings(),
            running_keys: KeyLocks::default(),
        }
    }

    /// Returns once the rows of a request are durable, or have been refused.
    /// A table without a connector takes them as an INSERT in `dialect` would.
    pub(crate) async fn append(
        &self,
        request: AppendRequest,
        scripts: Arc<Scripts>,
        dialect: Dialect,
    ) -> AppendReply {
        let stored = async {
            let catalog = &self.planner.catalog.snapshot().await?.catalog;
            let table = self.writable_table(catalog, &request).await?;
            match LogSettings::of(&table.connector, &table.options) {
                Some(settings) => self.append_to_log(&table, settings, request, dialect).await,
                None => Box::pin(self.insert(catalog, table, request, scripts, dialect)).await,
            }
        };
        stored.await.unwrap_or_else(|Refused(reply)| reply)
    }

    async fn append_to_log(
        &self,
        table: &TableDefinition,
        settings: LogSettings,
        request: AppendRequest,
        dialect: Dialect,
    ) -> Result<AppendReply, Refused> {
        let definition = table.clone();
        let read = move |format, bytes| async move {
            table::read_for_log(&definition, dialect, format, bytes).await
        };
        let (body, key) = self.decode(request, read).await?;
        let append = Append { rows: body.rows.clone(), key };
        let limit = settings.size_limit;
        let (outcome, at) = self.queue(&table.name, &settings.url).append(settings, append).await?;
        let Body { ignored_keys, warnings, .. } = body;
        let reply = Self::confirmation(&table.name, limit, outcome, at)?;
        Ok(AppendReply { ignored_keys, warnings, ..reply })
    }

    /// Describes the outcome of a request for a table, whose log has the size `limit`.
    fn confirmation(
        name: &str,
        limit: u64,
        outcome: Outcome,
        at: Timestamp,
    ) -> Result<AppendReply, Refused> {
        let reply = AppendReply { timestamp: at.0, ..AppendReply::default() };
        let (refusal, message) = match outcome {
            Outcome::Stored(rows) => return Ok(AppendReply { rows, ..reply }),
            Outcome::Repeated(rows) => return Ok(AppendReply { rows, is_repeated: true, ..reply }),
            Outcome::KeyReused => {
                (Refusal::KeyReused, "the Idempotency-Key was used with another body".to_owned())
            }
            Outcome::TooLarge => {
                let message = format!("the rows exceed the 'size-limit' of {limit} bytes");
                (Refusal::TooLarge, message)
            }
            Outcome::Full(slowest) => {
                let cause = slowest.map_or_else(
                    || "no job reads the table".to_owned(),
                    |job| format!("job {job} is furthest behind; resume it, or remove it"),
                );
                let full =
                    format!("the unread rows of table '{name}' have reached its 'size-limit'");
                (
                    Refusal::Full,
                    format!("{full} of {limit} bytes, which ALTER TABLE can raise: {cause}"),
                )
            }
            Outcome::TooManyKeys(keys) => {
                let message = format!(
                    "table '{name}' has {keys} idempotency keys from the last 24 hours, which is \
                     the limit; send more rows with each request"
                );
                (Refusal::Full, message)
            }
        };
        Err(refused(refusal, message))
    }

    /// Finds the table of a request, if its user could INSERT into it.
    async fn writable_table(
        &self,
        catalog: &Catalog,
        request: &AppendRequest,
    ) -> Result<Arc<TableDefinition>, Refused> {
        let AppendRequest { table: name, user, .. } = request;
        let Some(Relation::Table(table)) =
            catalog.relation(name).or_else(|| catalog.relation(name.strip_prefix("public.")?))
        else {
            return Err(refused(Refusal::UnknownTable, format!("there is no table '{name}'")));
        };
        let Some(user) = user else { return Ok(Arc::clone(table)) };
        let (accounts, needs) = (self.planner.users.for_planner().await?, Needs::default());
        needs.add(catalog, &table.name, Privilege::Insert);
        let message = match needs.check(user, catalog, &accounts) {
            _ if accounts.role(user).is_none() => {
                format!("permission denied: user '{}' has been dropped", name_of(user))
            }
            Ok(()) => return Ok(Arc::clone(table)),
            Err(denied) => denied.message,
        };
        Err(refused(Refusal::Denied, message))
    }

    async fn decode<F: Future<Output = Result<Body, BodyError>> + Send + 'static>(
        &self,
        request: AppendRequest,
        read: impl FnOnce(Option<BodyFormat>, Bytes) -> F + Send + 'static,
    ) -> Result<(Body, Option<IdempotencyKey>), Refused> {
        let _permit = self.decodings.acquire().await;
        Ok(decode(request, read).await??)
    }

    /// Returns the queue of a table's log, which is maintained from then on.
    fn queue(&self, name: &str, url: &str) -> LogQueue {
        let start = || LogQueue::start(Log::new(&self.shared, name, url));
        lock(&self.queues).entry(url.to_owned()).or_insert_with(start).clone()
    }
}

/// Returns the limit of the bodies that a master decodes at once.
pub(crate) fn decodings() -> Semaphore {
    Semaphore::new(rainstorm_base::threads::cores().max(DECODINGS_MIN))
}

/// Reads the body of a request on a thread of its own, and hashes its idempotency key.
pub(crate) async fn decode<F: Future<Output = Result<Body, BodyError>> + Send + 'static>(
    request: AppendRequest,
    read: impl FnOnce(Option<BodyFormat>, Bytes) -> F + Send + 'static,
) -> Result<Result<(Body, Option<IdempotencyKey>), BodyError>, Error> {
    on_own_thread(async move {
        let key = key_of(&request);
        Ok(read(format_of(&request), request.body).await.map(|body| (body, key)))
    })
    .await
}

fn format_of(request: &AppendRequest) -> Option<BodyFormat> {
    match request.format() {
        WireFormat::Unspecified => None,
        WireFormat::Json => Some(BodyFormat::Json),
        WireFormat::Csv => Some(BodyFormat::Csv),
    }
}

fn key_of(request: &AppendRequest) -> Option<IdempotencyKey> {
    let key = hash(request.idempotency_key.as_ref()?.as_bytes());
    Some(IdempotencyKey { key, body: hash(&request.body) as u64 })
}

/// Returns the first half of a SHA-256 hash. Logs store it, so it must not change.
fn hash(bytes: &[u8]) -> u128 {
    let hash = digest(&SHA256, bytes);
    hash.as_ref().iter().take(size_of::<u128>()).fold(0, |all, byte| all << 8 | u128::from(*byte))
}
