//! Checks a statement before it is planned. The matches have no wildcards, so that a new statement
//! does not compile until it is classified here.

use rainstorm_catalog::{Namespace, Privilege};
use rainstorm_parser::error::{SqlError, unplanned};
use rainstorm_parser::pg_schema::parse_name;
use rainstorm_parser::settings::Settings;
use rainstorm_parser::syntax::{Action, ColumnAction, ObjectCommand, PipelineName};
use rainstorm_parser::syntax::{
    Alteration, CreateTable, IndexCommand, Insert, LikeFeature, LikeStrategy, MaintenanceClause,
    PipelineCommand, Replacement, Show, SourceCommand, Statement, TableCommand, TableName,
    TableOption, Verb, ViewCommand, Write,
};
use rainstorm_parser::transaction::{LockMode, TransactionCommand};
use rainstorm_parser::users::{Role, UserCommand};
use sqlparser::ast::{Expr, Ident};
use sqlparser::tokenizer::Span;

use super::changes::stored;
use super::options::{check_hint, check_option, check_options, check_settings};
use super::queries::{check_columns, check_name, check_tables};
use super::{Checked, Rights, only_admins};
use crate::temporary;

impl Rights<'_> {
    /// Checks a statement, and the state of the session that it would use.
    pub(crate) fn check(self, statement: &Statement) -> Checked {
        // These let a demoted user remove what it may no longer use.
        if !matches!(
            statement,
            Statement::Reset(_) | Statement::Drop(_) | Statement::Transaction(_)
        ) {
            self.check_session().map_err(|error| {
                let help = "the session has it from before: RESET it, DROP it, or connect again";
                SqlError { line: 0, column: 0, ..error }.with_help(help)
            })?;
        }
        self.check_statement(statement)
    }

    fn check_session(self) -> Checked {
        let temporary = &self.session.temporary;
        check_settings(&self.session.settings, Span::empty())?;
        temporary.names().try_for_each(|(space, name)| {
            self.check_free(space, name)?;
            self.check_definition(&stored(temporary, space, name)?)
        })
    }

    fn check_statement(self, statement: &Statement) -> Checked {
        let here = Span::empty();
        match statement {
            Statement::Query(query) => check_tables(&**query),
            Statement::Describe(name) => check_name(&[name]).and_then(|()| self.check_sees(name)),
            Statement::ShowCreate(name) => self.check_sees(name),
            Statement::Catalog(command) => self.check_catalog_command(command),
            Statement::Explain(inner)
            | Statement::Analyze(inner)
            | Statement::Filtered(inner, _) => self.check_statement(inner),
            Statement::Set { key, value } => {
                // The planner reports an invalid setting.
                let mut settings = Settings::default();
                drop(settings.set(&key.value, value));
                settings.job_name().map_or(Ok(()), |_| self.check_writer())?;
                check_settings(&settings, key.span)
            }
            Statement::Show(Show::Jobs) | Statement::AnalyzeJob(_)
                if self.user.role == Role::None =>
            {
                Err(self.holder.lacking("needs the role reader to see jobs"))
            }
            Statement::Show(what) => check_show(*what),
            Statement::Transaction(TransactionCommand::Lock(lock)) => {
                lock.tables.iter().try_for_each(|table| self.check_lock(table, lock.mode))
            }
            Statement::Reset(_)
            | Statement::Use
            | Statement::Transaction(_)
            | Statement::AnalyzeJob(_) => Ok(()),
            Statement::CreateTable(_) | Statement::CreateView(_) | Statement::CreateFunction(_) => {
                self.check_definition(statement)
            }
            // The changes to the catalog are checked afterwards.
            Statement::Drop(_) => Ok(()),
            Statement::Insert(inserts) => inserts.iter().try_for_each(|it| self.check_insert(it)),
            Statement::Table(command) => self.check_table_command(command),
            Statement::Materialized(command) => self.check_view_command(command),
            Statement::AlterJob { .. } | Statement::StopJob(_) | Statement::DropJob { .. } => {
                self.check_writer()
            }
            Statement::Secret(_) => Err(only_admins(here, "manage secrets")),
            Statement::User(UserCommand::Alter { name, role: None, .. })
                if name == self.user.name() =>
            {
                Ok(())
            }
            Statement::User(UserCommand::Token { user, .. })
                if user.as_ref().is_none_or(|name| name == self.user.name()) =>
            {
                Ok(())
            }
            Statement::User(_) => Err(only_admins(here, "manage users")),
        }
    }

    /// Checks what a CREATE statement names.
    fn check_definition(self, statement: &Statement) -> Checked {
        // COPY FROM STDIN keeps its rows in such a table. A path is checked below.
        let has_own_rows = |create: &CreateTable| {
            let is_local = |value: &str| ["values", "filesystem"].contains(&value);
            create.mode.temporary
                && create.with_options().any(|it| it.key == "connector" && is_local(&it.value))
        };
        match statement {
            Statement::CreateTable(create) if has_own_rows(create) => self.check_writer()?,
            _ => self.check_creator()?,
        }
        match statement {
            Statement::CreateTable(create) => self.check_create_table(create),
            Statement::CreateView(view) => check_tables(&*view.query),
            Statement::CreateFunction(function) if function.python.is_some() => {
                Err(only_admins(function.name.span, "create a Python function"))
            }
            Statement::CreateFunction(function) => check_tables(&function.body),
            _ => Err(only_admins(Span::empty(), "define such an object")),
        }
    }

    fn check_create_table(self, create: &CreateTable) -> Checked {
        let staged = self.user.staged_file.as_ref();
        let is_own = |path: &String| {
            Some(path) == staged
                || create.mode.temporary
                    && temporary::has_prefix(path, &temporary::prefix_of(self.variables))
        };
        check_options(
            create.with_options().filter(|option| option.key != "path" || !is_own(&option.value)),
        )?;
        check_columns(&create.columns, create.watermark.as_ref())?;
        self.check_types(&create.options)?;
        create.like.iter().try_for_each(|like| self.check_sees(like))?;
        let copies = create.like_strategy(LikeFeature::Options) != LikeStrategy::Excluding;
        if let Some(like) = create.like.as_ref().filter(|_| copies) {
            let checked = self.check_owns(like).and_then(|()| self.check_options_of(like, &[]));
            return checked.map_err(|error| error.with_help("add (EXCLUDING OPTIONS) after LIKE"));
        }
        Ok(())
    }

    /// Checks the enum types that these options give to columns. The planner reports an unknown type.
    fn check_types(self, options: &[TableOption]) -> Checked {
        let mut named =
            options.iter().filter(|option| matches!(option.typed_column(), Some((_, false))));
        named.try_for_each(|option| {
            let found =
                parse_name(&option.value).and_then(|parts| self.session.named_relation(&parts));
            let checked = found.map_or(Ok(()), |found| self.holder.check_type(found.name()));
            checked.map_err(|error| error.or_at(option.value_span))
        })
    }

    fn check_insert(self, insert: &Insert) -> Checked {
        let Insert { table, options, partition, source, columns: _, overwrite } = insert;
        self.check_privilege(table, Privilege::Insert)?;
        if *overwrite {
            self.check_privilege(table, Privilege::Truncate)?;
        }
        check_hint(options)?;
        check_values(partition)?;
        check_tables(&**source)
    }

    fn check_write(self, write: &Write) -> Checked {
        let Write {
            verb,
            with,
            table,
            alias: _,
            assignments,
            from,
            filter,
            returning,
            locked,
            overrides_identity: _,
        } = write;
        match verb {
            Verb::Insert(insert, _) => self.check_insert(insert)?,
            Verb::Delete if locked.is_none() => self.check_privilege(table, Privilege::Delete)?,
            Verb::Update | Verb::Delete => self.check_privilege(table, Privilege::Update)?,
        }
        if matches!(verb, Verb::Insert(..)) && !assignments.is_empty() {
            self.check_privilege(table, Privilege::Update)?;
            self.check_privilege(table, Privilege::Select)?;
        }
        let may_read =
            self.check_relation(table, |name| self.holder.check(name, Privilege::Select));
        if may_read.is_err() && !matches!(verb, Verb::Insert(..)) {
            self.needs.note_hidden_read();
        }
        if !returning.is_empty() {
            self.check_privilege(table, Privilege::Select)?;
        }
        check_tables(with)?;
        check_tables(assignments)?;
        check_tables(from)?;
        check_tables(filter)?;
        check_tables(locked)?;
        check_tables(returning)
    }

    /// Checks that the user has one of the privileges that allow a lock in PostgreSQL.
    fn check_lock(self, table: &Ident, mode: LockMode) -> Checked {
        let others = [
            (mode == LockMode::AccessShare).then_some(Privilege::Select),
            (mode <= LockMode::RowExclusive).then_some(Privilege::Insert),
            Some(Privilege::Delete),
            Some(Privilege::Truncate),
        ];
        let is_held = |privilege: &Privilege| {
            self.check_relation(table, |name| self.holder.check(name, *privilege)).is_ok()
        };
        let held = others.into_iter().flatten().find(is_held);
        self.check_privilege(table, held.unwrap_or(Privilege::Update))
    }

    fn check_table_command(self, command: &TableCommand) -> Checked {
        match command {
            TableCommand::CreateAs { table, query, order: _ } => {
                self.check_creator()?;
                self.check_create_table(table)?;
                check_tables(&**query)
            }
            TableCommand::Alter(table, alteration) => {
                self.check_owns(&table.name)?;
                self.check_alteration(&table.name, alteration)
            }
            TableCommand::Maintain(table, clause) => match clause {
                MaintenanceClause::ShowPartitions(values) => self
                    .check_privilege(&table.name, Privilege::Select)
                    .and_then(|()| check_values(values)),
                MaintenanceClause::Truncate => {
                    self.check_privilege(&table.name, Privilege::Truncate)
                }
                MaintenanceClause::DropPartitions { partitions, if_exists: _ } => {
                    self.check_privilege(&table.name, Privilege::Truncate)?;
                    partitions.iter().try_for_each(|values| check_values(values))
                }
                MaintenanceClause::Compact | MaintenanceClause::Repair => {
                    self.check_owns(&table.name)
                }
                _ => Err(unplanned()),
            },
            TableCommand::Purge { drop, cascades: _ } => self.check_owns(&drop.name),
            TableCommand::Write(write) => self.check_write(write),
            TableCommand::With(statement) => {
                statement.writes.values().try_for_each(|write| self.check_write(write))?;
                check_tables(&statement.with).and_then(|()| check_tables(&statement.query))
            }
            TableCommand::Comment { relation, .. } => self.check_owns(relation),
            TableCommand::Object(command) => match &**command {
                ObjectCommand::AlterSystem { key, .. } => {
                    Err(only_admins(key.span, "change the settings of the cluster"))
                }
                // The changes to the catalog are checked afterwards, and the statements in it one by one.
                _ => Ok(()),
            },
            TableCommand::Copy { path, .. } => Err(only_admins(path.span, "name a path")),
            _ => Err(unplanned()),
        }
    }

    fn check_view_command(self, command: &ViewCommand) -> Checked {
        match command {
            ViewCommand::Create(view, _) | ViewCommand::CreateOnError(view, ..) => {
                self.check_creator().and_then(|()| check_tables(&*view.query))
            }
            ViewCommand::Alter(view, _) => self.check_owns(&view.name),
            // The changes to the catalog are checked afterwards.
            ViewCommand::Drop { .. } | ViewCommand::DropWithDependents(_) => Ok(()),
            ViewCommand::Index(IndexCommand::Create { relation, .. }) => self.check_owns(relation),
            ViewCommand::Pipeline(command) => self.check_pipeline_command(command),
            ViewCommand::Subscribe(view) => self.check_privilege(view, Privilege::Select),
            ViewCommand::Index(IndexCommand::Drop { .. } | IndexCommand::Show(_))
            | ViewCommand::Show
            | ViewCommand::Flush => Ok(()),
            _ => Err(unplanned()),
        }
    }

    fn check_pipeline_command(self, command: &PipelineCommand) -> Checked {
        match command {
            PipelineCommand::Replace(Replacement { create, original, .. }) => {
                self.check_creator()?;
                self.check_owns(original.as_ref().unwrap_or(&create.name))?;
                check_tables(&*create.query)
            }
            PipelineCommand::Apply(TableName { name, .. }) | PipelineCommand::Diff(name) => {
                let catalog = &self.session.catalog;
                let original =
                    self.session.table(&name.value).and_then(|it| catalog.original_of(it));
                self.check_owns(name)?;
                original.map_or(Ok(()), |it| self.check_owner(Namespace::Relation, &it.name))?;
                if matches!(command, PipelineCommand::Diff(_)) {
                    let original = original.map(|view| Ident::with_span(name.span, &view.name));
                    for view in original.iter().chain([name]) {
                        self.check_privilege(view, Privilege::Select)?;
                    }
                }
                Ok(())
            }
            PipelineCommand::Configure(view, _)
            | PipelineCommand::SuspendSink(view, _)
            | PipelineCommand::SetHistory(view, _)
            | PipelineCommand::DropSink(view) => self.check_owns(&view.name),
            PipelineCommand::Subscribe(subscribe) => {
                self.check_privilege(&subscribe.relation, Privilege::Select)?;
                check_tables(&subscribe.filter)
            }
            PipelineCommand::ShowHistory(name) => self.check_privilege(name, Privilege::Select),
            PipelineCommand::CreateSink(create) => {
                self.check_creator()?;
                self.check_owns(&create.name)?;
                check_name(&[&create.from])?;
                check_options(&create.options)
            }
            PipelineCommand::Verify { name, is_sink: false, .. } => {
                self.check_owns(name)?;
                self.check_privilege(name, Privilege::Select)
            }
            // It shows rows that others have written to the external table.
            PipelineCommand::Verify { name, .. } => Err(only_admins(name.span, "verify sinks")),
            PipelineCommand::Source(source, command) if *command != SourceCommand::Flush => {
                Err(only_admins(source.name.span, "manage sources"))
            }
            PipelineCommand::ShowSources | PipelineCommand::Status(PipelineName::Source(_)) => {
                Err(only_admins(Span::empty(), "list sources"))
            }
            PipelineCommand::Status(PipelineName::Any(name))
                if self.session.relation(&name.value).is_some() =>
            {
                self.check_sees(name)
            }
            PipelineCommand::Status(PipelineName::Any(name))
                if self.session.catalog.source_named(&name.value).is_some() =>
            {
                Err(only_admins(name.span, "list sources"))
            }
            PipelineCommand::Status(_) => self.check_statement(&Statement::Show(Show::Jobs)),
            PipelineCommand::ResetWatermark(PipelineName::Any(name)) => self.check_owns(name),
            PipelineCommand::ResetWatermark(_) => self.check_writer(),
            // The leader knows whose session it is.
            PipelineCommand::ShowSinks
            | PipelineCommand::TerminateSession(_)
            | PipelineCommand::Source(..) => Ok(()),
        }
    }

    fn check_alteration(self, table: &Ident, alteration: &Alteration) -> Checked {
        match alteration {
            Alteration::Add(columns, watermark) => check_columns(columns, watermark.as_ref()),
            Alteration::ModifyWatermark(_, expr) => check_tables(expr),
            Alteration::Actions(actions) => actions.iter().try_for_each(|action| match action {
                Action::Add { elements, .. } => {
                    self.check_types(&elements.constraints)?;
                    check_columns(&elements.columns, elements.watermark.as_ref())
                }
                Action::AlterColumn(_, action)
                    if let ColumnAction::SetType { written, using, .. } = &**action =>
                {
                    self.check_types(written.as_slice())?;
                    check_tables(using)
                }
                _ => Ok(()),
            }),
            Alteration::DropWatermark | Alteration::DropColumns(_) | Alteration::Rename(_) => {
                Ok(())
            }
            // An admin may have given the table a secret, which other options could send elsewhere.
            Alteration::Set(options) => {
                check_options(options).and_then(|()| self.check_options_of(table, &["path"]))
            }
            Alteration::Reset(_) => self.check_options_of(table, &["path"]),
            _ => Err(unplanned()),
        }
    }

    /// Checks the options that a table has, except those in `kept`.
    fn check_options_of(self, name: &Ident, kept: &[&str]) -> Checked {
        let Some(table) = self.session.table(&name.value) else { return Ok(()) };
        let options = table.options.clone();
        let mut options = options.iter().filter(|(key, _)| !kept.contains(&key.as_str()));
        check_option("connector", &table.connector, name.span)?;
        options.try_for_each(|(key, value)| check_option(key, value, name.span))
    }

    /// Checks that the user may have jobs.
    fn check_writer(self) -> Checked {
        if self.holder.writes() { Ok(()) } else { Err(self.not_a_writer()) }
    }

    /// Checks that the user may create objects in some schema.
    fn check_creator(self) -> Checked {
        if self.holder.creates() { Ok(()) } else { Err(self.not_a_writer()) }
    }

    fn not_a_writer(self) -> SqlError {
        let is_reader = self.user.role == Role::Reader;
        self.holder.lacking(if is_reader {
            "is a reader"
        } else {
            "has no CREATE privilege on any schema"
        })
    }

    /// Runs a check on the exact name of a relation, unless it is temporary. The planner reports an
    /// unknown name.
    fn check_relation(self, name: &Ident, check: impl FnOnce(&str) -> Checked) -> Checked {
        match self.session.relation(&name.value) {
            Some(found) if !found.is_temporary() => {
                check(found.name()).map_err(|it| it.or_at(name.span))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn check_owns(self, name: &Ident) -> Checked {
        self.check_relation(name, |name| self.check_owner(Namespace::Relation, name))
    }

    fn check_privilege(self, name: &Ident, privilege: Privilege) -> Checked {
        self.check_relation(name, |name| {
            self.needs.add(&self.session.catalog, name, privilege);
            self.holder.check(name, privilege)
        })
    }

    fn check_sees(self, name: &Ident) -> Checked {
        self.check_relation(name, |name| {
            if self.holder.sees(Namespace::Relation, name) {
                Ok(())
            } else {
                self.holder.check(name, Privilege::Select)
            }
        })
    }
}

/// Returns whether a statement changes all rows of a table without showing or using their values. It
/// needs no SELECT privilege, although it is planned as a query of that table.
pub(crate) fn reads_no_rows(statement: &Statement) -> bool {
    let Statement::Table(command) = statement else { return false };
    match &**command {
        TableCommand::Write(write) => {
            matches!(write.verb, Verb::Update | Verb::Delete)
                && (write.with.is_none() && write.filter.is_none())
                && (write.from.is_empty() && write.returning.is_empty())
                && write.assignments.iter().all(|it| matches!(it.value, Expr::Value(_)))
        }
        command => matches!(command, TableCommand::Maintain(_, MaintenanceClause::Truncate)),
    }
}

fn check_show(what: Show) -> Checked {
    match what {
        Show::Members => Err(only_admins(Span::empty(), "list the nodes")),
        Show::Tables
        | Show::Views
        | Show::Functions
        | Show::Jobs
        | Show::Settings
        | Show::UserFunctions
        | Show::Catalogs
        | Show::Databases
        | Show::CurrentCatalog
        | Show::CurrentDatabase => Ok(()),
    }
}

fn check_values(values: &[(Ident, Expr)]) -> Checked {
    values.iter().try_for_each(|(_, value)| check_tables(value))
}
