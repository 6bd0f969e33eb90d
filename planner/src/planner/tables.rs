//! Plans the statements that fill, change, maintain or export a table.

use std::sync::Arc;

use rainstorm_binder::infer;
use rainstorm_binder::resolve::{resolve_query, resolve_result};
use rainstorm_catalog::{Catalog, Relation, RelationKind, TableDefinition};
use rainstorm_core::connector::Connector;
use rainstorm_core::connector::files::ExportSpec;
use rainstorm_core::connector::maintenance::Maintenance;
use rainstorm_core::connector::stored_columns::required_in_files;
use rainstorm_optimizer::query::{self, BoundInsert, BoundWrite};
use rainstorm_optimizer::steps::{CreatedTable, Step};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unplanned};
use rainstorm_parser::syntax::{
    Alteration, CreateTable, Insert, MaintenanceClause, TableCommand, TableName, TableOption,
};
use sqlparser::ast::{Ident, Query};
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use crate::define::{self, TableFromQuery};

impl ScriptPlanner<'_> {
    pub(super) fn table_command(
        &mut self,
        command: &TableCommand,
        span: Span,
    ) -> Result<(), SqlErrors> {
        match command {
            TableCommand::Alter(table, _) | TableCommand::Maintain(table, _)
                if table.if_exists && !self.exists_for(command, &table.name.value) =>
            {
                let message = format!("table {} does not exist", table.name.value);
                self.push(Step::Done { message });
                Ok(())
            }
            TableCommand::Alter(table, alteration) => self.alter(table, alteration),
            TableCommand::Maintain(table, MaintenanceClause::Truncate)
                if self.is_in_transaction() =>
            {
                self.truncate_in_transaction(&table.name, span)
            }
            TableCommand::Comment { relation, column, text } => {
                let relation = self.relation(relation)?.clone();
                define::set_comment(&mut self.session, relation, column.as_ref(), text.clone())?;
                self.push(Step::Done { message: "comment set".to_owned() });
                Ok(())
            }
            TableCommand::Maintain(table, clause) => self.maintain(table, clause, span),
            TableCommand::CreateAs { table, order, query } => self.create_as(table, order, query),
            TableCommand::Purge { drop, cascades } => self.purge(drop, *cascades, span),
            TableCommand::Write(write) => self.write(write, span),
            TableCommand::Object(command) => self.object_command(command, span),
            TableCommand::With(statement) => self.writing_with(statement, span),
            TableCommand::Copy { query, path, options } => self.copy(query, path, options, span),
            _ => Err(unplanned().into()),
        }
    }

    /// Decides IF EXISTS. A change of a definition considers only those that the script can change.
    fn exists_for(&self, command: &TableCommand, name: &str) -> bool {
        match command {
            TableCommand::Alter(..) => define::is_own(&self.session, name),
            _ => self.session.relation(name).is_some(),
        }
    }

    /// Finds the table that a statement changes.
    pub(super) fn changed_table(&self, name: &Ident) -> Result<Arc<TableDefinition>, SqlErrors> {
        let kind = match self.relation(name)?.kind() {
            RelationKind::Table(table) if table.generation().is_some() => {
                "read-only table of a source"
            }
            RelationKind::Table(table)
                if !table.is_system()
                    && rainstorm_parser::pg_schema::table_oid(table).is_none() =>
            {
                return Ok(Arc::clone(table));
            }
            RelationKind::Table(_) => "system table",
            other => other.name(),
        };
        let message =
            format!("this statement does not apply to '{}', which is a {kind}", name.value);
        Err(SqlError::at(SqlErrorCode::InvalidStatement, name.span, message).into())
    }

    fn alter(&mut self, name: &TableName, alteration: &Alteration) -> Result<(), SqlErrors> {
        let table = self.changed_table(&name.name)?;
        if let Alteration::Actions(actions) = alteration {
            return self.migrate(&table, actions, &name.name);
        }
        let (definer, span) = (self.definer(true), name.name.span);
        let before = self.session.catalog.clone();
        let altered = definer.alter_table(&mut self.session, &table, alteration, span)?;
        if before.exact_table(&table.name) == Some(&table)
            && views_can_follow(alteration, &table, &altered)
        {
            let altered = TableDefinition::clone(&altered);
            self.session.catalog =
                self.with_input(&before, altered).map_err(|it| it.or_at(span))?;
        } else {
            define::check_views_intact(&before, &self.session.catalog)?;
        }
        self.push(Step::Done { message: format!("table {} altered", table.name) });
        self.warn_after_alteration(&table, &altered);
        Ok(())
    }

    pub(super) fn warn_after_alteration(
        &mut self,
        before: &TableDefinition,
        after: &TableDefinition,
    ) {
        self.warn_of_sinks(&before.name);
        let known = define::warnings_of(before);
        for message in
            define::warnings_of(after).into_iter().filter(|warning| !known.contains(warning))
        {
            self.push(Step::Warning { message });
        }
    }

    fn maintain(
        &mut self,
        name: &TableName,
        clause: &MaintenanceClause,
        span: Span,
    ) -> Result<(), SqlErrors> {
        let table = self.changed_table(&name.name)?;
        let mut step = query::plan_maintenance(self.context(), &table, clause, name.name.span)?;
        let mut has_former_names = false;
        if let Step::Maintain(sink, Maintenance::Compact) = &mut step {
            if self.decides_columns_of_files(&table) {
                let dropped = &table.attributes.dropped_columns;
                sink.schema = Arc::new(required_in_files(&sink.schema, dropped));
            } else {
                has_former_names = !table.attributes.stored.is_empty();
            }
        }
        self.flush()?;
        self.check_reached(span)?;
        self.push(step);
        if has_former_names {
            let message = format!(
                "the files of '{}' keep their former columns; for other programs, write them with COPY … TO",
                table.name
            );
            self.push(Step::Warning { message });
        }
        Ok(())
    }

    /// Returns whether a table is managed and in Parquet, and no other table of its directory knows of other changes
    /// to its columns.
    fn decides_columns_of_files(&self, table: &TableDefinition) -> bool {
        let mut tables = self.session.layers().flat_map(Catalog::tables);
        let differs = |other: &Arc<TableDefinition>| {
            let (own, others) = (&table.attributes, &other.attributes);
            other.options.get("path") == table.options.get("path")
                && (own.stored != others.stored || own.dropped_columns != others.dropped_columns)
        };
        query::is_writable(table)
            && table.options.get("format").is_some_and(|format| format == "parquet")
            && !tables.any(differs)
    }

    fn create_as(
        &mut self,
        create: &CreateTable,
        order: &[Ident],
        query: &Query,
    ) -> Result<(), SqlErrors> {
        if let Some(message) = define::is_taken(&self.session, create)? {
            self.push(Step::Done { message });
            return Ok(());
        }
        let (source, labels) = resolve_result(self.context(), query)?;
        let schema = query::labelled(&*query::query_schema(self.context(), &source)?, &labels);
        let create = &define::with_enum_columns(self.context(), create, query, &schema);
        let mut session = self.session.clone();
        let run = self.run_of(create.mode.temporary);
        let TableFromQuery { table, replaced, columns, chosen_path } = self
            .definer(true)
            .create_table_as(&mut session, create, order, &schema, run.as_deref())?;
        let can_overwrite = table.implementation().is_some_and(Connector::can_overwrite);
        let insert = Insert {
            table: create.name.clone(),
            options: Vec::new(),
            columns,
            partition: Vec::new(),
            overwrite: create.mode.or_replace && can_overwrite && chosen_path.is_none(),
            source: Box::new(source),
        };
        // The query does not see the new table, which may hide or replace one that it reads.
        let needs_leader = self.session.client.needs_leader() && query::is_writable(&table);
        if table.enforced_feature().is_some() || self.past.is_some() || needs_leader {
            self.check_takes_past(&table, create.name.span)?;
            let bound = BoundWrite::of_insert(self.context(), &insert, &table)?;
            self.flush()?;
            self.check_reached(create.name.span)?;
            self.push_write(bound);
        } else {
            let bound = BoundInsert::bind_into(self.context(), &insert, &table)?;
            self.flush()?;
            self.insert(vec![bound])?;
            self.flush()?;
        }
        self.session = session;
        infer::note_written(&table);
        self.confirm(table, replaced, chosen_path);
        Ok(())
    }

    /// Plans a CREATE TABLE whose directory the planner chooses.
    pub(super) fn create_managed(&mut self, create: &CreateTable) -> Result<(), SqlErrors> {
        if let Some(message) = define::is_taken(&self.session, create)? {
            self.push(Step::Done { message });
            return Ok(());
        }
        let run = self.run_of(create.mode.temporary);
        let created =
            self.definer(true).create_managed(&mut self.session, create, run.as_deref())?;
        self.confirm(created.table, created.replaced, created.chosen_path);
        for message in define::foreign_key_warnings(&create.options) {
            self.push(Step::Warning { message });
        }
        Ok(())
    }

    fn confirm(
        &mut self,
        table: Arc<TableDefinition>,
        replaced: Option<Relation>,
        chosen_path: Option<String>,
    ) {
        let place = chosen_path.map_or_default(|path| format!(" in {path}"));
        let message = format!("table {} created{place}", table.name);
        let warnings = define::warnings_of(&table);
        self.push(Step::Created(CreatedTable { table, replaced, message }));
        for message in warnings {
            self.push(Step::Warning { message });
        }
    }

    fn copy(
        &mut self,
        query: &Query,
        path: &Ident,
        options: &[TableOption],
        span: Span,
    ) -> Result<(), SqlErrors> {
        self.flush()?;
        self.check_reached(span)?;
        let (context, definer) = (self.context(), self.definer(true));
        let (rows, schema) = query::plan_final_rows(context, &resolve_query(context, query)?)?;
        let file = definer.define_file(path, options, &schema)?;
        let spec = ExportSpec::new(file.options.clone(), file.physical_schema());
        let spec = spec.map_err(|error| {
            SqlError::at(SqlErrorCode::InvalidStatement, path.span, error.to_string())
        })?;
        infer::note_written(&file);
        self.push(Step::Copy(Box::new(spec)));
        self.push(rows);
        Ok(())
    }
}

/// Returns whether an alteration changes only the watermark, or options that running views can adopt.
fn views_can_follow(
    alteration: &Alteration,
    before: &TableDefinition,
    after: &TableDefinition,
) -> bool {
    let of_rows = |table: &TableDefinition| {
        let (mut options, connector) = (table.options.clone(), table.implementation());
        options.retain(|key, _| {
            !(connector.is_some_and(|it| it.option_roles().is_for_writers(key))
                || table.restarts_views(key))
        });
        options
    };
    match alteration {
        Alteration::ModifyWatermark(..) | Alteration::DropWatermark => true,
        Alteration::Add(columns, _) => columns.is_empty(),
        Alteration::Set(_) | Alteration::Reset(_) => {
            let mut keys = before.options.keys().chain(after.options.keys());
            let differs = |key: &String| before.options.get(key) != after.options.get(key);
            of_rows(before) == of_rows(after)
                && keys.any(|key| after.restarts_views(key) && differs(key))
        }
        _ => false,
    }
}
