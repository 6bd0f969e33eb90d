//! Plans the statements that control transactions, and refuses what a transaction does not allow.

use rainstorm_base::ids::unique_id;
use rainstorm_optimizer::query::{self, BoundWrite};
use rainstorm_optimizer::steps::Step;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::settings::TimelineUse;
use rainstorm_parser::syntax::{
    CatalogCommand, ExternalCommand, IndexCommand, MaintenanceClause, ParsedStatement,
    PipelineCommand, SecretCommand, SourceCommand, Statement, TableCommand, Verb, ViewCommand,
    Write,
};
use rainstorm_parser::transaction::{
    LockMode, LockTables, Modes, TransactionCommand, TransactionStep,
};
use rainstorm_parser::users::UserCommand;
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;

const OUTSIDE: &str = "run it outside a transaction; in a driver, turn on autocommit";

/// What a statement changes.
enum Effect<'a> {
    None,
    /// The rows of these tables.
    Rows(Vec<&'a Ident>),
    /// Definitions, jobs, users or files.
    Definitions,
}

impl<'a> Effect<'a> {
    fn of(statement: &'a Statement) -> Self {
        match statement {
            Statement::Insert(inserts) => Self::Rows(inserts.iter().map(|it| &it.table).collect()),
            Statement::Table(command) => match &**command {
                TableCommand::Write(write) => Self::Rows(vec![&write.table]),
                // Planning refuses each table that a transaction cannot write.
                TableCommand::With(statement) => Self::Rows(
                    statement.writes.values().take(1).map(|write| &write.table).collect(),
                ),
                TableCommand::Maintain(table, MaintenanceClause::Truncate) => {
                    Self::Rows(vec![&table.name])
                }
                TableCommand::Maintain(_, MaintenanceClause::ShowPartitions(_))
                | TableCommand::Copy { .. } => Self::None,
                _ => Self::Definitions,
            },
            Statement::Materialized(command) => match &**command {
                ViewCommand::Pipeline(command) => match **command {
                    PipelineCommand::Diff(_)
                    | PipelineCommand::Subscribe(_)
                    | PipelineCommand::ShowHistory(_)
                    | PipelineCommand::TerminateSession(_)
                    | PipelineCommand::ShowSinks
                    | PipelineCommand::Status(_)
                    | PipelineCommand::ShowSources
                    | PipelineCommand::Verify { .. }
                    | PipelineCommand::Source(
                        _,
                        SourceCommand::ShowCreate | SourceCommand::Flush | SourceCommand::Verify(_),
                    ) => Self::None,
                    _ => Self::Definitions,
                },
                ViewCommand::Show
                | ViewCommand::Subscribe(_)
                | ViewCommand::Flush
                | ViewCommand::Index(IndexCommand::Show(_)) => Self::None,
                _ => Self::Definitions,
            },
            Statement::Catalog(command) => match **command {
                CatalogCommand::Use(_)
                | CatalogCommand::ShowIn(..)
                | CatalogCommand::Show(_)
                | CatalogCommand::External(
                    _,
                    ExternalCommand::List(_) | ExternalCommand::ShowCreate,
                ) => Self::None,
                _ => Self::Definitions,
            },
            Statement::Secret(SecretCommand::Show) | Statement::User(UserCommand::Show) => {
                Self::None
            }
            Statement::CreateTable(_)
            | Statement::CreateView(_)
            | Statement::CreateFunction(_)
            | Statement::Drop(_)
            | Statement::AlterJob { .. }
            | Statement::StopJob(_)
            | Statement::DropJob { .. }
            | Statement::Secret(_)
            | Statement::User(_) => Self::Definitions,
            // The statement within EXPLAIN ANALYZE is checked by itself.
            _ => Self::None,
        }
    }
}

/// Returns whether a statement needs the rows of earlier statements to be committed.
fn needs_committed_rows(statement: &Statement) -> bool {
    match statement {
        Statement::Materialized(command) => !matches!(
            **command,
            ViewCommand::Show
                | ViewCommand::Index(_)
                | ViewCommand::Drop { .. }
                | ViewCommand::DropWithDependents(_)
        ),
        Statement::Table(command) if let TableCommand::Maintain(_, clause) = &**command => {
            !matches!(clause, MaintenanceClause::Truncate)
        }
        _ => false,
    }
}

impl ScriptPlanner<'_> {
    /// Returns whether the statement is part of a transaction, explicit or implicit.
    pub(super) fn is_in_transaction(&self) -> bool {
        self.is_implicit || self.session.settings.is_in_transaction()
    }

    /// Refuses a statement that must first commit the implicit transaction.
    fn check_implicit(&self, parsed: &ParsedStatement) -> Result<(), SqlError> {
        let settings = &self.session.settings;
        let commits_first = match Effect::of(&parsed.statement) {
            // A temporal join needs the rows of each statement, and a named INSERT is a job.
            Effect::Rows(names) => {
                let mut tables = names.iter().filter_map(|name| self.session.table(&name.value));
                tables.any(|table| table.has_versions()) || settings.job_name().is_some()
            }
            // The script of a COPY repeats the temporary views of its session.
            _ if settings.timeline() != TimelineUse::Writes => false,
            _ => parsed.as_of.is_some() || needs_committed_rows(&parsed.statement),
        };
        if commits_first {
            let message = "this statement is not supported in an implicit transaction";
            return Err(unsupported(parsed.span, message));
        }
        Ok(())
    }

    /// Refuses a statement that read-only mode or the open transaction does not allow.
    pub(super) fn check_allowed(&self, parsed: &ParsedStatement) -> Result<(), SqlError> {
        if self.is_implicit {
            self.check_implicit(parsed)?;
        }
        let (statement, span) = (&parsed.statement, parsed.span);
        let (effect, settings) = (Effect::of(statement), &self.session.settings);
        if !matches!(effect, Effect::None) && settings.is_read_only() {
            let message = "cannot run this statement in a read-only transaction";
            return Err(SqlError::at(SqlErrorCode::ReadOnly, span, message));
        }
        let (Effect::Rows(names), true) = (effect, self.is_in_transaction()) else {
            return Ok(());
        };
        let [name] = names[..] else {
            let error = unsupported(span, "a statement set is not supported in a transaction");
            return Err(error.with_help("run each INSERT by itself"));
        };
        let external = self.session.external_table(&name.value).map(|(_, table)| table);
        match self.session.table(&name.value).map(|table| &**table).or(external.as_ref()) {
            Some(table) if !query::is_writable(table) && !table.is_materialized_view() => {
                let message = format!(
                    "writing '{}' is not supported in a transaction, because it has a connector",
                    table.name
                );
                Err(unsupported(name.span, message).with_help(OUTSIDE))
            }
            _ => Ok(()),
        }
    }

    /// Marks a statement of a transaction that changes definitions, jobs, users or files.
    pub(super) fn note_definition(&mut self, statement: &Statement) {
        let settings = &self.session.settings;
        // The definitions of a script without a session end with that script.
        if self.is_in_transaction()
            && settings.timeline() == TimelineUse::Writes
            && matches!(Effect::of(statement), Effect::Definitions)
        {
            self.push(Step::Transaction(TransactionStep::NoteDefinition));
        }
    }

    pub(super) fn transaction(
        &mut self,
        command: &TransactionCommand,
        span: Span,
    ) -> Result<(), SqlErrors> {
        use TransactionCommand::{Begin, Lock, SetDefaults, SetModes};
        let open = self.session.settings.transaction();
        if open.is_none() && !self.session.settings.is_postgres() {
            let help = "SET 'table.sql-dialect' = 'postgres' enables them; BEGIN STATEMENT SET; … \
                        END; makes several INSERTs one job";
            let error = unsupported(span, "transactions are not supported in this dialect");
            return Err(error.with_help(help).into());
        }
        let warning = |message: &str| Step::Warning { message: message.to_owned() };
        let step = match (command, open) {
            (SetDefaults(modes), _) => {
                self.session.settings.set_default_modes(*modes);
                Step::Done { message: "SET".to_owned() }
            }
            (Lock(lock), _) => Step::Transaction(self.lock_tables(lock, span)?),
            (Begin(modes), None) => return self.begin(*modes, span),
            (Begin(_), Some(_)) => warning("there is already a transaction in progress"),
            (SetModes(modes), Some(open)) => {
                let open = open.with_modes(*modes);
                self.session.settings.set_transaction(Some(&open));
                Step::Transaction(TransactionStep::SetIsolation(open.isolation))
            }
            (TransactionCommand::Step(step), Some(_)) => {
                if matches!(step, TransactionStep::Commit | TransactionStep::Rollback) {
                    self.session.settings.set_transaction(None);
                }
                Step::Transaction(step.clone())
            }
            (
                SetModes(_)
                | TransactionCommand::Step(TransactionStep::Commit | TransactionStep::Rollback),
                None,
            ) => warning("there is no transaction in progress"),
            (TransactionCommand::Step(_), None) => {
                let message = "savepoints exist only in a transaction";
                return Err(SqlError::at(SqlErrorCode::NoTransaction, span, message).into());
            }
        };
        self.push(step);
        Ok(())
    }

    fn lock_tables(
        &self,
        lock: &LockTables<Ident>,
        span: Span,
    ) -> Result<TransactionStep, SqlErrors> {
        let mut tables = Vec::new();
        for name in &lock.tables {
            let relation = self.relation(name)?;
            let table = self.session.table(&name.value).filter(|table| query::is_writable(table));
            match table.and_then(|table| table.managed()) {
                _ if lock.mode == LockMode::AccessShare => {}
                Some(table) => tables.push(table),
                None => {
                    let message = format!("LOCK TABLE is not supported on '{}'", relation.name());
                    let help =
                        "it applies to tables that were created without a connector and a path";
                    return Err(unsupported(name.span, message).with_help(help).into());
                }
            }
        }
        if !self.is_in_transaction() {
            let message = "LOCK TABLE can only be used in a transaction";
            let error = SqlError::at(SqlErrorCode::NoTransaction, span, message);
            return Err(error.with_help("run BEGIN first").into());
        }
        Ok(TransactionStep::Lock(LockTables { tables, mode: lock.mode, waits: lock.waits }))
    }

    /// Plans TRUNCATE as a lock of the table and a DELETE of its rows.
    pub(super) fn truncate_in_transaction(
        &mut self,
        name: &Ident,
        span: Span,
    ) -> Result<(), SqlErrors> {
        let delete = Write::new(Verb::Delete, name.clone());
        let table = query::written_table(self.context(), &delete)?;
        if let Some(table) = table.managed() {
            self.push(Step::Transaction(TransactionStep::Truncate(table)));
        }
        if !self.is_implicit && !table.constraints.is_append_only {
            return self.write(&delete, span);
        }
        // As after a TRUNCATE that runs by itself, the table stays append-only, and its views are rebuilt.
        let bound = BoundWrite::bind(self.context(), &delete, &table)?;
        self.push_write(bound);
        Ok(())
    }

    fn begin(&mut self, modes: Modes, span: Span) -> Result<(), SqlErrors> {
        if self.session.settings.timeline() != TimelineUse::Writes {
            let message = "a transaction is not supported in a script that can be restored";
            let help = "use `rainstorm sql` or a PostgreSQL client";
            return Err(unsupported(span, message).with_help(help).into());
        }
        self.flush()?;
        self.check_reached(span)?;
        let settings = &mut self.session.settings;
        let open = settings.new_transaction(unique_id().to_string()).with_modes(modes);
        settings.set_transaction(Some(&open));
        self.push(Step::Transaction(TransactionStep::Begin(open)));
        Ok(())
    }
}
