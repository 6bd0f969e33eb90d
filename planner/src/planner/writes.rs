//! Plans the statements that change rows, and decides whether an INSERT is a job.

use std::sync::Arc;

use rainstorm_catalog::{Catalog, Index, Relation, TableDefinition, Uniqueness};
use rainstorm_core::connector::timeline::is_managed_directory;
use rainstorm_optimizer::query::{self, BoundInsert, BoundWrite};
use rainstorm_optimizer::steps::Step;
use rainstorm_optimizer::write::POSTED_ROWS;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::settings::{Settings, TimelineUse};
use rainstorm_parser::syntax::{Insert, Statement, TableCommand, Verb, Write, WritingWith};
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;

impl ScriptPlanner<'_> {
    /// Plans UPDATE, DELETE, or an INSERT with ON CONFLICT or RETURNING.
    pub(super) fn write(&mut self, write: &Write, span: Span) -> Result<(), SqlErrors> {
        let table = self.table_to_write(write, span)?;
        let bound = BoundWrite::bind(self.context(), write, &table)?;
        self.push_write(bound);
        Ok(())
    }

    /// Plans a statement whose WITH clause has INSERT, UPDATE or DELETE.
    pub(super) fn writing_with(
        &mut self,
        statement: &WritingWith,
        span: Span,
    ) -> Result<(), SqlErrors> {
        for write in statement.writes.values() {
            self.table_to_write(write, span)?;
        }
        let (plan, _) = query::plan_writing_with(self.context(), statement)?;
        self.push(Step::Write(Box::new(plan)));
        Ok(())
    }

    /// Returns the table of a write, after preparing it and the script for that write.
    fn table_to_write(
        &mut self,
        write: &Write,
        span: Span,
    ) -> Result<Arc<TableDefinition>, SqlErrors> {
        let mut table = query::written_table(self.context(), write)?;
        self.check_own_files(&table, span)?;
        self.check_not_append_only(write, &table)?;
        self.flush()?;
        self.check_reached(span)?;
        if !matches!(write.verb, Verb::Insert(..)) && write.locked.is_none() {
            table = self.make_mutable(&table, write.table.span)?;
        }
        Ok(table)
    }

    /// Refuses to change rows in the directory of a table that is declared APPEND ONLY.
    fn check_not_append_only(
        &self,
        write: &Write,
        table: &TableDefinition,
    ) -> Result<(), SqlError> {
        if !write.changes_existing_rows() {
            return Ok(());
        }
        let others = self.session.layers().flat_map(Catalog::tables);
        let mut declared = others.filter(|other| other.constraints.is_append_only);
        let path = table.options.get("path");
        let Some(owner) = declared.find(|other| other.options.get("path") == path) else {
            return Ok(());
        };
        let message =
            format!("cannot update or delete rows of '{}': it is APPEND ONLY", owner.name);
        Err(SqlError::at(SqlErrorCode::InvalidStatement, write.table.span, message))
    }

    /// Plans an INSERT or a statement set.
    pub(super) fn inserts(&mut self, inserts: &[Insert], span: Span) -> Result<(), SqlErrors> {
        for table in inserts.iter().filter_map(|insert| self.session.table(&insert.table.value)) {
            self.check_own_files(table, span)?;
        }
        if let Some(bound) = self.bind_write(inserts)? {
            self.flush()?;
            // A job can run beside the unbounded ones, if it reads nothing that they write.
            if self.unbounded.is_empty() || self.must_write(inserts) {
                self.check_reached(span)?;
                self.push_write(bound);
                return Ok(());
            }
        }
        self.insert(self.bind(inserts)?)
    }

    /// Refuses a write into the directory of a table with a key, unless it has the same form. The files
    /// of that table are changes, and other rows would make them unreadable.
    fn check_own_files(&self, table: &TableDefinition, span: Span) -> Result<(), SqlError> {
        let path = table.options.get("path").and_then(|url| without_extra_slashes(url));
        let path = path.as_ref().filter(|path| is_managed_directory(path));
        path.map_or(Ok(()), |path| self.check_own_indexes(table, path, span))?;
        let Some(path) = path.filter(|_| !table.has_upserts()) else { return Ok(()) };
        let owner = self.session.catalog.relations().find_map(|relation| match relation {
            Relation::Table(other) if other.options.get("path") == Some(path) => {
                other.has_upserts().then_some(&other.name)
            }
            _ => None,
        });
        let Some(owner) = owner else { return Ok(()) };
        let message = format!("table '{}' has the files of '{owner}', but not its key", table.name);
        let error = SqlError::at(SqlErrorCode::InvalidStatement, span, message);
        Err(error.with_help(format!("write to '{owner}' itself")))
    }

    /// Refuses a write into the directory of a table with a unique index that the written table lacks.
    fn check_own_indexes(
        &self,
        table: &TableDefinition,
        path: &String,
        span: Span,
    ) -> Result<(), SqlError> {
        let is_checked = |index: &Index| {
            table.unique_indexes().any(|own| own.columns == index.columns)
                && (index.unique != Some(Uniqueness::PrimaryKey)
                    || table.added_key() == index.columns)
        };
        for other in self.session.layers().flat_map(Catalog::tables) {
            let index = other.unique_indexes().find(|index| !is_checked(index));
            if let Some(index) = index
                .filter(|_| other.options.get("path") == Some(path) && other.name != table.name)
            {
                let (name, owner, index) = (&table.name, &other.name, &index.name);
                let message = format!(
                    "table '{name}' has the files of '{owner}', but not its index '{index}'"
                );
                let error = SqlError::at(SqlErrorCode::InvalidStatement, span, message);
                return Err(error.with_help(format!("write to '{owner}' itself")));
            }
        }
        Ok(())
    }

    /// Returns `None` if INSERTs are a job.
    pub(super) fn bind_write(&self, inserts: &[Insert]) -> Result<Option<BoundWrite>, SqlErrors> {
        let Some((insert, table)) = self.only_insert(inserts) else { return Ok(None) };
        if self.variables.contains_key(POSTED_ROWS) {
            return BoundWrite::of_posted(self.context(), table).map(Some);
        }
        // An implicit transaction keeps the plan that the statement has by itself, if that is no job.
        if self.is_implicit
            && table.enforced_feature().is_none()
            && let Some(bound) = BoundWrite::without_job(self.context(), insert, table)
        {
            return Ok(Some(bound));
        }
        if self.must_write(inserts) {
            return BoundWrite::bind(self.context(), &Write::of_insert(insert), table).map(Some);
        }
        let may_write = self.is_never_restored() && !self.needs_jobs;
        let bound =
            may_write.then(|| BoundWrite::without_job(self.context(), insert, table)).flatten();
        // Only planning shows whether the rows come from the catalog.
        if bound.is_none() && self.must_write(inserts) {
            return BoundWrite::bind(self.context(), &Write::of_insert(insert), table).map(Some);
        }
        Ok(bound)
    }

    fn only_insert<'a>(
        &self,
        inserts: &'a [Insert],
    ) -> Option<(&'a Insert, &Arc<TableDefinition>)> {
        let [insert] = inserts else { return None };
        Some((insert, self.session.table(&insert.table.value)?))
    }

    /// Returns whether a statement changes rows in a way that no job can.
    pub(super) fn needs_write(&self, statement: &Statement) -> bool {
        match statement {
            Statement::Insert(inserts) => self.must_write(inserts),
            other => is_write(other),
        }
    }

    /// Returns whether an INSERT cannot be a job.
    fn must_write(&self, inserts: &[Insert]) -> bool {
        self.only_insert(inserts).is_some_and(|(_, table)| {
            table.enforced_feature().is_some()
                || self.past.is_some()
                || (self.is_in_transaction() || self.session.client.needs_leader())
                    && query::is_writable(table)
        })
    }

    pub(super) fn push_write(&mut self, bound: BoundWrite) {
        self.push(Step::Write(Box::new(bound.plan)));
        if let Some(job) = bound.job {
            self.push(Step::Job(Box::new(job)));
        }
    }

    /// Returns whether bounded INSERTs must commit only at their end, so that they are atomic.
    pub(super) fn commits_once(&self, inserts: &[BoundInsert]) -> bool {
        self.is_never_restored() && inserts.iter().any(|insert| query::is_writable(insert.table()))
    }

    fn is_never_restored(&self) -> bool {
        let settings = &self.session.settings;
        settings.timeline() == TimelineUse::Writes
            && settings.job_name().is_none()
            && !self.is_named
    }
}

/// Returns whether a statement is UPDATE, DELETE or an INSERT with ON CONFLICT or RETURNING, or has a
/// write in its WITH clause.
pub(super) fn is_write(statement: &Statement) -> bool {
    matches!(statement, Statement::Table(command) if matches!(**command, TableCommand::Write(_) | TableCommand::With(_)))
}

/// Returns whether a statement sets `pipeline.name`.
pub(super) fn names_job(statement: &Statement) -> bool {
    let Statement::Set { key, value } = statement else { return false };
    let mut settings = Settings::default();
    settings.set(&key.value, value).is_ok() && settings.job_name().is_some()
}

/// Returns an absolute URL without a host in the form that the directories of tables have.
fn without_extra_slashes(url: &str) -> Option<String> {
    let (scheme, path) = url.split_once("://")?;
    let segments: Vec<_> = path.split('/').filter(|segment| !segment.is_empty()).collect();
    Some(format!("{scheme}:///{}", segments.join("/")))
}
