//! Plans the statements that control transactions, and refuses what a transaction does not allow.

use rainstorm_base::ids::unique_id;
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use crate::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use crate::query;
use crate::script::Step;
use crate::settings::TimelineUse;
use crate::statement::{
    CatalogCommand, ExternalCommand, IndexCommand, MaintenanceClause, PipelineCommand,
    SecretCommand, SourceCommand, Statement, TableCommand, ViewCommand,
};
use crate::transaction::{Modes, TransactionCommand, TransactionStep};
use crate::user::UserCommand;

const OUTSIDE: &str = "run it outside a transaction; in a driver, turn on autocommit";

/// What a statement changes.
enum Effect<'a> {
    None,
    /// The rows of these tables.
    Rows(Vec<&'a Ident>),
    /// Definitions, jobs, users or files, all of which change at once.
    Definitions,
}

impl<'a> Effect<'a> {
    fn of(statement: &'a Statement) -> Self {
        match statement {
            Statement::Insert(inserts) => Self::Rows(inserts.iter().map(|it| &it.table).collect()),
            Statement::Table(command) => match &**command {
                TableCommand::Write(write) => Self::Rows(vec![&write.table]),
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
                    | PipelineCommand::ShowSinks
                    | PipelineCommand::ShowSources
                    | PipelineCommand::Source(_, SourceCommand::ShowCreate) => Self::None,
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

impl ScriptPlanner<'_> {
    /// Refuses a statement that read-only mode or the open transaction does not allow.
    pub(super) fn check_allowed(&self, statement: &Statement, span: Span) -> Result<(), SqlError> {
        let (effect, settings) = (Effect::of(statement), &self.session.settings);
        if !matches!(effect, Effect::None) && settings.is_read_only() {
            let message = "cannot run this statement in a read-only transaction";
            return Err(SqlError::at(SqlErrorCode::ReadOnly, span, message));
        }
        let (Effect::Rows(names), true) = (effect, settings.is_in_transaction()) else {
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

    /// Tells the open transaction if a statement has done something that it cannot undo.
    pub(super) fn note_definition(&mut self, statement: &Statement) {
        let settings = &self.session.settings;
        // The definitions of a script without a session end with that script.
        if settings.is_in_transaction()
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
        use TransactionCommand::{Begin, SetDefaults, SetModes};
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
