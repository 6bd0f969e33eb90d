//! Plans the statements whose query has AS OF. The leader runs that query, because only it has the
//! histories.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_catalog::TableDefinition;
use rainstorm_core::connector::timeline::{ManagedScan, Reads, Timestamp};
use rainstorm_core::graph::{BatchQuery, QueryTable, SourceSpec};
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_optimizer::query::is_writable;
use rainstorm_optimizer::steps::Step;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::syntax::{Statement, TableCommand, Verb};
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;

impl ScriptPlanner<'_> {
    /// Plans a statement whose query reads all relations at an earlier timestamp.
    pub(super) fn read_past(
        &mut self,
        statement: &Statement,
        at: Timestamp,
        span: Span,
    ) -> Result<(), SqlErrors> {
        let (settings, first) = (self.session.settings.clone(), self.steps.len());
        let mut reads = settings.reads();
        reads.as_of = Some(at);
        self.push(Step::Reading(reads));
        self.session.settings.set("execution.runtime-mode", "batch").map_err(SqlError::from)?;
        self.past = Some(at);
        let planned = self.reading_statement(statement, span);
        self.past = None;
        self.session.settings = settings;
        planned?;
        self.steps[first..].iter().try_for_each(|timed| check_step(&timed.step, span))?;
        self.push(Step::Reading(self.session.settings.reads()));
        Ok(())
    }

    fn reading_statement(&mut self, statement: &Statement, span: Span) -> Result<(), SqlErrors> {
        let has_query = |command: &TableCommand| match command {
            TableCommand::CreateAs { .. } | TableCommand::Copy { .. } => true,
            TableCommand::Write(write) => matches!(write.verb, Verb::Insert(..)),
            _ => false,
        };
        match statement {
            Statement::Query(query) => self.select(query, span).map_err(with_hint_of_mode),
            Statement::Insert(inserts) if let [insert] = &inserts[..] => {
                let name = &insert.table;
                let external = self.session.external_table(&name.value).map(|(_, table)| table);
                let table = self.session.table(&name.value).map(|table| &**table);
                if let Some(table) = table.or(external.as_ref()) {
                    self.check_takes_past(table, name.span)?;
                }
                self.inserts(inserts, span).map_err(with_hint_of_mode)
            }
            Statement::Table(command) if has_query(command) => self.table_command(command, span),
            _ => {
                let message = "AS OF is supported only for SELECT, INSERT … SELECT, CREATE TABLE AS, \
                               COPY and SUBSCRIBE";
                Err(SqlError::at(SqlErrorCode::Unsupported, span, message)
                    .with_help("save the earlier rows with CREATE TABLE AS, and use that table")
                    .into())
            }
        }
    }

    /// Refuses AS OF in a statement that writes a table which only jobs can write.
    pub(super) fn check_takes_past(
        &self,
        table: &TableDefinition,
        span: Span,
    ) -> Result<(), SqlError> {
        if self.past.is_none() || is_writable(table) {
            return Ok(());
        }
        let message = format!(
            "AS OF is not supported for writing '{}', which is not a table without a connector",
            table.name
        );
        let help =
            "use COPY, or save the rows with a plain CREATE TABLE AS and insert them from there";
        Err(unsupported(span, message).with_help(help))
    }
}

/// Explains the refusals of the batch engine.
fn with_hint_of_mode(mut errors: SqlErrors) -> SqlErrors {
    for error in errors.0.iter_mut().filter(|error| error.code == SqlErrorCode::Unsupported) {
        let help = "AS OF runs in batch mode; an http table needs the hint \
                    /*+ OPTIONS('scan.bounded.mode' = 'latest-offset') */";
        error.help = Some(help.to_owned());
    }
    errors
}

/// Refuses a step that would read present rows as past ones, or past rows as present ones.
fn check_step(step: &Step, span: Span) -> Result<(), SqlError> {
    let query = match step {
        Step::Job(_) => {
            return Err(unsupported(span, "AS OF is not supported for a query that runs as a job"));
        }
        Step::Batch { query, .. } => Some(query),
        Step::Write(write) => {
            let clauses = write.change.iter().map(|change| &change.query).chain(&write.returning);
            if clauses.flat_map(|query| scans_of(query)).any(|scan| has_history(&scan)) {
                let message = "AS OF is not supported with a subquery in ON CONFLICT or RETURNING";
                return Err(unsupported(span, message));
            }
            write.source.as_ref()
        }
        _ => None,
    };
    let mut scans = query.into_iter().flat_map(|query| scans_of(query));
    let Some(scan) = scans.find(|scan| !has_history(scan)) else { return Ok(()) };
    let message = format!("AS OF cannot read '{}', which has no history", scan.table);
    let help = "only materialized views and tables whose rows Rainstorm stores have one";
    Err(unsupported(span, message).with_help(help))
}

/// Returns whether a scan reads from the timeline.
fn has_history(scan: &SourceSpec) -> bool {
    matches!(ManagedScan::of(&scan.options), Ok(Some(ManagedScan { reads: Reads::Rows, .. })))
}

fn scans_of(query: &BatchQuery) -> Vec<SourceSpec> {
    let mut scans = Vec::new();
    let visit = |node: &LogicalPlan| {
        if let LogicalPlan::TableScan(scan) = node {
            scans.extend(QueryTable::spec_of(&scan.source).cloned());
        }
        Ok(TreeNodeRecursion::Continue)
    };
    // The visitor does not fail.
    drop(query.plan.walk_with_subqueries(visit));
    scans
}
