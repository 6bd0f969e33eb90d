//! Plans the actions of ALTER TABLE, with the writes that bring the existing rows into line.
//!
//! Those writes commit with the new definition, so the statement needs a transaction. The leader begins one if
//! the statement is in none.

use std::sync::Arc;

use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_binder::infer;
use rainstorm_binder::resolve::{default_of, parse_constraint, resolve_insert};
use rainstorm_catalog::syntax::pin::Pin;
use rainstorm_catalog::{Namespace, Relation, TableDefinition};
use rainstorm_core::wording::identifier_sql;
use rainstorm_optimizer::query::BoundWrite;
use rainstorm_optimizer::steps::{CreatedTable, Purge, Step};
use rainstorm_optimizer::write::Purpose;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::parse::snippet;
use rainstorm_parser::pg_schema::SequenceFile;
use rainstorm_parser::settings::TimelineUse;
use rainstorm_parser::syntax::{Action, Insert, Verb, Write};
use rainstorm_parser::transaction::TransactionStep;
use sqlparser::ast::{
    Assignment, AssignmentTarget, Expr, Ident, Query, SelectItem, SetExpr, TableFactor, Value,
};
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use crate::define::{self, Migration, Origin};

/// The name under which a write is planned for the new definition, while its query reads the old one.
const NEW_ROWS: &str = "altered table";

fn quoted(name: &str) -> Ident {
    Ident::with_quote('`', name)
}

impl ScriptPlanner<'_> {
    /// Has the leader run the statement in a transaction, if it is in none.
    pub(super) fn require_transaction(&mut self, span: Span) -> Result<(), SqlError> {
        if self.session.settings.timeline() != TimelineUse::Writes {
            let message = "a statement that changes a definition together with rows is not supported in a script that can be restored";
            return Err(
                unsupported(span, message).with_help("use `rainstorm sql` or a PostgreSQL client")
            );
        }
        if !self.is_in_transaction() {
            self.push(Step::Transaction(TransactionStep::Required));
        }
        Ok(())
    }

    pub(super) fn migrate(
        &mut self,
        old: &Arc<TableDefinition>,
        actions: &[Action],
        name: &Ident,
    ) -> Result<(), SqlErrors> {
        let (before, definer, span) = (self.session.clone(), self.definer(true), name.span);
        let mut migration = Migration::new(&definer, &before, old, span);
        actions.iter().try_for_each(|action| migration.apply(action))?;
        self.check_added_again(old, &migration, span)?;
        if migration.adds_key
            && self.check_can_rewrite(old, "", span).is_ok()
            && infer::may_move(old)
        {
            migration.store_by_key();
        }
        if migration.rewrite.is_none() {
            migration.record_fills();
        }
        if let [Action::RenameColumn { .. }] = actions
            && migration.rewrite.is_none()
        {
            return self.rename_column(old, &migration, span);
        }
        let fills = !migration.filled_columns().is_empty();
        // An UPDATE would leave a table that only gains rows mutable.
        let only_gains_rows = old.constraints.is_append_only || !old.is_mutable();
        if fills && only_gains_rows && self.readers_of(old).is_empty() {
            migration.rewrite.get_or_insert_with(|| "adding a column with a default".to_owned());
        }
        if let Some(action) = &migration.rewrite {
            self.check_can_rewrite(old, action, span)?;
            migration.relocate(self.run_of(old.temporary).as_deref())?;
        } else if migration
            .table
            .unique_indexes()
            .any(|index| !old.attributes.indexes.contains(index))
        {
            self.check_can_be_unique(old, name)?;
        }
        for name in &migration.new_names {
            definer.follow_name(&mut self.session, name, span)?;
        }
        let widens = old.columns.iter().any(|column| {
            migration
                .table
                .columns
                .iter()
                .any(|new| new.name == column.name && new.data_type != column.data_type)
        });
        if migration.rewrite.is_some() || fills || widens || !migration.violations.is_empty() {
            self.flush()?;
            self.check_reached(span)?;
            self.require_transaction(span)?;
            self.steps_for_rows(old, &migration, span)?;
        } else {
            self.install(old, migration.table.clone(), span)?;
            self.push(Step::Done { message: format!("table {} altered", old.name) });
        }
        self.follow_columns(old, &migration);
        self.warn_after_alteration(old, &migration.table);
        migration.warnings.into_iter().for_each(|message| self.push(Step::Warning { message }));
        Ok(())
    }

    /// Renames a column. The jobs of its views continue, because they read it by its id.
    fn rename_column(
        &mut self,
        old: &TableDefinition,
        migration: &Migration<'_>,
        span: Span,
    ) -> Result<(), SqlErrors> {
        let mut after = self.session.clone();
        for name in &migration.new_names {
            self.definer(true).follow_name(&mut after, name, span)?;
        }
        define::layer(&mut after, old.temporary).put_table(migration.table.clone());
        self.definer(true).check_views([&self.session, &after], &[&old.name], span)?;
        self.session = after;
        self.push(Step::Done { message: format!("table {} altered", old.name) });
        self.follow_columns(old, migration);
        Ok(())
    }

    /// Refuses to drop a column that a plain view reads, although the statement adds another of its name.
    fn check_added_again(
        &self,
        old: &TableDefinition,
        migration: &Migration<'_>,
        span: Span,
    ) -> Result<(), SqlErrors> {
        let mut without = old.clone();
        without
            .columns
            .retain(|column| !matches!(migration.origins.get(&column.name), Some(Origin::Added)));
        if without.columns.len() == old.columns.len() {
            return Ok(());
        }
        self.definer(true).replace_table(&mut self.session.clone(), &Arc::new(without), span)
    }

    /// Returns the materialized views and sinks that read a table.
    fn readers_of(&self, table: &TableDefinition) -> Vec<String> {
        let views = self.session.catalog.views_using(Namespace::Relation, &table.name).into_iter();
        views.filter(|_| !table.temporary).map(|view| view.to_string()).collect()
    }

    fn check_can_rewrite(
        &self,
        table: &TableDefinition,
        action: &str,
        span: Span,
    ) -> Result<(), SqlError> {
        let shares_files = |other: &&Arc<TableDefinition>| {
            other.name != table.name && other.options.get("path") == table.options.get("path")
        };
        let others =
            self.session.layers().flat_map(rainstorm_catalog::Catalog::tables).filter(shares_files);
        let mut readers = self.readers_of(table);
        readers.extend(others.map(|other| format!("table '{}'", other.name)));
        if readers.is_empty() {
            return Ok(());
        }
        let message = format!(
            "cannot change '{}': {action} rewrites the table, which is read by {}",
            table.name,
            readers.join(", ")
        );
        let help = "drop them and create them again afterwards, or add a new column and fill it with UPDATE";
        Err(SqlError::at(SqlErrorCode::HasDependents, span, message).with_help(help))
    }

    /// Puts the new definition into the session, if all views can continue with it.
    pub(super) fn install(
        &mut self,
        old: &Arc<TableDefinition>,
        mut new: TableDefinition,
        span: Span,
    ) -> Result<(), SqlErrors> {
        // The default name of the primary key needs no declaration.
        let default = format!("{}_pkey", rainstorm_catalog::short_name(&new.name));
        new.attributes.declarations.key_name.take_if(|name| *name == default);
        let before = self.session.catalog.clone();
        self.definer(true).replace_table(&mut self.session, &Arc::new(new.clone()), span)?;
        self.check_sinks_keep_keys([&before, &self.session.catalog], old)
            .map_err(|error| error.or_at(span))?;
        if before.exact_table(&old.name) == Some(old)
            && new.watermark.is_some() == old.watermark.is_some()
        {
            self.session.catalog =
                self.with_wider_input(&before, new).map_err(|error| error.or_at(span))?;
            return Ok(());
        }
        Ok(define::check_views_intact(&before, &self.session.catalog)?)
    }

    fn steps_for_rows(
        &mut self,
        old: &Arc<TableDefinition>,
        migration: &Migration<'_>,
        span: Span,
    ) -> Result<(), SqlErrors> {
        let (new, filled) = (&migration.table, migration.filled_columns());
        let message = format!("table {} altered", old.name);
        // It locks the table, and makes the statement see its newest rows.
        old.managed()
            .into_iter()
            .for_each(|stored| self.push(Step::Transaction(TransactionStep::Truncate(stored))));
        if migration.rewrite.is_none() && !filled.is_empty() {
            self.install(old, new.clone(), span)?;
            let mut update =
                Write::new(Verb::Update, Ident::with_quote_and_span('`', span, &old.name));
            let assignment = |name: &String| Assignment {
                target: AssignmentTarget::ColumnName(quoted(name).into()),
                value: Expr::Identifier(Ident::new("DEFAULT")),
            };
            update.assignments = filled.into_iter().map(assignment).collect();
            self.write(&update, span)?;
            if let Some(Step::Write(plan)) = self.steps.last_mut().map(|timed| &mut timed.step) {
                plan.purpose = Purpose::Alteration;
            }
            self.push(Step::Done { message });
            return Ok(());
        }
        if migration.rewrite.is_none() && migration.violations.is_empty() {
            self.install(old, new.clone(), span)?;
            self.push(Step::Done { message });
            return Ok(());
        }
        let copy = self.bind_copy(old, migration)?;
        self.install(old, new.clone(), span)?;
        if migration.rewrite.is_none() {
            self.push_write(copy);
            self.push(Step::Done { message });
            return Ok(());
        }
        for sequence in
            new.constraints.identities.keys().filter_map(|column| new.sequence_of(column))
        {
            let files = [old, new].map(|table| SequenceFile::of(table, &sequence));
            self.push(Step::Transaction(TransactionStep::CopySequence(Box::new(files))));
        }
        self.push_write(copy);
        let replaced = Some(Relation::Table(Arc::clone(old)));
        self.push(Step::Created(CreatedTable { table: Arc::new(new.clone()), replaced, message }));
        if let Some(directory) = define::chosen_directory(old) {
            self.push(Step::Purge(Purge {
                table: old.name.clone(),
                directory: directory.to_owned(),
            }));
        }
        Ok(())
    }

    /// Plans the INSERT of a rewrite. Without a rewrite, it plans that of a row which violates a new
    /// constraint, and so fails if there is one.
    fn bind_copy(
        &self,
        old: &TableDefinition,
        migration: &Migration<'_>,
    ) -> Result<BoundWrite, SqlErrors> {
        let (new, is_rewrite) = (&migration.table, migration.rewrite.is_some());
        let (mut columns, mut items) = (Vec::new(), Vec::new());
        for column in new.physical_columns() {
            let expr = match migration.origins.get(&column.name) {
                Some(Origin::Column(name)) => Expr::Identifier(quoted(name)),
                Some(Origin::Using(expr)) => (**expr).clone(),
                _ if is_rewrite => continue,
                _ if let Some(default) = default_of(self.context(), new, &column.name)? => {
                    rainstorm_parser::parse::cast(
                        default,
                        rainstorm_parser::parse::custom_type(column.exact_type_sql()),
                    )
                }
                _ => rainstorm_parser::parse::cast(
                    Expr::value(Value::Null),
                    rainstorm_parser::parse::custom_type(column.exact_type_sql()),
                ),
            };
            columns.push(quoted(&column.name));
            items.push(SelectItem::ExprWithAlias { expr, alias: quoted(&column.name) });
        }
        let mut source = snippet::query(&format!("SELECT 1 FROM {}", identifier_sql(&old.name)));
        if let SetExpr::Select(select) = &mut *source.body {
            select.projection = items;
        }
        if !is_rewrite {
            let condition = parse_constraint(&migration.violations.join(" OR "), false)?;
            source =
                first_row(source, Pin { dialect: Some(old.dialect()), zone: None }.wrap(condition));
        }
        let mut session: Session = self.session.clone();
        session.settings.use_batch_engine();
        session.temporary.put_table(TableDefinition { name: NEW_ROWS.to_owned(), ..new.clone() });
        let context = QueryContext { session: &session, ..self.context() };
        let insert = Insert {
            table: quoted(NEW_ROWS),
            options: Vec::new(),
            columns,
            partition: Vec::new(),
            overwrite: false,
            source,
        };
        let mut bound = BoundWrite::of_insert(context, &resolve_insert(context, &insert)?, new)?;
        let added = new
            .constraints
            .identities
            .keys()
            .filter(|name| matches!(migration.origins.get(*name), Some(Origin::Added)));
        bound.plan.generate(new, &added.cloned().collect::<Vec<_>>());
        bound.plan.purpose = if is_rewrite { Purpose::Alteration } else { Purpose::Validation };
        Ok(bound)
    }

    /// Writes the renamed and dropped columns of a table into the foreign keys and sequences that name them.
    fn follow_columns(&mut self, old: &TableDefinition, migration: &Migration<'_>) {
        let is_kept = |name: &str| {
            migration.origins.get(name).is_some_and(|origin| !matches!(origin, Origin::Added))
        };
        let renamed = |name: &String| {
            let found = migration
                .origins
                .iter()
                .find(|(_, origin)| matches!(origin, Origin::Column(own) if own == name));
            found.map(|(new, _)| new.clone()).or_else(|| is_kept(name).then(|| name.clone()))
        };
        if old.physical_columns().any(|column| renamed(&column.name).as_ref() != Some(&column.name))
        {
            self.follow_references(&old.name, &renamed);
        }
    }
}

/// Returns a query for one row of another that meets a condition.
fn first_row(rows: Box<Query>, condition: Expr) -> Box<Query> {
    let mut query = snippet::query("SELECT * FROM (SELECT 1) AS `new row` LIMIT 1");
    if let SetExpr::Select(select) = &mut *query.body
        && let TableFactor::Derived { subquery, .. } = &mut select.from[0].relation
    {
        (*subquery, select.selection) = (rows, Some(condition));
    }
    query
}
