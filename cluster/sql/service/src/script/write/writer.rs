//! The phases of a statement that changes rows: it collects them, locks, checks its keys and commits.

use std::sync::Arc;

use arrow::compute::filter_record_batch;
use futures::{FutureExt as _, TryStreamExt as _};
use rainstorm_engine::batch_query::tables_of;
use rainstorm_engine::connector::ConnectorContext;
use rainstorm_engine::connector::filesystem::managed::Part;
use rainstorm_engine::connector::timeline::ManagedScan;
use rainstorm_engine::hash::{hash_bytes, hash_keys};
use rainstorm_engine::{Error, Result};
use rainstorm_planner::write::{ChangeQuery, Transient, WriteKind, WritePlan};
use rainstorm_timeline::{Access, Locks, Timeline, Timestamp, Write};

use super::changes::{ChangedRows, Changes, Collected, new_rows};
use super::conflicts::Upsert;
use super::errors::{duplicate_key, failed};
use super::keys::{KeySet, find_duplicate, resolve};
use super::locks::{KeyLocks, LockedKeys};
use super::queries::{HeldRows, Queries, Rows};
use crate::events::{Stop, with_state};
use crate::own_thread::on_own_thread;
use crate::sql_state;

/// An INSERT of more rows locks its table instead of their keys.
const LOCKED_KEYS_MAX: usize = 4096;

/// A running statement. Cheap to clone.
#[derive(Clone)]
pub(super) struct Writer {
    pub(super) plan: Arc<WritePlan>,
    pub(super) queries: Arc<Queries>,
    timeline: Arc<Timeline>,
}

/// What keeps the rows from changing on which a statement depends.
pub(super) struct Guards {
    _keys: Option<LockedKeys>,
    _tables: Locks,
}

/// A statement that only has to be committed.
pub(super) struct Prepared {
    write: Write,
    guards: Guards,
    /// The number of affected rows.
    pub(super) count: u64,
    /// The number of rows whose keys it has given to other existing rows.
    pub(super) replaced: u64,
    /// The result of RETURNING.
    pub(super) returned: HeldRows,
}

/// Locks the table of a statement that chooses among its rows, and the other tables that it reads.
pub(super) async fn lock_alone(timeline: &Arc<Timeline>, plan: &mut WritePlan) -> Result<Guards> {
    let mut tables = vec![(Arc::clone(&plan.table), Access::Update)];
    let scans: Vec<_> = plan.queries_mut().into_iter().flat_map(|it| tables_of(it)).collect();
    for scan in scans {
        let read = ManagedScan::of(&scan.options)?.map(|mark| mark.relation);
        let read = read.filter(|it| !it.is_log && !timeline.is_view(it.url()));
        tables.extend(read.map(|table| (table, Access::Read)));
    }
    let locks = timeline.lock(&tables).await?;
    if plan.table.key.is_empty() && timeline.is_being_overwritten(plan.table.url()) {
        return Err(Error::Invalid(format!(
            "cannot update or delete rows of '{}' while an INSERT OVERWRITE replaces them; try again \
             when it has finished",
            plan.table.name
        )));
    }
    Ok(Guards { _keys: None, _tables: locks })
}

impl Writer {
    pub(super) fn new(
        plan: Arc<WritePlan>,
        timeline: Arc<Timeline>,
        context: ConnectorContext,
    ) -> Self {
        Self { queries: Arc::new(Queries::new(context, plan.memory_budget_bytes)), plan, timeline }
    }

    /// Runs the query of an INSERT, an UPDATE or a DELETE.
    pub(super) async fn collect_from_query(self) -> Result<Collected, Stop> {
        match (&self.plan.source, &self.plan.change) {
            (Some(source), _) => {
                let rows = self.queries.run(source, &[]).await?;
                self.collect_inserted(rows).await
            }
            (None, Some(change)) => self.collect_changed(change).await,
            (None, None) => Err(Error::Internal("an INSERT has no rows".to_owned()).into()),
        }
    }

    /// Collects the rows of an INSERT. With ON CONFLICT, they are only proposed.
    pub(super) async fn collect_inserted(self, mut source: Rows) -> Result<Collected, Stop> {
        let (plan, mut changes) = (&*self.plan, Changes::new(&self.plan, &self.queries));
        while let Some(rows) = source.try_next().await? {
            let rows = new_rows(plan, rows.columns())?;
            if plan.kind != WriteKind::Upsert {
                changes.affect(&rows, None)?;
            }
            changes.add(rows).await?;
        }
        if plan.kind == WriteKind::Overwrite {
            let table = self.timeline.latest(plan.table.url())?;
            let mut present = table.read(&plan.table.schema, &self.queries.context);
            while let Some(rows) = present.try_next().await? {
                changes.remove(rows).await?;
            }
        }
        Ok(changes.finish().await?)
    }

    async fn collect_changed(&self, change: &ChangeQuery) -> Result<Collected, Stop> {
        let mut changes = Changes::new(&self.plan, &self.queries);
        let mut seen = KeySet::new(&self.queries.memory)?;
        let mut found = self.queries.run(&change.query, &[]).await?;
        while let Some(mut rows) = found.try_next().await? {
            if !change.identity.is_empty() {
                // A row that joins several others changes once.
                let is_first = seen.insert(&rows.project(&change.identity).map_err(failed)?)?;
                rows = filter_record_batch(&rows, &is_first).map_err(failed)?;
            }
            let ChangedRows { old, new, carried } = ChangedRows::of(&self.plan, change, &rows)?;
            changes.affect(new.as_ref().unwrap_or(&old), Some(&carried))?;
            changes.remove(old).await?;
            if let Some(new) = new {
                changes.add(new).await?;
            }
        }
        Ok(changes.finish().await?)
    }

    /// Takes the locks of an INSERT: it shares its table with other INSERTs, and holds its keys alone.
    pub(super) async fn lock_for(&self, rows: &Collected, key_locks: &KeyLocks) -> Result<Guards> {
        let hashes = self.key_hashes(&rows.added)?;
        let access = if hashes.is_some() { Access::Insert } else { Access::Update };
        let tables = self.timeline.lock(&[(Arc::clone(&self.plan.table), access)]).await?;
        let keys = match hashes.filter(|hashes| !hashes.is_empty()) {
            Some(hashes) => Some(key_locks.lock(hashes).await),
            None => None,
        };
        Ok(Guards { _keys: keys, _tables: tables })
    }

    /// Returns the keys that an INSERT writes, or `None` if they are too many or not known yet.
    fn key_hashes(&self, parts: &[Part]) -> Result<Option<Vec<u64>>> {
        let (table, mut hashes) = (&self.plan.table, Vec::new());
        for part in parts.iter().filter(|_| !table.key.is_empty()) {
            match part {
                Part::Rows(rows) if hashes.len() + rows.num_rows() <= LOCKED_KEYS_MAX => {
                    hashes.extend(hash_keys(rows.rows(), &table.key)?);
                }
                _ => return Ok(None),
            }
        }
        let salt = hash_bytes(table.url().as_bytes());
        Ok((!self.plan.changes_key()).then(|| hashes.into_iter().map(|hash| hash ^ salt).collect()))
    }

    /// Compares the collected rows with the present ones, and evaluates RETURNING.
    pub(super) async fn prepare(
        self,
        mut rows: Collected,
        guards: Guards,
    ) -> Result<Prepared, Stop> {
        let (plan, queries, timeline) = (&*self.plan, &*self.queries, &self.timeline);
        let url = plan.table.url();
        if plan.kind == WriteKind::Upsert {
            let upsert = Upsert { plan, queries, timeline, table: &timeline.latest(url)? };
            rows = Box::pin(upsert.apply(&rows.added)).await?;
        }
        let is_insert = matches!(plan.kind, WriteKind::Insert | WriteKind::Overwrite);
        let (parts, replaced) = if !plan.table.key.is_empty() && (is_insert || plan.changes_key()) {
            let table = timeline.latest(url)?;
            let (parts, replaced) = resolve(timeline, &table, &rows, &queries.context).await?;
            if plan.is_enforced && replaced > 0 {
                // The search may lack memory, and the statement fails either way.
                let key = Box::pin(find_duplicate(timeline, &table, &rows, queries)).await;
                return Err(duplicate_key(&plan.table, key.ok().flatten()));
            }
            (parts, if is_insert { 0 } else { replaced })
        } else {
            ([&rows.removed[..], &rows.added[..]].concat(), 0)
        };
        let mut returned = HeldRows::default();
        if let Some(query) = plan.returning.as_ref().filter(|_| rows.count > 0) {
            let affected = [(Transient::Affected, &rows.affected.rows[..])];
            let mut result = Box::pin(queries.run(query, &affected)).await?;
            while let Some(batch) = result.try_next().await? {
                returned.push(batch, &queries.memory)?;
            }
        }
        let write = Write { parts, is_update: !rows.removed.is_empty(), notes: Vec::new() };
        Ok(Prepared { write, guards, count: rows.count, replaced, returned })
    }

    /// Commits the changes, and returns their timestamp.
    pub(super) async fn commit(&self, prepared: Prepared) -> Result<Timestamp, Stop> {
        let Prepared { write, guards, .. } = prepared;
        let (url, guards) = (self.plan.table.url(), Arc::new(guards));
        let written = self.timeline.write(url, write, Arc::clone(&guards)).await;
        // A flush writes only the last row of each key, so it must precede the key's next change.
        if self.plan.has_versions
            && written.is_ok()
            && let Err(error) = self.timeline.flush_where(|it| it == url).boxed().await
        {
            tracing::warn!(url, %error, "a temporal join may miss a version of this table");
        }
        written.map_err(|error| match error {
            Error::External { message, .. } => with_state(sql_state::RESOLUTION_UNKNOWN, message),
            other => other.into(),
        })
    }
}

/// Runs work on rows outside the threads that serve Raft and RPC.
pub(super) fn offload<T: Send + 'static>(
    work: impl Future<Output = Result<T, Stop>> + Send + 'static,
) -> impl Future<Output = Result<T, Stop>> {
    on_own_thread(work.boxed().map(Ok)).map(|ended| ended?)
}

/// Returns the message that a client shows after a statement.
pub(super) fn confirmation(plan: &WritePlan, count: u64) -> String {
    match plan.kind {
        WriteKind::Update | WriteKind::Delete => format!("{} {count}", plan.kind.verb()),
        _ => format!("INSERT {count} INTO {}", plan.table.name),
    }
}
