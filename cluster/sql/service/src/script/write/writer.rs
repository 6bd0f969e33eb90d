//! The phases of a statement that changes rows: it collects them, locks, checks its keys and commits.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::filter_record_batch;
use futures::stream::BoxStream;
use futures::{FutureExt as _, TryStreamExt as _};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::hash::{hash_bytes, hash_keys};
use rainstorm_core::{Error, Result};
use rainstorm_planner::transaction::TransactionLimits;
use rainstorm_planner::write::{ChangeQuery, Transient, WriteKind, WritePlan};
use rainstorm_relation::{Part, Snapshot};
use rainstorm_runtime::batch_query::tables_of;
use rainstorm_timeline::{Access, Definition, Locks, Timeline, Timestamp, Write, WrittenRows};

use super::Writes;
use super::changes::{ChangedRows, Changes, Collected, new_rows};
use super::conflicts::Upsert;
use super::errors::{commit_failed, duplicate_key, failed};
use super::keys::{KeySet, find_duplicate, resolve};
use super::loads::collect_on_worker;
use super::locks::{KeyLocks, LockedKeys};
use super::queries::{HeldRows, Queries, Rows};
use super::sequences::Sequences;
use crate::events::Stop;
use crate::own_thread::on_own_thread;
use crate::script::transaction::state::{Transaction, check_size};
use crate::session::clients::Client;
use crate::session::locks::{Lock, Owner};

/// An INSERT of more rows locks its table instead of their keys.
const LOCKED_KEYS_MAX: usize = 4096;

/// A running statement. Cheap to clone.
#[derive(Clone)]
pub(super) struct Writer {
    pub(super) plan: Arc<WritePlan>,
    pub(super) queries: Arc<Queries>,
    pub(super) timeline: Arc<Timeline>,
    sequences: Arc<Sequences>,
    key_locks: KeyLocks,
    pub(super) transaction: Option<Arc<Transaction>>,
    /// The locks of its transaction, or its own.
    pub(super) locks: Arc<Owner>,
    pub(super) limits: TransactionLimits,
}

/// What keeps the rows from changing on which a statement depends.
#[derive(Default)]
pub(super) struct Guards {
    _keys: Option<LockedKeys>,
    _tables: Option<Locks>,
}

/// A statement that only has to be committed.
pub(super) struct Prepared {
    pub(super) write: Write,
    /// The change of another relation, by its URL, that shares the commit. A transaction has none.
    pub(super) receipt: Option<(String, Write)>,
    written: WrittenRows,
    guards: Guards,
    pub(super) outcome: Outcome,
}

/// What a statement reports to its client.
#[derive(Default)]
pub(super) struct Outcome {
    /// The number of affected rows.
    pub(super) count: u64,
    /// The number of rows whose keys it has given to other existing rows.
    pub(super) replaced: u64,
    /// The result of RETURNING.
    pub(super) returned: HeldRows,
}

/// Locks the table of a statement that chooses among its rows, and the other tables that it reads.
pub(super) async fn lock_alone(
    timeline: &Arc<Timeline>,
    transaction: Option<&Arc<Transaction>>,
    plan: &mut WritePlan,
) -> Result<Guards> {
    let mut tables: Vec<_> =
        plan.writes().map(|write| wanted(transaction, &write.table, Access::Update)).collect();
    let scans: Vec<_> = plan.queries_mut().into_iter().flat_map(|it| tables_of(it)).collect();
    for scan in scans {
        let read = ManagedScan::of(&scan.options)?.map(|mark| mark.relation);
        let read = read.filter(|it| !it.is_log && !timeline.is_view(it.url()));
        tables.extend(read.map(|table| (table, Access::Read)));
    }
    let locks = timeline.lock(&tables).await?;
    let is_overwritten = |write: &&WritePlan| {
        write.kind.reads_table()
            && write.table.key.is_empty()
            && timeline.is_being_overwritten(write.table.url())
    };
    if let Some(write) = plan.writes().find(is_overwritten) {
        return Err(Error::Invalid(format!(
            "cannot update or delete rows of '{}' while an INSERT OVERWRITE replaces them; try again \
             when it has finished",
            write.table.name
        )));
    }
    Ok(Guards { _keys: None, _tables: Some(locks) })
}

/// Returns the lock for a write. The timeline must not get a definition that is not committed, so such a
/// table is locked as for reading.
fn wanted(
    transaction: Option<&Arc<Transaction>>,
    table: &Arc<Definition>,
    access: Access,
) -> (Arc<Definition>, Access) {
    let is_own = transaction.is_some_and(|open| open.definition_of(table.url()).is_some());
    (Arc::clone(table), if is_own { Access::Read } else { access })
}

impl Writes {
    /// Returns the writer of a statement.
    pub(super) fn writer(
        &self,
        plan: Arc<WritePlan>,
        timeline: Arc<Timeline>,
        transaction: Option<Arc<Transaction>>,
        client: Option<Arc<Client>>,
        limits: TransactionLimits,
    ) -> Writer {
        let locks = self.sessions.transactions.owner(transaction.as_ref(), client);
        let queries = Arc::new(Queries::new(self.context.clone(), plan.memory_budget_bytes));
        let sequences = Arc::clone(&self.sequences);
        Writer {
            plan,
            queries,
            timeline,
            sequences,
            key_locks: self.key_locks.clone(),
            transaction,
            locks,
            limits,
        }
    }
}

impl Writer {
    /// Returns a writer for a plan whose queries have been prepared, with the context of their sources.
    pub(super) fn with_queries(&self, plan: WritePlan, context: ConnectorContext) -> Self {
        let queries = Arc::new(Queries::new(context, plan.memory_budget_bytes));
        Self { plan: Arc::new(plan), queries, ..self.clone() }
    }

    /// Returns the table with all committed changes, and those of the statement's transaction.
    pub(super) fn latest(&self) -> Result<Snapshot> {
        let rows = self.timeline.latest(self.plan.table.url())?;
        Ok(match &self.transaction {
            Some(transaction) => transaction.with_own_changes(rows),
            None => rows,
        })
    }

    /// Runs the query of an INSERT, an UPDATE or a DELETE.
    pub(super) async fn collect_from_query(self) -> Result<Collected, Stop> {
        match (&self.plan.source, &self.plan.change) {
            (Some(source), _) => {
                let loaded = collect_on_worker(&self.plan, &self.timeline, &self.queries.context);
                if let Some(rows) = Box::pin(loaded).await {
                    return Ok(rows);
                }
                let rows = self.queries.run(source, &[]).await?;
                self.collect_inserted(rows).await
            }
            (None, Some(change)) => {
                let found = self.find(change).await?;
                self.collect_changed(change, found).await
            }
            (None, None) => Err(Error::Internal("an INSERT has no rows".to_owned()).into()),
        }
    }

    /// Collects the rows of an INSERT. With ON CONFLICT, they are only proposed.
    pub(super) async fn collect_inserted(self, mut source: Rows) -> Result<Collected, Stop> {
        let (plan, mut changes) = (&*self.plan, Changes::new(&self.plan, &self.queries));
        while let Some(rows) = source.try_next().await? {
            let mut columns = rows.columns().to_vec();
            Box::pin(self.sequences.fill(plan, &mut columns, self.locks.client.as_deref())).await?;
            let rows = new_rows(plan, &columns)?;
            if plan.kind != WriteKind::Upsert {
                changes.affect(&rows, None)?;
            }
            changes.add(rows).await?;
        }
        if plan.kind == WriteKind::Overwrite {
            let mut present = self.latest()?.read(&plan.table.schema, &self.queries.context);
            while let Some(rows) = present.try_next().await? {
                changes.remove(rows).await?;
            }
        }
        Ok(changes.finish().await?)
    }

    /// Collects the changes of the rows that the query of an UPDATE or a DELETE has found.
    pub(super) async fn collect_changed(
        &self,
        change: &ChangeQuery,
        mut found: BoxStream<'_, Result<RecordBatch>>,
    ) -> Result<Collected, Stop> {
        let mut changes = Changes::new(&self.plan, &self.queries);
        let mut seen = KeySet::new(&self.queries.memory)?;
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

    /// Locks the rows of an INSERT, and prepares it.
    pub(super) async fn prepare_insert(self, rows: Collected) -> Result<Prepared, Stop> {
        loop {
            let guards = Box::pin(self.lock_hashes(self.key_hashes(&rows.added)?)).await?;
            match self.claim_and_merge(&rows).await? {
                Ok(merged) => return self.prepare(merged.unwrap_or(rows), guards).await,
                Err(row) => {
                    drop(guards);
                    self.wait_for(row).await?;
                }
            }
        }
    }

    /// [Claims](Self::claim) the collected rows. With ON CONFLICT, it returns the changes that they make.
    pub(super) async fn claim_and_merge(
        &self,
        rows: &Collected,
    ) -> Result<Result<Option<Collected>, Lock>, Stop> {
        if let Some(row) = self.claim(&rows.removed, &rows.added).await? {
            return Ok(Err(row));
        }
        if self.plan.kind != WriteKind::Upsert {
            return Ok(Ok(None));
        }
        let upsert = Upsert { writer: self, table: &self.latest()? };
        let merged = Box::pin(upsert.apply(&rows.added)).await?;
        if self.meets_other_keys()
            && let Some(row) = self.claim(&merged.removed, &merged.added).await?
        {
            return Ok(Err(row));
        }
        Ok(Ok(Some(merged)))
    }

    /// Returns whether DO UPDATE may change rows with other keys or unique values than the proposed ones.
    fn meets_other_keys(&self) -> bool {
        self.plan.changes_key() || self.plan.change.is_some() && !self.plan.unique.is_empty()
    }

    /// Locks these keys of the table, which it shares with other such statements.
    pub(super) async fn lock_keys(&self, keys: &RecordBatch) -> Result<Guards> {
        let columns: Vec<_> = (0..keys.num_columns()).collect();
        self.lock_hashes(Some(hash_keys(keys, &columns)?)).await
    }

    /// Locks the keys or unique values with these hashes, or else the whole table.
    async fn lock_hashes(&self, hashes: Option<Vec<u64>>) -> Result<Guards> {
        let (table, access) =
            (&self.plan.table, if hashes.is_some() { Access::Insert } else { Access::Update });
        let tables =
            self.timeline.lock(&[wanted(self.transaction.as_ref(), table, access)]).await?;
        let salt = hash_bytes(table.url().as_bytes());
        let keys = match hashes.filter(|hashes| !hashes.is_empty()) {
            Some(hashes) => Some(
                self.key_locks.lock(hashes.into_iter().map(|hash| hash ^ salt).collect()).await,
            ),
            None => None,
        };
        Ok(Guards { _keys: keys, _tables: Some(tables) })
    }

    /// Returns the keys and unique values that an INSERT writes, or `None` if they are too many or not known yet.
    fn key_hashes(&self, parts: &[Part]) -> Result<Option<Vec<u64>>> {
        let (WritePlan { table, unique, .. }, mut hashes) = (&*self.plan, Vec::new());
        for part in parts.iter().filter(|_| !table.key.is_empty() || !unique.is_empty()) {
            match part {
                Part::Rows(rows) if hashes.len() + rows.num_rows() <= LOCKED_KEYS_MAX => {
                    if !table.key.is_empty() {
                        hashes.extend(hash_keys(rows.rows(), &table.key)?);
                    }
                    hashes.extend(self.unique_hashes(rows.rows())?);
                }
                _ => return Ok(None),
            }
        }
        Ok((!self.meets_other_keys()).then_some(hashes))
    }

    /// Compares the collected rows with the present ones, and evaluates RETURNING.
    pub(super) async fn prepare(
        self,
        mut rows: Collected,
        guards: Guards,
    ) -> Result<Prepared, Stop> {
        let (plan, queries, timeline) = (&*self.plan, &*self.queries, &self.timeline);
        self.check_unchanged(&rows.written)?;
        if plan.kind == WriteKind::Lock {
            rows.removed.clear();
            rows.written = WrittenRows::none(&plan.table);
        }
        // ON CONFLICT has dealt with existing keys only if it is about the key.
        let is_insert = matches!(plan.kind, WriteKind::Insert | WriteKind::Overwrite)
            || plan.kind == WriteKind::Upsert && !plan.arbiters.contains(&plan.table.key);
        let (parts, replaced) = if !plan.table.key.is_empty() && (is_insert || plan.changes_key()) {
            let table = self.latest()?;
            let (parts, replaced) = resolve(timeline, &table, &rows, &queries.context).await?;
            if plan.is_enforced && replaced > 0 {
                // The search may lack memory, and the statement fails either way.
                let key = Box::pin(find_duplicate(timeline, &table, &rows, queries)).await;
                return Err(duplicate_key(&plan.table, key.ok().flatten()));
            }
            (parts, if plan.changes_key() { replaced } else { 0 })
        } else {
            ([&rows.removed[..], &rows.added[..]].concat(), 0)
        };
        if plan.changed_unique().next().is_some() {
            Box::pin(self.check_unique(&parts)).await?;
        }
        let mut returned = HeldRows::default();
        if let Some(query) = plan.returning.as_ref().filter(|_| rows.count > 0) {
            let affected = [(Transient::Affected, &rows.affected.rows[..])];
            let mut result = Box::pin(queries.run(query, &affected)).await?;
            while let Some(batch) = result.try_next().await? {
                returned.push(batch, &queries.memory)?;
            }
        }
        let write = Write { parts, is_update: !rows.removed.is_empty(), notes: Vec::new() };
        Ok(Prepared {
            write,
            receipt: None,
            written: rows.written,
            guards,
            outcome: Outcome { count: rows.count, replaced, returned },
        })
    }

    /// Commits the changes, and returns their timestamp. In a transaction it only keeps them.
    pub(super) async fn commit(&self, prepared: Prepared) -> Result<Option<Timestamp>, Stop> {
        let Prepared { write, receipt, written, guards, .. } = prepared;
        if let Some(transaction) = &self.transaction {
            let mut write = write;
            if !self.is_alone() && write.parts.iter().any(|part| matches!(part, Part::File(_))) {
                write.parts = offload(self.clone().load(write.parts)).await?;
            }
            return transaction.add(&self.plan, write, written, self.bytes_max()).map(|()| None);
        }
        let (url, committing) =
            (self.plan.table.url(), self.timeline.recent_writes().committing(vec![written]));
        let guards = Arc::new((committing, guards, Arc::clone(&self.locks)));
        let writes = [(url.to_owned(), write)].into_iter().chain(receipt).collect();
        let at =
            self.timeline.write_all(writes, Arc::clone(&guards)).await.map_err(commit_failed)?;
        if self.plan.has_versions {
            flush_versions(&self.timeline, url).await;
        }
        drop(guards);
        // The client may be slow to take the rows of RETURNING.
        self.locks.release(0);
        Ok(Some(at))
    }

    /// Reads parts into memory.
    async fn load(self, parts: Vec<Part>) -> Result<Vec<Part>, Stop> {
        let (mut loaded, mut bytes) = (Vec::new(), 0);
        for part in parts {
            let mut batches = part.read(&self.plan.table.schema, &self.queries.context);
            while let Some(batch) = batches.try_next().await? {
                bytes += batch.memory_bytes();
                check_size(bytes, self.bytes_max())?;
                loaded.push(Part::Rows(batch));
            }
        }
        Ok(loaded)
    }
}

/// Writes the changes of a table with versions to its files. A flush writes only the last row of each
/// key, so it must precede the key's next change.
pub(in crate::script) async fn flush_versions(timeline: &Arc<Timeline>, url: &str) {
    if let Err(error) = timeline.flush_where(|it| it == url).boxed().await {
        tracing::warn!(url, %error, "a temporal join may miss a version of this table");
    }
}

/// Runs work on rows outside the threads that serve Raft and RPC.
pub(in crate::script) fn offload<T: Send + 'static>(
    work: impl Future<Output = Result<T, Stop>> + Send + 'static,
) -> impl Future<Output = Result<T, Stop>> {
    on_own_thread(work.boxed().map(Ok)).map(|ended| ended?)
}

/// Returns the message that a client shows after a statement.
pub(super) fn confirmation(plan: &WritePlan, count: u64) -> String {
    match plan.kind {
        _ if plan.query.is_some() => format!("SELECT {count}"),
        WriteKind::Update | WriteKind::Delete | WriteKind::Lock => {
            format!("{} {count}", plan.kind.verb())
        }
        _ => format!("INSERT {count} INTO {}", plan.table.name),
    }
}
