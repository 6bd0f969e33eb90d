//! Compares the fingerprints of a job's tables with the catalog, before positions are passed on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::connector::upstream::Shape;
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};
use tokio_postgres::Statement;

use super::probes::Probes;
use super::{Fingerprint, Fingerprints, statement};
use crate::cdc::changes::{Changes, changed, incompatible, replaced};
use crate::cdc::pgoutput::Relation;
use crate::cdc::published::harm_statement;
use crate::connection::fields::malformed;
use crate::connection::replication::Lsn;
use crate::connection::{Connection, Server};
use crate::error::{of_client, permanent};

/// A commit is in the log a moment before other sessions see it.
const IS_VISIBLE: &str = "SELECT NOT EXISTS (SELECT FROM pg_locks \
    WHERE locktype = 'transactionid' AND transactionid::text = ANY ($1))";
/// The wait for that is limited, since the commit may wait for us as its synchronous standby.
const VISIBILITY_ATTEMPTS: usize = 50;
const VISIBILITY_INTERVAL: Duration = Duration::from_millis(10);
/// How long our publication may make the server reject updates, as between two steps of a migration.
const HARM_PATIENCE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Reader {
    #[default]
    Job,
    /// A shared source. It infers the types of its columns, so it accepts no conversion.
    Source,
}

/// A table that a job reads, under one or several declarations.
#[derive(Default)]
struct Guarded {
    name: String,
    /// `pg_class.relkind`.
    kind: String,
    /// Whether the job needs the whole old row of each change.
    needs_old_rows: bool,
    columns: BTreeSet<String>,
    publications: Vec<String>,
    has_own_publication: bool,
    reader: Reader,
    /// The partitions that the log has described since the last check, with their names.
    described: BTreeMap<u32, String>,
    /// Whether the log has truncated the table since the last check.
    is_truncated: bool,
    /// A loss, unless the log truncates the table before this position.
    doubt: Option<(Lsn, String)>,
    harmful_since: Option<Instant>,
}

/// A table that a shared source reads.
pub(in crate::cdc) struct Mirrored<'a> {
    pub(in crate::cdc) oid: u32,
    pub(in crate::cdc) name: &'a str,
    /// `pg_class.relkind`.
    pub(in crate::cdc) kind: &'a str,
    pub(in crate::cdc) shape: &'a Shape,
    pub(in crate::cdc) publication: &'a str,
    pub(in crate::cdc) has_own_publication: bool,
    pub(in crate::cdc) accepted: Option<&'a Fingerprint>,
}

/// The statements that the guards of one connection share.
#[derive(Clone)]
pub(in crate::cdc) struct Statements {
    fingerprint: Statement,
    pub(in crate::cdc) harm: Statement,
}

impl Statements {
    pub(in crate::cdc) async fn prepare(connection: &Connection, version: i32) -> Result<Self> {
        // The planner overestimates recursive queries, and would compile them at each heartbeat.
        connection.run("SET jit = off").await?;
        let fingerprint = connection.prepare(&statement(version)).await.map_err(of_client)?;
        let harm = connection.prepare(&harm_statement()).await.map_err(of_client)?;
        Ok(Self { fingerprint, harm })
    }
}

/// Waits briefly until other sessions see these committed transactions. Returns whether they do.
pub(in crate::cdc) async fn await_visibility(
    server: &Server,
    connection: &Connection,
    transactions: &[u32],
) -> Result<bool> {
    let transactions: Vec<_> = transactions.iter().map(u32::to_string).collect();
    for _ in 0..VISIBILITY_ATTEMPTS {
        let row = connection.query_one(IS_VISIBLE, &[&transactions]).await;
        if row.map_err(of_client)?.get(0) {
            return Ok(true);
        }
        server.context.clock.sleep(VISIBILITY_INTERVAL).await;
    }
    Ok(false)
}

/// Fails a session after a change on the server that the log does not show.
pub(in crate::cdc) struct Guard<'a> {
    server: &'a Server,
    connection: &'a Connection,
    statements: Statements,
    tables: BTreeMap<u32, Guarded>,
    accepted: Arc<Fingerprints>,
    /// The last transaction that has described or truncated a table, unless it has been checked.
    unchecked: Option<u32>,
}

impl<'a> Guard<'a> {
    /// Creates a guard. A table without an `accepted` fingerprint gets one at the first check.
    pub(in crate::cdc) async fn new(
        server: &'a Server,
        connection: &'a Connection,
        version: i32,
        changes: &[Changes],
        accepted: Arc<Fingerprints>,
    ) -> Result<Self> {
        let mut tables = BTreeMap::<u32, Guarded>::new();
        for changes in changes {
            let published = &changes.table;
            let table = tables.entry(published.remote.oid).or_default();
            table.name.clone_from(&published.remote.name);
            table.kind.clone_from(&published.remote.kind);
            table.needs_old_rows |= !changes.is_keyed();
            table.columns.extend(changes.column_names().cloned());
            table.publications.push(published.publication.clone());
            table.has_own_publication |= published.has_own_publication;
        }
        let statements = Statements::prepare(connection, version).await?;
        Ok(Self { server, connection, statements, tables, accepted, unchecked: None })
    }

    /// Creates a guard for one table of a shared source, so that a loss stops only that table.
    pub(in crate::cdc) fn of_mirrored(
        server: &'a Server,
        connection: &'a Connection,
        statements: &Statements,
        table: &Mirrored<'_>,
    ) -> Self {
        let guarded = Guarded {
            name: table.name.to_owned(),
            kind: table.kind.to_owned(),
            needs_old_rows: table.shape.key.is_empty(),
            columns: table.shape.columns.fields().iter().map(|it| it.name().clone()).collect(),
            publications: vec![table.publication.to_owned()],
            has_own_publication: table.has_own_publication,
            reader: Reader::Source,
            ..Guarded::default()
        };
        Self {
            server,
            connection,
            statements: statements.clone(),
            tables: [(table.oid, guarded)].into(),
            accepted: Arc::new(
                table.accepted.map(|it| (table.oid, it.clone())).into_iter().collect(),
            ),
            unchecked: None,
        }
    }

    pub(in crate::cdc) fn accepted(&self) -> Arc<Fingerprints> {
        Arc::clone(&self.accepted)
    }

    /// Returns whether the log has shown something that must be checked before the next position.
    pub(in crate::cdc) fn is_due(&self) -> bool {
        self.unchecked.is_some() || self.has_doubt()
    }

    /// Like [`is_due`](Self::is_due), but leaves out a doubt that the log after `read` may resolve.
    pub(in crate::cdc) fn is_due_at(&self, read: Lsn) -> bool {
        let mut doubts = self.tables.values().filter_map(|table| table.doubt.as_ref());
        self.unchecked.is_some() || doubts.any(|(end, _)| *end <= read)
    }

    /// Returns whether no position may be passed on until more of the log has been read.
    pub(in crate::cdc) fn has_doubt(&self) -> bool {
        self.tables.values().any(|table| table.doubt.is_some())
    }

    /// Returns whether a check is needed even if no row of the catalog has changed.
    pub(in crate::cdc) fn has_open_question(&self) -> bool {
        self.tables
            .values()
            .any(|table| table.doubt.is_some() || table.is_truncated || !table.described.is_empty())
    }

    /// Returns whether our publication blocks writes, which is tolerated for a few seconds.
    pub(in crate::cdc) fn is_harmful(&self) -> bool {
        self.tables.values().any(|table| table.harmful_since.is_some())
    }

    /// Returns the transaction that the next check must see.
    pub(in crate::cdc) fn unchecked(&self) -> Option<u32> {
        self.unchecked
    }

    /// Ends the wait for the [`unchecked`](Self::unchecked) transaction.
    pub(in crate::cdc) fn end_wait(&mut self, is_visible: bool) {
        if self.unchecked.take().is_some() && !is_visible {
            // The catalog may lack the partitions that the transaction has created.
            self.tables.values_mut().for_each(|table| table.described.clear());
        }
    }

    /// Takes the description of a table, whose columns must be in the order of their numbers.
    pub(in crate::cdc) fn describe(&mut self, relation: &Relation, transaction: u32) -> Result<()> {
        let Some((table, known)) =
            self.tables.get(&relation.oid).zip(self.accepted.get(&relation.oid))
        else {
            return Ok(());
        };
        self.unchecked = Some(transaction);
        let mut previous = 0;
        for (place, column) in relation.columns.iter().enumerate() {
            let name = &column.name;
            let Some(known) = known.columns.get(name).filter(|_| table.columns.contains(name))
            else {
                continue;
            };
            if known.number <= place.max(previous) {
                let what = format!("column '{name}' has been replaced by another of that name");
                return Err(table.changed(what));
            }
            previous = known.number;
        }
        Ok(())
    }

    /// Takes the description of the partition in which a table has changed.
    pub(in crate::cdc) fn describe_partition(
        &mut self,
        root: u32,
        partition: Relation,
    ) -> Result<()> {
        let Some(table) = self.tables.get_mut(&root).filter(|it| it.is_partitioned()) else {
            return Ok(());
        };
        if partition.identity != b'f' && (table.needs_old_rows || partition.identity != b'd') {
            let name = &partition.name;
            return Err(table.changed(format_args!(
                "its partition {name} was written with another REPLICA IDENTITY; run ALTER \
                     TABLE {name} REPLICA IDENTITY FULL"
            )));
        }
        table.described.insert(partition.oid, partition.name);
        Ok(())
    }

    pub(in crate::cdc) fn truncate(&mut self, oid: u32, transaction: u32) {
        if let Some(table) = self.tables.get_mut(&oid) {
            (table.is_truncated, table.doubt, self.unchecked) = (true, None, Some(transaction));
        }
    }

    /// Compares each table with the catalog, after the log has been read up to `read`. It accepts the
    /// harmless differences.
    pub(in crate::cdc) async fn check(&mut self, read: Lsn) -> Result<()> {
        if let Some(transaction) = self.unchecked {
            let is_visible = await_visibility(self.server, self.connection, &[transaction]).await?;
            self.end_wait(is_visible);
        }
        let Statements { fingerprint, harm } = &self.statements;
        for (oid, table) in &mut self.tables {
            match &table.doubt {
                Some((end, loss)) if *end <= read => return Err(table.changed(loss)),
                Some(_) => continue,
                None => {}
            }
            let (new, end) = table.fingerprint(self.connection, fingerprint, *oid).await?;
            if let Some(old) = self.accepted.get(oid) {
                table.doubt = table.compare(old, &new, self.server).await?.map(|loss| (end, loss));
            }
            if table.doubt.is_none() {
                table.is_truncated = false;
                Arc::make_mut(&mut self.accepted).insert(*oid, new);
            }
            if table.has_own_publication {
                let harm = self.connection.query_opt(harm, &[oid]).await.map_err(of_client)?;
                table.tolerate(harm.map(|row| row.get(0)), self.server.context.clock.instant())?;
            }
        }
        self.check_overlap()
    }

    /// Fails after a loss that the catalog proves. Unlike a check, it waits for no lock.
    pub(in crate::cdc) async fn check_catalog(mut self) -> Result<()> {
        for (oid, table) in &mut self.tables {
            let statement = &self.statements.fingerprint;
            let (new, _) = table.fingerprint(self.connection, statement, *oid).await?;
            self.accepted.get(oid).map_or(Ok(()), |old| table.refuse_loss(old, &new))?;
        }
        Ok(())
    }

    /// Refuses a table and one of its partitions, since the server sends each change only once.
    fn check_overlap(&self) -> Result<()> {
        for (root, table) in &self.tables {
            let parts = self.accepted.get(root).into_iter().flat_map(|it| it.parts.keys());
            if let Some(part) = parts.filter(|it| *it != root).find_map(|it| self.tables.get(it)) {
                return Err(permanent(format!(
                    "one job cannot read both {} and its partition {}; filter the table instead",
                    table.name, part.name
                )));
            }
        }
        Ok(())
    }
}

impl Guarded {
    fn is_partitioned(&self) -> bool {
        self.kind == "p"
    }

    /// Reads the table's fingerprint, and the end of the log.
    async fn fingerprint(
        &mut self,
        connection: &Connection,
        statement: &Statement,
        oid: u32,
    ) -> Result<(Fingerprint, Lsn)> {
        let row = connection.query_one(statement, &[&oid, &self.publications, &self.name]).await;
        let row = row.map_err(of_client)?;
        if !row.get::<_, bool>(1) {
            return Err(if self.reader == Reader::Source {
                self.changed("it has been dropped, renamed or replaced")
            } else {
                replaced(&self.name)
            });
        }
        if let Some(part) = row.get::<_, Option<&str>>(2) {
            return Err(
                self.changed(format_args!("{part} is unlogged or foreign, so it has no log"))
            );
        }
        let new: Fingerprint = serde_json::from_str(row.get(0)).map_err(permanent)?;
        if let Some(name) = self.publications.iter().find(|it| !new.publications.contains_key(*it))
        {
            return Err(self.changed(format_args!(
                "publication \"{name}\" has been dropped, or no longer has all its changes"
            )));
        }
        let described = std::mem::take(&mut self.described);
        if let Some((_, name)) = described.iter().find(|(oid, _)| !new.parts.contains_key(*oid)) {
            return Err(
                self.changed(format_args!("its partition {name} has been dropped or detached"))
            );
        }
        Ok((new, Lsn::parse(row.get(3)).ok_or_else(malformed)?))
    }

    fn refuse_loss(&self, old: &Fingerprint, new: &Fingerprint) -> Result<()> {
        if let Some(loss) = new.loss_since(old, &self.columns) {
            return Err(self.changed(loss));
        }
        match new.converted_column(old, &self.columns).filter(|_| self.reader == Reader::Source) {
            Some(name) => Err(self.changed(format_args!("column '{name}' has another type"))),
            None => Ok(()),
        }
    }

    /// Fails if rows have changed outside the log. Returns a loss that a truncation of the whole
    /// table would explain, if there is one.
    async fn compare(
        &self,
        old: &Fingerprint,
        new: &Fingerprint,
        server: &Server,
    ) -> Result<Option<String>> {
        self.refuse_loss(old, new)?;
        let mut probes = Probes::new(server, &self.name, self.is_partitioned());
        if let Some(name) = new.altered_column(old, &self.columns)
            && probes.has_only_rows_since(old.horizon).await?
        {
            return Err(self.changed(format_args!(
                "column '{name}' was altered and the rows were rewritten, which is not in the log"
            )));
        }
        if let Some(column) = new.converted_column(old, &self.columns) {
            let table = &self.name;
            tracing::warn!(
                table,
                column,
                "a column has a new type; if USING has changed its values, refresh the view"
            );
        }
        let may_hide_truncation = !self.is_truncated && (self.is_partitioned() || !new.is_listed());
        let mut doubt = None;
        for (oid, part) in &new.parts {
            let (known, name) = (old.parts.get(oid), &part.name);
            if known.is_none() && probes.has_earlier_rows(*oid).await? {
                return Err(self.changed(format_args!(
                    "its partition {name} was attached with rows, which are not in the log"
                )));
            }
            // The first file of a table has the table's oid.
            let has_new_file = part.file != 0 && part.file != known.map_or(*oid, |it| it.file);
            let kept_since = known.filter(|known| part.keeps_rows_of(known)).map(|_| old.horizon);
            if has_new_file
                && may_hide_truncation
                && probes.may_be_truncated(*oid, kept_since).await?
            {
                doubt = Some(if self.is_partitioned() {
                    format!("its partition {name} has been truncated, which is not in the log")
                } else {
                    "it has been rewritten outside the log, as by SET UNLOGGED".to_owned()
                });
            }
        }
        Ok(doubt)
    }

    /// Fails if our publication has harmed the table's writers for too long.
    fn tolerate(&mut self, harm: Option<String>, now: Instant) -> Result<()> {
        self.harmful_since = harm.as_ref().and(self.harmful_since.or(Some(now)));
        match harm.zip(self.harmful_since) {
            Some((harm, since)) if now.since(since) > HARM_PATIENCE => Err(self.changed(harm)),
            _ => Ok(()),
        }
    }

    fn changed(&self, what: impl std::fmt::Display) -> Error {
        if self.reader == Reader::Source {
            incompatible(&self.name, what)
        } else {
            changed(&self.name, what)
        }
    }
}
