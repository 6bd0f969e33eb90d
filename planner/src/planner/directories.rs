//! Plans what happens to a directory that the planner has chosen when its table goes: PURGE deletes
//! it, and any other statement names it.

use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_catalog::{Catalog, Relation, TableDefinition};
use rainstorm_optimizer::steps::{PipelineStep, Purge, Step};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::syntax::{
    CreateTable, Drop, ObjectKind, Statement, TableCommand, ViewCommand,
};
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use crate::define::{self, chosen_directory, log_of};
use crate::{stored, temporary};

impl ScriptPlanner<'_> {
    /// Returns the part of a new table's directory that names the run of the script.
    pub(super) fn run_of(&self, is_temporary: bool) -> Option<String> {
        let run = self.run_id?;
        let marked = format!("{}{run}", temporary::prefix_of(&self.variables));
        let is_marked = is_temporary && marked.len() == temporary::RUN_DIGITS;
        Some(if is_marked { marked } else { run.to_owned() })
    }

    /// Plans DROP TABLE … PURGE. The earlier statements of the script may still read the table.
    pub(super) fn purge(
        &mut self,
        drop: &Drop,
        cascades: bool,
        span: Span,
    ) -> Result<(), SqlErrors> {
        self.flush()?;
        self.check_reached(span)?;
        if let Some(Relation::View(view)) = self.session.temporary.relation(&drop.name.value) {
            let message = format!("cannot purge '{}': that is a temporary view", view.name);
            let error = SqlError::at(SqlErrorCode::InvalidStatement, drop.name.span, message);
            return Err(error
                .with_help("to purge a table that it hides, drop the view first")
                .into());
        }
        let (table, before) = (self.dropped_table(drop), self.session.catalog.clone());
        if cascades {
            self.drop_with_dependents(drop)?;
        } else {
            let message = define::drop(&mut self.session, drop)?;
            define::check_views_intact(&before, &self.session.catalog)?;
            self.push(Step::Done { message });
        }
        let refused = |reason: &str| {
            let message = format!("cannot purge table '{}': {reason}", drop.name.value);
            SqlError::at(SqlErrorCode::InvalidStatement, drop.name.span, message)
                .with_help("DROP TABLE without PURGE removes only the definition")
        };
        let Some(table) = table else {
            if before == self.session.catalog {
                return Ok(());
            }
            return Err(refused("its stored definition could not be loaded").into());
        };
        let Some(directory) = chosen_directory(&table).or_else(|| log_of(&table)) else {
            return Err(refused("its data is not in a directory that Rainstorm chose").into());
        };
        if let Some(user) = self.user_of(directory) {
            return Err(refused(&format!("'{user}' also uses its directory {directory}")).into());
        }
        // The master deletes a log once no table has it.
        if log_of(&table).is_none() {
            let (table, directory) = (table.name.clone(), directory.to_owned());
            self.push(Step::Purge(Purge { table, directory }));
        }
        Ok(())
    }

    /// Returns the table that a statement may drop without PURGE or replace, if the planner has
    /// chosen its directory.
    pub(super) fn replaced_directory(&self, statement: &Statement) -> Option<Arc<TableDefinition>> {
        let replaced = |create: &CreateTable| {
            let Session { temporary, catalog, .. } = &self.session;
            let layer = if create.mode.temporary { temporary } else { catalog };
            layer.exact_table(&create.name.value).filter(|_| create.mode.or_replace).cloned()
        };
        let table = match statement {
            Statement::Drop(drop) => self.dropped_table(drop),
            Statement::CreateTable(create) => replaced(create),
            Statement::Materialized(command) => match &**command {
                ViewCommand::DropWithDependents(drop) => self.dropped_table(drop),
                _ => None,
            },
            Statement::Table(command) => match &**command {
                TableCommand::CreateAs { table, .. } => replaced(table),
                _ => None,
            },
            _ => None,
        };
        table.filter(|table| chosen_directory(table).is_some())
    }

    /// Names the directory of a former table, unless it is still in use. `before` is the catalog that had it.
    pub(super) fn warn_if_left(&mut self, table: &Arc<TableDefinition>, before: &Catalog) {
        let Some(directory) = chosen_directory(table) else { return };
        if self.user_of(directory).is_some() || temporary::is_temporary_directory(directory) {
            return;
        }
        // A script without a session does not change the catalog, so nothing records its tables.
        let fate = if table.temporary || self.session.catalog.inherited().catalog().is_some() {
            ", where an admin can delete them with `rainstorm fs rm -r`"
        } else {
            if !self.is_in_transaction() {
                let dropped = stored::dropped_table(table, directory, before);
                self.push(Step::Pipeline(PipelineStep::Dropped(dropped)));
            }
            " until they expire, and UNDROP TABLE restores the table"
        };
        let message = format!(
            "the files of table '{}' stay in {directory}{fate}; DROP TABLE … PURGE deletes a \
             table's files with it",
            table.name
        );
        self.push(Step::Warning { message });
    }

    /// Finds the table that DROP removes.
    fn dropped_table(&self, drop: &Drop) -> Option<Arc<TableDefinition>> {
        let table = |layer: &Catalog| match layer.relation(&drop.name.value)? {
            Relation::Table(table) if drop.kind == ObjectKind::Table => Some(Arc::clone(table)),
            _ => None,
        };
        let shared = || table(&self.session.catalog).filter(|_| !drop.temporary);
        table(&self.session.temporary).or_else(shared)
    }

    /// Returns a table or view of the session that uses a directory.
    fn user_of(&self, directory: &str) -> Option<&str> {
        let Session { temporary, catalog, .. } = &self.session;
        let mut layers = [temporary, catalog].into_iter().chain(catalog.inherited().catalog());
        layers.find_map(|layer| layer.user_of(directory))
    }
}
