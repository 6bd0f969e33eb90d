//! Plans the statements that the leader commits itself: UPDATE, DELETE and some INSERTs.
//!
//! - `source`: the rows of an INSERT
//! - `change`: the rows that UPDATE, DELETE or ON CONFLICT DO UPDATE affects
//! - `constraints`: CHECK and identity columns
//! - `locking`: the LIMIT, NOWAIT and SKIP LOCKED of a query with FOR UPDATE
//! - `posted`: the INSERT of the rows of an HTTP request
//! - `returning`: RETURNING
//! - `syntax`: builds the queries of these clauses, which are then planned like any other
//! - `with`: statements whose WITH clause changes rows

mod change;
mod constraints;
mod locking;
mod posted;
mod returning;
mod source;
mod syntax;
mod with;

use std::sync::Arc;

use datafusion::logical_expr::LogicalPlan;
use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_binder::resolve::resolve_insert;
use rainstorm_catalog::{RelationKind, TableDefinition};
use rainstorm_core::connector::stored_columns::shown_name;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, suggest, unsupported};
use rainstorm_parser::syntax::{Insert, OnConflict, Verb, Write};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

pub use self::constraints::bind_check;
use self::returning::Returning;
use self::source::Source;
pub use self::source::check_default;
pub use self::syntax::{assignments, parameter_query, returning_query};
pub use self::with::plan_writing_with;
use super::mode::Planned;
use super::{BATCH_PLAN, Explained, job_graph};
use crate::explain::plan_text;
use crate::steps::JobPlan;
use crate::write::{UniqueIndex, WriteKind, WritePlan};

/// A planned statement.
#[derive(Debug)]
pub struct BoundWrite {
    pub plan: WritePlan,
    /// The job that returns the rows of an INSERT, if the batch engine does not.
    pub job: Option<JobPlan>,
    /// The analyzed queries, each with its title in EXPLAIN.
    queries: Vec<(&'static str, LogicalPlan)>,
}

/// Returns whether a table has no connector of its own, so that the leader can change its rows.
pub fn is_writable(table: &TableDefinition) -> bool {
    storage_of(table).is_some()
}

fn storage_of(table: &TableDefinition) -> Option<Arc<Definition>> {
    let is_table = !table.is_materialized_view() && table.generation().is_none();
    is_table.then(|| table.managed())?.filter(|storage| !storage.is_log)
}

/// Returns the table that a statement changes.
///
/// # Errors
/// If it is not a table without a connector.
pub fn written_table(
    context: QueryContext<'_>,
    write: &Write,
) -> Result<Arc<TableDefinition>, SqlErrors> {
    let Ident { value: name, span, .. } = &write.table;
    let Some(relation) = context.session.relation(name) else {
        let message = format!("there is no table or view '{name}'");
        let error = SqlError::at(SqlErrorCode::UnknownTable, *span, message);
        return Err(error.with_suggestion(suggest(name, context.session.relation_names())).into());
    };
    let what = match relation.kind() {
        RelationKind::Table(table) if is_writable(table) => return Ok(Arc::clone(table)),
        RelationKind::Table(table) if table.is_system() => "a system table".to_owned(),
        RelationKind::Table(table) if table.generation().is_some() => {
            "a read-only table of a source".to_owned()
        }
        RelationKind::Table(table) => format!("a table with connector '{}'", table.connector),
        other => format!("a {}", other.name()),
    };
    let statement = match &write.verb {
        Verb::Insert(_, Some(_)) => "INSERT … ON CONFLICT",
        Verb::Insert(_, None) if write.returning.is_empty() => {
            "INSERT with a WITH that changes rows"
        }
        Verb::Insert(_, None) => "INSERT … RETURNING",
        Verb::Update => "UPDATE",
        Verb::Delete if write.locked.is_some() => "SELECT … FOR UPDATE",
        Verb::Delete => "DELETE",
    };
    let message = format!("{statement} is not supported on '{}', which is {what}", relation.name());
    let help = "it applies to tables that were created without a connector and a path";
    Err(unsupported(*span, message).with_help(help).into())
}

impl BoundWrite {
    /// Plans a statement on its [table](written_table).
    ///
    /// # Errors
    /// If it is invalid or not supported.
    pub fn bind(
        context: QueryContext<'_>,
        write: &Write,
        table: &TableDefinition,
    ) -> Result<Self, SqlErrors> {
        syntax::check_with(write, table)?;
        let mut bound = match write.insert() {
            Some(insert) => {
                let resolved = resolve_insert(context, &insert)?;
                let mut bound = Self::of_insert(context, &resolved, table)?;
                bound.plan.generate(
                    table,
                    &constraints::generated_columns(
                        table,
                        &insert,
                        &resolved,
                        write.overrides_identity,
                    )?,
                );
                bound
            }
            None if write.locked.is_some() => Self::new(context, WriteKind::Lock, table)?,
            None if write.verb == Verb::Update => Self::new(context, WriteKind::Update, table)?,
            None => Self::new(context, WriteKind::Delete, table)?,
        };
        bound.plan.on_locked = locking::on_locked(write);
        if let Verb::Insert(_, Some(conflict)) = &write.verb {
            bound.plan.arbiters = arbiters(conflict, write, table, &bound.plan)?;
            bound.plan.kind =
                if bound.plan.arbiters.is_empty() { WriteKind::Insert } else { WriteKind::Upsert };
        }
        let returning = Returning::resolve(context, write, table)?;
        let mut carried = Vec::new();
        if !write.assignments.is_empty() || write.verb == Verb::Delete {
            let values = returning.as_ref().map_or(&[][..], |returning| &returning.carried);
            let (change, plan) = change::plan(context, write, table, &bound.plan, values)?;
            let start = bound.plan.table.schema.fields().len() + change.assigned.len();
            carried.extend_from_slice(&plan.schema().fields()[start..start + change.carried]);
            bound.queries.push((if has_source(write) { "on conflict" } else { BATCH_PLAN }, plan));
            bound.plan.change = Some(change);
        }
        if let Some(returning) = returning {
            let planned = returning.plan(context, table, &carried)?;
            bound.queries.push(("returning", planned.plan));
            bound.plan.returning = Some(planned.query);
        }
        if let Verb::Insert(insert, None) = &write.verb
            && write.returning.is_empty()
        {
            bound.plan.values = source::values_plan(context, insert, table);
        }
        Ok(bound)
    }

    /// Plans a resolved INSERT into a table, which need not be in the session.
    ///
    /// # Errors
    /// If it is invalid or not supported.
    pub fn of_insert(
        context: QueryContext<'_>,
        insert: &Insert,
        table: &TableDefinition,
    ) -> Result<Self, SqlErrors> {
        let refused = |what: &str, help: &str| {
            let message = format!(
                "{what} is not supported with {}",
                table.enforced_feature().unwrap_or("RETURNING or a transaction")
            );
            Err(unsupported(insert.table.span, message).with_help(help).into())
        };
        if !insert.options.is_empty() {
            return refused("a hint on the table of an INSERT", "leave it out");
        }
        if insert.overwrite && !table.partitioned_by.is_empty() {
            return refused("INSERT OVERWRITE of partitions", "use DELETE, and then INSERT INTO");
        }
        let kind = if insert.overwrite { WriteKind::Overwrite } else { WriteKind::Insert };
        let mut bound = Self::new(context, kind, table)?;
        match Source::bind(context, insert, table)?.plan()? {
            Planned::Batch(batch) => {
                bound.queries.push((BATCH_PLAN, batch.plan));
                bound.plan.source = Some(batch.query);
            }
            Planned::Stream(job) => bound.job = Some(job),
        }
        Ok(bound)
    }

    /// Plans an INSERT that could also be a job. Returns `None` unless it is valid, and the batch
    /// engine can compute its rows from VALUES and managed relations.
    pub fn without_job(
        context: QueryContext<'_>,
        insert: &Insert,
        table: &TableDefinition,
    ) -> Option<Self> {
        let mut bound = Self::new(context, WriteKind::Insert, table).ok()?;
        // A job keeps all the rows of a key, and not only the last.
        if insert.overwrite || !insert.options.is_empty() || table.has_versions() {
            return None;
        }
        let resolved = resolve_insert(context, insert).ok()?;
        let source = Source::bind(context, &resolved, table).ok().filter(Source::is_managed)?;
        let batch = source.batch().ok()?;
        bound.queries.push((BATCH_PLAN, batch.plan));
        bound.plan.source = Some(batch.query);
        bound.plan.values = source::values_plan(context, insert, table);
        Some(bound)
    }

    fn new(
        context: QueryContext<'_>,
        kind: WriteKind,
        table: &TableDefinition,
    ) -> Result<Self, SqlErrors> {
        let storage = storage_of(table).ok_or_else(|| {
            let message = format!("table '{}' has a connector", table.name);
            SqlError::at(SqlErrorCode::Internal, Span::empty(), message)
        })?;
        let columns = table.physical_columns().enumerate();
        let required =
            columns.filter(|(index, column)| table.requires(column) || storage.key.contains(index));
        let check = |(name, sql): (String, String)| Ok((name, bind_check(context, table, &sql)?));
        let conditions = table
            .constraints
            .checks
            .clone()
            .into_iter()
            .chain(constraints::label_checks(context, table)?);
        let checks = conditions.map(check).collect::<Result<_, SqlErrors>>()?;
        let memory_budget_bytes = context.session.settings.job_settings().memory_budget_bytes;
        let plan = WritePlan {
            checks,
            unique: UniqueIndex::of(table),
            is_enforced: table.has_enforced_key(),
            has_versions: table.has_versions(),
            required: required.map(|(index, _)| index).collect(),
            ..WritePlan::new(kind, storage, memory_budget_bytes)
        };
        Ok(Self { plan, job: None, queries: Vec::new() })
    }

    /// Returns the sections of EXPLAIN.
    pub fn explain(&self, session: &Session) -> Explained {
        let WritePlan { kind, table, is_enforced, change, .. } = &self.plan;
        let action = match kind {
            WriteKind::Insert => "Insert",
            WriteKind::Upsert if change.is_some() => "Insert or update",
            WriteKind::Upsert => "Insert or skip",
            WriteKind::Overwrite => "Overwrite",
            WriteKind::Update => "Update",
            WriteKind::Delete => "Delete",
            WriteKind::Lock => "Lock",
        };
        let mut text = format!("{action}: {}", table.name);
        if !table.key.is_empty() {
            let key = if *is_enforced { "enforced key" } else { "key" };
            text = format!("{text}; {key} [{}]", table.shown_key_names().join(", "));
        }
        for query in self.plan.source.iter().chain(change.iter().map(|change| &change.query)) {
            text += &super::index_uses::index_lines(session, query);
        }
        let queries = self.queries.iter().map(|(title, it)| ((*title).to_owned(), plan_text(it)));
        let write = std::iter::once(("write".to_owned(), text));
        write.chain(self.job.as_ref().map(job_graph)).chain(queries).collect()
    }
}

fn has_source(write: &Write) -> bool {
    matches!(write.verb, Verb::Insert(..))
}

/// Returns the columns of the key and of the unique indexes that ON CONFLICT is about. If it names none, DO
/// NOTHING is about all of them, and DO UPDATE about the first.
fn arbiters(
    conflict: &OnConflict,
    write: &Write,
    table: &TableDefinition,
    plan: &WritePlan,
) -> Result<Vec<Vec<usize>>, SqlError> {
    let OnConflict { span, columns, constraint } = conflict;
    let (name, is_update) = (&table.name, !write.assignments.is_empty());
    let invalid = |message: String| SqlError::at(SqlErrorCode::InvalidStatement, *span, message);
    let key = (table.key_name(), plan.table.key.clone());
    let mut all: Vec<_> =
        plan.unique.iter().map(|index| (index.name.clone(), index.columns.clone())).collect();
    all.splice(..0, Some(key).filter(|(_, columns)| !columns.is_empty()));
    if columns.is_empty() && constraint.is_none() && !(is_update && all.is_empty()) {
        let count = if is_update { 1 } else { all.len() };
        return Ok(all.into_iter().take(count).map(|(_, columns)| columns).collect());
    }
    let names = |columns: &[usize]| -> Vec<_> {
        columns.iter().map(|column| shown_name(plan.table.schema.field(*column))).collect()
    };
    let is_named = |(own_name, own): &&(String, Vec<usize>)| {
        let (own, same) =
            (names(own), |column: &Ident, known: &str| column.value.eq_ignore_ascii_case(known));
        constraint.as_ref().map_or_else(
            || {
                columns.iter().all(|column| own.iter().any(|known| same(column, known)))
                    && own.iter().all(|known| columns.iter().any(|column| same(column, known)))
            },
            |constraint| same(constraint, own_name),
        )
    };
    match (all.iter().find(is_named), &all[..]) {
        (Some((_, columns)), _) => Ok(vec![columns.clone()]),
        (None, []) => Err(invalid(format!(
            "ON CONFLICT needs a PRIMARY KEY, but table '{name}' keeps rows by none"
        ))),
        (None, _) => {
            let what = if plan.unique.is_empty() {
                "the PRIMARY KEY"
            } else {
                "the PRIMARY KEY or a unique index"
            };
            let forms: Vec<_> = all
                .iter()
                .map(|(_, columns)| format!("ON CONFLICT ({})", names(columns).join(", ")))
                .collect();
            Err(invalid(format!("ON CONFLICT must name {what} of table '{name}'"))
                .with_help(format!("write {}", forms.join(" or "))))
        }
    }
}
