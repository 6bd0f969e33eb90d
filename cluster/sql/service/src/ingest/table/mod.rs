//! Inserts posted rows into a table without a connector.
//!
//! The table's idempotency keys are in a *key log*: a log like that of an `http` table, with one row
//! for each request. One record of the timeline commits the table's rows and the key.

mod body;
mod on_worker;
mod values;

pub(super) use self::body::read_for_log;

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{Array as _, ArrayRef, Int64Array, RecordBatch};
use rainstorm_builtin::http::{Append, Body, DIRECTORY, IdempotencyKey, LogSettings, Outcome};
use rainstorm_catalog::{Catalog, Identity, Namespace, TableDefinition, TableKind};
use rainstorm_core::Error;
use rainstorm_core::semantics::Dialect;
use rainstorm_proto::session::append_reply::Refusal;
use rainstorm_proto::session::{AppendReply, AppendRequest};
use rainstorm_timeline::Timestamp;

use self::body::not_converted;
use self::on_worker::LoadedBody;
pub(crate) use self::on_worker::PostedLoad;
use super::log::Log;
use super::{Ingest, Refused, format_of, hash, key_of, refused};
use crate::events::Stop;
use crate::own_thread::on_own_thread;
use crate::script::Scripts;
use crate::script::write::{Posted, PostedRows, Poster};
use crate::sql_state;

/// The beginning of the name of a key log. The id of its table follows, because ALTER TABLE may change
/// the table's name and its directory.
const KEY_LOG_PREFIX: &str = "keys_";
/// Nothing reads the rows of a key log, and its keys outlast them.
const KEY_LOG_RETENTION: Duration = Duration::from_mins(10);
const KEY_LOG_BYTES: u64 = 1 << 30;

/// Returns the key log of a table, if INSERT can write it and it has no connector.
pub(super) fn key_log_of(catalog: &Catalog, table: &TableDefinition) -> Option<LogSettings> {
    (table.kind == TableKind::Plain && !table.managed()?.is_log).then_some(())?;
    let id = catalog.id(Namespace::Relation, &table.name)?;
    let url = format!("{DIRECTORY}/{KEY_LOG_PREFIX}{id}");
    Some(LogSettings { url, retention: KEY_LOG_RETENTION, size_limit: KEY_LOG_BYTES })
}

/// Returns whether a log is a key log. The names that CREATE TABLE gives to logs have hyphens.
pub(super) fn is_key_log(url: &str) -> bool {
    let id = url.rsplit('/').next().and_then(|name| name.strip_prefix(KEY_LOG_PREFIX));
    id.is_some_and(|id| id.parse::<u64>().is_ok())
}

impl Ingest {
    pub(super) async fn insert(
        &self,
        catalog: &Catalog,
        table: Arc<TableDefinition>,
        request: AppendRequest,
        scripts: Arc<Scripts>,
        dialect: Dialect,
    ) -> Result<AppendReply, Refused> {
        let name = table.name.clone();
        let settings = key_log_of(catalog, &table).ok_or_else(|| {
            let message = format!(
                "cannot post rows to '{name}': only an http table or a table without a connector \
                 takes them"
            );
            refused(Refusal::WrongKind, message)
        })?;
        let poster = Poster { table, user: request.user.clone(), dialect };
        let ReadBody { rows, key, remarks } = self.read_for(&poster, request, &scripts).await?;
        let count = rows.count();
        let posted = Posted { poster, rows, receipt: None };
        let (outcome, at) = if let Some(key) = key {
            let log = self.queue(&name, &settings.url).log;
            let lock = key.key ^ hash(settings.url.as_bytes());
            let running = self.running_keys.lock(vec![lock as u64]).await;
            // The key must be noted after the commit, even if the client disconnects.
            let task = rainstorm_base::spawn(async move {
                let _running = running;
                Box::pin(insert_once(scripts, posted, &log, &settings, key)).await
            });
            task.await.map_err(|error| Error::Internal(error.to_string()))??
        } else {
            let at = Box::pin(scripts.insert_posted(posted)).await?;
            (Outcome::Stored(count), at)
        };
        let Remarks { ignored_keys, warnings } = remarks;
        let reply = Self::confirmation(&name, KEY_LOG_BYTES, outcome, at)?;
        Ok(AppendReply { ignored_keys, warnings, ..reply })
    }

    /// Reads the body of a request, on a worker if it is large.
    async fn read_for(
        &self,
        poster: &Poster,
        request: AppendRequest,
        scripts: &Arc<Scripts>,
    ) -> Result<ReadBody, Refused> {
        let loaded = on_worker::load(scripts, poster, format_of(&request), &request.body);
        if let Some(LoadedBody { rows, ignored_keys, warnings }) = Box::pin(loaded).await {
            let key = on_own_thread(async move { Ok::<_, Error>(key_of(&request)) }).await?;
            let remarks = Remarks { ignored_keys, warnings };
            return Ok(ReadBody { rows: PostedRows::Loaded(rows), key, remarks });
        }
        let table = Arc::clone(&poster.table);
        let dialect = poster.dialect;
        let read = move |format, bytes| body::read(table, dialect, format, bytes);
        let (Body { rows, ignored_keys, warnings, .. }, key) = self.decode(request, read).await?;
        check_identities(&poster.table, &rows)?;
        let remarks = Remarks { ignored_keys, warnings };
        Ok(ReadBody { rows: PostedRows::Decoded(rows), key, remarks })
    }
}

struct ReadBody {
    rows: PostedRows,
    key: Option<IdempotencyKey>,
    remarks: Remarks,
}

/// The findings that the sender of a body is told.
struct Remarks {
    ignored_keys: Vec<String>,
    warnings: Vec<String>,
}

/// Inserts rows, unless the key log has their key.
async fn insert_once(
    scripts: Arc<Scripts>,
    mut posted: Posted,
    log: &Arc<Log>,
    settings: &LogSettings,
    key: IdempotencyKey,
) -> Result<(Outcome, Timestamp), Refused> {
    let count = posted.rows.count();
    // A request without rows does not use up its key.
    let column: ArrayRef = Arc::new(Int64Array::from_value(count as i64, usize::from(count > 0)));
    let rows = RecordBatch::try_from_iter([("rows", column)]).map_err(not_converted)?;
    let prepared = log.prepare(settings, Append { rows, key: Some(key) }).await?;
    let outcome = match &prepared.admitted.outcomes[0] {
        Outcome::Stored(1..) => {
            posted.receipt = Some((settings.url.clone(), prepared.write.clone()));
            let at = Box::pin(scripts.insert_posted(posted)).await?;
            log.note_committed(&prepared.admitted, at).await;
            return Ok((Outcome::Stored(count), at));
        }
        Outcome::Repeated(_) => Outcome::Repeated(count),
        other => other.clone(),
    };
    Ok((outcome, scripts.timeline().await?.now()))
}

fn check_identities(table: &TableDefinition, rows: &RecordBatch) -> Result<(), Refused> {
    for (name, identity) in &table.constraints.identities {
        let has_value =
            rows.column_by_name(name).is_some_and(|values| values.null_count() < values.len());
        if has_value && *identity == Identity::Always {
            let message =
                format!("column '{name}' is GENERATED ALWAYS, and cannot be given a value");
            return Err(refused(Refusal::Malformed, message));
        }
    }
    Ok(())
}

impl From<Stop> for Refused {
    fn from(stop: Stop) -> Self {
        let Some(mut failed) = stop.into_failure() else {
            return refused(Refusal::Unavailable, "the request was cancelled".to_owned());
        };
        let refusal = match (failed.sql_state.as_str(), failed.sql_state.get(..2)) {
            (sql_state::PERMISSION_DENIED, _) => Refusal::Denied,
            (sql_state::UNDEFINED_TABLE, _) => Refusal::UnknownTable,
            // The classes of invalid values and of violated constraints.
            (_, Some("22" | "23")) => Refusal::Malformed,
            // The classes of lost leaders, conflicts, lacking resources, timeouts and storage errors.
            (sql_state::LOCK_NOT_AVAILABLE, _) | (_, Some("08" | "40" | "53" | "57" | "58")) => {
                Refusal::Unavailable
            }
            _ => Refusal::Failed,
        };
        let message = failed.sql_errors.pop().map_or(failed.message, |error| error.message);
        failed.causes.insert(0, message);
        refused(refusal, failed.causes.join(": "))
    }
}
